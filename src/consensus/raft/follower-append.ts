/**
 * The follower's side of AppendEntries (§5.3). It rejects what does not connect to its log, with a
 * hint that lets the leader skip whole terms.
 */
import { assert, present } from '../../base/assert.js'
import type { Index, NodeId } from '../ids.js'
import { commitTo } from './commitment.js'
import * as Log from './log.js'
import { configurationsAppended, configurationsTruncated } from './membership.js'
import type { AppendEntries, EntryId, Message } from './messages.js'
import { fillHoles, noteIfHealed } from './repair.js'
import type { RaftOut, State } from './state.js'
import { recordAgreedTime } from './time.js'

/** Handles AppendEntries (§5.3). `step` has compared the terms and noted `from` as leader. */
export function onAppendEntries(s: State, from: NodeId, m: AppendEntries, out: RaftOut): void {
  assert(m.term === s.term && s.role.type === 'follower')
  recordAgreedTime(s, { term: m.term, time: m.agreedTime })
  s.leaderCommit = m.leaderCommit
  const conflict = contradictsCommitted(s, m.prev)
    ? m.prev
    : m.entries.find((id) => contradictsCommitted(s, id))
  // Stop the node, or it would serve reads from a history that its cluster does not have. Two
  // conflicting entries are both committed, which is possible only if disks were rolled back.
  if (conflict !== undefined && conflict.index <= m.leaderCommit) {
    out.note({ rule: '§5.4', event: 'log-diverged', peer: from, index: conflict.index })
    return
  }
  // Ignore a stale message that contradicts a committed entry. It can arise like this:
  // 1. This node follows n2 in term 3.
  // 2. In term 4, other nodes commit an entry that this node has and n2 has not.
  // 3. One of them requests entries that it lost, and reports the commit.
  // 4. An earlier message of n2 arrives late.
  if (conflict !== undefined) {
    out.note({ rule: '§5.4', event: 'stale-message', peer: from, term: m.term, detail: m.type })
    return
  }
  // Accept without comparing: the leader's log has everything that is committed here (§5.4).
  if (m.prev.index < s.commitIndex && m.prev.index + m.entries.length <= s.commitIndex) {
    out.send(from, acceptance(s, m, s.commitIndex))
    out.note({ rule: '§5.3', event: 'append-below-commit', peer: from, index: m.prev.index })
    return
  }
  // Reply false if the log has no entry at prevLogIndex whose term matches prevLogTerm (§5.3).
  const known = m.prev.index < s.commitIndex || Log.hasEntry(s.log, m.prev)
  // Treat the log as ending before its first missing entry, so that the leader resends from there.
  if (!known || m.prev.index >= Log.firstMissing(s.log) || s.log.lostBase !== null) {
    out.send(from, rejection(s, m))
    out.note({ rule: '§5.3', event: 'append-rejected', peer: from, index: m.prev.index })
    return
  }
  appendFromLeader(s, m, out)
  // Commit only up to the last new entry, after which this log may differ from the leader's.
  const lastNew = m.prev.index + m.entries.length
  commitTo(s, Math.min(m.leaderCommit, lastNew), out)
  s.ledCommitIndex = Math.max(s.ledCommitIndex, Math.min(m.leaderCommit, lastNew))
  out.send(from, acceptance(s, m, Math.max(lastNew, s.commitIndex)))
}

function acceptance(s: State, { round }: AppendEntries, matchIndex: Index): Message {
  const { term, incarnation } = s
  return { type: 'AppendEntriesReply', term, round, incarnation, accepted: true, matchIndex }
}

function rejection(s: State, { round, prev }: AppendEntries): Message {
  const { term, incarnation } = s
  const reply = { type: 'AppendEntriesReply', term, round, incarnation } as const
  return { ...reply, accepted: false, rejected: prev.index, hint: hintFor(s, prev) }
}

/** Returns the last local entry that could match the leader's log, or 0 if the snapshot is lost. */
function hintFor(s: State, prev: EntryId): EntryId {
  if (s.log.lostBase !== null) return { index: 0, term: 0 }
  const index = Math.min(prev.index, Log.firstMissing(s.log) - 1)
  return Log.lastPossibleMatch(s.log, { index, term: prev.term })
}

/**
 * Whether a leader's entry contradicts an entry that a later term committed, so that the message is
 * stale. Contradicting a commit that a leader confirmed violates Leader Completeness (§5.4): a log
 * is corrupt, and the assertion stops the node.
 */
function contradictsCommitted(s: State, id: EntryId): boolean {
  if (id.index > s.commitIndex) return false
  const term = Log.termAt(s.log, id.index)
  if (term === null || term === id.term) return false
  assert(id.index > s.ledCommitIndex, 'a committed entry never conflicts')
  return true
}

/**
 * Appends new entries. The log is truncated only from the first conflicting entry on. A message
 * that ends earlier is merely delayed, and truncating after it would lose entries that were
 * acknowledged (§5.3).
 */
function appendFromLeader(s: State, m: AppendEntries, out: RaftOut): void {
  fillHoles(s, m.entries, out)
  const firstNew = m.entries.findIndex(
    (entry) => entry.index > s.commitIndex && !Log.hasEntry(s.log, entry),
  )
  if (firstNew < 0) return
  const entries = m.entries.slice(firstNew)
  const first = present(entries[0])
  if (first.index <= Log.lastIndex(s.log)) {
    Log.truncate(s.log, first.index - 1)
    configurationsTruncated(s, first.index - 1)
    s.durableIndex = Math.min(s.durableIndex, first.index - 1)
    out.note({ rule: '§5.3', event: 'log-truncated', index: first.index })
    noteIfHealed(s, out)
  }
  const batch = out.persist({ type: 'Append', entries })
  Log.append(s.log, entries, batch)
  configurationsAppended(s, entries)
}
