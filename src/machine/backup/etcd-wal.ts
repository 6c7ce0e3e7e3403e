/**
 * Reads etcd's write-ahead log. A file is a series of frames: a length of 8 bytes, a record in
 * protobuf, and padding. The checksum of a record continues that of the record before.
 */
import { BinaryReader } from '@bufbuild/protobuf/wire'
import { EMPTY } from '../../base/bytes.js'
import { crc32c } from '../../base/crc32c.js'
import { BackupError } from './bolt-reader.js'

const RECORD = { metadata: 1, entry: 2, crc: 4, snapshot: 5 } as const
const NORMAL_ENTRY = 0
const LENGTH_BYTES = 8
const SECTOR_BYTES = 512
const FILE_NAME = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/

export interface EtcdEntry {
  readonly index: number
  readonly term: number
  /** An InternalRaftRequest. Empty for a change of the members and for a new leader's entry. */
  readonly request: Uint8Array
}

export interface EtcdLog {
  /** The member that wrote it, in hex. */
  readonly memberId: string
  /** Those after the index that was asked for, without a gap. */
  readonly entries: readonly EtcdEntry[]
  /** Of two members, the one with the higher term, and then index, has the newer log. */
  readonly last: { readonly term: number; readonly index: number }
}

export interface WalFiles {
  readonly names: readonly string[]
  read(name: string): Uint8Array
}

/** Throws BackupError if the log is damaged, or lacks entries after this index. */
export function readEtcdLog(files: WalFiles, after: number): EtcdLog {
  let memberId = ''
  let last = { term: 0, index: 0 }
  let snapshotIndex = 0
  const entries: EtcdEntry[] = []
  for (const { type, data } of recordsOf(files, after)) {
    const fields = type === RECORD.entry || type === RECORD.metadata || type === RECORD.snapshot
    const record = fields ? fieldsOf(data) : null
    if (record === null) continue
    if (type === RECORD.metadata) memberId = record.number(1).toString(16)
    else if (type === RECORD.snapshot) {
      const snapshot = { index: Number(record.number(1)), term: Number(record.number(2)) }
      snapshotIndex = Math.max(snapshotIndex, snapshot.index)
      // A snapshot from the leader replaces the log.
      if (snapshot.term > last.term || snapshot.index > last.index) {
        last = snapshot
        entries.length = 0
      }
    } else {
      last = { term: Number(record.number(2)), index: Number(record.number(3)) }
      // A new leader's entry replaces the one at its index and all later ones.
      while ((entries.at(-1)?.index ?? 0) >= Math.max(1, last.index)) entries.pop()
      const request = record.number(1) === BigInt(NORMAL_ENTRY) ? record.bytes(4) : EMPTY
      if (last.index > after) entries.push({ ...last, request })
    }
  }
  const isWhole = entries.every(({ index }, i) => index === after + 1 + i)
  if (!isWhole || after + entries.length < snapshotIndex)
    throw new BackupError(`its db ends at entry ${after}, and its log does not continue from there`)
  return { memberId, entries, last }
}

/** Begins with the last file that starts at or before the entry after this one. */
function* recordsOf({ names, read }: WalFiles, after: number): Generator<WalRecord> {
  const all = [...names].sort().flatMap((name) => {
    const [, number, first = ''] = FILE_NAME.exec(name) ?? []
    if (number === undefined) return []
    return [{ name, number: Number.parseInt(number, 16), first: Number.parseInt(first, 16) }]
  })
  if (all.length === 0) throw new BackupError('it has no log: if etcd had --wal-dir, give it here')
  const needed = all.slice(
    Math.max(
      0,
      all.findLastIndex(({ first }) => first <= after + 1),
    ),
  )
  for (const [i, { name, number }] of needed.entries()) {
    if (i > 0 && needed[i - 1]?.number !== number - 1)
      throw new BackupError(`the file of its log before ${name} is missing`)
    yield* framesOf(read(name), { name, isLast: i === needed.length - 1 })
  }
}

interface WalRecord {
  readonly type: number
  readonly data: Uint8Array
}

function* framesOf(
  file: Uint8Array,
  { name, isLast }: { readonly name: string; readonly isLast: boolean },
): Generator<WalRecord> {
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  let sum = 0
  for (let at = 0; at + LENGTH_BYTES <= file.length; ) {
    const length = Number(view.getBigUint64(at, true) & 0xff_ffff_ffff_ffffn)
    const from = at + LENGTH_BYTES
    // Space that etcd has reserved. A torn write may have left later sectors in it.
    if (length === 0) return
    const end = from + length + (view.getUint8(at + 7) & 0x07)
    const record = end <= file.length ? fieldsOf(file.subarray(from, from + length)) : null
    const type = Number(record?.number(1))
    const data = record?.bytes(3) ?? EMPTY
    // Each file begins with the checksum that the file before ended with.
    sum = type === RECORD.crc ? Number(record?.number(2)) : crc32c(data, sum) >>> 0
    if (record === null || type === 0 || BigInt(sum) !== record.number(2)) {
      // etcd has acknowledged nothing of a write that it did not complete.
      if (isLast && (end > file.length || hasEmptySector(file, from, end))) return
      throw new BackupError(`its log is damaged at byte ${at} of ${name}`)
    }
    yield { type, data }
    at = end
  }
}

function hasEmptySector(file: Uint8Array, from: number, end: number): boolean {
  for (let at = from; at < end; ) {
    const next = Math.min(end, at - (at % SECTOR_BYTES) + SECTOR_BYTES)
    if (file.subarray(at, next).every((byte) => byte === 0)) return true
    at = next
  }
  return false
}

export interface Fields {
  /** 0 if it is absent. */
  number(field: number): bigint
  /** Empty if it is absent. */
  bytes(field: number): Uint8Array
  /** The numbers of the fields that have bytes. */
  readonly messages: readonly number[]
}

/** Reads a protobuf message without repeated fields. Returns null if it is malformed. */
export function fieldsOf(message: Uint8Array): Fields | null {
  const numbers = new Map<number, bigint>()
  const bytes = new Map<number, Uint8Array>()
  try {
    const reader = new BinaryReader(message)
    while (reader.pos < reader.len) {
      const [field, type] = reader.tag()
      if (type === 0) numbers.set(field, BigInt(reader.uint64()))
      else if (type === 2) bytes.set(field, reader.bytes())
      else return null
    }
  } catch {
    return null
  }
  return {
    number: (field) => numbers.get(field) ?? 0n,
    bytes: (field) => bytes.get(field) ?? EMPTY,
    messages: [...bytes.keys()],
  }
}
