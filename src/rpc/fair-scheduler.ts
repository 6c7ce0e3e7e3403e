/**
 * Limits the time that clients' requests take in each turn of the event loop, and takes them from
 * one client after the other. The rest waits for later turns. Without this:
 * 1. A client sends 200 requests for the values of the first 100,000 keys.
 * 2. One quorum round confirms all of these reads, and they are served in one turn.
 * 3. The leader does nothing else for 20 s, and the others elect a new one.
 */

/**
 * The time for clients' requests in each event loop turn. Consensus and apply need the rest of a 20
 * ms turn. One task may overrun it.
 */
const SHARE_MS = 5

export class FairScheduler {
  readonly #waiting = new Map<object | string, (() => void)[]>()
  /** When clients' tasks first ran in this event loop turn (monotonic ms), or null if none has. */
  #began: number | null = null
  #isRunning = false
  readonly #onNextTurn = (): void => {
    this.#began = null
    this.#runNext()
  }

  /** Whether clients' requests have used up their time in this event loop turn. */
  get isOver(): boolean {
    const now = performance.now()
    if (this.#began === null) {
      this.#began = now
      setImmediate(this.#onNextTurn)
    }
    return now - this.#began >= SHARE_MS
  }

  /** Runs a synchronous task (most requests are) at once, or queues it if the time is used up. */
  runWhole(client: object, task: () => void): void {
    if (this.#isRunning || this.#waiting.size > 0 || this.isOver) this.#wait(client, task)
    else task()
  }

  /**
   * Runs or queues a task that resolves promises. The time of their callbacks counts too, and the
   * next task starts only after them.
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
      // Move the client to the back of the queue.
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
