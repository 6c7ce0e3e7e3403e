/** A node's shutdown sequence and timers. Each part registers its cleanup when it is created. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Log } from '../base/log.js'
import type { NodeError } from '../replica/errors.js'
import type { Clock } from '../replica/surroundings.js'

/** After a failure, the time for calls to finish and for the log to be marked as complete. */
export const CLOSE_GRACE_MS = 300

/** The stages of a shutdown, in order. The tasks of one stage run concurrently. */
type Stage =
  /** Transfers leadership, and lets calls in flight finish. Skipped after a failure. */
  | 'leave'
  /** Stops serving other processes that share the directory. Skipped after a failure. */
  | 'sharing'
  /** Stops the replica at once. Afterwards nothing is sent or served. */
  | 'replica'
  | 'ports'
  | 'files'
  /** Unlocks the data directory, which another process may then use. */
  | 'lock'

export class Lifecycle {
  /** Resolves after `close`. Rejects with a NodeError if the node had to stop. */
  readonly closed: Promise<void>
  readonly clock: Clock
  /** Why the node had to stop. It is known before `closed` rejects. */
  failure: NodeError | null = null
  /** Whether the node's timers keep the process alive. Copied from the host. */
  holdsProcess = true
  /** After `closed`: resolves once the directory is unlocked, which a slow disk delays. */
  released: Promise<unknown> = Promise.resolve()
  readonly #log: Log
  readonly #filesMsMax: number
  readonly #tasks: { readonly stage: Stage; readonly task: () => unknown }[] = []
  readonly #timers = new Set<NodeJS.Timeout>()
  #settle: (end: Promise<void>) => void = () => {}
  #opening: Promise<unknown> = Promise.resolve()
  #isLeaving = false
  #hasEnded = false

  /** `filesMsMax` is how long a shutdown waits for a slow disk. */
  constructor(log: Log, filesMsMax: number = 2 * CLOSE_GRACE_MS) {
    this.#log = log
    this.#filesMsMax = filesMsMax
    this.closed = new Promise((resolve) => {
      this.#settle = resolve
    })
    // Avoid an unhandled rejection. A failure is also logged, so callers need not await `closed`.
    this.closed.catch(() => {})
    // Capture the real timers: an application's tests may install fake ones while the node runs.
    const { performance, setTimeout, setImmediate, queueMicrotask } = globalThis
    this.clock = {
      now: () => performance.now(),
      wall: () => Date.now(),
      after: (ms, task) => {
        const timer = setTimeout(() => {
          this.#timers.delete(timer)
          task()
        }, ms)
        if (!this.holdsProcess) timer.unref()
        this.#timers.add(timer)
      },
      soon: (task) => void setImmediate(task),
      work: (task) => queueMicrotask(task),
      slice: (ms) => {
        const until = performance.now() + ms
        return () => performance.now() > until
      },
    }
  }

  /** Whether the node has failed or is closing its ports and files. */
  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /** Yields to the event loop. Startup does this between steps, as its unoptimized code is slow. */
  nextTurn(): Promise<void> {
    return new Promise((resolve) => this.clock.soon(resolve))
  }

  atEnd(stage: Stage, task: () => unknown): void {
    this.#tasks.push({ stage, task })
  }

  /**
   * Makes a shutdown wait for `opening`. Otherwise files that it opens later, such as the
   * directory's lock, would never be closed.
   */
  opens<T>(opening: Promise<T>): Promise<T> {
    this.#opening = opening.catch(() => {})
    return opening
  }

  /** Resolves when the node has stopped, even if it fails meanwhile. */
  async close(): Promise<void> {
    if (!this.#isLeaving && !this.#hasEnded) {
      this.#isLeaving = true
      for (const stage of ['leave', 'sharing'] as const)
        if (!this.#hasEnded) await Promise.race([this.#run(stage), this.closed.catch(() => {})])
      if (!this.#hasEnded) this.#settle(this.#end())
    }
    await this.closed.catch(() => {})
  }

  /**
   * Stops sending at once, and shuts the node down with this error. `noted` resolves when the
   * reason is stored in the data directory.
   */
  readonly fail = (error: NodeError, noted: Promise<void> = Promise.resolve()): void => {
    if (this.#hasEnded) return
    this.failure = error
    const ended = this.#end()
    this.#log.error({ exitCode: error.exitCode }, error.message)
    const written = noted.catch((why: unknown) =>
      this.#log.error(
        { err: why },
        'the reason could not be written to the data directory; do not start this node again',
      ),
    )
    this.#settle(Promise.all([ended, written]).then(() => Promise.reject(error)))
  }

  /**
   * Runs the shutdown stages, and resolves after a limited time even if the disk is slow. The
   * directory stays locked until the last write has finished, because that write could otherwise
   * overwrite the next process's data.
   */
  async #end(): Promise<void> {
    this.#hasEnded = true
    await this.#run('replica')
    await this.#opening
    await Promise.all([this.#run('replica'), this.#run('ports')])
    this.released = this.#run('files').then(() => this.#run('lock'))
    await Promise.race([this.released, sleep(this.#filesMsMax, null, { ref: false })])
    for (const timer of this.#timers) clearTimeout(timer)
  }

  /** Runs the tasks of one shutdown stage that have not run yet. */
  #run(stage: Stage): Promise<unknown> {
    const due = this.#tasks.filter((one) => one.stage === stage)
    for (const one of due) this.#tasks.splice(this.#tasks.indexOf(one), 1)
    return Promise.all(due.map(({ task }) => task()))
  }
}
