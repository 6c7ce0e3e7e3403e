/**
 * The format of a record (docs/internals/wal-format.md): header, payload, padding and trailer. The header's
 * checksum includes its position and its log, so that a record in a wrong place is invalid. Its
 * length is used only after that checksum was verified. All numbers are little-endian.
 */
import { getUint64, setUint64 } from '../base/bytes.js'
import { crc32c } from '../base/crc32c.js'

const RECORD_VERSION = 1
export const RECORD_HEADER_BYTES = 48
/** The size of the trailer, which is never zero and thus shows that a record's end was written. */
export const TRAILER_BYTES = 8
export const RECORD_BYTES_MAX = 64 * 1024 * 1024
/** The maximum length of the log's metadata record. Each segment reserves space for one. */
export const SHAPE_BYTES_MAX: number = 32 * 1024
/** Every record begins at a multiple of this many bytes. */
export const RECORD_ALIGN = 8
const SUM_AT = RECORD_HEADER_BYTES - 4

const RECORD_MAGIC = 0x4352_5251 // "QRRC"
const TRAILER_MAGIC = 0x444e_4552 // "REND"
/** Everything before this record was on disk when it was written. */
const FLAG_ALL_BEFORE_DURABLE = 1

/**
 * The kinds of log records:
 * - `state` begins a segment, and `batch` holds a batch.
 * - `shape` follows each batch, and holds the log's metadata.
 * - `mark` states that everything before it is durable, and repeats the last shape.
 * - `seal` ends a segment once the next exists, so that the loss of the next can be detected.
 */
export type RecordKind = 'state' | 'batch' | 'mark' | 'seal' | 'shape'
const KINDS: readonly RecordKind[] = ['state', 'batch', 'mark', 'seal', 'shape']

export interface RecordHeader {
  readonly kind: RecordKind
  readonly length: number
  readonly batch: number
  /** The last batch known to be on disk before this was written. */
  readonly durableBatch: number
  readonly allBeforeDurable: boolean
  /** For a batch, its highest log index or 0. For other kinds, the highest index so far. */
  readonly lastIndex: number
  /** The `chainSum` of the previous record, so that a missing record is noticed. */
  readonly previousSum: number
  readonly payloadSum: number
  /** Checksum of this header. */
  readonly sum: number
}

export interface RecordPosition {
  /** The checksum salt, which is derived from the log's identity (`saltOf`). */
  readonly salt: number
  readonly segment: number
  readonly offset: number
}

export function recordBytes(payloadLength: number): number {
  const length = RECORD_HEADER_BYTES + payloadLength
  return Math.ceil(length / RECORD_ALIGN) * RECORD_ALIGN + TRAILER_BYTES
}

/** The length of a record without a payload, such as the one that seals a segment. */
export const EMPTY_RECORD_BYTES: number = RECORD_HEADER_BYTES + TRAILER_BYTES

/** Returns the `previousSum` that the next record must have. */
export function chainSum(header: { readonly sum: number; readonly payloadSum: number }): number {
  return (header.sum ^ header.payloadSum) >>> 0
}

export interface NewRecord {
  readonly kind: RecordKind
  readonly batch: number
  readonly durableBatch: number
  readonly allBeforeDurable: boolean
  readonly lastIndex: number
  readonly previousSum: number
  readonly payload: Uint8Array
}

/** Writes a record into `out`, which must have space at `at`. Returns its `chainSum`. */
export function writeRecord(
  out: Uint8Array,
  at: number,
  place: RecordPosition,
  record: NewRecord,
): number {
  const { payload } = record
  const size = recordBytes(payload.length)
  const view = new DataView(out.buffer, out.byteOffset + at, size)
  const payloadSum = crc32c(payload)
  view.setUint32(0, RECORD_MAGIC, true)
  view.setUint32(4, payload.length, true)
  view.setUint8(8, KINDS.indexOf(record.kind) + 1)
  view.setUint8(9, RECORD_VERSION)
  view.setUint16(10, record.allBeforeDurable ? FLAG_ALL_BEFORE_DURABLE : 0, true)
  setUint64(view, 12, record.batch)
  setUint64(view, 20, record.durableBatch)
  setUint64(view, 28, record.lastIndex)
  view.setUint32(36, record.previousSum, true)
  view.setUint32(40, payloadSum, true)
  const sum = headerSum(out, at, place)
  view.setUint32(SUM_AT, sum, true)
  out.set(payload, at + RECORD_HEADER_BYTES)
  out.fill(0, at + RECORD_HEADER_BYTES + payload.length, at + size - TRAILER_BYTES)
  view.setUint32(size - TRAILER_BYTES, TRAILER_MAGIC, true)
  view.setUint32(size - 4, TRAILER_MAGIC, true)
  return chainSum({ sum, payloadSum })
}

/** Returns null if there is no intact header. */
export function readRecordHeader(segment: Uint8Array, place: RecordPosition): RecordHeader | null {
  const { offset } = place
  if (offset + RECORD_HEADER_BYTES > segment.length) return null
  // Fast path for scanning after corruption, where most positions do not begin a record.
  if (segment[offset] !== (RECORD_MAGIC & 0xff)) return null
  const view = new DataView(segment.buffer, segment.byteOffset + offset)
  if (view.getUint32(0, true) !== RECORD_MAGIC) return null
  const sum = view.getUint32(SUM_AT, true)
  if (headerSum(segment, offset, place) !== sum) return null
  const kind = KINDS[view.getUint8(8) - 1]
  const length = view.getUint32(4, true)
  if (kind === undefined || length > RECORD_BYTES_MAX) return null
  return {
    kind,
    length,
    batch: getUint64(view, 12),
    durableBatch: getUint64(view, 20),
    allBeforeDurable: (view.getUint16(10, true) & FLAG_ALL_BEFORE_DURABLE) !== 0,
    lastIndex: getUint64(view, 28),
    previousSum: view.getUint32(36, true),
    payloadSum: view.getUint32(40, true),
    sum,
  }
}

/** Returns the payload as a view, or null if it does not match the header's checksum. */
export function readPayload(
  segment: Uint8Array,
  offset: number,
  header: RecordHeader,
): Uint8Array | null {
  const from = offset + RECORD_HEADER_BYTES
  if (from + header.length > segment.length) return null
  const payload = segment.subarray(from, from + header.length)
  return crc32c(payload) === header.payloadSum ? payload : null
}

/** Whether the eight bytes before `end` end a record. */
export function endsRecord(segment: Uint8Array, end: number): boolean {
  if (end - TRAILER_BYTES < 0 || end > segment.length) return false
  const view = new DataView(segment.buffer, segment.byteOffset + end - TRAILER_BYTES)
  return view.getUint32(0, true) === TRAILER_MAGIC
}

/** Seeds the header's checksum with its position, so that a misplaced record is invalid. */
function headerSum(out: Uint8Array, at: number, place: RecordPosition): number {
  const { salt, segment, offset } = place
  const seed = ((salt ^ Math.imul(segment, 0x9e37_79b1)) + Math.imul(offset, 0x85eb_ca6b)) >>> 0
  return crc32c(out, seed, at, at + SUM_AT)
}
