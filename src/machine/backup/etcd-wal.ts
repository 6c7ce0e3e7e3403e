/**
 * Reads etcd's write-ahead log. A file is a series of frames: a length of 8 bytes, a record in
 * protobuf, and padding. The checksum of a record continues that of the record before.
 */
import { BinaryReader } from '@bufbuild/protobuf/wire'
import { EMPTY } from '../../base/bytes.js'
import { crc32c } from '../../base/crc32c.js'
import { BackupError } from './bolt-reader.js'

const RECORD = { metadata: 1, entry: 2, state: 3, crc: 4, snapshot: 5 } as const
const ENTRY = { normal: 0n, change: 1n } as const
const LENGTH_BYTES = 8
const SECTOR_BYTES = 512
/** etcd starts a new WAL file once the current file has this size. */
const FULL_FILE_BYTES = 64_000_000
const FILE_NAME = /^[0-9a-f]{16}-[0-9a-f]{16}\.wal$/

interface Position {
  readonly term: number
  readonly index: number
}

export interface EtcdEntry extends Position {
  /** An encoded InternalRaftRequest. Empty for a membership change or a leader's no-op entry. */
  readonly request: Uint8Array
  /** A ConfChange, or empty. */
  readonly change: Uint8Array
}

export interface EtcdLog {
  /** The id of the member that wrote the log, in hex. */
  readonly memberId: string
  /** The entries after the requested index, without a gap. */
  readonly entries: readonly EtcdEntry[]
  /** The entries up to the requested index that the caller's `isWanted` filter selected. */
  readonly earlier: readonly EtcdEntry[]
  /** The files have every entry after this index. */
  readonly wholeAfter: number
  /** The snapshots that the log records, oldest first. */
  readonly snapshots: readonly Position[]
  /** The position of the last entry. Compare the term, then the index, to find the newer log. */
  readonly last: Position
}

export interface WalFiles {
  readonly names: readonly string[]
  read(name: string): Uint8Array
}

/** Reads all files. Throws BackupError if the log is corrupted or has a gap after `after`. */
export function readEtcdLog(
  files: WalFiles,
  after: number,
  isWanted: (earlier: EtcdEntry) => boolean = () => false,
): EtcdLog {
  let memberId = ''
  let last: Position = { term: 0, index: 0 }
  let wholeAfter = 0
  let committed = 0
  const snapshots: Position[] = []
  let kept: EtcdEntry[] = []
  // A snapshot from the leader replaces the log. After a crash etcd may ignore the snapshot, so
  // install it only when an entry follows it or the log ends.
  const installSnapshotBefore = (index: number): void => {
    const snapshot = snapshots.at(-1)
    if (snapshot === undefined || snapshot.index >= index) return
    if (snapshot.term <= last.term && snapshot.index <= last.index) return
    last = snapshot
    wholeAfter = snapshot.index
    kept = []
  }
  for (const { type, fields } of recordsOf(files)) {
    if (type === RECORD.metadata) memberId = fields.number(1).toString(16)
    else if (type === RECORD.state) committed = Number(fields.number(3))
    else if (type === RECORD.snapshot)
      snapshots.push({ index: Number(fields.number(1)), term: Number(fields.number(2)) })
    else if (type === RECORD.entry) {
      const entry = entryOf(fields)
      const { term, index, request, change } = entry
      installSnapshotBefore(index)
      if (index > last.index + 1 || index <= wholeAfter) {
        wholeAfter = index - 1
        kept = []
      }
      // A new leader's entry replaces the one at its index and all later ones.
      while ((kept.at(-1)?.index ?? -1) >= index) kept.pop()
      last = { term, index }
      // Copy the bytes, because a view would keep the whole file in memory.
      if (index > after || isWanted(entry))
        kept.push({ ...last, request: new Uint8Array(request), change: new Uint8Array(change) })
    }
  }
  installSnapshotBefore(Number.POSITIVE_INFINITY)
  if (wholeAfter > after)
    throw new BackupError(`its db ends at entry ${after}, and its log does not continue from there`)
  const reached = Math.max(after, committed)
  if (last.index < reached)
    throw new BackupError(
      `its log is damaged: it ends at entry ${last.index}, but ${reached} was committed`,
    )
  const entries = kept.filter(({ index }) => index > after)
  const earlier = kept.filter(({ index }) => index <= after)
  return { memberId, entries, earlier, wholeAfter, snapshots, last }
}

function entryOf(fields: Fields): EtcdEntry {
  const [term, index] = [Number(fields.number(2)), Number(fields.number(3))]
  const [type, data] = [fields.number(1), fields.bytes(4)]
  if (type === ENTRY.normal) return { term, index, request: data, change: EMPTY }
  if (type === ENTRY.change && data.length > 0) return { term, index, request: EMPTY, change: data }
  throw new BackupError(`its log is damaged: entry ${index} is malformed`)
}

interface WalRecord {
  readonly type: number
  readonly fields: Fields
}

