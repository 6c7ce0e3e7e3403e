/**
 * Repairs a corrupted log from the peers, whoever leads (docs/internals/decisions/0004). While
 * entries are missing, this node asks one peer after another for them by index and term, and for a
 * snapshot if its own is lost. It also serves such requests, in any role and even if its own log is
 * corrupted.
 *
 * Invariant: nothing from the first missing entry on is acknowledged, committed or applied here.
 */
import type { Index, NodeId } from '../ids.js'
import { isVoter, replicaIds, voteResult } from '../quorum.js'
import { commitTo } from './commitment.js'
import * as Log from './log.js'
import { configurationsIn } from './membership.js'
import type { EntryId, FetchEntries, FetchEntriesReply, LogEntry } from './messages.js'
import * as Progress from './progress.js'
import type { Repair } from './repair-state.js'
import { takeSnapshot } from './snapshot.js'
import { configurationOf, type RaftOut, type State } from './state.js'
import { recordAgreedTime } from './time.js'

/** Election timeouts without a leader after which entries that no peer has are reported as lost. */
const HOPELESS_TIMEOUTS = 10

/** Election timeouts after which a requested snapshot is sent again. */
const SNAPSHOT_TIMEOUTS = 10

const RULE = 'PROTOCOL 9'

/**
 * Replaces corrupted entries by entries of the same index and term, whoever sent them. These are
 * identical by Log Matching (§5.3). Returns how many were replaced.
 */
export function fillHoles(s: State, entries: readonly LogEntry[], out: RaftOut): number {
  if (s.repair === null) return 0
  const found = Log.fillable(s.log, entries)
  const first = found[0]
  if (first === undefined) return 0
  const batch = out.persist({ type: 'Filled', entries: found })
  Log.fill(s.log, found, batch)
  for (const entry of found) recordAgreedTime(s, entry)
  if (found.some((entry) => entry.configuration !== null))
    s.configurations = configurationsIn(s.log)
  const detail = counted(found.length)
  out.note({ rule: RULE, event: 'entries-filled', index: first.index, detail })
  noteIfHealed(s, out)
  return found.length
}

export function noteIfHealed(s: State, out: RaftOut): void {
  if (s.repair === null || !Log.isWhole(s.log)) return
  s.repair = null
  out.note({ rule: RULE, event: 'log-healed', index: Log.lastIndex(s.log) })
}

/** Reports at startup what recovery found to be missing. */
export function noteDamage(s: State, out: RaftOut): void {
  if (s.repair === null) return
  const detail = s.log.lostBase === null ? counted(s.log.holes.length) : 'what its snapshot covers'
  out.note({ rule: RULE, event: 'log-damaged', index: Log.firstMissing(s.log), detail })
}

export function tickRepair(s: State, isReceivingSnapshot: boolean, out: RaftOut): void {
  for (const [peer, sent] of s.snapshotsOut) if (--sent.ticks <= 0) s.snapshotsOut.delete(peer)
  const { repair } = s
  if (repair === null) return
  repair.silentTicks++
  if (repair.electionTicksLeft > 0) repair.electionTicksLeft--
  // Forget a silent leader here, because a node under repair never starts an election.
  const silent = repair.silentTicks >= 2 * s.options.electionTicks
  if (silent && s.role.type === 'follower') s.role.leader = null
  // While a snapshot arrives, ask no other peer, which might write and send a second snapshot.
  if (isReceivingSnapshot) {
    repair.askElapsed = 0
    return
  }
  giveUp(s, repair, out)
  repair.askElapsed++
  if (repair.askElapsed < repair.askTicks) return
  repair.askElapsed = 0
  repair.askTicks = Math.min(2 * repair.askTicks, s.options.electionTicks)
  const peers = peersToAsk(s)
  const peer = peers[repair.asked % Math.max(1, peers.length)]
  repair.asked++
  if (peer !== undefined) ask(s, repair, peer, out)
}

/**
 * Notes that a peer campaigns. A majority of such peers needs no help to elect a leader, so this
 * node keeps waiting. For example:
 * 1. Only n3 has entry 180, which is not committed. Its disk damages the entry.
 * 2. n1 and n2 say that they lack it. Restarts and lost votes delay their election.
 * 3. n3 must not give up, as the winner will overwrite the hole.
 */
