/** Marks are situations that a long run of seeds must reach, or some checks would never apply. */
import { GATE, type Message } from '../../consensus/pbft/messages.js'

const NODE_MARKS = {
  'watch-resumed': 'a watch has lost its stream and gone on on another',
  compacted: 'the history was compacted',
  'lease-expired': 'the key of a lease that nobody renewed was deleted',
  'lease-lost': 'a client could not renew its lease in time',
  'lock-held': 'a client held a lock',
  'lock-waited': 'a client asked for a lock that another held',
  elected: 'a client won an election',
  'backup-saved': 'a client received a whole backup',
  'store-emptied': 'a store was filled to its quota, emptied and defragmented',
  'disk-emptied': 'the same on disks that are smaller than the quota needs',
  'write-timed-out': 'a member answered a write at its deadline',
  'connection-held': 'a member let a client wait until it could serve it',
  'dns-lost': 'the members connected again while DNS answered no name',
  'host-lost': 'a member restarted while the name of a lost one hung',
  'ready-compared': 'a member became ready in a cluster that had committed entries before',
} as const

export const PBFT_NODE_MARKS = {
  ...NODE_MARKS,
  'unordered-shown-to-replica': 'a replica was shown a change of its key that was only signed',
  'unordered-shown-to-client': 'a client was shown a change that was only signed',
  'member-added': 'a replica was added',
  'member-replaced': 'a replica got another key',
  'former-key-ended': 'a replica returned with a replaced key, and ended',
  'wiped-refused': 'a replica with a new key lost its disk, and was refused',
} as const

export const RAFT_NODE_MARKS = {
  ...NODE_MARKS,
  'token-ended': 'a token was rejected after the password had changed',
  'right-denied': "a user was denied another's keys",
  'session-denied': "a user was denied another's session",
  'stranger-denied': 'a caller without the secret was denied a change of the members',
  'no-space': 'a write was rejected for the quota',
  'slowed-down': 'a write waited for a snapshot',
  'member-added': 'a member has joined',
  'addition-missed': 'a member was down while another was added',
  'member-promoted': 'a learner became a voter',
  'member-removed': 'a member was removed',
  'member-replaced': 'a member took the place of a lost one',
  'token-needed': 'a node without the join token was refused',
  'wiped-refused': 'a member with an empty disk was refused',
  'copy-refused': 'an old copy of a data directory was refused',
  'lost-end-refused': 'a member whose log had lost its end was refused',
} as const

export const TABLES_MARKS = {
  compacted: NODE_MARKS.compacted,
  embedded: 'an instance ran in the process of a member',
  'taken-over': 'a process took over the directory of a holder that had ended',
  'read-by-holder': 'a holder read its store for another process',
  'holder-closed': 'a holder closed its tables while others used its node',
  'answer-lost': 'the answer to a commit was lost',
  'write-repeated': 'an indeterminate write was repeated with its id',
  'row-expired': 'an instance saw that a row had expired',
  'claim-lost': 'a worker tried to finish a job that it no longer had',
  'dead-job-retried': 'a job used up its attempts, and got new ones',
  'index-queried': 'a query of an index was compared with its table',
  'index-dropped': 'an index was dropped',
  'duplicate-refused': 'a unique index refused a write',
  'cron-repeated': 'a run of a cron got another attempt',
  'cron-at-summer-time': 'a daily cron ran at a change of summer time',
} as const

export const PROGRESS_MARKS = {
  embedded: TABLES_MARKS.embedded,
  'answer-lost': TABLES_MARKS['answer-lost'],
  'no-space': RAFT_NODE_MARKS['no-space'],
  'write-starved': 'a write conflicted until its deadline',
  'scene-timers': 'delayed jobs came due on idle workers',
  'scene-stall': 'the store stood still under dense arrivals',
  'scene-conflict': 'another tool kept changing what a write read',
  'scene-burst': 'thousands of writes arrived at once',
  'scene-backlog': 'a backlog filled the store, and was worked off',
  'scene-poison': 'a job killed its processes',
  'scene-deploys': 'deploys cut a job off',
} as const