function* recordsOf({ names, read }: WalFiles): Generator<WalRecord> {
  const all = names.filter((name) => FILE_NAME.test(name)).sort()
  if (all.length === 0) throw new BackupError('it has no log: if etcd had --wal-dir, give it here')
  const first = Number.parseInt(all[0] ?? '', 16)
  let sumBefore: number | null = null
  for (const [i, name] of all.entries()) {
    if (Number.parseInt(name, 16) !== first + i)
      throw new BackupError(`its log file before ${name} is missing`)
    sumBefore = yield* recordsIn(read(name), { name, sumBefore, isLast: i === all.length - 1 })
  }
}

interface FileContext {
  readonly name: string
  /** The last checksum of the previous file, or null for the oldest file. */
  readonly sumBefore: number | null
  readonly isLast: boolean
}

/** Yields the records of one WAL file, and returns the last checksum. */
function* recordsIn(
  file: Uint8Array,
  { name, sumBefore, isLast }: FileContext,
): Generator<WalRecord, number> {
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  let at = 0
  let count = 0
  let lastType = 0
  let sum = frameAt(file, view, 0)?.sum ?? 0
  const damaged = () => new BackupError(`its log is damaged at byte ${at} of ${name}`)
  if (sumBefore !== null && sum !== sumBefore)
    throw new BackupError(`its log is damaged: ${name} does not continue the file before`)
  for (; ; count++) {
    const frame = frameAt(file, view, at)
    if (frame === null || frame.sum !== crc32c(frame.data, sum) >>> 0) break
    const { type, data } = frame
    const fields = fieldsOf(data)
    if (fields === null || !isPlausible({ type, fields }, count)) throw damaged()
    yield { type, fields }
    sum = frame.sum
    at = frame.end
    lastType = type
  }
  // A file has at least two records, because etcd syncs them before it renames the file.
  if (count < 2 || (at < file.length && !isEnd(file, view, { at, isLast }))) throw damaged()
  // A full file must have a successor, unless a snapshot record filled it.
  if (isLast && at >= FULL_FILE_BYTES && lastType !== RECORD.snapshot)
    throw new BackupError(`its log file after ${name} is missing`)
  return sum
}

/** Sanity-checks a record's type, which the checksum does not cover. */
function isPlausible({ type, fields }: WalRecord, place: number): boolean {
  if (place < 2) return type === (place === 0 ? RECORD.crc : RECORD.metadata)
  if (type === RECORD.entry) return fields.number(3) > 0n
  if (type === RECORD.state) return fields.number(1) > 0n && fields.messages.length === 0
  return type === RECORD.snapshot && fields.number(3) === 0n
}

interface Frame {
  readonly type: number
  readonly sum: number
  readonly data: Uint8Array
  readonly end: number
}

/** Returns null unless a well-formed frame begins here. Does not verify its checksum. */
function frameAt(file: Uint8Array, view: DataView, at: number): Frame | null {
  const from = at + LENGTH_BYTES
  // A record begins with the tags of its type and its checksum.
  if (file[from] !== 0x08 || file[from + 2] !== 0x10) return null
  const end = frameEnd(view, at)
  if (end === null) return null
  const record = fieldsOf(file.subarray(from, from + view.getUint32(at, true)))
  if (record === null) return null
  return {
    type: Number(record.number(1)),
    sum: Number(record.number(2)),
    data: record.bytes(3),
    end,
  }
}

/** Returns null if the length is malformed, or leads beyond the file. */
function frameEnd(view: DataView, at: number): number | null {
  if (at + LENGTH_BYTES > view.byteLength) return null
  const length = view.getUint32(at, true)
  const padding = -length & 7
  const end = at + LENGTH_BYTES + length + padding
  const isPadded = view.getUint32(at + 4) === (padding === 0 ? 0 : 0x80 | padding)
  return isPadded && end <= view.byteLength ? end : null
}

/**
 * True if the log ends at `at`: only preallocated space or an unacknowledged torn write follows.
 * Valid records after a zeroed sector count as corruption. A power loss can cause that pattern, but
 * so can a sector that the disk lost after those records were acknowledged.
 */
function isEnd(
  file: Uint8Array,
  view: DataView,
  { at, isLast }: { readonly at: number; readonly isLast: boolean },
): boolean {
  const end = frameEnd(view, at)
  if (end === null) return false
  const isReserved = hasEmptySector(file, at, at - (at % SECTOR_BYTES) + SECTOR_BYTES)
  if (!isReserved && !(isLast && hasEmptySector(file, at + LENGTH_BYTES, end))) return false
  for (let next = at + LENGTH_BYTES; next < file.length; next += LENGTH_BYTES)
    if (frameAt(file, view, next) !== null) return false
  return true
}

function hasEmptySector(file: Uint8Array, from: number, end: number): boolean {
  for (let at = from; at < end;) {
    const next = Math.min(end, at - (at % SECTOR_BYTES) + SECTOR_BYTES)
    if (file.subarray(at, next).every((byte) => byte === 0)) return true
    at = next
  }
  return false
}

export interface Fields {
  /** Returns a varint field, or 0 if it is absent. */
  number(field: number): bigint
  /** Returns a length-delimited field, or no bytes if it is absent. */
  bytes(field: number): Uint8Array
  /** The field numbers of the length-delimited fields that are present. */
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
