/** Wrong clocks of PBFT replicas, by the time that each peer reports when it answers a probe. */
import { faultsMax } from '../../consensus/pbft/quorum.js'
import { CLOCKS_APART_MS_MAX } from '../../consensus/time-bounds.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import { problem } from '../../replica/problems.js'
import type { ClockOffset } from '../../rpc/communicator/types.js'
import type { Node } from '../node.js'

export function clockProblems({ protocol, members, communicator, name }: Node): Problem[] {
  if (protocol.electsLeader) return []
  const offsets = new Map<string, ClockOffset>()
  for (const { id } of members.list) {
    const offset = id === name ? { ms: 0, errorMs: 0 } : communicator.clockOf(id)
    if (offset !== null) offsets.set(members.nameOf(id), offset)
  }
  return wrongClocks(offsets, faultsMax(members.list.length))
}

/**
 * Names each clock that surely differs from more than f others, and so from a correct one. Neither
 * slow links nor f replicas that report a false time get a correct clock named.
 */
export function wrongClocks(offsets: ReadonlyMap<string, ClockOffset>, f: number): Problem[] {
  return [...offsets].flatMap(([member, own]) => {
    const differences = [...offsets.values()]
      .filter(
        ({ ms, errorMs }) => Math.abs(own.ms - ms) - errorMs - own.errorMs > CLOCKS_APART_MS_MAX,
      )
      .map(({ ms }) => own.ms - ms)
      .sort((a, b) => a - b)
    if (differences.length <= f) return []
    const ms = differences[differences.length >> 1] ?? 0
    const by = `${(Math.abs(ms) / 1_000).toFixed(1)} s ${ms < 0 ? 'behind' : 'ahead of'}`
    return problem('wrong-clock', {
      member,
      what: `the clock of ${member} is wrong, so it counts as a faulty replica`,
      cause: `it is ${by} those of ${differences.length} other replicas`,
      next: `synchronise the clock of ${member} with NTP. The replica needs no restart`,
    })
  })
}
