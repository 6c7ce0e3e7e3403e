import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { PageReserve } from '../../../src/node/data/page-reserve.js'
import { MemoryWatch } from '../../../src/node/host/memory.js'
import { speak } from '../machine/helpers.js'

const MIB = 1024 * 1024

it.each([
  ['a minute has passed', 60_000, 0.6],
  ['memory is tight', 30_500, 0.7],
])('a store keeps what it has lately needed, until %s', { tags: 'slow' }, (_, then, usedShare) => {
  setFlagsFromString('--expose-gc')
  const gc: () => void = runInNewContext('gc')
  const held = () => [gc(), gc(), process.memoryUsage().arrayBuffers][2]!
  const { machine, put, compact } = speak(new KvMachine())
  const reserve = new PageReserve(machine)
  reserve.adjust(0, false)
  for (let i = 0; i < 48; i++) put({ key: 'a', value: new Uint8Array(MIB) })
  reserve.adjust(500, false)
  compact(machine.revision)
  expect(reserve.adjust(30_000, false)).toBe(false)
  while (machine.collect(1_000));
  const before = held()

  const memory = new MemoryWatch(MIB, undefined, () => usedShare)
  memory.look()
  expect(reserve.adjust(then, memory.isTight)).toBe(true)
  while (machine.collect(1_000));
  expect(before - held()).toBeGreaterThan(36 * MIB)
  expect(machine.keys).toBe(1)
})

it('what a store holds at its start is no growth', () => {
  const kept: number[] = []
  const store = { bytesHeld: 900, keepFree: (bytes: number) => void kept.push(bytes) }
  const reserve = new PageReserve(store)
  for (const bytes of [900, 950, 10, 30]) {
    store.bytesHeld = bytes
    reserve.adjust(0, false)
  }
  expect(kept).toEqual([0, 50, 50, 70])
})
