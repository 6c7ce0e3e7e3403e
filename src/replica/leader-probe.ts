/**
 * Probes the machine of a silent leader (PROTOCOL 14). A dead machine does not close its
 * connections, and silence alone may only mean that the leader's process is paused.
 */
import type { Log } from '../base/log.js'
import type { NodeId } from '../consensus/ids.js'
import type { Peers } from './surroundings.js'

interface LeaderProbeSetup {
  readonly peers: Pick<Peers, 'probe'>
  readonly timing: Record<'tickMs' | 'heartbeatMs' | 'electionTimeoutMs', number>
  readonly log: Log
  /** Whether this replica is still running, and still has this peer as its leader. */
  readonly isFollowing: (leader: NodeId) => boolean
  readonly onUnreachable: (leader: NodeId) => void
}

/** Returns the handler that the driver calls after each tick in which the leader was silent. */
export function createLeaderProbe(
  setup: LeaderProbeSetup,
): (leader: NodeId, silentTicks: number) => void {
  const { peers, timing, log, isFollowing, onUnreachable } = setup
  const { electionTimeoutMs, heartbeatMs, tickMs } = timing
  const quarterMs = tickMs * Math.floor(electionTimeoutMs / 4 / tickMs)
  const pauseMs = Math.max(quarterMs, 2 * heartbeatMs + tickMs)
  return (leader, silentTicks) => {
    if (silentTicks * tickMs < pauseMs) return
    peers.probe?.(leader, { waitMsMin: electionTimeoutMs / 10, pauseMs }, () => {
      if (!isFollowing(leader)) return
      log.info({ peer: leader }, "the leader's machine does not answer")
      onUnreachable(leader)
    })
  }
}
