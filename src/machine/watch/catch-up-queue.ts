/**
 * Watchers catching up from history, by stream. Writable streams are served round-robin; full ones
 * are skipped.
 */
import type { Watcher, WatchSink } from './watcher.js'

/** The watchers of one stream that are catching up. */
interface StreamQueue {
  readonly sink: WatchSink
  readonly ready: RoundRobin<Watcher>
  waiting: number
}

export class CatchUpQueue {
  readonly #queues = new Map<WatchSink, StreamQueue>()
  /** Streams with a ready watcher that were not full when last tried. */
  readonly #turns = new RoundRobin<StreamQueue>()
  /** Watchers whose next events have to be fetched first. */
  readonly #waiting = new RoundRobin<Watcher>()
  /** How many waiting watchers are still to be retried since the last `wake`. */
  #woken = 0
  #size = 0

  get size(): number {
    return this.#size
  }

  get all(): Watcher[] {
    return [...this.#queues.values()].flatMap(({ ready }) => ready.all).concat(this.#waiting.all)
  }

  /** Whether `take` may return a watcher. */
  get ready(): boolean {
    return this.#turns.size > 0 || this.#woken > 0
  }

  hasAny(sink: WatchSink): boolean {
    return this.#queues.has(sink)
  }

  add(watcher: Watcher): void {
    const { sink } = watcher
    let queue = this.#queues.get(sink)
    if (queue === undefined) {
      queue = { sink, ready: new RoundRobin(), waiting: 0 }
      this.#queues.set(sink, queue)
    }
    this.#size++
    this.#makeReady(queue, watcher)
  }

  /** Returns false if the watcher was not catching up. */
  remove(watcher: Watcher): boolean {
    const queue = this.#queues.get(watcher.sink)
    if (queue === undefined) return false
    if (this.#waiting.delete(watcher)) queue.waiting--
    else if (!queue.ready.delete(watcher)) return false
    this.#size--
    this.#settle(queue)
    return true
  }

  /** Returns the next watcher, which stays queued. If it returns null, retry while `ready`. */
  take(): Watcher | null {
    this.#wakeOne()
    const queue = this.#turns.next()
    if (queue === undefined) return null
    if (queue.sink.writable) return queue.ready.next() ?? null
    this.#turns.delete(queue)
    return null
  }

  /** Skips a watcher until the next `wake`. */
  wait(watcher: Watcher): void {
    const queue = this.#queues.get(watcher.sink)
    if (queue === undefined || !queue.ready.delete(watcher)) return
    this.#waiting.add(watcher)
    queue.waiting++
    this.#settle(queue)
  }

  /** Retries all waiting watchers, because their events may have arrived. */
  wake(): void {
    this.#woken = this.#waiting.size
  }

  /** Called when a full stream accepts data again. */
  drained(sink: WatchSink): void {
    const queue = this.#queues.get(sink)
    if (queue !== undefined && queue.ready.size > 0) this.#turns.add(queue)
  }

  #wakeOne(): void {
    if (this.#woken === 0) return
    this.#woken--
    const watcher = this.#waiting.next()
    const queue = watcher === undefined ? undefined : this.#queues.get(watcher.sink)
    if (watcher === undefined || queue === undefined) return
    this.#waiting.delete(watcher)
    queue.waiting--
    this.#makeReady(queue, watcher)
  }

  #makeReady(queue: StreamQueue, watcher: Watcher): void {
    queue.ready.add(watcher)
    if (queue.sink.writable) this.#turns.add(queue)
  }

  #settle(queue: StreamQueue): void {
    if (queue.ready.size > 0) return
    this.#turns.delete(queue)
    if (queue.waiting === 0) this.#queues.delete(queue.sink)
  }
}

/**
 * A set whose members are returned in turn. It keeps one iterator, because a new one would have to
 * skip all previously deleted members each time.
 */
class RoundRobin<T> {
  readonly #members = new Set<T>()
  #turns: Iterator<T>

  constructor() {
    this.#turns = this.#members.values()
  }

  get size(): number {
    return this.#members.size
  }

  get all(): T[] {
    return [...this.#members]
  }

  add(member: T): void {
    this.#members.add(member)
  }

  delete(member: T): boolean {
    return this.#members.delete(member)
  }

  /** Returns the next member, which stays in the set, or undefined if the set is empty. */
  next(): T | undefined {
    const turn = this.#turns.next()
    if (turn.done !== true) return turn.value
    this.#turns = this.#members.values()
    const first = this.#turns.next()
    return first.done === true ? undefined : first.value
  }
}
