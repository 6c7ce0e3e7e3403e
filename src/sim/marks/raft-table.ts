/** Raft's coverage marks: the situations that a long run of many seeds must reach. */

/** Situations that the core reports in a note of the same name. */
export const MARKS_FROM_NOTES = {
  'vote-denied':
    'A vote was denied to a candidate with an older log, or to a second candidate of a term.',
  'pre-vote-denied': 'A node that asked whether it could win an election got the answer no.',
  'vote-ignored-leader-alive':
    'A node that had heard from its leader ignored a request for its vote.',
  'stepped-down-without-quorum':
    'A leader stepped down after an election timeout without contact to a quorum.',
  'stepped-down-slow-disk': 'A leader stepped down because its disk hung.',
  'leader-disconnected': 'A follower gave its leader up because their connection had closed.',
  'leader-reconnected': 'A follower heard the leader again whose connection had closed.',
  'disconnection-ignored':
    "A leader's connection closed for the second time in an election timeout.",
  'stale-message': 'A message of an earlier term arrived.',
  'stale-reply': 'A reply arrived that belongs to an earlier term, round or start.',
  'append-rejected': 'A follower rejected entries because its log differs before them.',
  'append-below-commit': 'A follower received entries that it had already committed.',
  'log-truncated': 'A follower truncated conflicting entries.',
  'progress-probe':
    'A leader began to search for the last entry that a peer has in common with it.',
  'progress-snapshot': 'A peer needed entries that only a snapshot contains now.',
  'peer-restarted': 'A leader noticed that a peer had restarted.',
  'window-full': 'The limit of unacknowledged entries to a peer was reached.',
  'read-forwarded': 'A follower forwarded a read to the leader.',
  'requests-forwarded': "A follower forwarded its clients' commands to the leader.",
  'forward-dropped': 'A node that did not lead dropped forwarded commands.',
  'read-round-confirmed': 'A quorum confirmed the leader for waiting reads.',
  'read-confirmed': 'A leader and the follower that forwarded a read were a quorum.',
  'read-dropped': 'A node dropped a forwarded read, as it did not lead or too many waited.',
  'snapshot-taken': 'A node wrote its own snapshot.',
  'snapshot-failed': 'A snapshot could not be written or delivered.',
  'snapshot-stale': 'A node received a snapshot of a state that it had already reached.',
  'snapshot-installed': 'A received snapshot replaced a log.',
  'log-held': 'A leader kept entries that a snapshot covers, for a peer that was catching up.',
  'log-compacted': 'Entries that a snapshot covers were dropped from memory.',
  'transfer-started': 'A leader began to transfer its leadership.',
  'transfer-sent':
    'The successor of a leader had the whole log and was asked to start an election.',
  'transfer-aborted': 'A transfer of leadership timed out.',
  'timeout-now': 'A node started an election at once because its leader requested it.',
  'proposal-refused': 'A request was rejected and never appended.',
  'log-damaged': 'A node started whose disk had lost entries.',
  'entries-wanted': 'A node with a damaged log requested the lost entries from a peer.',
  'entries-served': 'A node sent a peer entries that the peer had lost.',
  'entries-filled': 'A node received entries that it had lost.',
  'log-healed': 'A damaged log was complete again.',
  'snapshot-lost': 'A node started without the file of its snapshot.',
  'torn-tail-cut': 'A node that started removed a record that a power loss had torn.',
  'wiped-disk-refused': 'A node started on an empty disk, and its peers rejected it.',
  'old-copy-refused':
    'A node started on an old copy of its disk, and a peer that knew a later start rejected it.',
  'lost-end-refused':
    'A node refused to start, as its log had lost an entry that its commit mark names.',
  'older-snapshot-used':
    'A node without its newest snapshot started from an older one, with the whole log after it.',
  'old-copy-hopeless':
    'An old copy of a disk was not used, as too few peers knew a later start to reject it.',
} as const

/** Situations that the simulator detects by comparing the states before and after a step. */
export const MARKS_FROM_STATES = {
  'election-won': 'A candidate became leader.',
  'election-won-alone': 'The only member of a cluster became leader.',
  'election-lost': 'A candidate became a follower of the leader of its term.',
  'election-without-winner': 'An election ended without a leader, and its candidate tried again.',
  'candidate-overtaken': 'A candidate learned of a later term.',
  'pre-candidate-gave-up': 'A node that asked whether it could win an election became a follower.',
  'leader-overtaken': 'A leader learned of a later term.',
  'leader-inherits-uncommitted': 'A new leader had entries that it did not know to be committed.',
  'leader-inherits-many-terms': 'A new leader had such entries of several terms.',
  'transfer-won': 'The successor in a transfer of leadership was elected.',
  'handed-over-by-priority': 'A leader began to hand over to a voter with a higher priority.',
  'handed-over-when-slow': 'A leader that was slow again and again began to hand over.',
  'truncated-many': 'Five or more entries were replaced at once.',
  'append-repeated': 'Entries arrived a second time and changed nothing.',
  'append-with-a-gap': 'Entries arrived before the ones that precede them.',
  'commit-with-own-term-only':
    "Entries of earlier terms were committed together with one of the leader's term.",
  'commit-of-many': 'Ten or more entries were committed at once.',
  'group-commit': 'One sync covered three or more batches.',
  'group-commit-large': 'One sync covered eight or more batches.',
  'synced-after-stepping-down':
    'Entries that a leader had appended were synced after it had stepped down.',
  'read-refused': 'A node that knew no leader rejected a read.',
  'read-waits-for-own-term':
    'A new leader received a read before it had committed an entry of its term.',
  'reads-lost-with-leadership': 'A leader stepped down while reads waited for a quorum.',
  'requests-lost-with-leadership': 'A leader stepped down with uncommitted entries.',
  'snapshot-over-a-tail': 'A snapshot replaced uncommitted entries.',
  'snapshot-far-ahead': 'A snapshot covered at least twenty entries that the log did not have.',
  'snapshot-undelivered': 'A snapshot did not reach the peer that needed it.',
  'restarted-from-a-snapshot': 'A node started from a snapshot.',
  'restarted-with-a-vote': 'A node started that had voted for another one in its term.',
  'restarted-with-old-terms': 'A node started with entries of three or more terms.',
  'request-ordered-twice':
    'A retried request was appended again in the same term, and executed once.',
  'retry-across-leaders': 'A retried request was appended by two leaders, and executed once.',
  'batch-of-many': 'An entry contained eight or more requests.',
  'time-only-entry': 'An entry without requests was applied.',
} as const

export type Mark = keyof typeof MARKS_FROM_NOTES | keyof typeof MARKS_FROM_STATES

export const RAFT_MARKS: { readonly [mark in Mark]: string } = {
  ...MARKS_FROM_NOTES,
  ...MARKS_FROM_STATES,
}

/** Situations that occur only with the key-value store (`--machine etcd`). */
export const CHECKPOINT_MARKS = {
  'checkpoint-begun': 'A node began to write the pages that had changed.',
  'checkpoint-restored': "A node started from a checkpoint, its own or a leader's.",
  'page-file-skipped': 'A node had a file of a checkpoint already, so it was not sent.',
  'page-damaged': 'A node that was running on a checkpoint read a damaged page, and stopped.',
} as const
