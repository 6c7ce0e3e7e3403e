/** Live reads of one node's maps. They run outside `apply`, so they cannot affect the replicas. */
import { setImmediate } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { isAborted, onAbort } from '../client/abort.js'
import { Listeners } from '../tables/store/listeners.js'
import { CHANGES_MAX, type StateMaps } from './maps.js'
import { Reads } from './reads.js'

/** How long watches may block the event loop. A single read is never interrupted. */
const SLICE_MS = 2

interface Watch {
  isOutdated: boolean
  isEnded: boolean
  /** Lets the watch read again. Null while its consumer has not asked for the next result. */
  wake: (() => void) | null
}

export class Watches {
  readonly #maps: StateMaps
  /** All watches, by the paths that their last read has used. */
  readonly #all = new Listeners<Watch>()
  /** The outdated watches whose consumers wait, oldest first. */
  readonly #due = new Set<Watch>()
  /** The paths that have changed since the last slice. Null means all. */
  #changed: Set<string> | null = new Set()
  #isWorking = false
  #isPaused = false
  #isClosed = false

  constructor(maps: StateMaps) {
    this.#maps = maps
    maps.onChange = (paths) => {
      if (this.#all.size === 0) return
      if (paths === null || (this.#changed?.size ?? 0) > CHANGES_MAX) this.#changed = null
      else for (const path of paths) this.#changed?.add(path)
      this.#schedule()
    }
  }

  watch<Result>(read: () => Result, signal: AbortSignal | undefined): AsyncGenerator<Result, void> {
    const watch: Watch = { isOutdated: true, isEnded: false, wake: null }
    const results = this.#results(watch, read, signal)
    // A generator queues `return` and `throw` behind a pending `next`, so end that wait first.
    const ending =
      <T, U>(method: (value: T) => U) =>
      (value: T): U => {
        this.#end(watch)
        return method.call(results, value)
      }
    results.return = ending(results.return)
    results.throw = ending(results.throw)
    return results
  }

  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    if (this.#all.size > 0) this.#schedule()
  }

  close(): void {
    this.#isClosed = true
    for (const watch of this.#all.of(null)) this.#end(watch)
  }

  async *#results<Result>(
    watch: Watch,
    read: () => Result,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Result, void> {
    if (isAborted(signal) || this.#isClosed) return
    const forget = onAbort(signal, () => this.#end(watch))
    this.#all.set(watch, [])
    try {
      for (let last: { readonly copy: Result } | null = null; !watch.isEnded;) {
        await new Promise<void>((wake) => {
          watch.wake = wake
          if (!watch.isOutdated) return
          this.#due.add(watch)
          this.#schedule()
        })
        if (watch.isEnded) return
        const reads = new Reads()
        const result = this.#maps.tracking(reads, read)
        if (!watch.isEnded) this.#all.set(watch, reads.all())
        watch.isOutdated = false
        // Compare copies, because the consumer may change its result, for example by sorting it.
        const copy = structuredClone(result)
        if (last !== null && isDeepStrictEqual(last.copy, copy)) continue
        last = { copy }
        yield result
      }
    } finally {
      forget()
      this.#end(watch)
    }
  }

  #end(watch: Watch): void {
    watch.isEnded = true
    this.#all.delete(watch)
    this.#wake(watch)
  }

  #wake(watch: Watch): void {
    this.#due.delete(watch)
    watch.wake?.()
    watch.wake = null
  }

  #schedule(): void {
    if (!this.#isWorking && !this.#isPaused) void this.#work()
  }

  async #work(): Promise<void> {
    this.#isWorking = true
    do {
      await setImmediate()
      if (this.#isPaused) break
      const end = performance.now() + SLICE_MS
      this.#markOutdated()
      for (const watch of this.#due) {
        this.#wake(watch)
        // Let the read and its consumer run, so that their time counts towards the slice.
        await null
        if (performance.now() > end) break
      }
    } while (this.#due.size > 0 || this.#changed?.size !== 0)
    this.#isWorking = false
  }

  #markOutdated(): void {
    const changed = this.#changed
    if (changed?.size === 0) return
    this.#changed = new Set()
    const outdated = changed === null ? this.#all.of(null) : this.#all.ofAny([...changed].sort())
    for (const watch of outdated) {
      watch.isOutdated = true
      if (watch.wake !== null) this.#due.add(watch)
    }
  }
}
