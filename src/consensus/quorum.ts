/** Majorities of simple and joint configurations (Raft §5, §6). */
import type { Configuration } from './contract.js'
import { compareNodeIds, type Index, type NodeId } from './ids.js'

export type VoteResult = 'won' | 'lost' | 'pending'

export function majority(voters: readonly NodeId[]): number {
  return Math.floor(voters.length / 2) + 1
}

/** Returns the largest index that a majority of `voters` has. Without voters there is no limit. */
export function majorityIndex(voters: readonly NodeId[], matchOf: (id: NodeId) => Index): Index {
  if (voters.length === 0) return Number.MAX_SAFE_INTEGER
  const matches = voters.map(matchOf).sort((a, b) => b - a)
  return matches[majority(voters) - 1] ?? 0
}

/** Returns the largest index that may commit. A joint configuration needs both majorities. */
export function committedIndex(
  configuration: Configuration,
  matchOf: (id: NodeId) => Index,
): Index {
  if (configuration.voters.length === 0) return 0
  return Math.min(
    majorityIndex(configuration.voters, matchOf),
    majorityIndex(configuration.votersOutgoing, matchOf),
  )
}

/** Returns the result of an election. `voteOf` gives undefined if a voter has not replied. */
export function voteResult(
  configuration: Configuration,
  voteOf: (id: NodeId) => boolean | undefined,
): VoteResult {
  if (configuration.voters.length === 0) return 'lost'
  const incoming = majorityVote(configuration.voters, voteOf)
  const outgoing = majorityVote(configuration.votersOutgoing, voteOf)
  if (incoming === 'lost' || outgoing === 'lost') return 'lost'
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending'
}

function majorityVote(
  voters: readonly NodeId[],
  voteOf: (id: NodeId) => boolean | undefined,
): VoteResult {
  if (voters.length === 0) return 'won'
  let yes = 0
  let open = 0
  for (const id of voters) {
    const vote = voteOf(id)
    if (vote === undefined) open++
    else if (vote) yes++
  }
  const needed = majority(voters)
  if (yes >= needed) return 'won'
  return yes + open >= needed ? 'pending' : 'lost'
}

/** Returns the sets of voters of which each must give a majority: two in a joint configuration. */
export function voterSets({
  voters,
  votersOutgoing,
}: Configuration): readonly (readonly NodeId[])[] {
  return votersOutgoing.length === 0 ? [voters] : [voters, votersOutgoing]
}

export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.votersOutgoing.includes(id)
}

/**
 * Returns all members that a leader replicates to, voters of both sides and learners, each once and
 * in order.
 */
export function replicaIds(configuration: Configuration): NodeId[] {
  const ids = [
    ...new Set([
      ...configuration.voters,
      ...configuration.votersOutgoing,
      ...configuration.learners,
      ...configuration.learnersNext,
    ]),
  ]
  return ids.sort(compareNodeIds)
}
