/**
 * Verifies only a few messages from PBFT clients per event loop turn, so that the replica completes
 * its pending requests before it takes more. Otherwise, on a saturated CPU:
 * 1. Votes wait behind the verification of new requests.
 * 2. The clients time out and broadcast, so every replica verifies each request.
 * 3. The primary is replaced again and again, and nothing is executed.
 */

const MESSAGES_PER_TURN = 4
/** A proposal needs several turns to reach the disk and the peers, so a slow CPU takes fewer messages. */
const TURN_MS_MAX = 5

export class SignedIntake {
  /** Bounded by the call limit: a stream has at most one entry, and is paused meanwhile. */
  readonly #waiting: (() => void)[] = []
  #taken = 0
  #busyMs = 0

  /** Runs the task now, or in a later turn after those that wait already. */
  run(task: () => void): void {
    if (this.#isTurnOver || this.#waiting.length > 0) this.#waiting.push(task)
    else this.#take(task)
  }

  get #isTurnOver(): boolean {
    return this.#taken >= MESSAGES_PER_TURN || this.#busyMs >= TURN_MS_MAX
  }

  #take(task: () => void): void {
    if (this.#taken++ === 0) setImmediate(() => this.#nextTurn())
    const beganAt = performance.now()
    task()
    this.#busyMs += performance.now() - beganAt
  }

  #nextTurn(): void {
    this.#taken = 0
    this.#busyMs = 0
    while (!this.#isTurnOver) {
      const task = this.#waiting.shift()
      if (task === undefined) return
      this.#take(task)
    }
  }
}
