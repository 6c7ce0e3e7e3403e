/**
 * Verifies only a few messages from PBFT clients per event loop turn, so that the replica completes
 * its pending requests before it takes more. Otherwise, on a saturated CPU:
 * 1. Votes wait behind the verification of new requests.
 * 2. The clients time out and broadcast, so every replica verifies each request.
 * 3. The primary is replaced again and again, and nothing is executed.
 */

const MESSAGES_PER_TURN = 4

export class SignedIntake {
  /** Bounded by the call limit: a stream has at most one entry, and is paused meanwhile. */
  readonly #waiting: (() => void)[] = []
  #taken = 0

  /** Runs the task now, or in a later turn after those that wait already. */
  run(task: () => void): void {
    if (this.#taken >= MESSAGES_PER_TURN || this.#waiting.length > 0) this.#waiting.push(task)
    else this.#take(task)
  }

  #take(task: () => void): void {
    if (this.#taken++ === 0) setImmediate(() => this.#nextTurn())
    task()
  }

  #nextTurn(): void {
    this.#taken = 0
    for (const task of this.#waiting.splice(0, MESSAGES_PER_TURN)) this.#take(task)
  }
}
