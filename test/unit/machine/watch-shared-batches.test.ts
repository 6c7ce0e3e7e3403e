/** Watchers that catch up share batches of history, and still get exactly their own events. */
import { expect, it } from 'vitest'
import { nextInt, pick, seededRandom } from '../../../src/base/random.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import type { Version } from '../../../src/machine/kv/version.js'
import { WATCH_LIMITS, WatchHub, type WatchLimits } from '../../../src/machine/watch/hub.js'
import { type Watcher, wantsEvent } from '../../../src/machine/watch/watcher.js'
import { command, op, put, txn } from './helpers.js'

function setup(limits: Partial<WatchLimits> = {}) {
  const kv = new KvMachine()
  const tasks: (() => void)[] = []
  const host = { soon: (task: () => void) => tasks.push(task), now: () => 0 }
  const hub = new WatchHub(kv, host, { ...WATCH_LIMITS, ...limits })
  kv.listen(hub)
  let index = 0
  const apply = (bytes: Uint8Array) => kv.apply(bytes, { index: ++index, time: 0 })
  const run = (): void => {
    for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task()
  }
  /** Adds a watcher on its own stream, which is full until `read` is called. */
  const watch = (fields: Partial<Watcher> = {}) => {
    const batches: (readonly Version[])[] = []
    let [left, compactedAt] = [0, 0]
    const watcher: Watcher = {
      ...{ id: 0, range: { key: 'a', end: 'z' }, next: 2, noPut: false, noDelete: false },
      ...{ prevKv: false, fragment: false, progressNotify: false, ...fields },
      sink: {
        get writable() {
          return left > 0
        },
        events: (_, events) => {
          left--
          batches.push(events)
        },
        compacted: (_, revision) => {
          compactedAt = revision
        },
      },
    }
    const asked = { ...watcher }
    hub.add(watcher)
    const read = (responses = Number.POSITIVE_INFINITY): void => {
      left = responses
      hub.drained(watcher.sink)
      run()
    }
    return { asked, batches, read, compactedAt: () => compactedAt }
  }
  const fill = (count: number, value = 'v'): void => {
    for (let i = 0; i < count; i++) apply(command.put(put({ key: `k${i}`, value })))
  }
  return { kv, apply, run, watch, fill }
}

it('reads each batch once for watchers of the same keys, although one of them never reads', () => {
  const { watch, fill } = setup({ batchEvents: 11 })
  fill(100)
  const [, ...readers] = Array.from({ length: 50 }, () => watch())
  for (const { read } of readers) read()
  for (const { batches } of readers) expect(batches.flat()).toHaveLength(100)
  expect(new Set(readers.flatMap(({ batches }) => batches)).size).toBe(10)
})

it('watchers that start at different revisions share all batches but their first', () => {
  const { watch, fill } = setup({ batchEvents: 11 })
  fill(100)
  watch()
  const readers = Array.from({ length: 10 }, (_, i) => watch({ next: 2 + i }))
  for (const { read } of readers) read()
  expect(new Set(readers.flatMap(({ batches }) => batches.slice(1))).size).toBe(9)
})

it.each([
  ['batches', { sharedBatchesMax: 3 }],
  ['bytes', { sharedBytesMax: 350_000 }],
])('keeps only the newest batches at the limit of %s', (_, limits) => {
  const { watch, fill } = setup({ batchEvents: 11, ...limits })
  fill(100, 'v'.repeat(10_000))
  watch()
  const [first, recent, old] = [watch(), watch({ next: 72 }), watch({ next: 62 })]
  for (const { read } of [first, recent, old]) read()
  expect(recent.batches[0]).toBe(first.batches[7])
  expect(old.batches[0]).not.toBe(first.batches[6])
})

it('counts previous values against the limit, although the watchers did not ask for them', () => {
  const { kv, watch, fill } = setup({ sharedBytesMax: 50_000 })
  fill(10, 'v'.repeat(10_000))
  const next = kv.revision + 1
  fill(10)
  const [first, second] = [watch({ next }), watch({ next })]
  for (const { read } of [first, second]) read()
  expect(second.batches[0]).toHaveLength(10)
  expect(second.batches[0]).not.toBe(first.batches[0])
})

it('drops the batches when no watcher is catching up', () => {
  const { watch, fill } = setup()
  fill(5)
  const [first, second] = [watch(), watch()]
  for (const { read } of [first, second]) read()
  const late = watch()
  late.read()
  expect(second.batches[0]).toBe(first.batches[0])
  expect(late.batches[0]).not.toBe(first.batches[0])
})

it('reports a compaction instead of sending a batch that was read before it', () => {
  const { apply, watch, fill } = setup()
  fill(5)
  const [first, second] = [watch(), watch()]
  first.read()
  apply(command.compact(4))
  second.read()
  expect([second.batches, second.compactedAt()]).toEqual([[], 4])
})

it.each([1, 4])('sends each watcher its revisions whole, once and in order (%i)', (seed) => {
  const random = seededRandom(seed)
  const { kv, apply, run, watch } = setup({ batchEvents: 6, sharedBatchesMax: 8 * seed })
  const ranges = [
    { key: 'a', end: '' },
    { key: 'a', end: 'c' },
    { key: 'a', end: null },
    { key: 'b', end: null },
  ]
  const watchers = Array.from({ length: 60 }, () =>
    watch({
      range: pick(random, ranges),
      next: nextInt(random, 2, 4),
      ...pick(random, [{}, {}, { noPut: true }, { noDelete: true }, { prevKv: true }]),
    }),
  )
  for (let i = 0; i < 150; i++) {
    const success = ['a', 'b', 'c']
      .filter(() => nextInt(random, 0, 1) === 0)
      .map((key) => pick(random, [op.put({ key, value: 'v' }), op.del({ key })]))
    apply(command.txn(txn({ success })))
    run()
    for (let j = 0; j < 5; j++) pick(random, watchers).read(nextInt(random, 1, 3))
  }
  const all = kv.eventsSince(2, 1_000) ?? []
  const positionOf = ({ mod, sub }: Version) => `${mod}.${sub}`
  for (const { asked, batches, read } of watchers) {
    read()
    const wanted = all.filter((version) => wantsEvent(asked, version))
    expect(batches.flat().map(positionOf)).toEqual(wanted.map(positionOf))
    const revisions = batches.flatMap((batch) => [...new Set(batch.map(({ mod }) => mod))])
    expect(revisions).toEqual([...new Set(revisions)])
  }
})
