/**
 * Detects a member that knows of committed entries and makes no progress. It still hears its leader,
 * so its watches would otherwise go silent without an error.
 */
import type { RunningReplica } from '../local-replica.js'
import { entriesBehind } from '../requests/health.js'

/** After this many election timeouts, a disk sync counts as hung, and the member as stalled. */
const HUNG_TIMEOUTS = 3
/**
 * Election timeouts without progress after which a member counts as stalled even if no sync is
 * hung. This is longer, since a large entry may be crossing a slow link.
 */
const UNEXPLAINED_TIMEOUTS = 10

export class StallDetector {
  isStalled = false
  isSyncHung = false
  readonly #electionTimeoutMs: number
  #appliedIndex = 0
  #snapshotBytesMissing: number | null = null
  #progressAt: number = Number.POSITIVE_INFINITY

  constructor(electionTimeoutMs: number) {
    this.#electionTimeoutMs = electionTimeoutMs
  }

  tick(running: RunningReplica, now: number): void {
    const { machine, snapshots, delays } = running
    // Exclude the time during which the process was paused.
    const activeMs = now - delays.loopMsTotal(now)
    const hasProgress =
      machine.appliedIndex !== this.#appliedIndex ||
      snapshots.incoming.bytesMissing !== this.#snapshotBytesMissing ||
      !machine.isBetweenEntries
    this.#appliedIndex = machine.appliedIndex
    this.#snapshotBytesMissing = snapshots.incoming.bytesMissing
    if (hasProgress || entriesBehind(running) === 0) this.#progressAt = activeMs
    this.isSyncHung = delays.runningSyncMs(now) >= HUNG_TIMEOUTS * this.#electionTimeoutMs
    const timeouts = this.isSyncHung ? HUNG_TIMEOUTS : UNEXPLAINED_TIMEOUTS
    this.isStalled = activeMs - this.#progressAt >= timeouts * this.#electionTimeoutMs
  }
}
