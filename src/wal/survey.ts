/**
 * Scans a log's segments into runs of consecutive records, and the breaks between them. Only the
 * last segment can have a torn tail, because each segment is synced before the next is created.
 */
import { equalBytes } from '../base/bytes.js'
import type { Hasher } from '../base/sha256.js'
import type { Steps } from '../base/steps.js'
import {
  classifyTail,
  corruptionError,
  intactRecordsAfter,
  type TornTail,
  type UnreadableRegion,
  usedBytes,
} from './damage.js'
import {
  type HeaderOptions,
  readHeaders,
  type SegmentFile,
  type SegmentWithHeader,
} from './headers.js'
import {
  chainSum,
  RECORD_ALIGN,
  type RecordHeader,
  type RecordKind,
  readPayload,
  readRecordHeader,
  recordBytes,
} from './record.js'
import { corrupt, type WalError } from './refusal.js'
import { type Identity, SEGMENT_HEADER_BYTES, saltOf } from './segment-header.js'

export interface RecoveredRecord {
  readonly kind: RecordKind
  readonly batch: number
  readonly durableBatch: number
  readonly lastIndex: number
  readonly payload: Uint8Array
  readonly file: string
  readonly offset: number
}

export interface ScannedRecord {
  readonly header: RecordHeader
  readonly record: RecoveredRecord
}

/** Consecutive intact records of one segment. */
export interface RecordRun {
  readonly type: 'run'
  /** Position of the segment in the list of files. */
  readonly segment: number
  readonly records: ScannedRecord[]
}

export interface LogDiscontinuity {
  /**
   * `gap`: something is missing. `clash`: two intact records are adjacent, but their checksum chain
   * does not match, so one of them is stale.
   */
  readonly type: 'gap' | 'clash'
  /** The first segment that may have lost something. */
  readonly segment: number
  readonly error: WalError
  /** The header of the corrupt record, if only its payload is corrupt. */
  readonly found: RecordHeader | null
}

export type LogPart = RecordRun | LogDiscontinuity

export interface ScannedSegment {
  readonly name: string
  readonly number: number
  readonly capacity: number
  /** The length of the segment's used part, without the seal record that may follow it. */
  readonly end: number
  /** True if the segment has no missing or stale record, and matches its successor's hash. */
  readonly isSolid: boolean
}

export interface LogScan {
  readonly identity: Identity | null
  readonly segments: readonly ScannedSegment[]
  readonly parts: readonly LogPart[]
  readonly cut: TornTail | null
  /** Corruption that loses no information. */
  readonly harmless: readonly WalError[]
  /** The checksum that links the last record to the next one (`chainSum`), or null if unknown. */
  readonly chain: number | null
}

export interface ScanOptions extends HeaderOptions {
  readonly newHasher: () => Hasher
}

/** How much of a segment is verified in one step. */
export const STEP_BYTES: number = 256 * 1024

/** Scans all segments for intact records. Throws WalError if this node cannot read the log. */
export function* scanLog(files: readonly SegmentFile[], options: ScanOptions): Steps<LogScan> {
  const { headed, identity } = readHeaders(files, options)
  const surveyor = new Surveyor(identity === null ? 0 : saltOf(identity))
  const segments: ScannedSegment[] = []
  for (const [i, one] of headed.entries()) {
    const next = headed[i + 1] ?? null
    const before = headed[i - 1]?.file.number
    if (before !== undefined && before !== one.file.number - 1)
      surveyor.missing(i - 1, one.file, before + 1)
    const follows = next?.file.number === one.file.number + 1 ? next : null
    const isLast = next === null
    const breaks = surveyor.breaks
    const hashed = follows?.header ? yield* hashMatches(one, follows, options.newHasher) : null
    const end = yield* surveyor.scan(i, one, { next: follows, isLast, isOther: hashed === false })
    const { number, name } = one.file
    const hasBreak = surveyor.breaks > breaks
    if (hashed === false && !hasBreak && one.error === null)
      surveyor.harmless.push(
        corrupt(name, 0, 'its hash is not the one that the next segment recorded'),
      )
    const isSolid = hashed === true && !hasBreak
    segments.push({ name, number, capacity: one.capacity, end, isSolid })
  }
  const { parts, cut, harmless, chain } = surveyor
  return { identity, segments, parts, cut, harmless, chain: chain === 'any' ? null : chain }
}

/**
 * Checks a segment against the hash in the next segment's header. This detects what record
 * checksums miss: changed padding or trailers, or a whole segment replaced by another.
 */
