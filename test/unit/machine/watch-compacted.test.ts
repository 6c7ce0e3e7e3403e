/** A compaction that is applied before up-to-date watchers have received the last changes. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { WatchHub } from '../../../src/machine/watch/hub.js'
import type { Watcher, WatchSink } from '../../../src/machine/watch/watcher.js'
import { command, put } from './helpers.js'

/** A machine with one watched key, from its first change on. */
function watched(sink: WatchSink) {
  const kv = new KvMachine()
  const tasks: (() => void)[] = []
  const hub = new WatchHub(kv, { soon: (task) => tasks.push(task), now: () => 0 })
  kv.listen(hub)
  const flags = { noPut: false, noDelete: false, prevKv: false, fragment: false }
  const range = { key: 'k', end: '' }
  const watcher: Watcher = { id: 0, range, ...flags, progressNotify: false, sink, next: 2 }
  hub.add(watcher)
  let index = 0
  return {
    kv,
    apply: (bytes: Uint8Array) => kv.apply(bytes, { index: ++index, time: 0 }),
    leave: () => hub.remove(watcher),
    run: () => {
      for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task()
    },
  }
}

it('a compaction that is applied together with changes does not affect watchers that are up to date', () => {
  const told: (number | string)[] = []
  const { apply, run } = watched({
    writable: true,
    events: (_, events) => told.push(...events.map(({ mod }) => mod)),
    compacted: () => told.push('compacted'),
  })
  for (const value of ['1', '2', '3']) apply(command.put(put({ key: 'k', value })))
  apply(command.compact(4))
  run()
  expect(told).toEqual([2, 3, 4])
})

it('two compactions that are applied together with changes do not either', () => {
  const told: (number | string)[] = []
  const { apply, run } = watched({
    writable: true,
    events: (_, events) => told.push(...events.map(({ mod }) => mod)),
    compacted: () => told.push('compacted'),
  })
  for (const revision of [4, 7]) {
    for (const value of ['1', '2', '3']) apply(command.put(put({ key: 'k', value })))
    apply(command.compact(revision))
  }
  run()
  expect(told).toEqual([2, 3, 4, 5, 6, 7])
})

it('changes are not kept after the last watcher has left', { tags: 'slow' }, () => {
  setFlagsFromString('--expose-gc')
  const gc: () => void = runInNewContext('gc')
  // The memory of buffers is released concurrently, but before the next collection ends.
  const collect = () => [gc(), gc()]
  const MIB = 1024 * 1024
  const { kv, apply, leave, run } = watched({ writable: true, events() {}, compacted() {} })
  collect()
  const before = process.memoryUsage().arrayBuffers
  for (let i = 0; i < 64; i++) apply(command.put(put({ key: 'k', value: new Uint8Array(MIB) })))
  apply(command.compact(kv.revision))
  leave()
  while (kv.collect(1_000)) {}
  run()
  collect()
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(16 * MIB)
})
