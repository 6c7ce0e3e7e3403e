import { onTestFinished } from 'vitest'

/** Measures how much is done in one turn of the event loop. */
export class TurnCount {
  #turn = 0
  #ended = false
  readonly #done = new Map<number, number>()

  constructor() {
    const next = (): void => {
      this.#turn++
      if (!this.#ended) setImmediate(next)
    }
    setImmediate(next)
    onTestFinished(() => {
      this.#ended = true
    })
  }

  /** Works for `ms`, and counts that for the current turn. */
  busy(ms: number): void {
    this.#done.set(this.#turn, (this.#done.get(this.#turn) ?? 0) + 1)
    for (const until = performance.now() + ms; performance.now() < until;);
  }

  /** The largest amount that was done in one turn. */
  end(): number {
    return Math.max(...this.#done.values())
  }
}
