/** Whether a member is up to date and has a quorum, for readiness and the health pages. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RunningReplica } from '../local-replica.js'
import type { Node } from '../node.js'

const POLL_INTERVAL_MS = 10

/** Returns the number of committed entries that are not applied, as far as the member knows. */
export function entriesBehind({ driver, machine }: RunningReplica): number {
  const { reported, leaderCommit = reported?.executed ?? 0 } = driver.coreStatus
  return Math.max(0, leaderCommit - machine.appliedIndex)
}

/** Returns why the member is behind, or null if it has caught up and not fallen far behind. */
export function whyBehind(running: RunningReplica, behindMax: number): string | null {
  const isFar = entriesBehind(running) > behindMax
  return isFar ? lagOf(running) : running.driver.whyNotServing('current')
}

function lagOf(running: RunningReplica): string {
  const applied = running.machine.appliedIndex
  return `catching up: ${applied} of ${applied + entriesBehind(running)} entries are applied`
}

/**
 * Resolves with null once a quorum has responded after this call, and this node has applied what
 * the quorum committed. Otherwise resolves with the reason. `now` is the driver's clock. `totalMs`
 * is the caller's total wait, which the timeout message quotes.
 */
export function confirmQuorum(
  running: RunningReplica,
  now: () => number,
  timeoutMs: number,
  totalMs: number = timeoutMs,
): Promise<string | null> {
  const deadline = now() + timeoutMs
  const late = () =>
    entriesBehind(running) > 0
      ? lagOf(running)
      : `no quorum has responded within ${Math.max(0, Math.round(totalMs))} ms`
  return new Promise((resolve) =>
    running.driver.read({ deadline }, (outcome) => {
      if (outcome.type === 'Ready') resolve(null)
      else if (outcome.type === 'NotLeader') resolve('no leader')
      else if (outcome.type === 'Overloaded') resolve(outcome.reason)
      else if (outcome.type === 'Indeterminate') resolve(late())
      else resolve(awaitReports(running, () => (now() < deadline ? null : late())))
    }),
  )
}

/**
 * Waits until this node is up to date with a quorum, even through the bootstrap or an election.
 * Resolves with null, or with the reason after the timeout.
 */
export async function untilCurrent(
  { replica, life, config }: Node,
  timeoutMs: number,
): Promise<string | null> {
  const { now } = life.clock
  for (const until = now() + timeoutMs; ; await sleep(POLL_INTERVAL_MS)) {
    const attemptMs = Math.min(until - now(), 2 * config.timing.electionTimeoutMs)
    const why =
      replica.running === null
        ? replica.why
        : await confirmQuorum(replica.running, now, attemptMs, timeoutMs)
    if (why === null || replica.hasStopped || now() >= until) return why
  }
}

/**
 * Waits until a quorum of PBFT replicas has reported its progress, and this node has caught up.
 * PBFT has no ReadIndex, and ordering a request would let anybody who can probe write to the log.
 */
async function awaitReports(
  { driver, machine }: RunningReplica,
  expired: () => string | null,
): Promise<string | null> {
  const before = driver.coreStatus.reported?.last ?? 0
  let target = Number.POSITIVE_INFINITY
  for (;;) {
    const { reported } = driver.coreStatus
    if (reported !== undefined && reported.quorumSince > before)
      target = Math.min(target, reported.executed)
    if (machine.appliedIndex >= target) return null
    const why = expired()
    if (why !== null) return why
    // Use the global timer: fake timers in tests do not replace those of `timers/promises`.
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS).unref())
  }
}
