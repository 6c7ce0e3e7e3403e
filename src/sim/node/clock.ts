/**
 * The clock of a node's driver. A real node uses the monotonic clock of its process, and the driver
 * asserts that it never goes back. So this one drifts, stops and jumps ahead during a run of the
 * process, and only a restart can set it back. PBFT also reads the wall clock, which may do anything.
 */
const DRIFT_SCALE = 1_000
/** Maximum offset between the wall clocks of synchronized machines. */
const WALL_OFF_MS_MAX = 200
const WALL_START_MS = 1_000_000_000

export class NodeClock {
  readonly #now: () => number
  /** The clock's reading at the simulated time `#sinceMs`. */
  #shownMs: number
  #sinceMs = 0
  readonly #ownDrift: number
  #rate: number
  #frozen = false
  readonly #wallOffMs: number
  #wallLeaptMs = 0
  /** Maps true time to the faulty wall clock's value. Null if the clock is correct. */
  #wrong: ((ms: number) => number) | null = null

  /** `drift` is the error of the clock's rate, in thousandths. */
  constructor(now: () => number, startMs: number, drift: number) {
    this.#now = now
    this.#wallOffMs = startMs % (WALL_OFF_MS_MAX + 1)
    this.#shownMs = startMs
    this.#ownDrift = drift
    this.#rate = 1 + drift / DRIFT_SCALE
  }

  get rate(): number {
    return this.#rate
  }

  /** Returns the clock's value in whole ms. */
  read(): number {
    return Math.floor(this.#shown())
  }

  leap(ms: number): void {
    this.#settle()
    this.#shownMs += ms
    this.#wallLeaptMs += ms
  }

  /** Sets the clock's drift in thousandths. Null restores the node's own drift. */
  drift(drift: number | null): void {
    this.#settle()
    this.#rate = 1 + (drift ?? this.#ownDrift) / DRIFT_SCALE
  }

  /** Stops the clock, as when a machine is suspended. */
  freeze(): void {
    this.#settle()
    this.#frozen = true
  }

  /** Continues from the value at which it stopped. */
  thaw(): void {
    this.#settle()
    this.#frozen = false
  }

  /** Returns the wall clock (ms). It is close to other nodes' clocks unless a fault moved it. */
  wall(): number {
    const ms = this.#wrong?.(this.#now()) ?? this.#now()
    return WALL_START_MS + Math.floor(ms + this.#wallOffMs + this.#wallLeaptMs)
  }

  /** Skews only the wall clock. The returned function ends this fault but not a later one. */
  setWrong({ offMs, stands }: { readonly offMs: number; readonly stands: boolean }): () => void {
    const since = this.#now()
    const wrong = (ms: number) => (stands ? since : ms) + offMs
    this.#wrong = wrong
    return () => {
      if (this.#wrong === wrong) this.#wrong = null
    }
  }

  setRight(): void {
    this.#wrong = null
    this.#wallLeaptMs = 0
  }

  /** Starts the clock of a new process, on the same machine or after a reboot. */
  restart(startMs: number): void {
    this.#shownMs = startMs
    this.#sinceMs = this.#now()
    this.#frozen = false
  }

  #shown(): number {
    return this.#frozen ? this.#shownMs : this.#shownMs + (this.#now() - this.#sinceMs) * this.#rate
  }

  #settle(): void {
    this.#shownMs = this.#shown()
    this.#sinceMs = this.#now()
  }
}
