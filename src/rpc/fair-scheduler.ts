/**
 * Limits the time that clients' requests take in each turn of the event loop, and takes them from
 * one client after the other. The rest waits for later turns. Without this:
 * 1. A client sends 200 requests for the values of the first 100,000 keys.
 * 2. One quorum round confirms all of these reads, and they are served in one turn.
 * 3. The leader does nothing else for 20 s, and the others elect a new one.
 */

/** The clients' share of a 20 ms turn; consensus and apply need the rest. One task may overrun. */
const SHARE_MS = 5

export class FairScheduler {
  /** Queued tasks by client. */
  readonly #waiting = new Map<object | string, (() => void)[]>()
  /** Monotonic ms; null: nothing has run in this turn yet. */
  #began: number | null = null
  #isRunning = false
  readonly #onNextTurn = (): void => {
    this.#began = null
    this.#runNext()
  }

  /** Clients have used up their share of this turn. */
  get isOver(): boolean {
    const now = performance.now()
    if (this.#began === null) {
      this.#began = now
      setImmediate(this.#onNextTurn)
    }
    return now - this.#began >= SHARE_MS
  }

  /**
   * Runs a synchronous task, as most requests are, either immediately or when it is the client's
   * turn.
   */
  runWhole(client: object, task: () => void): void {
    if (this.#isRunning || this.#waiting.size > 0 || this.isOver) this.#wait(client, task)
    else task()
  }

  /**
   * Runs a task that resolves promises. Their callbacks count as well, and the next task begins
   * after them.
   */
  run(client: object | string, task: () => void): void {
    if (this.#isRunning || this.#waiting.size > 0 || this.isOver) this.#wait(client, task)
    else this.#run(task)
  }

  #wait(client: object | string, task: () => void): void {
    const tasks = this.#waiting.get(client)
    if (tasks === undefined) this.#waiting.set(client, [task])
    else tasks.push(task)
  }

  #runNext(): void {
    if (this.#isRunning || this.#waiting.size === 0 || this.isOver) return
    for (const [client, tasks] of this.#waiting) {
      const task = tasks.shift()
      // Moves the client behind all others.
      this.#waiting.delete(client)
      if (tasks.length > 0) this.#waiting.set(client, tasks)
      if (task !== undefined) this.#run(task)
      return
    }
  }

  #run(task: () => void): void {
    this.#isRunning = true
    queueMicrotask(() =>
      process.nextTick(() => {
        this.#isRunning = false
        this.#runNext()
      }),
    )
    task()
  }
}
