/** Describes each note of Raft's core, as a sentence that follows the node's name. */
import type { NoteEvent, RaftNote } from '../../consensus/raft/notes.js'

const SENTENCES: { readonly [K in NoteEvent]: string } = {
  'became-follower': 'follows in term TERM',
  'became-pre-candidate': 'asks whether it could win term TERM',
  'became-candidate': 'is a candidate in term TERM',
  'became-leader': 'leads term TERM',
  'stepped-down-without-quorum': 'heard no majority for an election timeout and steps down',
  'stepped-down-slow-disk': 'waits for its disk for too long and steps down',
  'leader-disconnected': 'has lost the connection of PEER and no longer protects it',
  'leader-reconnected': 'hears PEER again',
  'disconnection-ignored': 'has lost a connection twice in an election timeout, and waits for PEER',
  'vote-granted': 'votes for PEER in term TERM',
  'vote-denied': 'denies PEER its vote in term TERM',
  'pre-vote-granted': 'would vote for PEER in term TERM',
  'pre-vote-denied': 'would not vote for PEER in term TERM',
  'vote-ignored-leader-alive': 'has heard from its leader and ignores the vote request of PEER',
  'stale-message': 'rejects DETAIL of term TERM from PEER',
  'stale-reply': 'ignores an outdated reply of PEER',
  'append-rejected':
    'rejects entries after INDEX from PEER, as its log up to there is incomplete or different',
  'append-below-commit': 'has already committed these entries',
  'log-truncated': 'truncates its log from INDEX on',
  'progress-probe': 'probes PEER from INDEX on',
  'progress-replicate': 'streams to PEER from INDEX on',
  'snapshot-repeated': 'sees that PEER has not caught up since its last snapshot',
  'progress-snapshot': 'sees that PEER needs the snapshot through INDEX',
  'peer-restarted': 'notices that PEER restarted and forgets what it had acknowledged',
  'window-full': 'reaches the limit of unacknowledged entries to PEER',
  committed: 'commits INDEX',
  'read-round-started': 'starts a round for reads at INDEX',
  'read-round-confirmed': 'is confirmed as leader by a majority: reads at INDEX may be answered',
  'read-confirmed': 'is a majority together with PEER, whose read at INDEX needs no round',
  'read-forwarded': 'requests an index to read at from PEER',
  'read-dropped': 'drops the read of PEER',
  'snapshot-taken': 'has a snapshot through INDEX on disk',
  'snapshot-failed': 'failed to write or send a snapshot',
  'snapshot-unreadable': 'cannot read its snapshot through INDEX any more',
  'snapshot-stale': 'already has what the snapshot through INDEX covers',
  'snapshot-fast-forward': 'has the entries of the snapshot through INDEX and keeps its log',
  'snapshot-installed': 'replaces its log by the snapshot through INDEX',
  'log-held': 'holds its log after INDEX for a peer that is behind',
  'log-compacted': 'compacts its log up to INDEX',
  'transfer-started':
    'begins to transfer its leadership to PEER, and accepts no proposals meanwhile',
  'transfer-sent': 'asks PEER to start an election at once',
  'transfer-aborted': 'gives up the transfer of its leadership to PEER',
  'transfer-refused': 'rejects a transfer of its leadership to PEER',
  'timeout-now': 'starts an election because PEER requested it',
  'proposal-refused': 'rejects a proposal: DETAIL',
  'requests-forwarded': "forwards its clients' requests to PEER",
  'forward-dropped': 'is not the leader and drops the requests that PEER forwarded',
  'log-damaged': 'starts with a damaged log, which lacks DETAIL from INDEX on',
  'entries-wanted': 'requests the entries that it lacks from INDEX on from PEER',
  'entries-served': 'sends PEER DETAIL requested entries',
  'entries-filled': 'recovers DETAIL from INDEX on',
  'snapshot-refused': 'rejects the snapshot through INDEX from PEER: DETAIL',
  'log-healed': 'has a complete log again',
  'log-diverged': 'has committed an entry INDEX that PEER has not',
  'repair-hopeless': 'learns that no member has entry INDEX',
  'change-refused': 'rejects a change of the members: DETAIL',
  'configuration-appended': 'appends at INDEX that DETAIL decide',
  'stepped-down-removed': 'is removed and steps down',
  'timed-batch': 'appends an empty entry INDEX for the time in it',
}

export function raftSentence(note: RaftNote): string {
  return SENTENCES[note.event]
    .replace('PEER', note.peer ?? 'a peer')
    .replace('TERM', String(note.term ?? '?'))
    .replace('INDEX', String(note.index ?? '?'))
    .replace('DETAIL', note.detail ?? '')
}
