/** Live reads of one node's maps. They run outside `apply`, so they cannot affect the replicas. */
import { setImmediate } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { isAborted, onAbort } from '../client/abort.js'
import type { StateMaps } from './maps.js'

/** How long watches may block the event loop. A single read is never interrupted. */
const SLICE_MS = 2

interface Watch {
  /** The maps that the last read has used. */
  reads: ReadonlySet<string>
  isOutdated: boolean
  isEnded: boolean
  /** Lets the watch read again. Null while its consumer has not asked for the next result. */
  wake: (() => void) | null
}

export class Watches {
  readonly #maps: StateMaps
  readonly #all = new Set<Watch>()
  /** The outdated watches whose consumers wait, oldest first. */
  readonly #due = new Set<Watch>()
  /** The maps that have changed since the last slice. */
  readonly #changed = new Set<string>()
  #isWorking = false
  #isPaused = false
  #isClosed = false

  constructor(maps: StateMaps) {
    this.#maps = maps
    maps.onChange = (name) => {
      if (this.#all.size === 0) return
      this.#changed.add(name)
      this.#schedule()
    }
  }

  watch<Result>(read: () => Result, signal: AbortSignal | undefined): AsyncGenerator<Result, void> {
    const watch: Watch = { reads: new Set(), isOutdated: true, isEnded: false, wake: null }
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
    for (const watch of this.#all) this.#end(watch)
  }

  async *#results<Result>(
    watch: Watch,
    read: () => Result,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Result, void> {
    if (isAborted(signal) || this.#isClosed) return
    const forget = onAbort(signal, () => this.#end(watch))
    this.#all.add(watch)
    try {
      for (let last: { readonly copy: Result } | null = null; !watch.isEnded; ) {
        await new Promise<void>((wake) => {
          watch.wake = wake
          if (!watch.isOutdated) return
          this.#due.add(watch)
          this.#schedule()
        })
        if (watch.isEnded) return
        const reads = new Set<string>()
        const result = this.#maps.tracking(reads, read)
        watch.reads = reads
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
    } while (this.#due.size + this.#changed.size > 0)
    this.#isWorking = false
  }

  #markOutdated(): void {
    if (this.#changed.size === 0) return
    const changed = [...this.#changed]
    this.#changed.clear()
    for (const watch of this.#all) {
      watch.isOutdated ||= changed.some((name) => watch.reads.has(name))
      if (watch.isOutdated && watch.wake !== null) this.#due.add(watch)
    }
  }
}
