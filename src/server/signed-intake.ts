/**
 * Limits the time that each event loop turn spends on messages from PBFT clients, so that the replica
 * completes its pending requests before it takes more. Otherwise, on a saturated CPU:
 * 1. Votes wait behind the verification of new requests.
 * 2. The clients time out and broadcast, so every replica verifies each request.
 * 3. The primary is replaced again and again, and nothing is executed.
 */

/** A proposal needs several turns to reach the peers. Much shorter turns would shrink the batches. */
const TURN_MS_MAX = 5

export class SignedIntake {
  /** Queued tasks. The port's call limit bounds them: each call has at most one, and pauses meanwhile. */
  readonly #waiting: (() => void)[] = []
  /** The time spent on tasks in this turn, or null before the first. */
  #busyMs: number | null = null

  /** Runs the task now if this turn has time left, and otherwise queues it. */
  run(task: () => void): void {
    if (this.#isTurnOver || this.#waiting.length > 0) this.#waiting.push(task)
    else this.#take(task)
  }

  get #isTurnOver(): boolean {
    return (this.#busyMs ?? 0) >= TURN_MS_MAX
  }

  #take(task: () => void): void {
    if (this.#busyMs === null) setImmediate(() => this.#nextTurn())
    this.#busyMs ??= 0
    const beganAt = performance.now()
    task()
    this.#busyMs += performance.now() - beganAt
  }

  #nextTurn(): void {
    this.#busyMs = null
    while (!this.#isTurnOver) {
      const task = this.#waiting.shift()
      if (task === undefined) return
      this.#take(task)
    }
  }
}
