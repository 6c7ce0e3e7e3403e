/**
 * Encodes and decodes a piece, which is one incremental upload of the archive. It consists of
 * records in checksummed blocks (docs/internals/archive-format.md).
 */
import { crc32c } from '../../base/crc32c.js'
import { latin1Decode } from '../../base/latin1.js'
import { Reader, writeVarint } from '../../base/varint.js'
import { BackupError } from '../../machine/backup/bolt-reader.js'
import type { Store } from '../../machine/kv/store.js'
import type { Position, Version } from '../../machine/kv/version.js'
import type { ChangeBatch } from './journal.js'
import type { MetadataChange } from './metadata.js'

const TAG = {
  ChangeBatch: 1,
  Put: 2,
  Delete: 3,
  Commit: 4,
  Metadata: 5,
  Compact: 6,
  End: 7,
} as const
const BATCH_TYPES = ['Exact', 'Late', 'Bridge'] as const
/** The maximum size of a checksummed block, unless its first record alone is larger. */
const BLOCK_BYTES = 64 * 1024
/** A block's header: the length, the length's checksum, and the records' checksum. */
const HEAD_BYTES = 12
/** An upper bound on a record's size, excluding its key and value. */
const RECORD_BYTES = 64

export type PieceRecord =
  | { readonly type: 'ChangeBatch'; readonly kind: ChangeBatch['type']; readonly time: number }
  | { readonly type: 'Put'; readonly key: Uint8Array; readonly value: Uint8Array; lease: string }
  | { readonly type: 'Delete'; readonly key: string }
  | { readonly type: 'Commit' }
  | { readonly type: 'Metadata'; readonly change: MetadataChange }
  | { readonly type: 'Compact'; readonly revision: number }

/** Thrown if the store has compacted changes that were not uploaded yet. */
export class HistoryCompactedError extends Error {}

/**
 * Encodes these batches of changes, starting after revision `from`, and yields the checksummed
 * blocks of one incremental upload. The store may change between two blocks.
 * Throws HistoryCompactedError.
 */
export function* writePiece(
  name: string,
  source: { readonly store: Store },
  from: number,
  batches: readonly ChangeBatch[],
): Generator<Uint8Array> {
  const out = new Blocks(name)
  let next: Position = { mod: from + 1, sub: 0 }
  function* through(revision: number): Generator<Uint8Array> {
    while (next.mod <= revision) {
      const { store } = source
      if (next.mod < store.oldestKept || revision > store.revision)
        throw new HistoryCompactedError()
      let { mod, sub } = next
      let isFull = false
      store.versions.changes(next, (change) => {
        if (change.mod > revision) return false
        if (change.mod > mod) out.numbers(TAG.Commit)
        out.change(change)
        mod = change.mod
        sub = change.sub + 1
        isFull = out.full.length > 0
        return !isFull
      })
      if (!isFull) out.numbers(TAG.Commit)
      next = isFull ? { mod, sub } : { mod: revision + 1, sub: 0 }
      yield* out.full.splice(0)
    }
  }
  let compacted = 0
  for (const { type, time, metadataChanges, revision, compactRevision } of batches) {
    out.numbers(TAG.ChangeBatch, BATCH_TYPES.indexOf(type), time)
    for (const other of metadataChanges) {
      yield* through(other.revision)
      out.metadata(other.change)
      yield* out.full.splice(0)
    }
    yield* through(revision)
    if (compactRevision > compacted) out.numbers(TAG.Compact, compactRevision)
    compacted = compactRevision
  }
  out.numbers(TAG.End)
  out.finish()
  yield* out.full
}

/**
 * Packs records into blocks. Each block's checksum is seeded with the previous one, and the first
 * with the object's name, so that swapped blocks or objects are detected.
 */
class Blocks {
  readonly full: Uint8Array[] = []
  #bytes = Buffer.allocUnsafe(BLOCK_BYTES)
  #at = HEAD_BYTES
  #sum: number

  constructor(name: string) {
    this.#sum = crc32c(Buffer.from(name))
  }

  numbers(tag: number, first?: number, second?: number): void {
    this.#begin(tag, 0)
    if (first !== undefined) this.#number(first)
    if (second !== undefined) this.#number(second)
  }

