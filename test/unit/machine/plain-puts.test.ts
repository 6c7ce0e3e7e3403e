/** The faster way for a transaction of Puts does what the general one does. */
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { plainPutsOf } from '../../../src/machine/kv/plain-puts.js'
import { command, op, txn } from './helpers.js'

const CONTEXT = { index: 1, time: 1 }
/** A field that no release knows. Before the others it keeps a command off the faster way. */
const UNKNOWN_FIELD = [0x78, 0]

function outcomeOf(bytes: Uint8Array): unknown {
  const machine = new KvMachine()
  return [[...machine.apply(bytes, CONTEXT)], machine.hash(), machine.counts]
}

function expectSame(bytes: Uint8Array): void {
  const general = Uint8Array.from([bytes[0]!, ...UNKNOWN_FIELD, ...bytes.subarray(1)])
  expect(plainPutsOf(general)).toBeNull()
  expect(outcomeOf(bytes)).toEqual(outcomeOf(general))
}

const putsOf = (keys: string[]) =>
  command.txn(txn({ success: keys.map((key) => op.put({ key, value: key.repeat(50) })) }))
const numbered = (length: number) => Array.from({ length }, (_, i) => `k${i}`)

test.each([
  ['one key', ['a'], 1],
  ['the most keys', numbered(128), 128],
  ['one too many', numbered(129), undefined],
  ['a key twice', ['a', 'b', 'a'], undefined],
  ['an empty key', ['a', ''], undefined],
  ['no key', [], undefined],
])('%s', (_name, keys, taken) => {
  expect(plainPutsOf(putsOf(keys))?.length).toBe(taken)
  expectSame(putsOf(keys))
})

test('anything but a plain Put takes the general way', () => {
  const others = [
    op.put({ key: 'b', lease: '1' }),
    op.put({ key: 'b', prevKv: true }),
    op.put({ key: 'b', ignoreValue: true }),
    op.del({ key: 'b' }),
  ]
  const first = op.put({ key: 'a' })
  for (const other of others)
    expect(plainPutsOf(command.txn(txn({ success: [first, other] })))).toBeNull()
  expect(plainPutsOf(command.txn(txn({ success: [first], failure: [first] })))).toBeNull()
})

test('a changed or cut command has the same outcome on both ways', { tags: 'slow' }, () => {
  const whole = command.txn(txn({ success: [...'abc'].map((key) => op.put({ key, value: key })) }))
  const at = fc.integer({ min: 1, max: whole.length - 1 })
  const byte = fc.constantFrom(0, 1, 2, 6, 8, 0x0a, 0x12, 0x1a, 0x61, 0x62, 0x80)
  let taken = 0
  fc.assert(
    fc.property(at, byte, fc.constantFrom(0, 0, 0, 1, 3, 10), (place, value, cut) => {
      const bytes = Uint8Array.from(whole.subarray(0, whole.length - cut))
      bytes[place] = value
      if (plainPutsOf(bytes) !== null) taken++
      expectSame(bytes)
    }),
    { numRuns: 1_000 },
  )
  expect(taken).toBeGreaterThan(50)
})
