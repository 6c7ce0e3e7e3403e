/** Reading etcd's log. Logs that etcd itself has written are in test/interop/take-over.test.ts. */
import { BinaryWriter } from '@bufbuild/protobuf/wire'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { crc32c } from '../../../src/base/crc32c.js'
import { BackupError } from '../../../src/machine/backup/bolt-reader.js'
import { readEtcdLog } from '../../../src/machine/backup/etcd-wal.js'

type Written = readonly [type: number, data: Uint8Array]

const numbers = (...all: number[]) =>
  all.reduce((out, number, i) => out.tag(i + 1, 0).uint64(number), new BinaryWriter())
const entry = (index: number, term: number, bytes = 3): Written => [
  2,
  numbers(0, term, index).tag(4, 2).bytes(Buffer.alloc(bytes, 'r')).finish(),
]
const snapshot = (index: number, term: number): Written => [5, numbers(index, term).finish()]

function fileOf(...records: Written[]): Buffer {
  let sum = 7
  const first: Written = [4, new Uint8Array()]
  const frames = [first, ...records].map(([type, data]) => {
    sum = crc32c(data, sum) >>> 0
    const record = numbers(type, sum).tag(3, 2).bytes(data).finish()
    const padding = (8 - (record.length % 8)) % 8
    const frame = Buffer.alloc(8 + record.length + padding)
    frame.writeUInt32LE(record.length)
    frame[7] = padding === 0 ? 0 : 0x80 | padding
    frame.set(record, 8)
    return frame
  })
  return Buffer.concat([...frames, Buffer.alloc(64)])
}

/** The keys are `number-first index`. */
function read(files: Record<string, Uint8Array>, after: number): string[] {
  const nameOf = (key: string) => `${key.replace(/\d+/g, (n) => n.padStart(16, '0'))}.wal`
  const named = new Map(Object.entries(files).map(([key, bytes]) => [nameOf(key), bytes]))
  const wal = {
    names: [...named.keys(), '0.tmp'],
    read: (name: string) => named.get(name) ?? Buffer.of(),
  }
  return readEtcdLog(wal, after).entries.map(({ index, term }) => `${index}@${term}`)
}

it('returns the entries after an index, across files, and reads no older file', () => {
  const files = {
    '0-0': Buffer.alloc(99, 1),
    '1-3': fileOf(entry(3, 1), entry(4, 1)),
    '2-5': fileOf(entry(5, 2)),
  }
  expect(read(files, 3)).toEqual(['4@1', '5@2'])
})

it("drops entries that a later leader's entry or snapshot has replaced", () => {
  const old = [entry(1, 1), entry(2, 1), entry(3, 1)]
  expect(read({ '0-0': fileOf(...old, entry(2, 2)) }, 0)).toEqual(['1@1', '2@2'])
  expect(read({ '0-0': fileOf(...old, entry(2, 2)) }, 2)).toEqual([])
  expect(read({ '0-0': fileOf(...old, snapshot(2, 2)) }, 2)).toEqual([])
  expect(read({ '0-0': fileOf(...old, snapshot(2, 1)) }, 2)).toEqual(['3@1'])
})

it.each([
  ['a snapshot that the db lacks', { '0-0': fileOf(entry(1, 1), snapshot(9, 1)) }, /not continue/],
  ['a missing first file', { '1-5': fileOf(entry(5, 1)) }, /not continue/],
  [
    'a missing file',
    { '0-0': fileOf(entry(1, 1)), '2-2': fileOf(entry(2, 1)) },
    /not continue|missing/,
  ],
  ['no file', {}, /--wal-dir/],
])('refuses %s', (_, files, message) => {
  expect(() => read(files, 0)).toThrow(message)
})

it('ends at a torn write in the last file only', () => {
  const torn = fileOf(entry(1, 1), entry(2, 1, 2_000)).fill(0, 512, 1_024)
  expect(read({ '0-0': torn }, 0)).toEqual(['1@1'])
  expect(() => read({ '0-0': torn, '1-3': fileOf(entry(3, 1)) }, 0)).toThrow(/damaged/)
})

it('never returns a changed entry, whichever byte is damaged', () => {
  const file = fileOf(entry(1, 1), entry(2, 1), entry(3, 1))
  const damage = fc.tuple(fc.nat(file.length - 1), fc.integer({ min: 1, max: 255 }))
  fc.assert(
    fc.property(damage, ([at, bits]) => {
      const copy = Buffer.from(file)
      copy[at] = (copy[at] ?? 0) ^ bits
      try {
        expect('1@1,2@1,3@1').toContain(read({ '0-0': copy }, 0).join())
      } catch (error) {
        expect(error).toBeInstanceOf(BackupError)
      }
    }),
    { seed: 1, numRuns: 500 },
  )
})
