/** Files of etcd with content that Quorate does not write. */
import { describe, expect, test } from 'vitest'
import { KeyValue } from '../../../src/gen/etcd/api/mvccpb/kv.js'
import { readMeta, writeMeta } from '../../../src/machine/backup/bolt-format.js'
import { BucketWriter, writeBolt } from '../../../src/machine/backup/bolt-writer.js'
import { revisionBytes } from '../../../src/machine/backup/etcd-file.js'
import { importStore } from '../../../src/machine/backup/import.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { b, speak } from '../machine/helpers.js'
import { backupOf, machineOf, readerOf } from './helpers.js'

type Entry = readonly [key: Uint8Array, value: Uint8Array]

function bucket(name: string, entries: readonly Entry[]) {
  return new BucketWriter<Entry>({
    name,
    keyBytesMax: 64,
    items: () => entries[Symbol.iterator](),
    keyBytes: ([key]) => key.length,
    valueBytes: ([, value]) => value.length,
    writeKey: ([key], out, at) => out.set(key, at),
    writeValue: ([, value], out, at) => out.set(value, at),
  })
}

interface Change {
  readonly key: string
  readonly create: number
  readonly mod: number
  readonly version: number
  readonly lease?: string
}

function put({ key, create, mod, version, lease = '0' }: Change): Entry {
  const value = { key: b(key), createRevision: create, modRevision: mod, version, lease }
  const kv = KeyValue.encode({ ...value, value: b(`${key}${mod}`) }).finish()
  return [revisionBytes({ main: mod, sub: 0 }), kv]
}

function deletion(key: string, main: number): Entry {
  const kv = { key: b(key), createRevision: 0, modRevision: 0, version: 0, lease: '0' }
  const value = KeyValue.encode({ ...kv, value: b('') }).finish()
  return [Uint8Array.of(...revisionBytes({ main, sub: 0 }), 0x74), value]
}

function fileOf(keys: readonly Entry[], meta: readonly Entry[] = [], name = 'key'): Uint8Array {
  const blobs = []
  for (const step of writeBolt([bucket(name, keys), bucket('meta', meta)]))
    if (step instanceof Uint8Array) blobs.push(step)
  return new Uint8Array(Buffer.concat(blobs))
}

const imported = (file: Uint8Array) => speak(machineOf(importStore(readerOf(file))))

describe('a file of etcd', () => {
  const changes = [
    put({ key: 'a', create: 2, mod: 2, version: 1 }),
    put({ key: 'a', create: 2, mod: 3, version: 2 }),
    put({ key: 'gone', create: 4, mod: 4, version: 1 }),
    deletion('gone', 5),
    put({ key: 'b', create: 6, mod: 6, version: 1 }),
    put({ key: 'a', create: 2, mod: 7, version: 3 }),
  ]

  test('whose last compaction was interrupted has it completed', () => {
    const meta: Entry[] = [
      [b('finishedCompactRev'), revisionBytes({ main: 2, sub: 0 })],
      [b('scheduledCompactRev'), revisionBytes({ main: 6, sub: 0 })],
    ]
    const { machine, list } = imported(fileOf(changes, meta))
    expect(machine.compactRevision).toBe(6)
    expect(list({ key: 'a', rangeEnd: '\0', revision: 6 })).toEqual(['a=a3', 'b=b6'])
    expect(list({ key: 'a', rangeEnd: '\0' })).toEqual(['a=a7', 'b=b6'])
    expect(machine.keys).toBe(2)
  })

  test('whose revision was raised by etcdutl continues from there', () => {
    const raised: Entry = [revisionBytes({ main: 1_000, sub: 0 }), b('')]
    const meta: Entry[] = [[b('scheduledCompactRev'), raised[0]]]
    const { machine, list } = imported(fileOf([...changes, raised], meta))
    expect([machine.revision, machine.compactRevision]).toEqual([1_000, 1_000])
    expect(list({ key: 'a', rangeEnd: '\0' })).toEqual(['a=a7', 'b=b6'])
  })

  test('with a key of a missing lease keeps the key without a lease', () => {
    const orphan = put({ key: 'c', create: 8, mod: 8, version: 1, lease: '77' })
    const { range } = imported(fileOf([...changes, orphan]))
    expect(range({ key: 'c' }).kvs).toMatchObject([{ modRevision: 8, lease: '0' }])
  })

  test.each([0, 10])('keeps a missing lease in older versions, if compacted at %i', (main) => {
    const leased = [
      put({ key: 'base', create: 8, mod: 8, version: 1, lease: '77' }),
      put({ key: 'c', create: 10, mod: 10, version: 1, lease: '77' }),
      put({ key: 'c', create: 10, mod: 11, version: 2, lease: '77' }),
    ]
    const meta: Entry[] = [[b('finishedCompactRev'), revisionBytes({ main, sub: 0 })]]
    const { range } = imported(fileOf([...changes, ...leased], meta))
    expect(range({ key: 'base' }).kvs).toMatchObject([{ lease: '0' }])
    expect(range({ key: 'c', revision: 10 }).kvs).toMatchObject([{ lease: '77' }])
    expect(range({ key: 'c' }).kvs).toMatchObject([{ modRevision: 11, lease: '0' }])
  })

  test('is rejected if another program wrote it', () => {
    const foreign = readerOf(fileOf(changes, [], 'photos'))
    expect(() => importStore(foreign)).toThrow(/^it is a bbolt file, but not an etcd database/)
  })

  test('may have another page size', () => {
    const machine = new KvMachine()
    const { put: write } = speak(machine)
    for (let i = 0; i < 500; i++) write({ key: `k${i}`, value: 'v'.repeat(50) })
    const small = backupOf(machine)
    const [from, to] = [4_096, 16_384]
    const large = new Uint8Array((small.length / from) * to)
    for (let page = 0; page * from < small.length; page++)
      large.set(small.subarray(page * from, (page + 1) * from), page * to)
    const meta = readMeta(small)
    if (typeof meta === 'string') throw new Error(meta)
    for (const id of [0, 1]) large.set(writeMeta(id, { ...meta, pageBytes: to }), id * to)
    expect(machineOf(importStore(readerOf(large))).hashAt(501)).toBe(machine.hashAt(501))
  })
})
