/**
 * Attacks on real systems and bugs that they had, numbered 1 to 32: the defence against each, the test of that
 * defence, and the mutant without it, which that test must fail. `npm run test:mutants -- --page` shows
 * them as a table.
 */

import type { NamedTest } from './mutant.js'

export interface Attack extends NamedTest {
  /** Numbers of the attacks. Empty: a rule of the protocol for which the list has no attack. */
  readonly numbers: readonly number[]
  readonly defence: string
  /** A planted bug: the sources without the defence. */
  readonly mutant: string
}

/**
 * Numbers without a defence here: 8 concerns view changes with MACs, 11 speculative protocols, and 32 is data
 * about other systems.
 */
export const WITHOUT_DEFENCE: readonly number[] = [8, 11, 32]
export const LAST_NUMBER = 32

const CERTIFICATES = 'consensus/pbft/attacks-certificates.test.ts'
const NEW_VIEW = 'consensus/pbft/attacks-new-view.test.ts'
const VOTES = 'consensus/pbft/attacks-votes.test.ts'
const FLOODING = 'consensus/pbft/attacks-flooding.test.ts'
const RESTART = 'consensus/pbft/attacks-restart.test.ts'
const DURABILITY = 'consensus/pbft/attacks-durability.test.ts'
const VIEW_CHANGE = 'consensus/pbft/view-change.test.ts'
const CATCH_UP = 'consensus/pbft/catch-up.test.ts'
const STATE_TRANSFER = 'consensus/pbft/state-transfer.test.ts'
const KEYRING = 'authentication/keyring.test.ts'
const REQUEST_MACS = 'authentication/request-macs.test.ts'
const SUITES = 'crypto/suites.test.ts'
const REALMS = 'authentication/realm.test.ts'
const WARRANTS = 'authentication/warrants.test.ts'

