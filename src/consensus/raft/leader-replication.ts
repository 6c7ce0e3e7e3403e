/**
 * The leader's side of AppendEntries (§5.3): it appends entries, sends them to each peer in a
 * pipeline with a limited window, and handles the replies. Its own disk write runs in parallel with
 * those of the followers.
 */
import { assert, present } from '../../base/assert.js'
import type { Configuration, Request } from '../contract.js'
import type { Index, NodeId } from '../ids.js'
import { advanceCommit } from './commitment.js'
import * as Log from './log.js'
import { configurationsAppended } from './membership.js'
import type { AppendEntries, AppendEntriesReply, EntryId, LogEntry } from './messages.js'
import * as Progress from './progress.js'
import { confirmReads } from './reads.js'
import { sendSnapshot } from './snapshot.js'
import type { Leader, RaftOut, State } from './state.js'
import { leaderTime, recordAgreedTime } from './time.js'
import { maybeSendTimeoutNow } from './transfer.js'

/** Encoded length of a request without its command: three varints and a length. */
const REQUEST_OVERHEAD_BYTES = 16
const ENTRY_OVERHEAD_BYTES = 32

export function requestBytes(request: Request): number {
  return request.command.length + (request.user?.length ?? 0) + REQUEST_OVERHEAD_BYTES
}

/** Appends one entry of the current term (§5.3). The caller sends it to the peers. */
export function appendAsLeader(
  s: State,
  requests: readonly Request[],
  out: RaftOut,
  configuration: Configuration | null = null,
): LogEntry {
  assert(s.role.type === 'leader', 'only a leader numbers entries')
  const time = leaderTime(s, s.role)
  recordAgreedTime(s, { term: s.term, time })
  let sizeBytes = ENTRY_OVERHEAD_BYTES
  for (const request of requests) sizeBytes += requestBytes(request)
  const entry: LogEntry = {
    index: Log.lastIndex(s.log) + 1,
    term: s.term,
    time,
    requests,
    configuration,
    sizeBytes,
  }
  const batch = out.persist({ type: 'Append', entries: [entry] })
  Log.append(s.log, [entry], batch)
  if (configuration !== null) configurationsAppended(s, [entry])
  s.role.uncommitted.requests += requests.length
  s.role.uncommitted.bytes += sizeBytes
  return entry
}

export function broadcastAppend(s: State, out: RaftOut): void {
  assert(s.role.type === 'leader')
  for (const peer of s.role.progress.keys()) sendAppend(s, peer, out)
}

/** Sends a peer the entries that its state and window allow, if there are any. */
export function sendAppend(s: State, to: NodeId, out: RaftOut): void {
  assert(s.role.type === 'leader')
  const p = present(s.role.progress.get(to), 'progress')
  if (p.state === 'snapshot') return
  if (p.state === 'probe') {
    if (p.probeSent) return
    if (needsSnapshot(s, p)) return sendSnapshot(s, to, p, out)
    p.probeSent = true
    sendEntries(s, to, p, nextEntries(s, p), out)
    return
  }
  const window = {
    messages: s.options.inflightMessagesMax,
    bytes: Progress.windowScaleOf(p) * s.options.inflightBytesMax,
  }
  while (p.nextIndex <= Log.lastIndex(s.log)) {
    if (!Progress.windowOpen(p, window)) {
      out.note({ rule: '§5.3', event: 'window-full', peer: to, index: p.nextIndex })
      return
    }
    if (needsSnapshot(s, p)) return sendSnapshot(s, to, p, out)
    const entries = nextEntries(s, p)
    const bytes = entries.reduce((sum, entry) => sum + entry.sizeBytes, 0)
    sendEntries(s, to, p, entries, out)
    Progress.recordSent(p, present(entries.at(-1)).index, bytes)
  }
}

/**
 * Sends an empty AppendEntries, which carries the heartbeat, the commit index and the ReadIndex
 * round number (§5.2). A peer in state `probe` gets its probe again without entries. The reply is
 * just as useful, and an unreachable peer is not sent the same entries ten times a second.
 */