function* hashMatches(
  one: SegmentWithHeader,
  next: SegmentWithHeader,
  newHasher: () => Hasher,
): Steps<boolean> {
  if (next.header === null) return false
  const hasher = newHasher()
  yield* hashInSteps(hasher, one.file.bytes.subarray(0, next.header.previousEnd))
  return equalBytes(hasher.digest(), next.header.previousHash)
}

export function* hashInSteps(hasher: Hasher, bytes: Uint8Array): Steps<void> {
  for (let at = 0; at < bytes.length; at += STEP_BYTES) {
    if (at > 0) yield
    hasher.update(bytes.subarray(at, at + STEP_BYTES))
  }
}

interface Neighbours {
  /** The next segment; null if there is none or it is missing. */
  readonly next: SegmentWithHeader | null
  readonly isLast: boolean
  /** True if this segment does not match the hash in the next segment's header. */
  readonly isOther: boolean
}

class Surveyor {
  readonly parts: LogPart[] = []
  readonly harmless: WalError[] = []
  cut: TornTail | null = null
  /** The `previousSum` that the next record must have, or `any` if that is unknown. */
  chain: number | 'any' = 'any'
  /** The number of gaps and checksum mismatches that were found within segments. */
  breaks = 0
  readonly #salt: number
  #lastKind: RecordKind | null = null
  #lastBatch = 0
  #lastIndex = 0

  constructor(salt: number) {
    this.#salt = salt
  }

  missing(segment: number, file: SegmentFile, number: number): void {
    this.#gap(segment, corrupt(file.name, 8, `segment ${number} is missing`), null)
  }

  /** Scans one segment, and returns the offset at which its used part ends. */
  *scan(
    segment: number,
    headed: SegmentWithHeader,
    { next, isLast, isOther }: Neighbours,
  ): Steps<number> {
    const { file, error, capacity } = headed
    this.#lastKind = null
    const known = next?.header?.previousEnd ?? null
    const bytes = file.bytes.subarray(0, Math.min(capacity, known ?? capacity))
    const isShort = headed.header !== null && error !== null
    if (headed.isUntrusted) {
      if (error !== null) this.#gap(segment, error, null)
      return bytes.length
    }
    if (isOther && known !== null && this.#endsElsewhere(headed, known)) {
      const problem = `it does not end at byte ${known}, as the next segment says: it is from a different point in time`
      this.#gap(segment, corrupt(file.name, 0, problem), null)
      return bytes.length
    }
    const at = { segment, file, bytes, isTail: isLast && !isShort, isBounded: known !== null }
    const end = yield* this.#records(at)
    if (error === null) return end
    const isWhole = known !== null ? end === known : this.#lastKind === 'seal'
    const hasRecords = this.parts.some((part) => part.type === 'run' && part.segment === segment)
    // A truncated file is harmless if it only lacks unused zeros. A corrupt header is harmless if
    // there are intact records, which contain the same information.
    if (isShort ? isWhole : hasRecords) this.harmless.push(error)
    else this.#gap(segment, error, null)
    return end
  }

  /**
   * True if the segment comes from another history of this log. `end` is the length that the next
   * segment recorded for it. No disk error produces an intact seal record elsewhere than at `end`,
   * or a record beyond `end`. A segment that merely ends early is an older copy, valid as far as it
   * goes.
   */
  #endsElsewhere({ file, capacity }: SegmentWithHeader, end: number): boolean {
    const { name, number } = file
    const bytes = file.bytes.subarray(0, capacity)
    const offset = SEGMENT_HEADER_BYTES - RECORD_ALIGN
    const place = { name, number, salt: this.#salt, bytes, offset, found: null }
    for (const { at, header } of intactRecordsAfter({ ...place, batch: 0, lastIndex: 0 })) {
      const isSeal = header.kind === 'seal'
      if (isSeal ? at !== end : at + recordBytes(header.length) > end) return true
    }
    return false
  }

