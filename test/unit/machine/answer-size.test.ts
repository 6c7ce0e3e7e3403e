import { expect, onTestFinished, test, vi } from 'vitest'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { PagedVersions } from '../../../src/machine/kv/paged-versions.js'
import { command, del, op, put, range, speak, txn } from './helpers.js'

const TOO_LARGE = '8 quorate: the answer would be larger than 256 MiB: ask for less at once'
const VALUE_BYTES = 1_450_000

/** A store with 29 MB in 20 keys. */
function filled() {
  const talk = speak(new KvMachine())
  const value = 'x'.repeat(VALUE_BYTES)
  for (let i = 0; i < 20; i++) talk.put({ key: `k${i}`, value })
  return talk
}

const all = op.range({ key: 'k', rangeEnd: 'l' })
const reads = (count: number) => Array.from({ length: count }, () => all)

test('rejects a transaction with too large an answer before it writes anything', {
  tags: 'slow',
}, () => {
  const { apply, machine } = filled()
  const { revision } = machine
  const write = op.put({ key: 'new' })
  const nested = op.txn({ success: reads(5) })
  for (const success of [
    [write, ...reads(10)],
    [write, ...reads(120)],
    [write, nested, nested],
    // The transaction's own puts count if a later range reads them.
    [...reads(9), op.put({ key: 'kx', value: 'x'.repeat(VALUE_BYTES) })],
    [op.del({ key: 'new' }), ...reads(10)],
    // For a read-only transaction this makes no difference.
    reads(10),
  ])
    expect(apply(command.txn(txn({ success })))).toBe(TOO_LARGE)
  expect(machine.revision).toBe(revision)
  expect(apply(command.txn(txn({ success: [write, ...reads(2)] })))).toMatchObject({
    succeeded: true,
  })
  expect(machine.revision).toBe(revision + 1)
  // Values that are not read do not count.
  const count = op.range({ key: 'k', rangeEnd: 'l', countOnly: true })
  const counts = Array.from({ length: 100 }, () => count)
  expect(apply(command.txn(txn({ success: [write, ...counts] })))).toMatchObject({
    succeeded: true,
  })
})

test('limits the size of previous values in answers to deletions, as for ranges', {
  tags: 'slow',
}, () => {
  const { apply, machine, put: write } = filled()
  const value = 'x'.repeat(VALUE_BYTES)
  for (let i = 20; i < 200; i++) write({ key: `k${i}`, value })
  const { revision } = machine
  expect(apply(command.range(range({ key: 'k', rangeEnd: 'l' })))).toBe(TOO_LARGE)
  const everything = { key: 'k', rangeEnd: 'l' }
  expect(apply(command.del(del({ ...everything, prevKv: true })))).toBe(TOO_LARGE)
  expect(machine.revision).toBe(revision)
  expect(apply(command.del(del(everything)))).toMatchObject({ deleted: 200 })
  expect(apply(command.put(put({ key: 'k', value: '1' })))).toMatchObject({
    header: { revision: revision + 2 },
  })
})

test('reads each range once, and none for a count', { tags: 'slow' }, () => {
  const { apply } = filled()
  const scan = vi.spyOn(PagedVersions.prototype, 'scan')
  onTestFinished(() => void scan.mockRestore())
  const little = [
    { countOnly: true },
    { limit: 1 },
    { limit: 1, sortOrder: 2, sortTarget: 3 },
  ] as const
  const success = Array.from({ length: 60 }, (_, i) =>
    op.range({ key: 'k', rangeEnd: 'l', ...little[i % 3] }),
  )
  expect(apply(command.txn(txn({ success })))).toMatchObject({ succeeded: true })
  expect(scan).toHaveBeenCalledTimes(40)
})