export const READS_MARKS = {
  'read-at-leader': 'tables read the store of a leader directly',
  'read-at-follower': 'the same at a follower',
  'read-at-learner': 'the same at a learner',
  'read-at-only-voter': 'the same at the only voter, which asks nobody',
  'read-in-change': 'the same in a joint configuration',
  'write-unconfirmed': 'a write began on a store that no leader had confirmed',
  'member-promoted': RAFT_NODE_MARKS['member-promoted'],
  'member-removed': RAFT_NODE_MARKS['member-removed'],
} as const

export const DEPLOY_MARKS = {
  'version-raised': 'the version of the machine has risen',
  'past-replayed': 'newer code applied an entry of a former version',
  'deploy-undone': 'a member got newer code, and went back',
  'command-refused': "the machine's check kept a command out of the log",
  'other-code-refused': 'a member with another machine or an older version was refused',
  'member-added': 'a member has joined',
  'member-replaced': 'a member took the place of another',
} as const

export const AUTO_JOIN_MARKS = {
  'member-replaced': RAFT_NODE_MARKS['member-replaced'],
  'successor-dropped': 'a node was admitted in the place of a member, and removed before it voted',
  'double-waited': 'a second process of a name was kept waiting',
  'double-admitted': 'a second process of a name became a member',
  'majority-lost': 'empty nodes waited for seconds beside a cluster without a majority',
  'unwanted-waited': 'a node that was removed on purpose ran on until the end',
  'moved-aside': 'a node moved its files aside and joined anew',
} as const

export const MOVES_MARKS = {
  'renewed-in-turn': 'a disk was wiped as soon as the member before it was ready again',
  'moved-by-itself': 'a member came back at another address without a command to it',
  'moved-by-command': 'a majority waited at new addresses, and was told that it had moved',
  'copy-found': 'a copy at another address found its original',
  'clone-stopped': 'a copy with the settings of its original was told what it is',
  'copies-served': 'copies became a cluster of their own',
} as const

export const WHOLE_ARCHIVE_MARKS = {
  'restored-time': 'an archive was restored to a time',
  'restored-revision': 'an archive was restored to a revision',
  'archive-pruned': 'an old backup was deleted',
  'archive-emptied': 'a leader began an emptied archive anew',
} as const

export const ARCHIVE_MARKS = {
  ...WHOLE_ARCHIVE_MARKS,
  'archive-continued': 'a leader went on from the pieces of another',
  'archive-late': 'an object of a former leader arrived after its successor had begun',
  'archive-gap': 'a restore to a moment in a gap was refused',
  'archive-forked': 'an old copy of a directory wrote to the archive of its original',
} as const

export const WRITERS_MARKS = {
  undone: 'a restore to a named moment took writes out of the newest state',
  'undo-refused': 'a start was refused, since its settings would have repeated an undo',
  'behind-reported': 'a node that lacked archived writes reported that',
  'fork-ended': 'the steps of a message ended a fork',
  'fork-outlived': 'a node ran on while its fork was ended',
  'first-start-repeated': 'a node began an archive whose first backup had never arrived',
  'full-bucket-pruned': 'a leader made space in a bucket that took no upload',
  'requests-counted': 'the requests of idle and of busy minutes were counted',
} as const

export const SHARED_WATCHES_MARKS = {
  compacted: NODE_MARKS.compacted,
  'watch-compacted': 'a watch that was behind reported a compaction',
  'slow-watch-recreated': "a slow consumer's watch was cancelled, and created again",
} as const

export const RAFT_SHARED_WATCHES_MARKS = {
  ...SHARED_WATCHES_MARKS,
  'watch-stream-added': 'a new token needed a further stream',
} as const