export const ATTACKS: readonly Attack[] = [
  {
    numbers: [1],
    defence: 'a NEW-VIEW needs view changes of Q distinct replicas',
    file: NEW_VIEW,
    test: '1: a sender counted twice',
    mutant: 'pbft-new-view-senders-not-deduplicated',
  },
  {
    numbers: [2],
    defence: 'a certificate needs distinct signers',
    file: CERTIFICATES,
    test: '2: prepared: a signer twice',
    mutant: 'pbft-signers-not-deduplicated',
  },
  {
    numbers: [2],
    defence: 'the client counts replicas, not replies',
    file: 'client/core/pbft.test.ts',
    test: '2: count each replica once, however often it answers',
    mutant: 'pbft-replies-without-distinct-senders',
  },
  {
    numbers: [3],
    defence: 'each replica computes the proposals of a NEW-VIEW itself and compares them',
    file: NEW_VIEW,
    test: '3: another batch in its place',
    mutant: 'pbft-o-not-compared',
  },
  {
    numbers: [3],
    defence: 'a NEW-VIEW must contain every proposal that follows from its view changes',
    file: NEW_VIEW,
    test: '3: a prepared request left out',
    mutant: 'pbft-o-may-be-shorter',
  },
  {
    numbers: [4],
    defence: 'a VIEW-CHANGE contains everything that was prepared above h',
    file: DURABILITY,
    test: '4: a view change shows everything that the replica prepared above h',
    mutant: 'pbft-prepared-set-missing',
  },
  {
    numbers: [5],
    defence: 'of two certificates for an index, the one of the higher view counts',
    file: NEW_VIEW,
    test: '5: of two certificates for an index the one of the higher view counts',
    mutant: 'pbft-not-the-highest-view',
  },
  {
    numbers: [6],
    defence: 'the h of a VIEW-CHANGE needs a certificate',
    file: CERTIFICATES,
    test: '6: an h without proof',
    mutant: 'pbft-checkpoint-without-certificate',
  },
  {
    numbers: [6],
    defence: 'every certificate is checked for its proposer, its signers and a common digest',
    file: CERTIFICATES,
    test: '6: a certificate of two batches',
    mutant: 'pbft-certificates-not-checked',
  },
  {
    numbers: [6],
    defence: 'the statements of others inside a NEW-VIEW are verified as well',
    file: DURABILITY,
    test: '6: verifies every statement in a NEW-VIEW, including nested ones',
    mutant: 'pbft-nested-statements-not-verified',
  },
  {
    numbers: [7],
    defence: 'a VIEW-CHANGE with any invalid part is ignored as a whole',
    file: NEW_VIEW,
    test: '7: ignores a view change with one invalid certificate, but not those of others',
    mutant: 'pbft-damaged-view-change-counted',
  },
  {
    numbers: [9],
    defence: 'a replica joins a view change of f+1 others, not of f',
    file: VIEW_CHANGE,
    test: '9: one replica alone causes no view change',
    mutant: 'pbft-joined-at-f',
  },
  {
    numbers: [9],
    defence: 'a view change times out once Q replicas ask for its view or a later one',
    file: VIEW_CHANGE,
    test: '9: three replicas that ask for different views agree on one',
    mutant: 'pbft-waits-for-those-of-its-own-view',
  },
  {
    numbers: [9],
    defence: 'there are no votes in a view before its NEW-VIEW',
    file: VOTES,
    test: '9: proposals for a view that is not open are ignored',
    mutant: 'pbft-proposal-in-a-view-not-open',
  },
  {
    numbers: [9],
    defence: 'a replica that missed a NEW-VIEW gets it again',
    file: VIEW_CHANGE,
    test: '9: a replica that missed the NEW-VIEW gets it again',
    mutant: 'pbft-new-view-said-once',
  },
  {
    numbers: [9],
    defence: 'a replica between two views executes what the others commit',
    file: VIEW_CHANGE,
    test: '9: one replica alone causes no view change',
    mutant: 'pbft-nothing-executed-between-views',
  },
  {
    numbers: [10],
    defence:
      'a prepared batch does not keep a replica from voting for another one that a NEW-VIEW proves',
    file: NEW_VIEW,
    test: '10: a replica that prepared a batch alone votes for another one after a NEW-VIEW without it',
    mutant: 'pbft-locked-on-what-it-prepared',
  },
  {
    numbers: [12],
    defence: 'proposals that a NEW-VIEW carries over are not checked like new ones',
    file: DURABILITY,
    test: '12: accepts a proposal that a new view takes over by its certificate, whatever its time',
    mutant: 'pbft-certified-proposal-judged-again',
  },
  {
    numbers: [13],
    defence: 'a restarted replica votes only for the proposals that it had accepted',
    file: RESTART,
    test: '13: a restarted backup keeps to what it prepared',
    mutant: 'pbft-vote-guard-not-consulted',
  },
  {
    numbers: [13],
    defence: 'a restarted replica does not return to a view that it left',
    file: RESTART,
    test: '13: a restarted replica does not return to a view that it left',
    mutant: 'pbft-left-view-forgotten',
  },
  {
    numbers: [14],
    defence: 'accepted proposals are on disk, and their votes are repeated after a restart',
    file: RESTART,
    test: '14: accepted proposals are prepared after a restart as well, with the same bytes',
    mutant: 'pbft-accepted-not-recorded',
  },
  {
    numbers: [15],
    defence: 'signed statements are sent once what they promise is on disk',
    file: DURABILITY,
    test: '15: signed statements are sent only once everything they promise is on disk',
    mutant: 'pbft-prepare-before-the-disk',
  },
  {
    numbers: [16],
    defence: 'a replica can start from every prefix of its log',
    file: DURABILITY,
    test: '16: every prefix of the log gives a valid replica, before, in and after a view change',
    mutant: 'pbft-unbootable-in-a-view-change',
  },
  {
    numbers: [17],
    defence:
      'the window is small enough for the largest NEW-VIEW to fit into a message and a record',
    file: 'authentication/largest-message.test.ts',
    test: '17: the largest NEW-VIEW',
    mutant: 'pbft-cluster-too-large-for-its-messages',
  },
  {
    numbers: [17],
    defence: 'a NEW-VIEW contains only the Q view changes that it needs',
    file: 'consensus/pbft/new-view-size.test.ts',
    test: '17: a NEW-VIEW contains Q view changes, however many the primary has',
    mutant: 'pbft-new-view-of-all',
  },
  {
    numbers: [18],
    defence: 'h moves only with a certificate of Q checkpoints',
    file: DURABILITY,
    test: '14, 18: a restarted replica has its votes again, and h only with its certificate',
    mutant: 'pbft-checkpoint-on-one-word',
  },
  {
    numbers: [18],
    defence: "a replica's own snapshot does not move h",
    file: DURABILITY,
    test: '14, 18: a restarted replica has its votes again, and h only with its certificate',
    mutant: 'pbft-h-from-own-snapshot',
  },
  {
    numbers: [19],
    defence: 'a PREPARE counts only for its digest',
    file: VOTES,
    test: '19: votes for another digest do not count',
    mutant: 'pbft-prepares-of-another-digest',
  },
  {
    numbers: [19],
    defence: 'a COMMIT counts only for its digest',
    file: VOTES,
    test: '19: commits of two batches are not added up',
    mutant: 'pbft-commits-of-another-digest',
  },
  {
    numbers: [19],
    defence: 'a CHECKPOINT counts only for its digest',
    file: VOTES,
    test: '19: checkpoints of two states are not added up',
    mutant: 'pbft-checkpoints-of-two-states',
  },
  {
    numbers: [20],
    defence: 'the digest of every received batch is computed and compared',
    file: VOTES,
    test: '20: a batch with the digest of another is rejected',
    mutant: 'pbft-batch-not-compared-with-its-digest',
  },
  {
    numbers: [20],
    defence: 'a batch contains no request twice',
    file: VOTES,
    test: '20: a batch with a request twice is rejected, and its primary suspected',
    mutant: 'pbft-request-twice-in-a-batch',
  },
  {
    numbers: [20],
    defence: 'the digest of a batch covers the order of its requests',
    file: VOTES,
    test: '20: cannot change the order or the clients of a batch under its digest',
    mutant: 'pbft-digest-of-any-order',
  },
  {
    numbers: [20],
    defence: 'a request that is ordered again is answered, but not executed',
    file: 'machine/sessions.test.ts',
    test: '20: a known sequence number gets the stored answer',
    mutant: 'retry-executed',
  },
  {
    numbers: [20, 23],
    defence: 'a replica that catches up compares each batch with its commits',
    file: CATCH_UP,
    test: '20, 23: rejects a batch with the commits of another',
    mutant: 'pbft-catch-up-batch-not-compared',
  },
  {
    numbers: [21],
    defence: 'signatures of replicas cover the cluster',
    file: DURABILITY,
    test: '21: another cluster and another type make the signature worthless as well',
    mutant: 'pbft-signature-without-the-cluster',
  },
  {
    numbers: [21],
    defence: 'signatures of replicas cover the type of the statement',
    file: KEYRING,
    test: '21: are valid only with the key of their sender, in its cluster and epoch, and for their type',
    mutant: 'pbft-signature-without-the-type',
  },
  {
    numbers: [21],
    defence: 'signatures of replicas cover the view',
    file: DURABILITY,
    test: "21: 'another view' makes the signature worthless",
    mutant: 'pbft-signature-without-the-view',
  },
  {
    numbers: [21],
    defence: 'signatures of replicas cover the index',
    file: DURABILITY,
    test: "21: 'another index' makes the signature worthless",
    mutant: 'pbft-signature-without-the-index',
  },
  {
    numbers: [21],
    defence: 'signatures of replicas cover the epoch',
    file: DURABILITY,
    test: "21: 'another epoch' makes the signature worthless",
    mutant: 'pbft-signature-without-the-epoch',
  },
  {
    numbers: [21],
    defence: 'signatures of requests, replies, warrants and handshakes cover the cluster',
    file: REALMS,
    test: '21: is valid only in its own cluster and epoch',
    mutant: 'pbft-sealed-without-the-cluster',
  },
  {
    numbers: [21],
    defence: 'signatures of requests, replies, warrants and handshakes cover the epoch',
    file: REALMS,
    test: '21: is valid only in its own cluster and epoch',
    mutant: 'pbft-sealed-without-the-epoch',
  },
  {
    numbers: [21],
    defence: 'a warrant is valid for one session',
    file: WARRANTS,
    test: '21: is not valid in another session',
    mutant: 'pbft-warrant-for-any-session',
  },
  {
    numbers: [22],
    defence: 'a received part of a state must have the requested hash',
    file: STATE_TRANSFER,
    test: '22: with a wrong position or content are rejected, although the tree has both',
    mutant: 'pbft-parts-by-any-name',
  },
  {
    numbers: [22],
    defence: "a proposal with a time ahead of the replica's clock gets no vote before that time",
    file: VOTES,
    test: '22: with a time ahead gets no vote until the time has come',
    mutant: 'pbft-time-of-any-height',
  },
  {
    numbers: [23],
    defence: 'a state is fetched only if f+1 replicas certify it',
    file: STATE_TRANSFER,
    test: "23: not on the statement of 'one replica alone'",
    mutant: 'pbft-state-on-one-word',
  },
  {
    numbers: [23],
    defence: 'a replica does not rely on the progress that one peer reports',
    file: STATE_TRANSFER,
    test: "23: not because of a peer's status",
    mutant: 'pbft-status-believed',
  },
  {
    numbers: [24],
    defence: 'public keys of small order are rejected',
    file: SUITES,
    test: '24: rejects public keys of small order, in every encoding',
    mutant: 'pbft-small-order-keys',
  },
  {
    numbers: [24],
    defence: 'signatures with an R of small order are rejected by all implementations',
    file: SUITES,
    test: '24: rejects an R of small order',
    mutant: 'pbft-small-order-signatures',
  },
  {
    numbers: [24],
    defence: 'public keys that are no point of the curve, or not canonical, are rejected',
    file: SUITES,
    test: '24: rejects public keys that are not a point or not in the canonical encoding',
    mutant: 'pbft-keys-off-the-curve',
  },
  {
    numbers: [25],
    defence: 'votes above H are not stored',
    file: FLOODING,
    test: '25: far indices, views and checkpoints use no memory',
    mutant: 'pbft-far-votes-kept',
  },
  {
    numbers: [25],
    defence: 'only the newest VIEW-CHANGE of each replica is stored',
    file: FLOODING,
    test: '25: far indices, views and checkpoints use no memory',
    mutant: 'pbft-far-views-kept',
  },
  {
    numbers: [25],
    defence: 'only the newest checkpoint certificate ahead is stored',
    file: 'consensus/pbft/stored-messages.test.ts',
    test: '25: keeps the newest of the certificates that it is shown',
    mutant: 'pbft-old-certificates-kept',
  },
  {
    numbers: [26],
    defence: 'clients sign their requests, and each replica verifies them',
    file: KEYRING,
    test: '26: are omitted from a Forward if invalid, and make a PrePrepare invalid',
    mutant: 'pbft-requests-of-a-proposal-not-verified',
  },
  {
    numbers: [26],
    defence:
      'the first replica that gets a request verifies its signature, and only backups may rely on a MAC',
    file: REQUEST_MACS,
    test: '26: is rejected if it has a valid MAC but an invalid signature, by the primary and in a Forward',
    mutant: 'pbft-mac-enough-to-order',
  },
  {
    numbers: [26],
    defence:
      'a replica computes a shared secret only after sixteen verified signatures of the client',
    file: REQUEST_MACS,
    test: '26: gets a shared secret after many verified signatures, which are verified until then',
    mutant: 'pbft-key-with-any-stranger',
  },
  {
    numbers: [26],
    defence: 'a reply needs the MAC of the replica that it names, and is valid only for its client',
    file: 'authentication/request-macs.test.ts',
    test: '26: is valid for the named replica, for the client that sent the request, and for its content',
    mutant: 'pbft-reply-mac-of-anybody',
  },
  {
    numbers: [26],
    defence: "a program's key cannot open sessions for its clients",
    file: WARRANTS,
    test: '26: cannot open a session, because the client signs that itself',
    mutant: 'pbft-warrant-opens-sessions',
  },
  {
    numbers: [26],
    defence: 'an invalid request does not affect others in the same message',
    file: KEYRING,
    test: '26: are omitted from a Forward if invalid, and make a PrePrepare invalid',
    mutant: 'pbft-forward-whole-or-not',
  },
  {
    numbers: [26],
    defence:
      'some signatures are checked in spite of a valid MAC, and all of a replica that sent an invalid one',
    file: 'authentication/commit-macs.test.ts',
    test: '26: is detected once a signature is checked, and from then on all its signatures are',
    mutant: 'pbft-commit-macs-never-doubted',
  },
  {
    numbers: [26],
    defence: 'a replica that rejected a proposal still executes it if Q replicas commit it',
    file: KEYRING,
    test: '26: are not verified again if Q replicas have certified them, even after the proposal was rejected',
    mutant: 'pbft-certified-requests-verified-again',
  },
  {
    numbers: [26],
    defence: "requests are identified by the client's key as well as session and sequence number",
    file: 'consensus/pbft/request-identity.test.ts',
    test: '26: a request with the number of another client does not replace it',
    mutant: 'pbft-request-by-number-alone',
  },
  {
    numbers: [27],
    defence: 'the request timeout runs for the oldest request',
    file: VOTES,
    test: '26, 27: that ignores one client is replaced',
    mutant: 'pbft-timer-restarted-by-any-progress',
  },
  {
    numbers: [27],
    defence: 'the tenure of a primary is limited',
    file: 'consensus/pbft/tenure.test.ts',
    test: '27: that is always just in time is replaced, after one trial each time',
    mutant: 'pbft-primary-for-ever',
  },
  {
    numbers: [27],
    defence: 'a primary that executes less than others has a short tenure',
    file: 'consensus/pbft/tenure.test.ts',
    test: '27: that is always just in time is replaced, after one trial each time',
    mutant: 'pbft-tenures-not-compared',
  },
  {
    numbers: [27],
    defence: "only new requests count towards a primary's throughput",
    file: 'consensus/pbft/tenure.test.ts',
    test: '27: that fills its batches with old requests is judged by the new ones',
    mutant: 'pbft-old-requests-count',
  },
  {
    numbers: [28],
    defence: 'the number of waiting requests is limited, and further ones are rejected at once',
    file: FLOODING,
    test: '28: rejects requests above the limit, drops those of peers, and executes the waiting ones',
    mutant: 'pbft-any-number-waits',
  },
  {
    numbers: [28],
    defence: 'no client can use more than half of the capacity for waiting requests',
    file: FLOODING,
    test: '28: a flooding client leaves the others their quota, and has its own again after execution',
    mutant: 'pbft-one-client-takes-all-the-room',
  },
  {
    numbers: [28],
    defence: "repeated requests that were answered do not count towards the client's quota",
    file: FLOODING,
    test: '28: repeated old requests use no quota of their client and start no timer',
    mutant: 'pbft-answered-takes-the-clients-room',
  },
  {
    numbers: [28],
    defence: "clients take turns in the primary's batches",
    file: FLOODING,
    test: '28: a flooding client delays itself, and the others are in the next batch',
    mutant: 'pbft-clients-not-served-in-turns',
  },
  {
    numbers: [29],
    defence: 'no peer can use more than half of the inbox',
    file: 'driver/inbox.test.ts',
    test: '29: takes at most half of its capacity from a flooding peer',
    mutant: 'one-peer-fills-the-inbox',
  },
  {
    numbers: [29],
    defence: 'messages are read from peers in turns, by number and size',
    file: 'driver/inbox.test.ts',
    test: '29: reads as much of a flooding peer as of others, by number and by size',
    mutant: 'who-sends-most-is-read-most',
  },
  {
    numbers: [29],
    defence: 'a peer that keeps sending invalid signatures is ignored for a while',
    file: 'driver/driver.test.ts',
    test: '29: ignore a peer that keeps sending invalid messages for a while',
    mutant: 'junk-read-for-ever',
  },
  {
    numbers: [29],
    defence: 'each peer gets at most one window of batches per tick',
    file: CATCH_UP,
    test: '29: sends a window of batches per tick at most, whatever is requested',
    mutant: 'pbft-asked-without-end',
  },
  {
    numbers: [29],
    defence: 'batches that were not committed are deleted once their index is stable',
    file: 'consensus/pbft/stored-messages.test.ts',
    test: '29: drops the batches of a faulty primary once the index is stable',
    mutant: 'pbft-dead-batches-kept',
  },
  {
    numbers: [29],
    defence: 'proposed batches have a maximum size',
    file: 'consensus/pbft/stored-messages.test.ts',
    test: '29: rejects batches that are too large, and parks at most what fits one log record',
    mutant: 'pbft-batches-of-any-size',
  },
  {
    numbers: [29],
    defence: 'proposals that wait for their time fit into one record of the log',
    file: 'consensus/pbft/stored-messages.test.ts',
    test: '29: rejects batches that are too large, and parks at most what fits one log record',
    mutant: 'pbft-parked-beyond-a-record',
  },
  {
    numbers: [29],
    defence: 'a replica writes at most a few reported start numbers of a member per second',
    file: 'formation/forming.test.ts',
    test: '29: a member that sends new starts all the time causes only one write',
    mutant: 'pbft-each-start-written-down',
  },
  {
    numbers: [30],
    defence: 'a VIEW-CHANGE contains at most one window of certificates',
    file: CERTIFICATES,
    test: '30: a certificate beyond the window',
    mutant: 'pbft-view-change-of-any-size',
  },
  {
    numbers: [31],
    defence: 'votes are found by index and sender',
    file: FLOODING,
    test: '31: the cost of a vote does not depend on the number of open indices',
    mutant: 'pbft-votes-looked-for',
  },
  {
    numbers: [],
    defence: 'a handshake is valid only for the nonces that both sides have drawn',
    file: 'authentication/peer-session.test.ts',
    test: 'does not open in another stream: the listener drew another nonce',
    mutant: 'member-proof-without-nonces',
  },
  {
    numbers: [],
    defence: 'a peer that has proved its identity must do so each time',
    file: 'formation/forming.test.ts',
    test: 'a start that has been proved is rejected without a proof, but the next one may be of an earlier release',
    mutant: 'member-proof-not-needed-twice',
  },
  {
    numbers: [],
    defence: 'any two quorums share a correct replica, for every n',
    file: 'consensus/pbft/quorum.test.ts',
    test: 'of 6: any two quorums share an honest replica',
    mutant: 'pbft-quorum-of-2f-plus-1',
  },
  {
    numbers: [],
    defence: 'a replica remembers the checkpoints that it has sent',
    file: 'consensus/pbft/restarted-primary.test.ts',
    test: 'a replica that executed far above its h still knows its own checkpoints',
    mutant: 'pbft-own-checkpoints-forgotten',
  },
]

/** Returns the numbers that have neither a row nor a place in WITHOUT_DEFENCE. */
export function numbersWithout(attacks: readonly Attack[]): number[] {
  const known = new Set([...attacks.flatMap(({ numbers }) => numbers), ...WITHOUT_DEFENCE])
  return Array.from({ length: LAST_NUMBER }, (_, i) => i + 1).filter((n) => !known.has(n))
}
