/**
 * The hub with many watchers: the duration of a slice of its work, and what watchers receive while a round takes
 * many slices.
 */
import { describe, expect, it, vi } from 'vitest'
import { nextInt, pick, type RandomState, seededRandom } from '../../../src/base/random.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import type { Version } from '../../../src/machine/kv/version.js'
import type { Pending } from '../../../src/machine/watch/events.js'
import { WatchHub } from '../../../src/machine/watch/hub.js'
import {
  type Watcher,
  type WatchRange,
  type WatchSink,
  wantsEvent,
} from '../../../src/machine/watch/watcher.js'
import { piecesOf } from '../../support/snapshot.js'
import { command, del, op, put, txn } from './helpers.js'

const MANY = 12_000
const SLICE_MS = 5

/** A store with its hub, and a clock that advances with the work. */
class Store {
  readonly kv = new KvMachine()
  readonly hub: WatchHub
  readonly #tasks: (() => void)[] = []
  #index = 0
  time = 0
  /** The time that each reading of the clock takes. */
  lookMs = 0
  longestMs = 0

  constructor() {
    this.hub = new WatchHub(this.kv, {
      soon: (task) => this.#tasks.push(task),
      now: () => {
        this.time += this.lookMs
        return this.time
      },
    })
    this.kv.listen(this.hub)
  }

