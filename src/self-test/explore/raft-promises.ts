/**
 * The properties of Raft (Figure 3 of the paper), checked over all nodes of a cluster state and the
 * history of the path to it.
 */
import type { NodeId } from '../../consensus/ids.js'
import type { Message } from '../../consensus/raft/messages.js'
import type { WalRecord } from '../../consensus/raft/records.js'
import type { ReadState } from './adapter.js'

export interface RaftFacts {
  readonly term: number
  readonly leads: boolean
  readonly commitIndex: number
  /** The in-memory log from index 1 on: each entry's term, and each entry encoded as text. */
  readonly terms: readonly number[]
  readonly log: readonly string[]
  /** The synced part of the log. */
  readonly durable: readonly string[]
  /** The voters' positions: one list, or two for a joint configuration. */
  readonly voters: readonly (readonly number[])[]
  readonly reads: readonly ReadState[]
}

export interface RaftGhostState {
  /** By term: the position of the node that led it. */
  readonly leaders: readonly (number | null)[]
  /** From index 2 on: the committed entry, and the term in which it was first committed. */
  readonly committed: readonly { readonly entry: string; readonly inTerm: number }[]
  /** By node and read number: the last index that was committed when the read began. */
  readonly reads: readonly (readonly number[])[]
}

export const EMPTY_GHOST_STATE: RaftGhostState = { leaders: [], committed: [], reads: [] }

export function renameGhost(ghost: RaftGhostState, to: readonly number[]): RaftGhostState {
  const leaders = ghost.leaders.map((at) => (at === null ? null : (to[at] ?? null)))
  if (ghost.reads.length === 0) return { ...ghost, leaders }
  return { ...ghost, leaders, reads: to.map((_, at) => ghost.reads[to.indexOf(at)] ?? []) }
}

/** Checks the invariants after node `at` stepped. Returns the new ghost state or a violation. */
export function checkInvariants(
  ghost: RaftGhostState,
  facts: readonly RaftFacts[],
  at: number,
): RaftGhostState | string {
  const mine = facts[at]
  if (mine === undefined) return 'no such node'
  const led = mine.leads ? recordLeader(ghost, mine.term, at) : ghost
  if (typeof led === 'string') return led
  const committed = recordCommits(led, mine, facts)
  if (typeof committed === 'string') return committed
  return (
    stateMachineSafety(committed, mine) ??
    leaderCompleteness(committed, facts) ??
    logMatching(facts, at) ??
    recordReads(committed, facts, at)
  )
}

/** Linearizability (§8): a read sees all that was committed anywhere when it began. */
function recordReads(
  ghost: RaftGhostState,
  facts: readonly RaftFacts[],
  at: number,
): RaftGhostState | string {
  const reads = facts[at]?.reads ?? []
  const known = ghost.reads[at] ?? []
  const least = reads.map((_, number) => known[number] ?? ghost.committed.length + 1)
  for (const [number, index] of least.entries()) {
    const seen = reads[number]
    if (typeof seen === 'number' && seen < index)
      return `linearizable reads: a read sees ${seen}, and began after ${index} was committed`
  }
  if (least.length === known.length) return ghost
  return { ...ghost, reads: facts.map((_, i) => (i === at ? least : (ghost.reads[i] ?? []))) }
}

/** Election Safety (§5.2): at most one leader per term over the whole path. */
function recordLeader(ghost: RaftGhostState, term: number, at: number): RaftGhostState | string {
  const known = ghost.leaders[term] ?? null
  if (known === at) return ghost
  if (known !== null) return `election safety: two nodes led term ${term}`
  const leaders = Array.from(
    { length: Math.max(term + 1, ghost.leaders.length) },
    (_, i) => ghost.leaders[i] ?? null,
  )
  leaders[term] = at
  return { ...ghost, leaders }
}

/** When an entry is first committed, it must be on the disks of a majority of the voters. */
function recordCommits(
  ghost: RaftGhostState,
  mine: RaftFacts,
  facts: readonly RaftFacts[],
): RaftGhostState | string {
  if (mine.commitIndex <= ghost.committed.length + 1) return ghost
  const committed = [...ghost.committed]
  for (let index = committed.length + 2; index <= mine.commitIndex; index++) {
    const entry = mine.log[index - 1]
    if (entry === undefined) return `commit: ${index} is not in the log`
    for (const voters of mine.voters) {
      const holders = voters.filter((at) => facts[at]?.durable[index - 1] === entry)
      if (2 * holders.length <= voters.length)
        return `durable commit: ${index} is on ${holders.length} of ${voters.length} disks`
    }
    committed.push({ entry, inTerm: mine.term })
  }
  return { ...ghost, committed }
}

/** State Machine Safety (§5.4.3): no two nodes ever apply different entries at one index. */
function stateMachineSafety(ghost: RaftGhostState, mine: RaftFacts): string | null {
  for (let index = 2; index <= mine.commitIndex; index++)
    if (ghost.committed[index - 2]?.entry !== mine.log[index - 1])
      return `state machine safety: another entry is committed at ${index}`
  return null
}

/** Leader Completeness (§5.4): a leader has all entries committed in earlier terms. */
function leaderCompleteness(ghost: RaftGhostState, facts: readonly RaftFacts[]): string | null {
  for (const one of facts) {
    if (!one.leads) continue
    for (const [i, { entry, inTerm }] of ghost.committed.entries())
      if (inTerm < one.term && one.log[i + 1] !== entry)
        return `leader completeness: the leader of term ${one.term} is without entry ${i + 2}`
  }
  return null
}

/** Log Matching (§5.3): if two logs have the same index and term, they are equal up to there. */
function logMatching(facts: readonly RaftFacts[], at: number): string | null {
  const mine = facts[at]
  if (mine === undefined) return null
  for (const [i, other] of facts.entries()) {
    if (i === at) continue
    let index = Math.min(mine.terms.length, other.terms.length)
    while (index > 0 && mine.terms[index - 1] !== other.terms[index - 1]) index--
    for (; index > 0; index--)
      if (mine.log[index - 1] !== other.log[index - 1])
        return `log matching: two logs agree above ${index} and differ there`
  }
  return null
}

/**
 * Checks that a message's term, vote or entries are on the sender's disk when it is sent, unless a
 * later term on the disk has replaced them.
 */
export function checkLeaving(
  id: NodeId,
  to: NodeId,
  m: Message,
  disk: readonly WalRecord[],
): string | null {
  if (m.type !== 'RequestVote' && m.type !== 'RequestVoteReply' && m.type !== 'AppendEntriesReply')
    return null
  let term = 1
  let votedFor: NodeId | null = null
  let last = 1
  for (const record of disk) {
    if (record.type === 'HardState') ({ term, votedFor } = record)
    if (record.type === 'Append') last = record.entries.at(-1)?.index ?? last
  }
  if (term < m.term) return `gate: ${m.type} of term ${m.term} leaves, the disk has term ${term}`
  if (term > m.term) return null
  if (m.type === 'RequestVote' && votedFor !== id)
    return 'gate: a vote is asked for, and its own is not on disk'
  if (m.type === 'RequestVoteReply' && m.voteGranted && votedFor !== to)
    return 'gate: a vote is given that is not on disk'
  if (m.type === 'AppendEntriesReply' && m.accepted && m.matchIndex > last)
    return `gate: entry ${m.matchIndex} is acknowledged, the disk ends with ${last}`
  return null
}
