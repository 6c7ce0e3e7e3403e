/**
 * Decides whether a part of a segment without intact records is the end of the log, a torn tail or
 * damage, by what was promised (docs/internals/wal-format.md):
 * 1. An invalid record of batch b is damage if a later intact record states that b was on disk, or
 *    everything before itself.
 * 2. It is damage if the part was written to its end without a hole of zeros: nothing is missing,
 *    so something changed.
 * 3. Otherwise it is torn. Unsynced writes reach the disk in any order, so intact records after a
 *    hole are normal.
 */
import {
  endsRecord,
  RECORD_ALIGN,
  type RecordHeader,
  readPayload,
  readRecordHeader,
  recordBytes,
} from './record.js'
import { corrupt, type WalError } from './refusal.js'

const SECTOR_BYTES = 512

export interface Cut {
  readonly file: string
  readonly offset: number
  /** The number of bytes to be zeroed. */
  readonly bytes: number
  readonly reason: string
}

/** Where reading stopped, and what was known there. */
export interface Stretch {
  readonly name: string
  readonly number: number
  readonly salt: number
  /** The bytes in which records may be. */
  readonly bytes: Uint8Array
  readonly offset: number
  /** The header at `offset`, if it is intact and only the payload is not. */
  readonly found: RecordHeader | null
  /** The number of the batch that was expected. */
  readonly batch: number
  readonly lastIndex: number
}

export interface RecordAfter {
  readonly at: number
  readonly header: RecordHeader
}

export type TailVerdict =
  /** Only zeros follow: the end of the log. */
  | { readonly type: 'end' }
  | { readonly type: 'torn'; readonly cut: Cut }
  | { readonly type: 'damaged'; readonly error: WalError }

/** Judges a part of the last segment. */
export function judgeTail(stretch: Stretch): TailVerdict {
  const { bytes, name, offset, found } = stretch
  const used = usedBytes(bytes)
  if (used <= offset) return { type: 'end' }
  // Batch numbers only grow. So the missing one is at least this, and so is every durable one above
  // the last.
  const batch = found?.batch ?? stretch.batch
  let next: number | null = null
  for (const { at, header } of intactAfter(stretch)) {
    next ??= at
    if (header.durableBatch >= batch || header.allBeforeDurable) {
      const what = `damaged, and the record at byte ${at} says that it was on disk`
      return { type: 'damaged', error: damaged(stretch, what) }
    }
  }
  const rest = next ?? Math.ceil(used / RECORD_ALIGN) * RECORD_ALIGN
  const end = found === null ? rest : offset + recordBytes(found.length)
  if (endsRecord(bytes, end) && !hasHole(bytes, offset, end))
    return { type: 'damaged', error: damaged(stretch, 'written whole and has changed since') }
  const cut = { file: name, offset, bytes: used - offset, reason: 'an unfinished write' }
  return { type: 'torn', cut }
}

/** Returns the error for a part that cannot be a torn tail. `what` continues "a record was ...". */
export function damaged(stretch: Stretch, what: string): WalError {
  const { name, offset, found, lastIndex } = stretch
  let through = found !== null && found.lastIndex > 0 ? found.lastIndex : null
  for (const { header } of intactAfter(stretch))
    if (header.lastIndex > 0) through = Math.max(through ?? 0, header.lastIndex)
  const entries = through !== null && through <= lastIndex ? null : { after: lastIndex, through }
  return corrupt(name, offset, `a record was ${what}`, entries)
}

/**
 * Yields every record after that part that is complete and in its place, whatever is in between.
 */
export function* intactAfter(stretch: Stretch): Generator<RecordAfter> {
  const { bytes, number, salt, offset } = stretch
  const used = usedBytes(bytes)
  let at = offset + RECORD_ALIGN
  while (at < used) {
    const header = readRecordHeader(bytes, { salt, segment: number, offset: at })
    if (header === null || readPayload(bytes, at, header) === null) {
      at += RECORD_ALIGN
      continue
    }
    yield { at, header }
    at += recordBytes(header.length)
  }
}

/**
 * Whether the part ends in zeros within a sector. The missing bytes may then never have reached the
 * disk: the sector was not written, or written between the two halves of a short write. A record
 * may have a zero at this place by chance. Its change is then noticed only if a later record proves
 * that it was on disk. No record begins with a zero either, as that is how the removal of a torn
 * tail begins.
 */
function hasHole(bytes: Uint8Array, from: number, to: number): boolean {
  if (bytes[from] === 0) return true
  for (let at = from; at < to; ) {
    const end = Math.min(to, (Math.floor(at / SECTOR_BYTES) + 1) * SECTOR_BYTES)
    if (bytes[end - 1] === 0) return true
    at = end
  }
  return false
}

/**
 * Returns the length up to the last byte that is not zero. It compares words where possible, since
 * most of a segment is zeros and every start looks for their end.
 */
export function usedBytes(bytes: Uint8Array): number {
  const first = -bytes.byteOffset & 3
  const length = Math.max(0, bytes.length - first) >> 2
  const words = new Int32Array(bytes.buffer, length === 0 ? 0 : bytes.byteOffset + first, length)
  let end = bytes.length
  while (end > first + 4 * length && bytes[end - 1] === 0) end--
  if (end === first + 4 * length) {
    let used = length
    const back = (by: number): number => words[used - by] as number
    while (used >= 4 && (back(1) | back(2) | back(3) | back(4)) === 0) used -= 4
    end = first + 4 * used
  }
  while (end > 0 && bytes[end - 1] === 0) end--
  return end
}