  apply(bytes: Uint8Array): void {
    expect(this.kv.apply(bytes, { index: ++this.#index, time: 0 })[0]).toBe(0)
  }

  put(key: string): void {
    this.apply(command.put(put({ key, value: 'v' })))
  }

  get due(): boolean {
    return this.#tasks.length > 0
  }

  slice(): void {
    const from = this.time
    this.#tasks.shift()?.()
    this.longestMs = Math.max(this.longestMs, this.time - from)
  }

  run(): void {
    for (let i = 0; i < 100_000 && this.due; i++) this.slice()
    expect(this.due).toBe(false)
  }
}

/** Each delivery takes its time. */
class Sink implements WatchSink {
  readonly #store: Store
  readonly #ms: number
  readonly told = new Map<Watcher, Version[]>()
  readonly gone = new Map<Watcher, number>()
  /** How often the hub asked whether the stream has space. */
  looks = 0
  full = false

  constructor(store: Store, ms = 0) {
    this.#store = store
    this.#ms = ms
  }

  get writable(): boolean {
    this.looks++
    return !this.full
  }

  events(watcher: Watcher, events: readonly Version[]): void {
    this.#store.time += this.#ms
    const told = this.told.get(watcher)
    if (told === undefined) this.told.set(watcher, [...events])
    else told.push(...events)
  }

  compacted(watcher: Watcher, compactRevision: number): void {
    this.#store.time += this.#ms
    this.gone.set(watcher, compactRevision)
  }
}

function watcherOf(sink: WatchSink, range: WatchRange, more: Partial<Watcher> = {}): Watcher {
  const flags = { noPut: false, noDelete: false, prevKv: false, fragment: false }
  return { id: 0, range, ...flags, progressNotify: false, sink, next: 2, ...more }
}

const ONE_KEY = () => ({ key: 'k', end: '' })
const ONE_RANGE = () => ({ key: 'a', end: 'z' })
const OWN_RANGE = (i: number) => ({ key: `a${i}`, end: 'z' })

/** Many up-to-date watchers that take 0.1 ms each. */
function crowd(rangeAt: (i: number) => WatchRange): { store: Store; sink: Sink } {
  const store = new Store()
  const sink = new Sink(store, 0.1)
  for (let i = 0; i < MANY; i++) store.hub.add(watcherOf(sink, rangeAt(i)))
  return { store, sink }
}

describe('a transaction', () => {
  const putting = (...keys: string[]) =>
    txn({ success: keys.map((key) => op.put({ key, value: 'v' })) })

  it('is read back only if one of its keys is watched', () => {
    const store = new Store()
    const sink = new Sink(store)
    const ranges = [
      ONE_KEY(),
      { key: 'b', end: 'c' },
      { key: 'd', end: 'h' },
      { key: 'e', end: 'f' },
      { key: 'x', end: null },
    ]
    for (const range of ranges) store.hub.add(watcherOf(sink, range))
    const isReadBack = (request: ReturnType<typeof txn>) => {
      store.apply(command.txn(request))
      const { due } = store
      store.run()
      expect(store.hub.sentRevision).toBe(store.kv.revision)
      return due
    }
    const keys = [...'abcdefghijklwxy']
    expect(keys.filter((key) => isReadBack(putting('0', key))).join('')).toBe('bdefgkxy')
    const deleting = (key: string) => txn({ success: [op.del({ key })] })
    expect(keys.filter((key) => isReadBack(deleting(key))).join('')).toBe('bdefgkxy')
    const many = [1, 2, 3].map((part) =>
      putting(...Array.from({ length: 50 }, (_, n) => `${part}.${n}`)),
    )
    expect(isReadBack(txn({ success: [...many, putting('k')].map(op.txn) }))).toBe(true)
  })

  it('that nobody watches does not hide the one before it', () => {
    const store = new Store()
    store.hub.add(watcherOf(new Sink(store), ONE_KEY()))
    for (const key of ['k', 'other']) store.apply(command.txn(putting(key)))
    store.run()
    expect(store.hub.numbers.eventsSent).toBe(1)
  })
})

describe('a slice of work', () => {
  it.each([
    ['a key', ONE_KEY],
    ['a range', ONE_RANGE],
    ['ranges of their own', OWN_RANGE],
  ])('ends in time for any number of watchers, %s', (_, rangeAt) => {
    const { store, sink } = crowd(rangeAt)
    store.put('k')
    store.slice()
    expect(store.hub.sentRevision).toBe(1)
    expect(store.hub.inStep(sink)).toBe(false)
    store.run()
    expect(store.longestMs).toBeLessThan(SLICE_MS + 0.2)
    expect([...sink.told.values()].map(({ length }) => length)).toEqual(Array(MANY).fill(1))
    expect(store.hub.sentRevision).toBe(2)
    expect(store.hub.inStep(sink)).toBe(true)
    expect(store.hub.numbers).toEqual({ watchers: MANY, slow: 0, eventsSent: MANY, pending: 0 })
  })

  it('ends in time for any number of watchers behind a compaction', () => {
    const { store, sink } = crowd(OWN_RANGE)
    const later = watcherOf(sink, { key: 'a', end: null }, { next: 4 })
    store.hub.add(later)
    const ahead = new Store()
    for (let i = 0; i < 3; i++) ahead.put('k')
    ahead.apply(command.compact(4))
    store.kv.restore(piecesOf(ahead.kv.snapshot()))
    store.run()
    expect(store.longestMs).toBeLessThan(SLICE_MS + 0.2)
    expect(sink.gone.size).toBe(MANY)
    // The changes that it requested have arrived.
    expect(sink.told.get(later)?.map(({ mod }) => mod)).toEqual([4])
  })

  it('sends nothing twice if the store is replaced by an equal one', { tags: 'slow' }, () => {
    const { store, sink } = crowd(ONE_KEY)
    store.put('k')
    const before = piecesOf(store.kv.snapshot())
    store.put('k')
    store.run()
    store.kv.restore(before)
    store.run()
    for (const _ of [1, 2]) store.put('k')
    store.run()
    for (const told of sink.told.values()) expect(told.map(({ mod }) => mod)).toEqual([2, 3, 4])
    expect(sink.gone.size).toBe(0)
  })

  it('ends in time for any number of up-to-date watchers when the store is replaced', () => {
    const { store, sink } = crowd(OWN_RANGE)
    const ahead = new Store()
    for (const _ of [1, 2]) ahead.put('k')
    store.lookMs = 0.01
    store.kv.restore(piecesOf(ahead.kv.snapshot()))
    store.run()
    expect(store.longestMs).toBeLessThan(SLICE_MS + 0.2)
    expect([...sink.told.values()].map(({ length }) => length)).toEqual(Array(MANY).fill(2))
  })

  it('ends in time for any number of watchers that wait for changes to be fetched', () => {
    let time = 0
    let answer: Version[] | Pending = 'pending'
    const source = {
      revision: 5,
      compactRevision: -1,
      eventsSince: () => {
        time += 0.1
        return answer
      },
    }
    const tasks: (() => void)[] = []
    const soon = (task: () => void) => tasks.push(task)
    const hub = new WatchHub(source, { soon, now: () => time })
    let looks = 0
    const sink: WatchSink = {
      get writable() {
        looks++
        return true
      },
      events: () => {},
      compacted: () => {},
    }
    for (let i = 0; i < MANY; i++) hub.add(watcherOf(sink, ONE_KEY()))
    let longest = 0
    const run = () => {
      for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) {
        const from = time
        task()
        longest = Math.max(longest, time - from)
      }
    }
    run()
    expect(time).toBeCloseTo(0.1 * MANY)
    // Each requests its changes once more, and only once, in slices; nothing happens at once.
    looks = 0
    hub.changed()
    expect(looks).toBe(0)
    run()
    expect(time).toBeCloseTo(2 * 0.1 * MANY)
    expect(hub.numbers.slow).toBe(MANY)
    answer = []
    hub.changed()
    run()
    expect(longest).toBeLessThan(SLICE_MS + 0.3)
    expect(hub.numbers).toMatchObject({ watchers: MANY, slow: 0 })
    expect(hub.inStep(sink)).toBe(true)
  })

  it('checks few of many ranges if none contains a changed key', () => {
    const store = new Store()
    const sink = new Sink(store)
    let looks = 0
    for (let i = 0; i < MANY; i++) {
      const key = `k${String(i).padStart(6, '0')}`
      const range = {
        get key() {
          looks++
          return key
        },
        end: `${key}~`,
      }
      store.hub.add(watcherOf(sink, range))
    }
    looks = 0
    const keys = Array.from({ length: 100 }, (_, i) => `k006000-${i}`)
    store.apply(command.txn(txn({ success: keys.map((key) => op.put({ key, value: 'v' })) })))
    store.run()
    expect([...sink.told.values()].map(({ length }) => length)).toEqual([100])
    expect(looks).toBeLessThan(100)
  })
})

describe('watchers that are behind', () => {
  /** Watchers whose streams are full, each with its own stream. */
  function fullOnes(): { store: Store; sinks: Sink[] } {
    const store = new Store()
    const sinks = Array.from({ length: MANY }, () => new Sink(store))
    for (const sink of sinks) {
      store.hub.add(watcherOf(sink, ONE_KEY()))
      sink.full = true
    }
    store.put('k')
    store.run()
    return { store, sinks }
  }

  it('are skipped while their streams are full', () => {
    const { store, sinks } = fullOnes()
    const [first] = sinks as [Sink]
    for (const sink of sinks) sink.looks = 0
    for (let i = 0; i < 10; i++) {
      store.put('k')
      store.run()
      expect(store.hub.inStep(first)).toBe(false)
    }
    expect(sinks.reduce((sum, { looks }) => sum + looks, 0)).toBe(0)
    first.full = false
    store.hub.drained(first)
    store.run()
    expect([...first.told.values()].map(({ length }) => length)).toEqual([11])
    expect(store.hub.inStep(first)).toBe(true)
    expect(sinks.slice(1).reduce((sum, { looks }) => sum + looks, 0)).toBe(0)
  })

  it('take turns by stream, while up-to-date watchers receive changes', () => {
    const store = new Store()
    for (let i = 0; i < 10; i++) store.put('k')
    const inStep = new Sink(store, 0.1)
    store.hub.add(watcherOf(inStep, ONE_KEY(), { next: 12 }))
    const crowded = new Sink(store, 0.5)
    for (let i = 0; i < 1_000; i++) store.hub.add(watcherOf(crowded, ONE_KEY()))
    const alone = new Sink(store, 0.5)
    store.hub.add(watcherOf(alone, ONE_KEY()))
    store.put('k')
    store.slice()
    expect([inStep.told.size, alone.told.size]).toEqual([1, 1])
    expect(crowded.told.size).toBeGreaterThan(0)
    store.run()
    expect(crowded.told.size).toBe(1_000)
  })

  it('do not wait for the end of a round', () => {
    const { store } = crowd(ONE_RANGE)
    store.put('k')
    const late = new Sink(store)
    store.hub.add(watcherOf(late, ONE_KEY()))
    store.slice()
    expect(late.told.size).toBe(1)
    expect(store.hub.sentRevision).toBe(1)
    expect(store.hub.inStep(late)).toBe(false)
  })

  it('catch up beyond the current round if they join in the middle of it', () => {
    const store = new Store()
    const puts = (n: number) => {
      for (let i = 0; i < n; i++) store.put(i % 2 === 0 ? 'a' : 'k')
    }
    puts(500)
    const sink = new Sink(store, 0.1)
    const own = { key: 'a', end: '' }
    for (let i = 0; i < 100; i++) store.hub.add(watcherOf(sink, ONE_KEY(), { next: 502 }))
    puts(900)
    store.slice()
    // One batch of old events ends within the round, in which all watchers of this key have had their turn.
    const late = watcherOf(sink, own)
    store.hub.add(late)
    store.slice()
    expect(store.hub.sentRevision).toBe(501)
    store.run()
    expect(sink.told.get(late)).toHaveLength(700)
  })

  it.each([
    ['a key', { key: 'quiet', end: '' }],
    ['a range', { key: 'quiet', end: 'quiet~' }],
  ])('of %s skip the changes of others', { tags: 'slow' }, (_, range) => {
    const store = new Store()
    const sink = new Sink(store)
    store.put('quiet')
    for (let i = 0; i < 10_000; i++) store.put('k')
    store.put('quiet')
    for (let i = 0; i < 10_000; i++) store.put('k')
    const eventsSince = vi.spyOn(store.kv, 'eventsSince')
    for (let i = 0; i < 100; i++) store.hub.add(watcherOf(sink, range, { next: 3 }))
    store.run()
    expect([...sink.told.values()].map((told) => told.map(({ mod }) => mod))).toEqual(
      Array(100).fill([10_003]),
    )
    expect(store.hub.inStep(sink)).toBe(true)
    // One read for the range in which it changed, and one for the end.
    expect(eventsSince.mock.calls.length).toBeLessThanOrEqual(200)
  })

  it('can be cancelled at any time, even while they receive changes', () => {
    const store = new Store()
    store.put('k')
    const told: number[] = []
    const sink: WatchSink = {
      writable: true,
      events: (watcher, events) => {
        told.push(...events.map(({ mod }) => mod))
        store.hub.remove(watcher)
      },
      compacted: () => {},
    }
    store.hub.add(watcherOf(sink, ONE_KEY()))
    store.run()
    store.put('k')
    store.run()
    expect(told).toEqual([2])
    expect(store.hub.idle).toBe(true)
  })
})

it('watchers that come and go leave nothing behind that takes time', () => {
  const { store, sink } = crowd(OWN_RANGE)
  const goes = Array.from({ length: MANY }, (_, i) => watcherOf(sink, { key: `b${i}`, end: 'c' }))
  for (const one of goes) store.hub.add(one)
  for (const one of goes) store.hub.remove(one)
  store.lookMs = 0.01
  store.put('bz')
  store.run()
  const from = store.time
  store.put('bz')
  store.run()
  expect(sink.told.size).toBe(MANY)
  // Little more than one check for each watcher that receives a change.
  expect(store.time - from).toBeLessThan(MANY * 0.11 * 1.03)
})

interface Known {
  readonly watcher: Watcher
  readonly from: number
  removed: boolean
}

/**
 * The store and hub of one node that falls behind at times and is then replaced by a snapshot. The slices are
 * short, and every watcher must receive exactly its changes.
 */
class Run {
  readonly #random: RandomState
  readonly #store = new Store()
  readonly #ahead = new Store()
  readonly #sinks: readonly Sink[]
  readonly #log: Version[] = []
  readonly #all: Known[] = []
  #cutOff = false

  constructor(seed: number) {
    this.#random = seededRandom(seed)
    // About three steps for each slice.
    this.#store.lookMs = 1.5
    this.#sinks = Array.from({ length: 4 }, () => new Sink(this.#store))
  }

  go(steps: number): void {
    for (let i = 0; i < steps; i++) this.#step()
    if (this.#cutOff) this.#reconnect()
    for (const sink of this.#sinks) this.#drain(sink)
    this.#store.run()
    for (const sink of this.#sinks) expect(this.#store.hub.inStep(sink)).toBe(true)
    this.#judge()
    const living = this.#all.filter(({ watcher: { sink }, ...of }) => !of.removed && sink)
    const gone = living.filter(({ watcher }) => (watcher.sink as Sink).gone.has(watcher))
    expect(this.#store.hub.numbers).toMatchObject({
      watchers: living.length - gone.length,
      slow: 0,
    })
  }

  #step(): void {
    const random = this.#random
    const what = nextInt(random, 0, 19)
    if (what < 5) this.#change()
    else if (what < 9) this.#add()
    else if (what === 9) this.#remove()
    else if (what === 10) pick(random, this.#sinks).full = true
    else if (what === 11) this.#drain(pick(random, this.#sinks))
    else if (what === 12 && nextInt(random, 0, 3) === 0) this.#compact()
    else if (what === 13 && nextInt(random, 0, 3) === 0) {
      if (this.#cutOff) this.#reconnect()
      else this.#cutOff = true
    } else for (let n = nextInt(random, 1, 6); n > 0; n--) this.#store.slice()
    this.#checkProgress()
  }

  #key(): string {
    return pick(this.#random, ['a', 'b', 'c', 'd', 'e', 'f']) + pick(this.#random, ['', 'x'])
  }

  #change(): void {
    const key = this.#key()
    const what = nextInt(this.#random, 0, 3)
    if (what < 2) this.#apply(command.put(put({ key, value: 'v' })))
    else if (what === 2) this.#apply(command.del(del({ key, rangeEnd: 'd' })))
    else
      this.#apply(
        command.txn(
          txn({
            success: [op.put({ key }), op.put({ key: `${key}y` }), op.del({ key: `${key}x` })],
          }),
        ),
      )
  }

  #compact(): void {
    const { revision, compactRevision } = this.#ahead.kv
    const at = nextInt(this.#random, Math.max(1, revision - 8), revision)
    if (at > compactRevision) this.#apply(command.compact(at))
  }

  #apply(bytes: Uint8Array): void {
    const before = this.#ahead.kv.revision
    this.#ahead.apply(bytes)
    if (!this.#cutOff) this.#store.apply(bytes)
    if (this.#ahead.kv.revision > before)
      this.#log.push(...(this.#ahead.kv.eventsSince(before + 1, 1_000) ?? []))
  }

  #reconnect(): void {
    this.#cutOff = false
    this.#store.kv.restore(piecesOf(this.#ahead.kv.snapshot()))
  }

  #drain(sink: Sink): void {
    sink.full = false
    this.#store.hub.drained(sink)
  }

  #add(): void {
    const random = this.#random
    const { revision } = this.#store.kv
    const key = this.#key()
    const end = pick(random, ['', '', null, 'cx', 'f'])
    const range = end !== null && end !== '' && end <= key ? { key, end: null } : { key, end }
    const from =
      nextInt(random, 0, 1) === 0
        ? revision + 1
        : nextInt(random, Math.max(1, revision - 10), revision + 4)
    const kinds = { noPut: nextInt(random, 0, 5) === 0, noDelete: nextInt(random, 0, 5) === 0 }
    const watcher = watcherOf(pick(random, this.#sinks), range, { next: from, ...kinds })
    this.#all.push({ watcher, from, removed: false })
    this.#store.hub.add(watcher)
  }

  #remove(): void {
    if (this.#all.length === 0) return
    const known = pick(this.#random, this.#all)
    known.removed = true
    this.#store.hub.remove(known.watcher)
  }

  /** If no watcher of a stream is behind, each has received everything that the hub reports as delivered. */
  #checkProgress(): void {
    const { hub } = this.#store
    for (const known of this.#all) {
      const { watcher, removed } = known
      const sink = watcher.sink as Sink
      if (removed || sink.gone.has(watcher) || !hub.inStep(sink)) continue
      const wanted = this.#wanted(known).filter(({ mod }) => mod <= hub.sentRevision)
      const told = sink.told.get(watcher)?.length ?? 0
      // Many thousands of calls of `expect` would take longer than all else.
      if (told !== wanted.length) expect(told).toBe(wanted.length)
    }
  }

  #wanted({ watcher, from }: Known): Version[] {
    return this.#log.filter((version) => wantsEvent({ ...watcher, next: from }, version))
  }

  #judge(): void {
    const text = ({ mod, sub, deleted, key }: Version) =>
      `${deleted ? '-' : ''}${key}@${mod}.${sub}`
    for (const known of this.#all) {
      const { watcher, removed } = known
      const sink = watcher.sink as Sink
      const told = (sink.told.get(watcher) ?? []).map(text)
      const gone = sink.gone.get(watcher)
      const wanted = this.#wanted(known)
      if (gone !== undefined) {
        expect(watcher.next).toBeLessThan(gone)
        expect(told).toEqual(wanted.slice(0, told.length).map(text))
        // It was notified of missing changes only if some may be missing.
        expect(wanted[told.length - 1]?.mod ?? 0).toBeLessThan(gone)
      } else if (removed) expect(told).toEqual(wanted.slice(0, told.length).map(text))
      else expect(told).toEqual(wanted.map(text))
    }
  }
}

it.each(Array.from({ length: 20 }, (_, i) => i + 1))(
  'every watcher receives exactly its changes, whatever happens between two slices, seed %i',
  { tags: 'slow' },
  (seed) => {
    new Run(seed).go(600)
  },
)