export const RESTORES_MARKS = {
  restored: 'all members were restored from a backup',
  'restored-again': 'the same backup was restored once more',
  'raise-interrupted': 'a member crashed before it had applied the raise',
  'watch-ended-by-restore': 'a watch reported the compaction of a raise',
} as const

export const RAFT_RESTORES_MARKS = {
  ...RESTORES_MARKS,
  forced: 'one member was forced to continue alone',
} as const

export const VOTES_MARKS = {
  'no-space': RAFT_NODE_MARKS['no-space'],
  'drained-by-retention': 'replicas with a retention gave a full store its space back',
  'drained-when-full': 'the same with replicas that compact only a full store',
  'vote-forged': 'a replica voted in the names of others',
  'former-key-voted': 'a replica voted with its new key and with its former one',
} as const

export const ADVERSARY_MARKS = {
  ...Object.fromEntries(
    Object.keys(GATE).map((type) => [`mutated-${type}`, `the adversary sent a mutated ${type}`]),
  ),
  'signed-change-applied': 'a quorum of replicas changed the roles',
  'epoch-end-hidden': "only the adversary's VIEW-CHANGE showed the last checkpoint of an epoch",
  'adversary-is-user': "the adversary's client key had permissions",
  'member-replaced': PBFT_NODE_MARKS['member-replaced'],
} as const

export const STARVATION_MARKS = {
  'requests-delayed': 'a faulty primary delayed or ignored a request',
  'messages-delayed': 'a faulty replica delayed or withheld a message',
  'messages-replayed': 'a faulty replica replayed a message or its requests',
  'junk-ordered': 'a faulty primary ordered requests of its own',
  'backlog-sent': 'a faulty replica forwarded a backlog of its own requests',
  'waiting-acknowledged': 'a faulty backup acknowledged a request that its peers were timing',
  'last-writes-replayed': 'a faulty backup replayed the last writes of idle clients',
  'position-falsified': 'a faulty replica reported a false position',
  'primary-accused': 'a faulty backup left its view without a timeout',
} as const

export type StarvationMark = keyof typeof STARVATION_MARKS

export const COSTLY_READS_MARKS = {
  'read-dropped': 'a member dropped a query before its last step',
  'read-across-compaction': 'a query ran while a compaction passed its revision',
  'leader-changed-under-reads': 'a leader handed over while reads waited',
  'large-write-answered': 'a write returned a large response',
  'write-resent': 'a member resent a write that found no space for its response',
  'leader-changed-under-retry': 'a leader handed over while such a write was resent',
} as const

export const CPU_OVERLOAD_MARKS = {
  'load-shed': 'a write was rejected or timed out',
} as const

export const OVERLOAD_MARKS = {
  'load-shed': 'a member rejected a write that could not finish in time',
  'burst-queued': 'seconds of work arrived at once',
} as const

export const RAFT_OVERLOAD_MARKS = {
  ...OVERLOAD_MARKS,
  'long-transfer': 'one value took longer than the election timeout to replicate',
} as const

export type NodeMark =
  | StarvationMark
  | keyof typeof COSTLY_READS_MARKS
  | keyof typeof RAFT_OVERLOAD_MARKS
  | `mutated-${Message['type']}`
  | keyof typeof ADVERSARY_MARKS
  | keyof typeof VOTES_MARKS
  | keyof typeof RAFT_SHARED_WATCHES_MARKS
  | keyof typeof WRITERS_MARKS
  | keyof typeof RAFT_RESTORES_MARKS
  | keyof typeof ARCHIVE_MARKS
  | keyof typeof MOVES_MARKS
  | keyof typeof AUTO_JOIN_MARKS
  | keyof typeof DEPLOY_MARKS
  | keyof typeof TABLES_MARKS
  | keyof typeof PROGRESS_MARKS
  | keyof typeof READS_MARKS
  | keyof typeof RAFT_NODE_MARKS
  | keyof typeof PBFT_NODE_MARKS