  *#records(at: {
    readonly segment: number
    readonly file: SegmentFile
    readonly bytes: Uint8Array
    readonly isTail: boolean
    /** Whether records must fill all of the bytes. */
    readonly isBounded: boolean
  }): Steps<number> {
    const { segment, file, bytes, isTail, isBounded } = at
    const { name, number } = file
    let offset = SEGMENT_HEADER_BYTES
    while (!isBounded || offset < bytes.length) {
      const found = readRecordHeader(bytes, { salt: this.#salt, segment: number, offset })
      const payload = found === null ? null : readPayload(bytes, offset, found)
      const size = found === null ? 0 : recordBytes(found.length)
      if (found === null || payload === null || offset + size > bytes.length) {
        const next = this.#unreadable({ ...at, offset, found })
        if (next === null) break
        offset = next
        continue
      }
      if (this.chain !== 'any' && found.previousSum !== this.chain) {
        const problem = 'the record before this one is not the one it was written after'
        this.#break('clash', segment, corrupt(name, offset, problem), null)
      }
      if (found.kind === 'seal') {
        this.#lastKind = 'seal'
        const after = { after: this.#lastIndex, through: null }
        if (isTail)
          this.#gap(segment, corrupt(name, offset, `segment ${number + 1} is missing`, after), null)
        else if (isBounded)
          this.#gap(
            segment,
            corrupt(name, offset, 'the segment ends before it should', after),
            null,
          )
        return offset
      }
      this.#take(segment, name, { offset, found, payload })
      offset += size
      if (Math.floor(offset / STEP_BYTES) > Math.floor((offset - size) / STEP_BYTES)) yield
    }
    return offset
  }

  /** Returns where to continue after something unreadable, or null. */
  #unreadable(at: {
    readonly segment: number
    readonly file: SegmentFile
    readonly bytes: Uint8Array
    readonly offset: number
    readonly found: RecordHeader | null
    readonly isTail: boolean
    readonly isBounded: boolean
  }): number | null {
    const { segment, file, bytes, offset, found, isTail, isBounded } = at
    // After a batch record, expect the same batch number: its metadata record follows directly.
    const batch = this.#lastKind === 'batch' ? this.#lastBatch : this.#lastBatch + 1
    const { name, number } = file
    const place = { name, number, salt: this.#salt, bytes, offset, found }
    const region: UnreadableRegion = { ...place, batch, lastIndex: this.#lastIndex }
    if (isTail) {
      const verdict = classifyTail(region)
      if (verdict.type === 'torn') this.cut = verdict.cut
      if (verdict.type !== 'damaged') return null
      if (this.#isDispensable(region)) return this.#skip(region, verdict.error)
      this.#gap(segment, verdict.error, found)
    } else {
      // Only zeros follow, so assume the segment ends here. The next segment's chain checks that.
      if (!isBounded && usedBytes(bytes) <= offset) return null
      const error = corruptionError(region, 'damaged')
      if (this.#isDispensable(region)) return this.#skip(region, error)
      this.#gap(segment, error, found)
    }
    const [next] = intactRecordsAfter(region)
    return next?.at ?? null
  }

  /** True if the corrupt record holds only metadata and lies between two intact records. */
  #isDispensable({ found, bytes, number, offset }: UnreadableRegion): boolean {
    if (found === null || (found.kind !== 'shape' && found.kind !== 'mark')) return false
    const at = offset + recordBytes(found.length)
    const next = readRecordHeader(bytes, { salt: this.#salt, segment: number, offset: at })
    if (next === null || readPayload(bytes, at, next) === null) return false
    return found.previousSum === this.chain && next.previousSum === chainSum(found)
  }

  #skip({ found, offset }: UnreadableRegion, error: WalError): number {
    this.harmless.push(error)
    if (found === null) return offset
    this.chain = chainSum(found)
    this.#lastKind = found.kind
    return offset + recordBytes(found.length)
  }

  #take(
    segment: number,
    file: string,
    one: { readonly offset: number; readonly found: RecordHeader; readonly payload: Uint8Array },
  ): void {
    const { kind, batch, durableBatch, lastIndex } = one.found
    const { offset, payload } = one
    const record = { kind, batch, durableBatch, lastIndex, payload, file, offset }
    const last = this.parts.at(-1)
    if (last?.type === 'run' && last.segment === segment)
      last.records.push({ header: one.found, record })
    else this.parts.push({ type: 'run', segment, records: [{ header: one.found, record }] })
    this.chain = chainSum(one.found)
    this.#lastKind = kind
    // Skip a State record: it has the number of the following batch, which may be torn.
    if (kind !== 'state') this.#lastBatch = Math.max(this.#lastBatch, batch)
    this.#lastIndex = Math.max(this.#lastIndex, lastIndex)
  }

  #gap(segment: number, error: WalError, found: RecordHeader | null): void {
    this.#break('gap', segment, error, found)
    this.chain = 'any'
    this.#lastKind = null
  }

  #break(
    type: LogDiscontinuity['type'],
    segment: number,
    error: WalError,
    found: RecordHeader | null,
  ): void {
    const last = this.parts.at(-1)
    // A checksum mismatch between two segments does not count against either of them.
    if (type === 'gap' || last?.segment === segment) this.breaks++
    this.parts.push({ type, segment, error, found })
  }
}
