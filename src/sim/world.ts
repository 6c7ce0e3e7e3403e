/**
 * The simulated world: one clock, one queue of events and one random generator. Events at the same
 * time happen in the order in which they were added, so a seed determines the whole history.
 */
import { assert } from '../base/assert.js'
import { crc32c } from '../base/crc32c.js'
import { chance, nextInt, nextUint32, type RandomState, seededRandom } from '../base/random.js'

interface WorldEvent {
  readonly at: number
  readonly order: number
  readonly run: () => void
}

export class World {
  readonly seed: number
  readonly random: RandomState
  /** Simulated time since the start of the run, in ms with a resolution of 1/1024. */
  #now = 0
  #order = 0
  /** A binary heap with the earliest event first. */
  readonly #heap: WorldEvent[] = []
  readonly #atEnd: (() => void)[] = []
  #hash = 0x811c9dc5
  #events = 0
  /** Receives a description of each event, for a human-readable replay of a seed. */
  readonly #write: ((line: string) => void) | null

  /** Whether the trace also includes every input and effect of the cores. */
  readonly tracing: boolean

  constructor(
    seed: number,
    write: ((line: string) => void) | null = null,
    tracing: boolean = write !== null,
  ) {
    this.seed = seed
    this.random = seededRandom(seed)
    this.#write = write
    this.tracing = tracing
  }

  get now(): number {
    return this.#now
  }

  /** Time of the next event, or Infinity if there is none. */
  get nextAt(): number {
    return this.#heap[0]?.at ?? Number.POSITIVE_INFINITY
  }

  get events(): number {
    return this.#events
  }

  /** Hash of the run so far: of all events that were passed to `mark`. */
  get hash(): number {
    return this.#hash >>> 0
  }

  after(ms: number, run: () => void): void {
    assert(ms >= 0, 'nothing happens in the past')
    this.#push({ at: this.#now + Math.round(ms * 1_024) / 1_024, order: this.#order++, run })
  }

  /** Runs a check at the end of the current event, before other events with the same time. */
  atEndOfEvent(check: () => void): void {
    this.#atEnd.push(check)
  }

  /** Runs the next event. Returns false if there is none. */
  step(): boolean {
    const event = this.#pop()
    if (event === undefined) return false
    this.#now = event.at
    this.#events++
    event.run()
    while (this.#atEnd.length > 0) this.#atEnd.shift()?.()
    return true
  }

  chance(p: number): boolean {
    return p > 0 && chance(this.random, p)
  }

  int(min: number, max: number): number {
    return nextInt(this.random, min, max)
  }

  /** Draws an exponentially distributed delay (ms), capped at eight times the mean. */
  exponential(meanMs: number): number {
    return exponential(this.random, meanMs)
  }

  /** Mixes an event and the current time into the run's hash. */
  mark(kind: number, a: number, b: number, bytes?: Uint8Array): void {
    let h = this.#hash
    h = Math.imul(h ^ kind, 0x01000193)
    h = Math.imul(h ^ (a | 0), 0x01000193)
    h = Math.imul(h ^ (b | 0), 0x01000193)
    h = Math.imul(h ^ ((this.#now * 1_024) | 0), 0x01000193)
    if (bytes !== undefined) h = Math.imul(h ^ crc32c(bytes), 0x01000193)
    this.#hash = h
  }

  /** Writes a line to the trace. `line` is called only if the run is traced. */
  tell(line: () => string): void {
    this.#write?.(`${this.#now.toFixed(3).padStart(11)} ${line()}`)
  }

  #push(event: WorldEvent): void {
    const heap = this.#heap
    let at = heap.length
    heap.push(event)
    while (at > 0) {
      const up = (at - 1) >> 1
      const parent = heap[up] as WorldEvent
      if (before(parent, event)) break
      heap[at] = parent
      at = up
    }
    heap[at] = event
  }

  #pop(): WorldEvent | undefined {
    const heap = this.#heap
    const first = heap[0]
    const last = heap.pop()
    if (first === undefined || last === undefined || heap.length === 0) return first
    let at = 0
    for (;;) {
      let down = 2 * at + 1
      if (down >= heap.length) break
      const right = down + 1
      if (right < heap.length && before(heap[right] as WorldEvent, heap[down] as WorldEvent))
        down = right
      const child = heap[down] as WorldEvent
      if (before(last, child)) break
      heap[at] = child
      at = down
    }
    heap[at] = last
    return first
  }
}

/** Draws an exponentially distributed delay (ms), capped at eight times the mean. */
export function exponential(random: RandomState, meanMs: number): number {
  return exponentialFromUniform(nextUint32(random), meanMs)
}

/** Maps a uniform 32-bit number to an exponential delay (ms), capped at eight times the mean. */
export function exponentialFromUniform(draw: number, meanMs: number): number {
  const u = ((draw >>> 16) + 1) / 0x1_0000
  return Math.min(-Math.log(u) * meanMs, 8 * meanMs)
}

function before(a: WorldEvent, b: WorldEvent): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order)
}
