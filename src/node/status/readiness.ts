/** Tracks a node's startup progress at each tick, for callers that wait for it. */
import { TIMER_MS_MAX } from '../../base/timers.js'
import type { NodeId } from '../../consensus/ids.js'

const WAITING_MAX = 1_024
/**
 * How long a node without a leader waits at startup before it accepts clients. It matches etcd's
 * `--wait-cluster-ready-timeout`.
 */
const LEADERLESS_MS = 5_000

interface Progress {
  readonly isCaughtUp: boolean
  /** Whether the node could get a request committed now. */
  readonly orders: boolean
  readonly isReady: boolean
  readonly leader: NodeId | null
}

export class Readiness {
  /** Resolves when the node can first serve stale reads from its own state. */
  readonly caughtUp: Promise<void>
  /** Resolves when the node is ready for the first time. */
  readonly started: Promise<void>
  /**
   * Resolves when clients may connect: when requests can be ordered, or the node has caught up and
   * found no leader for some seconds, since it can serve stale reads then.
   */
  readonly connectable: Promise<void>
  hasStarted = false
  leaderChanges = 0
  /** When the node began to take part in consensus (ms). */
  beganAt = 0
  #lastLeader: NodeId | null = null
  readonly #waiting = new Set<(leader: NodeId | null) => void>()
  #hasCaughtUp: () => void = () => {}
  #isStarted: () => void = () => {}
  #isConnectable: () => void = () => {}
  /** When the node could last get a request committed, or else when it started (ms). */
  #orderedAt = 0

  constructor() {
    this.caughtUp = new Promise((resolve) => {
      this.#hasCaughtUp = resolve
    })
    this.started = new Promise((resolve) => {
      this.#isStarted = resolve
    })
    this.connectable = new Promise((resolve) => {
      this.#isConnectable = resolve
    })
  }

  begins(now: number): void {
    this.beganAt = now
    this.#orderedAt = now
  }

  /** Updates the startup progress. Call this at each tick, with the monotonic time in ms. */
  note(now: number, { isCaughtUp, orders, isReady, leader }: Progress): void {
    if (leader !== null) {
      this.endWaits(leader)
      if (leader !== this.#lastLeader) this.leaderChanges++
      this.#lastLeader = leader
    }
    if (orders) this.#orderedAt = now
    if (this.hasStarted || !isCaughtUp) return
    this.#hasCaughtUp()
    this.hasStarted = orders && isReady
    if (this.hasStarted) this.#isStarted()
    if (orders || this.leaderlessMs(now) >= LEADERLESS_MS) this.#isConnectable()
  }

  /** Resolves with the next known leader, or with null on a timeout or with too many waiters. */
  nextLeader(timeoutMs: number): Promise<NodeId | null> {
    if (this.#waiting.size >= WAITING_MAX) return Promise.resolve(null)
    return new Promise((resolve) => {
      const end = (found: NodeId | null): void => {
        clearTimeout(timer)
        this.#waiting.delete(end)
        resolve(found)
      }
      const timer = setTimeout(end, Math.min(timeoutMs, TIMER_MS_MAX), null)
      this.#waiting.add(end)
    })
  }

  endWaits(leader: NodeId | null): void {
    for (const end of this.#waiting) end(leader)
  }

  /** Returns how long the node has been unable to get a request committed (ms). */
  leaderlessMs(now: number): number {
    return now - this.#orderedAt
  }
}

export interface Backlog {
  /** Committed entries that are not applied yet. */
  readonly entries: number
  /** Missing bytes of the snapshot that is being received, or null if none is. */
  readonly snapshotBytes: number | null
}

/** With a smaller backlog a member counts as caught up, since busy followers always lag a bit. */
const ENTRIES_MIN = 100
const SAMPLE_MS = 500
const SAMPLES_MAX = 10

interface Sample extends Backlog {
  readonly at: number
}

/** Estimates when a member will have caught up, from its recent speed. */
export class CatchUpEstimator {
  #samples: readonly Sample[] = []

  /** Samples the backlog. Call this at each tick, with the monotonic time in ms. */
  note(now: number, backlog: Backlog): void {
    const last = this.#samples.at(-1)
    if (last !== undefined && now - last.at < SAMPLE_MS) return
    const isSame =
      last !== undefined && (last.snapshotBytes === null) === (backlog.snapshotBytes === null)
    // Discard the samples when the backlog switches between entries and snapshot bytes.
    const before = isSame ? this.#samples.slice(1 - SAMPLES_MAX) : []
    this.#samples = [...before, { at: now, ...backlog }]
  }

  /** The estimated time to catch up. Null if the member has caught up, or makes no progress. */
  get msLeft(): number | null {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)]
    if (first === undefined || last === undefined || last.entries < ENTRIES_MIN) return null
    const left = last.snapshotBytes ?? last.entries
    const done = (first.snapshotBytes ?? first.entries) - left
    return done <= 0 ? null : Math.round((left * (last.at - first.at)) / done)
  }
}
