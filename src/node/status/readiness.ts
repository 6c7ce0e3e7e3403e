/** Tracks a node's startup progress at each tick, for callers that wait for it. */
import { TIMER_MS_MAX } from '../../base/timers.js'
import type { NodeId } from '../../consensus/ids.js'

/** Maximum number of callers that wait for a leader. */
const WAITING_MAX = 1_024
/** As etcd's `--wait-cluster-ready-timeout`. */
const LEADERLESS_MS = 5_000

interface Progress {
  readonly isCaughtUp: boolean
  /** Whether a request could be ordered. */
  readonly orders: boolean
  readonly isReady: boolean
  readonly leader: NodeId | null
}

export class Readiness {
  /** Resolves when the node serves its own state for the first time. */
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
  /** When the node began to take part (ms). */
  beganAt = 0
  #lastLeader: NodeId | null = null
  readonly #waiting = new Set<(leader: NodeId | null) => void>()
  #hasCaughtUp: () => void = () => {}
  #isStarted: () => void = () => {}
  #isConnectable: () => void = () => {}
  /** When requests could last be ordered, or when the node began to take part (ms). */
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

  /** The node takes part in its cluster from now on. */
  begins(now: number): void {
    this.beganAt = now
    this.#orderedAt = now
  }

  /** To be called at each tick. `now`: monotonic ms. */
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

  /** For how long no request could be ordered. */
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

/** A busy follower normally lacks fewer entries than this. */
const ENTRIES_MIN = 100
const SAMPLE_MS = 500
const SAMPLES_MAX = 10

interface Sample extends Backlog {
  readonly at: number
}

/** Estimates when a member will have caught up, from its recent speed. */
export class CatchUp {
  #samples: readonly Sample[] = []

  /** To be called at each tick. `now`: monotonic time in milliseconds. */
  note(now: number, backlog: Backlog): void {
    const last = this.#samples.at(-1)
    if (last !== undefined && now - last.at < SAMPLE_MS) return
    const isSame =
      last !== undefined && (last.snapshotBytes === null) === (backlog.snapshotBytes === null)
    // Entries and bytes cannot be compared, so the samples start again.
    const before = isSame ? this.#samples.slice(1 - SAMPLES_MAX) : []
    this.#samples = [...before, { at: now, ...backlog }]
  }

  /** Null if the member has caught up, or makes no progress. */
  get msLeft(): number | null {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)]
    if (first === undefined || last === undefined || last.entries < ENTRIES_MIN) return null
    const left = last.snapshotBytes ?? last.entries
    const done = (first.snapshotBytes ?? first.entries) - left
    return done <= 0 ? null : Math.round((left * (last.at - first.at)) / done)
  }
}
