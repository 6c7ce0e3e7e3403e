/**
 * Limits the rate of several senders together. The one that has waited longest is next, so that one
 * with much to send cannot block the others.
 */

export class Pace {
  readonly #bytesPerSecond: number
  /** In the order of their turns. */
  readonly #waiting = new Set<() => void>()
  #nextMs = 0
  #timer: NodeJS.Timeout | null = null

  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond
  }

  /**
   * Runs `send` once when it is its turn, perhaps at once. Waiting twice with the same function
   * counts as one.
   */
  wait(send: () => void): void {
    this.#waiting.add(send)
    this.#serve()
  }

  leave(send: () => void): void {
    this.#waiting.delete(send)
  }

  sent(bytes: number): void {
    const ms = (bytes / this.#bytesPerSecond) * 1_000
    this.#nextMs = Math.max(this.#nextMs, performance.now()) + ms
  }

  #serve(): void {
    while (this.#timer === null) {
      const [send] = this.#waiting
      if (send === undefined) return
      const ms = this.#nextMs - performance.now()
      if (ms <= 1) {
        this.#waiting.delete(send)
        send()
        continue
      }
      this.#timer = setTimeout(() => {
        this.#timer = null
        this.#serve()
      }, ms).unref()
    }
  }
}