export function onCandidate(s: State, from: NodeId): void {
  const { repair } = s
  if (repair === null) return
  const configuration = configurationOf(s)
  if (!isVoter(configuration, from)) return
  repair.candidates.add(from)
  if (voteResult(configuration, (id) => repair.candidates.has(id)) !== 'won') return
  // Each peer must campaign again to extend the wait, since its log may get corrupted later.
  repair.candidates.clear()
  repair.electionTicksLeft = HOPELESS_TIMEOUTS * s.options.electionTicks
}

/**
 * Notes a peer's reply. If the peer was unreachable before, the wait for a leader restarts.
 * Otherwise n3 would give up too early here:
 * 1. Only n3 has entry 180, which is not committed. Its disk corrupts the entry.
 * 2. n1 is down for a long time, and n3 denies its vote to n2, whose log is shorter.
 * 3. n1 returns and says that it lacks the entry. Only now can n1 and n2 elect a leader.
 */
function onAnswer(s: State, repair: Repair, from: NodeId): void {
  const wasAway = (repair.unanswered.get(from) ?? 0) > 1
  repair.unanswered.delete(from)
  if (wasAway) repair.electionTicksLeft = HOPELESS_TIMEOUTS * s.options.electionTicks
}

/**
 * Reports once that entries are lost, when every other member has said that it lacks them and there
 * is no leader who could overwrite them, nor a majority that can elect one.
 */
function giveUp(s: State, repair: Repair, out: RaftOut): void {
  if (repair.hopeless || repair.silentTicks < HOPELESS_TIMEOUTS * s.options.electionTicks) return
  if (repair.electionTicksLeft > 0) return
  const missing = firstWanted(s)
  if (!otherMembers(s).every((peer) => repair.absent.get(peer) === missing)) return
  repair.hopeless = true
  out.note({ rule: RULE, event: 'repair-hopeless', index: Log.firstMissing(s.log) })
}

function ask(s: State, repair: Repair, peer: NodeId, out: RaftOut): void {
  // A peer's last reply counts only until it is asked again. An unreachable peer may have a leader
  // by now, which would overwrite the missing entries.
  repair.absent.delete(peer)
  repair.unanswered.set(peer, (repair.unanswered.get(peer) ?? 0) + 1)
  const wanted = wantedNow(s, repair)
  const { lostBase, lostCommitted, offset } = s.log
  const snapshotAtLeast = lostBase === null ? 0 : offset.index
  const committed = lostBase !== null && lostCommitted ? offset : { index: 0, term: 0 }
  out.send(peer, { type: 'FetchEntries', term: s.term, wanted, snapshotAtLeast, committed })
  const missing = Log.firstMissing(s.log)
  if (repair.noted === missing) return
  repair.noted = missing
  out.note({ rule: RULE, event: 'entries-wanted', peer, index: missing })
}

/**
 * Returns the entries to request: the first missing entry, and a window of the others. The window
 * moves on once all peers were asked, since some entries may exist on no peer.
 */
function wantedNow(s: State, repair: Repair): EntryId[] {
  const { holes } = s.log
  const { repairEntriesMax } = s.options
  const room = repairEntriesMax - 1
  const rounds = Math.floor(repair.asked / Math.max(1, peersToAsk(s).length))
  const from = 1 + ((rounds * room) % Math.max(1, holes.length - 1))
  const chosen =
    holes.length <= repairEntriesMax
      ? holes
      : [...holes.slice(0, 1), ...holes.slice(from, from + room)]
  return chosen.map((index) => ({ index, term: Log.termAt(s.log, index) ?? 0 }))
}

/**
 * Answers a peer that has lost entries, in any role, with entries of exactly that index and term.
 * The peer may also report a commit that no other node knows of. Without that report:
 * 1. Three nodes have the same log, and only n2 has a snapshot of it.
 * 2. The power fails. n3 stays away, and n2's snapshot file is damaged.
 * 3. n1 leads but commits nothing of its own term, as n2 acknowledges nothing without its snapshot.
 *    So n1 would never have a snapshot to send.
 */