export function sendHeartbeat(s: State, to: NodeId, out: RaftOut): void {
  assert(s.role.type === 'leader')
  const p = present(s.role.progress.get(to), 'progress')
  // During a snapshot transfer, use prev index 0: nothing else is known to match the peer's log.
  if (p.state === 'snapshot' || needsSnapshot(s, p)) {
    if (p.state !== 'snapshot') sendSnapshot(s, to, p, out)
    out.send(to, appendOf(s, p, { index: 0, term: 0 }, []))
    return
  }
  sendEntries(s, to, p, [], out)
}

/**
 * Sends the new commit index at once to followers whose clients wait for it. If no entries in
 * flight would carry it, all followers get it, so that their clients soon read the new state. Those
 * messages may wait briefly for the next entries.
 */
export function sendCommitNotices(s: State, leader: Leader, out: RaftOut): void {
  const isIdle = s.commitIndex === Log.lastIndex(s.log)
  for (const [peer, p] of leader.progress) {
    const forwardedThrough = leader.owedNews.get(peer)
    const isAwaited = forwardedThrough !== undefined && forwardedThrough <= s.commitIndex
    if (isAwaited) leader.owedNews.delete(peer)
    // Entries that are still to be sent carry the commit index themselves.
    const hasAll = p.state === 'replicate' && p.nextIndex > s.commitIndex
    if (!hasAll || p.sentCommit >= s.commitIndex || !(isAwaited || isIdle)) continue
    if (isAwaited || needsSnapshot(s, p)) sendHeartbeat(s, peer, out)
    else out.sendWithoutHurry(peer, appendOf(s, p, prevOf(s, p), []))
  }
}

function needsSnapshot(s: State, p: Progress.Progress): boolean {
  return Log.termAt(s.log, p.nextIndex - 1) === null
}

function nextEntries(s: State, p: Progress.Progress): LogEntry[] {
  const appendBytesMax = Progress.windowScaleOf(p) * s.options.appendBytesMax
  const appendEntriesMax = Progress.windowScaleOf(p) * s.options.appendEntriesMax
  const entries: LogEntry[] = []
  let bytes = 0
  for (let index = p.nextIndex; index <= Log.lastIndex(s.log); index++) {
    const entry = Log.entryAt(s.log, index)
    bytes += entry.sizeBytes
    if (entries.length > 0 && (bytes > appendBytesMax || entries.length >= appendEntriesMax)) break
    entries.push(entry)
  }
  return entries
}

function sendEntries(
  s: State,
  to: NodeId,
  p: Progress.Progress,
  entries: readonly LogEntry[],
  out: RaftOut,
): void {
  out.send(to, appendOf(s, p, prevOf(s, p), entries))
}

function prevOf(s: State, p: Progress.Progress): EntryId {
  const index = p.nextIndex - 1
  return { index, term: present(Log.termAt(s.log, index), 'term of prev') }
}

/** Builds an AppendEntries message, and records its commit index. The caller must send it. */
function appendOf(
  s: State,
  p: Progress.Progress,
  prev: EntryId,
  entries: readonly LogEntry[],
): AppendEntries {
  assert(s.role.type === 'leader')
  // The receiver commits at most up to the last entry of this message.
  p.sentCommit = Math.min(s.commitIndex, prev.index + entries.length)
  return {
    type: 'AppendEntries',
    term: s.term,
    prev,
    entries,
    leaderCommit: s.commitIndex,
    round: s.role.round,
    agreedTime: leaderTime(s, s.role),
  }
}

/** Handles the reply of a follower: a match or a conflict (§5.3). `step` has compared the terms. */
export function onAppendEntriesReply(
  s: State,
  from: NodeId,
  m: AppendEntriesReply,
  out: RaftOut,
): void {
  assert(m.term === s.term)
  if (s.role.type !== 'leader') return
  const p = s.role.progress.get(from)
  if (p === undefined) {
    out.note({ rule: '§6', event: 'stale-reply', peer: from })
    return
  }
  // Mark the peer active before the round check: a keep-alive reply has round 0 (transit.ts).
  p.recentActive = true
  if (m.round < p.sessionRound) {
    out.note({ rule: '§5.3', event: 'stale-reply', peer: from, detail: 'earlier incarnation' })
    return
  }
  if (p.incarnation !== null && p.incarnation !== m.incarnation)
    return beginSession(s, from, m.incarnation, out)
  p.incarnation = m.incarnation
  p.round = Math.max(p.round, m.round)
  if (m.accepted) onAccepted(s, from, p, m.matchIndex, out)
  else onRejected(s, from, p, m, out)
  confirmReads(s, out)
}

