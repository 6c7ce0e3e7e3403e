/** Determines from the members' hashes whose state has diverged, and since when. */
import type { Index, NodeId } from '../../consensus/ids.js'
import type { StateHash } from '../../gen/quorate/peer/v1/peer.js'

export interface Divergence {
  /** The members that differ from the majority. Empty if no majority is known to agree. */
  readonly members: readonly NodeId[]
  /** The last index at which the states are known to have been equal, or 0. */
  readonly equalAt: Index
  /** The first index at which the states, or the results of commands, are known to differ. */
  readonly differsAt: Index
}

type Known = ReadonlyMap<NodeId, readonly StateHash[]>

/** One comparison at a log index: the members, grouped by the hash that each reports. */
interface Comparison {
  readonly index: Index
  readonly isOfState: boolean
  readonly groups: Map<string, NodeId[]>
}

/** Compares the members' hashes. Returns null if no difference is known. */
export function findDivergence(known: Known, membersCount: number): Divergence | null {
  const all = comparisonsOf(known)
  const differing = all.filter(({ groups }) => groups.size > 1)
  const differsAt = differing[0]?.index
  if (differsAt === undefined) return null
  const isMajority = (ids: readonly NodeId[]) => 2 * ids.length > membersCount
  const split = differing.map(({ groups }) => [...groups.values()])
  const decided = split.find((groups) => groups.some(isMajority)) ?? []
  const members = decided
    .filter((ids) => !isMajority(ids))
    .flat()
    .sort()
  const suspects = members.length > 0 ? members : (split[0]?.flat() ?? [])
  // Find the last index with equal state hashes. Equal command results do not prove equal states.
  const equal = all.findLast(
    (one) => one.isOfState && one.index < differsAt && suspects.every((id) => agrees(one, id)),
  )
  return { members, equalAt: equal?.index ?? 0, differsAt }
}

/**
 * True if each member that may have diverged has been removed or agrees with another again. A
 * member that does not respond, or shares no index with the others, does not count as agreeing.
 */
export function isDivergenceResolved(
  found: Divergence,
  known: Known,
  members: readonly NodeId[],
): boolean {
  const later = comparisonsOf(known).filter(({ index }) => index >= found.differsAt)
  const suspects = members.filter((id) => found.members.length === 0 || found.members.includes(id))
  return suspects.every((id) => {
    const hashesState = known.get(id)?.some(({ results }) => results === undefined)
    return later.some((one) => (one.isOfState || !hashesState) && agrees(one, id))
  })
}

export function divergenceText({ members, equalAt, differsAt }: Divergence): string {
  const who =
    members.length === 0
      ? 'the states of the members differ, and no majority is known to agree'
      : `the state of ${members.join(' and ')} differs from that of the majority`
  return `${who}: it began after index ${equalAt}, and by index ${differsAt} (docs/members.md#a-member-with-another-state)`
}

function agrees({ groups }: Comparison, id: NodeId): boolean {
  return [...groups.values()].some((ids) => ids.length > 1 && ids.includes(id))
}

/** Groups the members' hashes by log index and kind, oldest index first. */
function comparisonsOf(known: Known): Comparison[] {
  const all = new Map<string, Comparison>()
  for (const [id, hashes] of known)
    for (const { index, hash, results } of hashes) {
      const key = `${index} ${results}`
      const one: Comparison = all.get(key) ?? {
        index,
        isOfState: results === undefined,
        groups: new Map(),
      }
      const ids = one.groups.get(hash) ?? []
      if (!ids.includes(id)) one.groups.set(hash, [...ids, id])
      all.set(key, one)
    }
  return [...all.values()].sort((a, b) => a.index - b.index)
}
