/** Reports wrong clocks of PBFT replicas, from the times in their responses to probes. */
import { faultsMax } from '../../consensus/pbft/quorum.js'
import { CLOCKS_APART_MS_MAX, EARLY_MS_MAX } from '../../consensus/time-bounds.js'
import { problem } from '../../diagnostics/problems.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import type { ClockOffset } from '../../rpc/communicator/types.js'
import type { Node } from '../node.js'

/** With correct clocks, the cluster's agreed time is at most this far ahead of any clock. */
const AHEAD_MS_MAX = EARLY_MS_MAX + CLOCKS_APART_MS_MAX

export function clockProblems(node: Node): Problem[] {
  const { protocol, members, communicator, name, replica, life } = node
  if (protocol.electsLeader) return []
  const offsets = new Map<string, ClockOffset>()
  for (const { id } of members.list) {
    const offset = id === name ? { ms: 0, errorMs: 0 } : communicator.clockOf(id)
    if (offset !== null) offsets.set(members.nameOf(id), offset)
  }
  const f = faultsMax(members.list.length)
  const aheadMs = replica.machine.time - life.clock.wall()
  return [
    ...wrongClockProblems(offsets, f),
    ...timeAheadProblems(aheadMs, [...offsets.values()], f),
  ]
}

/**
 * Reports that the cluster's agreed time is ahead of the clocks. It never goes back, so it stands
 * still after the clocks are set back. `aheadMs` is relative to this replica's clock, which may
 * itself be slow, so more than f clocks must confirm it.
 */
export function timeAheadProblems(
  aheadMs: number,
  offsets: readonly ClockOffset[],
  f: number,
): Problem[] {
  const leads = offsets.map(({ ms, errorMs }) => aheadMs - ms - errorMs).sort((a, b) => b - a)
  const confirmedMs = Math.min(aheadMs, leads[f] ?? 0)
  if (confirmedMs <= AHEAD_MS_MAX) return []
  const seconds = Math.ceil(confirmedMs / 1_000)
  const duration = seconds < 120 ? `${seconds} s` : `${Math.ceil(seconds / 60)} min`
  return [
    problem('time-ahead', {
      what: "the cluster's time is ahead of the replicas' clocks, so no lease expires",
      cause: `the clocks were set back, and need another ${duration} to reach the time of the last write`,
      next: 'check the clocks. If they are correct, wait, and release abandoned locks with `quorate lease revoke`. If that takes too long, restore a new backup',
    }),
  ]
}

/**
 * Reports each clock that certainly differs from more than f others, and so from a correct clock.
 * Neither slow links nor f replicas that report a false time can get a correct clock reported.
 */
export function wrongClockProblems(
  offsets: ReadonlyMap<string, ClockOffset>,
  f: number,
): Problem[] {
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