/**
 * Resets the progress of a peer that has restarted. It may have lost unacknowledged entries, and
 * messages in flight. Only replies to messages sent from now on count. The reply that reveals the
 * restart does not count either, as it could be from the older of the two incarnations. This
 * prevents the following failure:
 * 1. B acknowledges 9 and restarts; its disk has only 1..7.
 * 2. A reply of the restarted B arrives.
 * 3. The old acknowledgement arrives late. If it counted, 8 and 9 would commit, which B does not
 *    have. commitIndex does not decrease: what counted towards it was on disk.
 */
function beginSession(s: State, from: NodeId, incarnation: number, out: RaftOut): void {
  assert(s.role.type === 'leader')
  const p = present(s.role.progress.get(from), 'progress')
  s.role.round++
  p.sessionRound = s.role.round
  p.incarnation = incarnation
  p.matchIndex = 0
  Progress.becomeProbe(p, Log.lastIndex(s.log) + 1)
  out.note({ rule: '§5.3', event: 'peer-restarted', peer: from })
  sendAppend(s, from, out)
}

function onAccepted(
  s: State,
  from: NodeId,
  p: Progress.Progress,
  matchIndex: Index,
  out: RaftOut,
): void {
  // Ignore a match beyond this log. A peer under repair may have sent the follower entries that a
  // later term committed.
  if (matchIndex > Log.lastIndex(s.log)) {
    out.note({ rule: '§5.4', event: 'stale-reply', peer: from, index: matchIndex })
    // The follower's log may also have diverged. Probe from the end, so that it sees the conflict.
    if (p.state === 'probe') Progress.becomeProbe(p, Log.lastIndex(s.log) + 1)
    return
  }
  const isNew = Progress.recordAcknowledged(p, matchIndex)
  // An acceptance below the probed index is stale. If it opened the window, reordered replies would
  // cause the same entries to be sent over and over.
  if (p.state === 'probe' && matchIndex >= p.nextIndex - 1) {
    Progress.becomeReplicate(p)
    out.note({ rule: '§5.3', event: 'progress-replicate', peer: from, index: p.nextIndex })
  } else if (p.state === 'snapshot' && p.matchIndex >= p.pendingSnapshot) {
    Progress.becomeProbe(p, p.matchIndex + 1)
    out.note({ rule: '§7', event: 'progress-probe', peer: from, index: p.nextIndex })
  }
  if (isNew) advanceCommit(s, out)
  if (s.role.type !== 'leader') return
  sendAppend(s, from, out)
  if (isNew) sendCommitNotices(s, s.role, out)
  maybeSendTimeoutNow(s, out)
}

function onRejected(
  s: State,
  from: NodeId,
  p: Progress.Progress,
  m: AppendEntriesReply & { accepted: false },
  out: RaftOut,
): void {
  // Ignore a rejection that contradicts a later match: replies can be late, duplicated or
  // reordered.
  const stale =
    p.state === 'snapshot' ||
    m.rejected <= p.matchIndex ||
    (p.state === 'probe' && m.rejected !== p.nextIndex - 1)
  if (stale) {
    out.note({ rule: '§5.3', event: 'stale-reply', peer: from, index: m.rejected })
    return
  }
  // Back up to the last entry that could match the peer's hint, which skips whole terms.
  const match = Log.lastPossibleMatch(s.log, m.hint)
  const next = Math.min(m.rejected, Math.min(match.index, m.hint.index) + 1)
  Progress.becomeProbe(p, next)
  out.note({ rule: '§5.3', event: 'progress-probe', peer: from, index: p.nextIndex })
  sendAppend(s, from, out)
}
