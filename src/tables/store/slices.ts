/** Runs work in time slices, yielding to the event loop so that an embedded node can heartbeat. */
import { afterMicrotasks, nextTurn } from './waiting.js'

export class TimeSlicer {
  readonly #sliceMs: number
  /** A FIFO queue, implemented as two stacks. */
  #arrived: (() => void)[] = []
  #leaving: (() => void)[] = []
  #isActive = false
  #isPaused = false
  /** The end of the current slice. Null until a step runs in this turn of the event loop. */
  #endsAt: number | null = null

  constructor(sliceMs: number) {
    this.#sliceMs = sliceMs
  }

  /** Resolves when the caller may do its next step. One step runs at a time, in order. */
  next(): Promise<void> {
    if (!this.#isActive) afterMicrotasks(this.#step)
    this.#isActive = true
    return new Promise((resolve) => this.#arrived.push(resolve))
  }

  readonly #step = (): void => {
    if (this.#leaving.length === 0)
      [this.#leaving, this.#arrived] = [this.#arrived.reverse(), this.#leaving]
    this.#isActive = this.#leaving.length > 0
    if (!this.#isActive) return
    if (this.#endsAt === null) void nextTurn().then(this.#nextTurn)
    this.#endsAt ??= performance.now() + this.#sliceMs
    this.#isPaused = performance.now() > this.#endsAt
    if (this.#isPaused) return
    this.#leaving.pop()?.()
    afterMicrotasks(this.#step)
  }

  readonly #nextTurn = (): void => {
    this.#endsAt = null
    if (this.#isPaused) this.#step()
  }
}
