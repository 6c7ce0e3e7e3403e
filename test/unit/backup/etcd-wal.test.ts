/** Reading etcd's log. Logs that etcd itself has written are in test/suites/interop/take-over.test.ts. */
import { BinaryWriter } from '@bufbuild/protobuf/wire'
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

const state = (commit: number): Written => [3, numbers(1, 1, commit).finish()]
const HEAD: Written[] = [
  [4, new Uint8Array()],
  [1, numbers(0xa1, 0xc1).finish()],
]

const fileOf = (...records: Written[]) => fileAfter([], ...records)

/** Its checksums continue those of `fileOf(...before)`, unless that is empty. */
function fileAfter(before: Written[], ...records: Written[]): Buffer {
  let sum = 7
  if (before.length > 0) for (const [, data] of [...HEAD, ...before]) sum = crc32c(data, sum) >>> 0
  const frames = [...HEAD, ...records].map(([type, data]) => {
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
function logOf(files: Record<string, Uint8Array>, after: number) {
  const nameOf = (key: string) => `${key.replace(/\d+/g, (n) => n.padStart(16, '0'))}.wal`
  const named = new Map(Object.entries(files).map(([key, bytes]) => [nameOf(key), bytes]))
  const wal = {
    names: [...named.keys(), '0.tmp'],
    read: (name: string) => named.get(name) ?? Buffer.of(),
  }
  return readEtcdLog(wal, after, ({ index }) => index % 2 === 0)
}

function read(files: Record<string, Uint8Array>, after: number): string[] {
  return logOf(files, after).entries.map(({ index, term }) => `${index}@${term}`)
}

const TWO = [entry(1, 1), entry(2, 1)]

it('returns the entries after an index and the wanted ones before it, across files', () => {
  const older = [entry(2, 1), entry(3, 1), entry(4, 1)]
  const files = { '1-2': fileOf(...older), '2-5': fileAfter(older, entry(5, 2)) }
  expect(read(files, 3)).toEqual(['4@1', '5@2'])
  expect(logOf(files, 3)).toMatchObject({ memberId: 'a1', wholeAfter: 1, earlier: [{ index: 2 }] })
})

it('finds the last entry if the newest file has none', () => {
  const files = { '0-0': fileOf(...TWO), '1-3': fileAfter(TWO, state(2)) }
  expect(logOf(files, 2).last).toEqual({ term: 1, index: 2 })
})

it("goes on without a leader's snapshot if etcd did", () => {
  const file = fileOf(entry(1, 1), snapshot(3, 1), entry(2, 1), entry(3, 1), entry(4, 1))
  expect(read({ '0-0': file }, 0)).toHaveLength(4)
})

it('refuses a log that ends before the db', () => {
  expect(() => read({ '0-0': fileOf(...TWO) }, 3)).toThrow(/ends at entry 2, but 3/)
})

it('refuses a full file without a next one', { tags: 'slow' }, () => {
  expect(() => read({ '0-0': fileOf(entry(1, 1, 64e6)) }, 1)).toThrow(/after .* is missing/)
})

it('refuses an empty sector before whole records, wherever it begins in a frame', () => {
  for (let bytes = 0; bytes < 64; bytes++) {
    const file = fileOf(...Array.from({ length: 60 }, (_, i) => entry(i + 1, 1, bytes)))
    expect(() => read({ '0-0': file.fill(0, 512, 1_024) }, 0)).toThrow(/damaged/)
  }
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
  ['a file of zeros', { '0-0': Buffer.alloc(4_096) }, /damaged/],
  ['an empty newest file', { '0-0': fileOf(...TWO), '1-3': Buffer.of() }, /damaged/],
  ['a file that is cut off', { '0-0': fileOf(...TWO).subarray(0, -70) }, /damaged/],
  ['a lost end of an older file', { '0-0': fileOf(entry(1, 1)), '1-3': fileAfter(TWO) }, /damaged/],
  ['a lost entry that was committed', { '0-0': fileOf(...TWO, state(3)) }, /3 was committed/],
  ['no file', {}, /--wal-dir/],
])('refuses %s', (_, files, message) => {
  expect(() => read(files, 0)).toThrow(message)
})

it('ends at a torn write in the last file only', () => {
  const torn = fileOf(entry(1, 1), entry(2, 1, 2_000)).fill(0, 512, 1_024)
  expect(read({ '0-0': torn }, 0)).toEqual(['1@1'])
  expect(() => read({ '0-0': torn, '1-3': fileOf(entry(3, 1)) }, 0)).toThrow(/damaged/)
})

it('returns all entries or refuses, whichever bit is flipped', () => {
  const file = fileOf(...TWO, entry(3, 1), state(2))
  for (let bit = 0; bit < 8 * file.length; bit++) {
    const copy = Buffer.from(file)
    copy[bit >> 3] = (copy[bit >> 3] ?? 0) ^ (1 << (bit & 7))
    try {
      expect(read({ '0-0': copy }, 0).join(), `bit ${bit}`).toBe('1@1,2@1,3@1')
    } catch (error) {
      if (!(error instanceof BackupError)) throw error
    }
  }
})
