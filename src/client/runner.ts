/**
 * Drives a pure client (`consensus/client`) in real time. Steps run one at a time, and inputs that
 * a step causes are queued until it returns. The clock ticks while there are operations, and stops
 * one tick later, so that sequential operations do not restart it each time.
 */
interface RunnerHost<Input> {
  step(input: Input): void
  /** Called regularly, to pass the time to the core and check what depends on it. */
  tick(): void
  idle(): boolean
  readonly tickMs: number
}

export class Runner<Input> {
  readonly #host: RunnerHost<Input>
  readonly #inputs: Input[] = []
  #stepping = false
  #timer: NodeJS.Timeout | null = null

  constructor(run: RunnerHost<Input>) {
    this.#host = run
  }

  feed(input: Input): void {
    this.#inputs.push(input)
    if (this.#stepping) return
    this.#stepping = true
    for (let i = 0; i < this.#inputs.length; i++) {
      const next = this.#inputs[i]
      if (next === undefined) break
      this.#host.step(next)
    }
    this.#inputs.length = 0
    this.#stepping = false
    // An idle client must not keep the process alive.
    if (this.#host.idle()) this.#timer?.unref()
  }

  /** Call this after adding an operation, since an idle clock stops. It ticks immediately. */
  startClock(): void {
    if (this.#timer !== null) {
      this.#timer.ref()
      return
    }
    this.#timer = setInterval(() => {
      if (this.#host.idle()) this.stopClock()
      else this.#host.tick()
    }, this.#host.tickMs)
    this.#host.tick()
  }

  stopClock(): void {
    if (this.#timer !== null) clearInterval(this.#timer)
    this.#timer = null
  }
}

/** Monotonic time in whole ms. */
export function now(): number {
  return Math.floor(performance.now())
}
