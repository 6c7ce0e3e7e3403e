/**
 * Classifies an unreadable region of a segment as the end of the log, a torn write or corruption,
 * based on what is known to have been durable (docs/internals/wal-format.md):
 * 1. An invalid record of batch b is corrupt if a later intact record states that b, or everything
 *    before that record, was on disk.
 * 2. It is corrupt if the region was written to its end without a hole of zeros: nothing is
 *    missing, so something has changed.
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

export interface TornTail {
  readonly file: string
  readonly offset: number
  /** The length of the torn tail, which recovery overwrites with zeros. */
  readonly bytes: number
  readonly reason: string
}

/** The position at which a record could not be read, and the reader's state there. */
export interface UnreadableRegion {
  readonly name: string
  readonly number: number
  readonly salt: number
  /** The part of the segment that may contain records. */
  readonly bytes: Uint8Array
  readonly offset: number
  /** The record header at `offset`, if it is intact and only the payload is corrupt. */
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
  | { readonly type: 'torn'; readonly cut: TornTail }
  | { readonly type: 'damaged'; readonly error: WalError }

/** Classifies an unreadable region of the last segment. */
export function classifyTail(region: UnreadableRegion): TailVerdict {
  const { bytes, name, offset, found } = region
  const used = usedBytes(bytes)
  if (used <= offset) return { type: 'end' }
  // Batch numbers only grow, so the unreadable record belongs to this batch or a later one. A later
  // record that reports this batch as durable therefore proves corruption.
  const batch = found?.batch ?? region.batch
  let next: number | null = null
  for (const { at, header } of intactRecordsAfter(region)) {
    next ??= at
    if (header.durableBatch >= batch || header.allBeforeDurable) {
      const what = `damaged, and the record at byte ${at} says that it was on disk`
      return { type: 'damaged', error: corruptionError(region, what) }
    }
  }
  const rest = next ?? Math.ceil(used / RECORD_ALIGN) * RECORD_ALIGN
  const end = found === null ? rest : offset + recordBytes(found.length)
  if (endsRecord(bytes, end) && !hasHole(bytes, offset, end))
    return {
      type: 'damaged',
      error: corruptionError(region, 'written whole and has changed since'),
    }
  const cut = { file: name, offset, bytes: used - offset, reason: 'an unfinished write' }
  return { type: 'torn', cut }
}

/** Returns the error for a corrupt region. `what` completes the sentence "a record was ...". */
export function corruptionError(region: UnreadableRegion, what: string): WalError {
  const { name, offset, found, lastIndex } = region
  let through = found !== null && found.lastIndex > 0 ? found.lastIndex : null
  for (const { header } of intactRecordsAfter(region))
    if (header.lastIndex > 0) through = Math.max(through ?? 0, header.lastIndex)
  const entries = through !== null && through <= lastIndex ? null : { after: lastIndex, through }
  return corrupt(name, offset, `a record was ${what}`, entries)
}

/** Yields every intact record after the unreadable region, skipping any garbage in between. */
export function* intactRecordsAfter(region: UnreadableRegion): Generator<RecordAfter> {
  const { bytes, number, salt, offset } = region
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
 * True if the range has a zero byte at the end of a sector or at its own end. That data may never
 * have reached the disk: the sector was not written, or was written between the halves of a short
 * write. If a record has a zero there by chance, corruption is detected only when a later record
 * proves that it was durable. A leading zero also counts, because recovery begins to erase a torn
 * write by zeroing its first bytes (`cutTail`).
 */
function hasHole(bytes: Uint8Array, from: number, to: number): boolean {
  if (bytes[from] === 0) return true
  for (let at = from; at < to;) {
    const end = Math.min(to, (Math.floor(at / SECTOR_BYTES) + 1) * SECTOR_BYTES)
    if (bytes[end - 1] === 0) return true
    at = end
  }
  return false
}

/**
 * Returns the length up to the last byte that is not zero. It compares words where possible, since
 * most of a segment is zeros and every startup scans them.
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