export function onFetchEntries(s: State, from: NodeId, m: FetchEntries, out: RaftOut): void {
  const { committed } = m
  if (committed.index < Log.firstMissing(s.log) && Log.hasEntry(s.log, committed))
    commitTo(s, committed.index, out)
  const entries: LogEntry[] = []
  const absent: EntryId[] = []
  let bytes = 0
  let snapshotFrom = m.snapshotAtLeast
  for (const id of m.wanted.slice(0, s.options.repairEntriesMax)) {
    if (Log.hasContent(s.log, id)) {
      const entry = Log.entryAt(s.log, id.index)
      bytes += entry.sizeBytes
      if (entries.length === 0 || bytes <= s.options.appendBytesMax) entries.push(entry)
    } else if (id.index <= Log.snapshotIndex(s.log)) snapshotFrom = Math.max(snapshotFrom, id.index)
    else absent.push(id)
  }
  const snapshotAbsent =
    snapshotFrom > 0 && !offerSnapshot(s, { to: from, least: snapshotFrom }, out)
  out.send(from, {
    type: 'FetchEntriesReply',
    term: s.term,
    incarnation: s.incarnation,
    entries,
    absent,
    snapshotAbsent,
  })
  if (entries.length === 0) return
  const detail = `${entries.length} of ${m.wanted.length}`
  out.note({ rule: RULE, event: 'entries-served', peer: from, detail })
}

/**
 * Sends a snapshot at or above the requested index, or takes one to send at the next request.
 * Returns false if neither is possible.
 */
function offerSnapshot(s: State, wish: { to: NodeId; least: Index }, out: RaftOut): boolean {
  const { snapshot } = s.log
  if (snapshot === null || snapshot.index < wish.least) {
    if (s.lastApplied < wish.least) return false
    if (s.takingSnapshot === null && s.snapshotRetryTicks === 0) takeSnapshot(s, out)
    return true
  }
  const p = s.role.type === 'leader' ? s.role.progress.get(wish.to) : undefined
  // The peer has not replied to this leader yet, so send no snapshot. It will ask again soon.
  // Otherwise:
  // 1. A new leader sends a snapshot at once.
  // 2. The peer stops before the leader has recorded its incarnation.
  // 3. The leader cannot detect the restart, and would wait for the snapshot indefinitely.
  if (p?.incarnation === null) return true
  const sending = p?.state === 'snapshot' ? p.pendingSnapshot : 0
  if (Math.max(sending, s.snapshotsOut.get(wish.to)?.index ?? 0) >= wish.least) return true
  if (p !== undefined) Progress.becomeSnapshot(p, snapshot.index)
  const ticks = SNAPSHOT_TIMEOUTS * s.options.electionTicks
  s.snapshotsOut.set(wish.to, { index: snapshot.index, ticks })
  out.sendSnapshot(wish.to, snapshot)
  out.note({ rule: RULE, event: 'progress-snapshot', peer: wish.to, index: snapshot.index })
  return true
}

export function onFetchEntriesReply(
  s: State,
  from: NodeId,
  m: FetchEntriesReply,
  out: RaftOut,
): void {
  if (s.repair === null) {
    out.note({ rule: RULE, event: 'stale-reply', peer: from })
    return
  }
  onAnswer(s, s.repair, from)
  const filled = fillHoles(s, m.entries, out)
  if (s.repair === null) return
  const missing = firstWanted(s)
  const without = missing === 0 ? m.snapshotAbsent : m.absent.some((id) => id.index === missing)
  if (without) s.repair.absent.set(from, missing)
  else s.repair.absent.delete(from)
  // If the peer restored some entries, it may have more, so ask it again at once.
  if (filled === 0) return
  s.repair.askTicks = s.options.heartbeatTicks
  ask(s, s.repair, from, out)
}

/** Returns the first missing index, or 0 if the snapshot is lost. */
function firstWanted(s: State): Index {
  return s.log.lostBase === null ? (s.log.holes[0] ?? 0) : 0
}

/**
 * Returns the other members, and also the leader if it is not a known member. Otherwise a repair
 * could stall:
 * 1. A node loses its snapshot, and knows only the members that came before it.
 * 2. All of them have been replaced since.
 * 3. The leader sends a snapshot only if it is asked, as the node acknowledges nothing.
 */
function peersToAsk(s: State): NodeId[] {
  const members = otherMembers(s)
  const leader = s.role.type === 'follower' ? s.role.leader : null
  return leader === null || members.includes(leader) ? members : [...members, leader]
}

function otherMembers(s: State): NodeId[] {
  return replicaIds(configurationOf(s)).filter((id) => id !== s.id)
}

function counted(entries: number): string {
  return entries === 1 ? '1 entry' : `${entries} entries`
}