  change(change: Version): void {
    const { key, length, lease, deleted } = change
    this.#begin(deleted ? TAG.Delete : TAG.Put, key.length + length)
    this.#latin1(key)
    if (deleted) return
    this.#latin1(lease === '0' ? '' : lease)
    this.#number(length)
    change.copyValue(this.#bytes, this.#at)
    this.#at += length
  }

  metadata(change: MetadataChange): void {
    const json = Buffer.from(JSON.stringify(change))
    this.#begin(TAG.Metadata, json.length)
    this.#number(json.length)
    this.#bytes.set(json, this.#at)
    this.#at += json.length
  }

  finish(): void {
    const block = this.#bytes.subarray(0, this.#at)
    this.#sum = crc32c(block, this.#sum, HEAD_BYTES)
    block.writeUInt32BE(block.length - HEAD_BYTES, 0)
    block.writeUInt32BE(crc32c(block, 0, 0, 4) >>> 0, 4)
    block.writeUInt32BE(this.#sum >>> 0, 8)
    this.full.push(block)
  }

  #begin(tag: number, bytes: number): void {
    const needed = bytes + RECORD_BYTES
    if (this.#at + needed > this.#bytes.length) {
      if (this.#at > HEAD_BYTES) this.finish()
      this.#bytes = Buffer.allocUnsafe(Math.max(BLOCK_BYTES, HEAD_BYTES + needed))
      this.#at = HEAD_BYTES
    }
    this.#bytes[this.#at++] = tag
  }

  #number(value: number): void {
    this.#at = writeVarint(this.#bytes, this.#at, value)
  }

  #latin1(text: string): void {
    this.#number(text.length)
    for (let i = 0; i < text.length; i++) this.#bytes[this.#at++] = text.charCodeAt(i)
  }
}

/** Yields the records of each block, once its checksum is verified. Throws BackupError. */
export async function* readPiece(
  name: string,
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<PieceRecord[]> {
  let sum = crc32c(Buffer.from(name))
  let rest = Buffer.alloc(0)
  let hasEnded = false
  for await (const chunk of chunks) {
    rest = Buffer.concat([rest, chunk])
    while (rest.length >= HEAD_BYTES && !hasEnded) {
      if (rest.readUInt32BE(4) !== crc32c(rest, 0, 0, 4) >>> 0) throw damaged()
      const end = HEAD_BYTES + rest.readUInt32BE(0)
      if (rest.length < end) break
      sum = crc32c(rest, sum, HEAD_BYTES, end)
      if (rest.readUInt32BE(8) !== sum >>> 0) throw damaged()
      const reader = new Reader(rest, HEAD_BYTES, end)
      const records: PieceRecord[] = []
      while (reader.left > 0 && !hasEnded) {
        const record = readRecord(reader)
        if (!reader.ok) throw damaged()
        if (record === null) hasEnded = true
        else records.push(record)
      }
      yield records
      rest = rest.subarray(end)
    }
    if (hasEnded && rest.length > 0) throw damaged()
  }
  if (!hasEnded) throw new BackupError('it is damaged: its end is missing')
}

/** Decodes the next record. Returns null for the end marker. */
function readRecord(reader: Reader): PieceRecord | null {
  switch (reader.byte()) {
    case TAG.ChangeBatch: {
      const kind = BATCH_TYPES[reader.varint()]
      if (kind === undefined) throw damaged()
      return { type: 'ChangeBatch', kind, time: reader.varint() }
    }
    case TAG.Put: {
      const key = reader.chunk()
      const lease = latin1Decode(reader.chunk()) || '0'
      return { type: 'Put', key, lease, value: reader.chunk() }
    }
    case TAG.Delete:
      return { type: 'Delete', key: latin1Decode(reader.chunk()) }
    case TAG.Commit:
      return { type: 'Commit' }
    case TAG.Metadata:
      return { type: 'Metadata', change: JSON.parse(Buffer.from(reader.chunk()).toString()) }
    case TAG.Compact:
      return { type: 'Compact', revision: reader.varint() }
    case TAG.End:
      return null
    default:
      throw damaged()
  }
}

function damaged(): BackupError {
  return new BackupError('it is damaged: a checksum or a record is wrong')
}
