/** Opens a log: reads and verifies it, truncates a torn tail and syncs. Or creates a new log. */
import { present } from '../base/assert.js'
import { concat, EMPTY } from '../base/bytes.js'
import type { Hasher } from '../base/sha256.js'
import { runStepsAsync, type Steps } from '../base/steps.js'
import type { TornTail } from './damage.js'
import {
  type Done,
  type File,
  type FileError,
  type FileSystem,
  parentOf,
  readWhole,
  writeAll,
} from './file-system.js'
import { EMPTY_RECORD_BYTES, RECORD_ALIGN, writeRecord } from './record.js'
import {
  type CorruptionReport,
  type LostRecord,
  type RecoveredRecord,
  type RecoveryResult,
  recoverInSteps,
  type SegmentFile,
} from './recovery.js'
import { ioError, WalError } from './refusal.js'
import { FORMAT_VERSION, SEGMENT_HEADER_BYTES, saltOf } from './segment-header.js'
import {
  createSpareFile,
  SPARE_NAME,
  segmentName,
  segmentNumber,
  turnSpareIntoSegment,
} from './segments.js'
import { hashInSteps, STEP_BYTES } from './survey.js'
import { Wal, type WalOptions } from './wal.js'
import { WrittenSegment } from './written-segment.js'

export interface OpenedWal {
  readonly wal: Wal
  /** The State and batch records, in order, with a Lost record in place of each corrupt part. */
  readonly records: readonly (RecoveredRecord | LostRecord)[]
  readonly cut: TornTail | null
  /**
   * The corruption found, if any. A Lost record replaces each corrupt part that had content. The
   * same corruption is reported again at the next startup.
   */
  readonly damage: CorruptionReport | null
}

export type OpenDone = (error: WalError | null, opened: OpenedWal | null) => void

export function openWal(fs: FileSystem, dir: string, options: WalOptions, done: OpenDone): void {
  const failed = (error: FileError): void => done(ioError(error), null)
  fs.mkdir(dir, (unmade) => {
    if (unmade !== null) return failed(unmade)
    // Sync the parent, or a power loss could remove the new directory with all of its files.
    fs.syncDirectory(parentOf(dir), (unnamed) => {
      if (unnamed !== null) return failed(unnamed)
      readSegments(fs, dir, (unread, files) => {
        if (unread !== null || files === null) return failed(present(unread))
        if (files.length === 0) return beginLog(fs, dir, options, done)
        const { soon = (task) => task() } = options
        runStepsAsync(verify(dir, files, options), soon, (found) =>
          found instanceof WalError ? done(found, null) : resumeLog(fs, dir, options, found, done),
        )
      })
    })
  })
}

/** Returns the content of every segment by number. */
export function readSegments(fs: FileSystem, dir: string, done: Done<SegmentFile[]>): void {
  fs.list(dir, (error, names) => {
    if (error !== null || names === null) return done(error, null)
    const numbers = names.map(segmentNumber).filter((number) => number !== null)
    numbers.sort((a, b) => a - b)
    readNext(fs, dir, { numbers, files: [] }, done)
  })
}

function readNext(
  fs: FileSystem,
  dir: string,
  state: { readonly numbers: readonly number[]; readonly files: SegmentFile[] },
  done: Done<SegmentFile[]>,
): void {
  const number = state.numbers[state.files.length]
  if (number === undefined) return done(null, state.files)
  const name = segmentName(number)
  fs.open(`${dir}/${name}`, 'existing', (error, file) => {
    if (error !== null || file === null) return done(error, null)
    readWhole(file, (unread, bytes) => {
      file.close(() => {})
      if (unread !== null || bytes === null) return done(unread, null)
      state.files.push({ name, number, bytes })
      readNext(fs, dir, state, done)
    })
  })
}

function beginLog(fs: FileSystem, dir: string, options: WalOptions, done: OpenDone): void {
  const { identity, segmentBytes, newHasher } = options
  const header = {
    version: FORMAT_VERSION,
    number: 1,
    identity,
    previousHash: new Uint8Array(32),
    previousEnd: 0,
    capacity: segmentBytes,
  }
  createSpareFile(fs, dir, { size: segmentBytes, wanted: () => true }, (error, spare) => {
    if (error !== null || spare === null) return done(ioError(present(error)), null)
    const then =
      (next: () => void): Done<unknown> =>
      (failed) => {
        if (failed !== null) spare.close(() => done(ioError(failed), null))
        else next()
      }
    turnSpareIntoSegment({ fs, dir, then }, spare, header, (written) => {
      const hasher = newHasher()
      hasher.update(written)
      const wal = new Wal(fs, dir, options, {
        file: spare,
        number: 1,
        capacity: segmentBytes,
        end: SEGMENT_HEADER_BYTES,
        chain: 0,
        opened: false,
        lastKind: null,
        hasher,
        written: [new WrittenSegment(`${dir}/${segmentName(1)}`, 1, segmentBytes).add(written)],
        segments: [{ number: 1, lastIndex: 0, hasState: false }],
        stateIn: 0,
        lastBatch: 0,
        highestIndex: 0,
        shape: EMPTY,
      })
      done(null, { wal, records: [], cut: null, damage: null })
    })
  })
}

interface OpenedLog {
  readonly files: readonly SegmentFile[]
  readonly recovered: RecoveryResult
  /** The running hash of the used part of the last segment. */
  readonly hasher: Hasher
  readonly written: readonly WrittenSegment[]
}

function* verify(
  dir: string,
  files: readonly SegmentFile[],
  options: WalOptions,
): Steps<OpenedLog | WalError> {
  const { identity, newHasher, segmentBytes } = options
  try {
    const recovered = yield* recoverInSteps(files, { identity, newHasher, segmentBytes })
    const hasher = newHasher()
    const { end } = present(recovered.segments.at(-1))
    yield* hashInSteps(hasher, present(files.at(-1)).bytes.subarray(0, end))
    const written: WrittenSegment[] = []
    for (const { name, number, capacity, end } of recovered.segments) {
      // Checksum the bytes as read, so that known corruption is not reported again at run time.
      const bytes = files.find((file) => file.number === number)?.bytes ?? EMPTY
      const segment = new WrittenSegment(`${dir}/${name}`, number, Math.min(capacity, bytes.length))
      for (let at = 0; at < end; at += STEP_BYTES) {
        if (at > 0) yield
        segment.add(bytes.subarray(at, Math.min(end, at + STEP_BYTES)))
      }
      written.push(segment)
    }
    return { files, recovered, hasher, written }
  } catch (error) {
    if (error instanceof WalError) return error
    throw error
  }
}

/**
 * Removes a torn tail and resumes the last segment. It syncs first, because the data that was read
 * from the page cache may not be on disk yet.
 */
function resumeLog(
  fs: FileSystem,
  dir: string,
  options: WalOptions,
  found: OpenedLog,
  done: OpenDone,
): void {
  const { recovered, files, hasher, written } = found
  const last = present(recovered.segments.at(-1))
  const bytes = present(files.at(-1)).bytes
  fs.open(`${dir}/${last.name}`, 'existing', (error, file) => {
    if (error !== null || file === null) return done(ioError(present(error)), null)
    const failed = (lost: FileError): void => file.close(() => done(ioError(lost), null))
    cutTail(file, recovered.cut, (uncut) => {
      if (uncut !== null) return failed(uncut)
      const closing = closingShape(recovered, saltOf(options.identity))
      writeAgain(file, { recovered, bytes, closing: closing.bytes }, (unsynced) => {
        if (unsynced !== null) return failed(unsynced)
        dropSpare(fs, dir, (undropped) => {
          if (undropped !== null) return failed(undropped)
          hasher.update(closing.bytes)
          written.at(-1)?.add(closing.bytes)
          const wal = new Wal(fs, dir, options, {
            file,
            number: last.number,
            capacity: last.capacity,
            end: last.end + closing.bytes.length,
            chain: closing.chain,
            opened: last.end > SEGMENT_HEADER_BYTES,
            lastKind: closing.bytes.length > 0 ? 'shape' : recovered.lastKind,
            hasher,
            written,
            segments: recovered.segments,
            stateIn: recovered.segments.findLast(({ hasState }) => hasState)?.number ?? 0,
            lastBatch: recovered.lastBatch,
            highestIndex: recovered.highestIndex,
            shape: recovered.shape,
          })
          const { cut, damage } = recovered
          const records = recovered.items.filter(({ kind }) => kind !== 'mark' && kind !== 'shape')
          done(null, { wal, records, cut, damage })
        })
      })
    })
  })
}

/**
 * Zeroes the first bytes of a torn tail and syncs them before the rest. After a power loss, the
 * tail must still look torn. Otherwise:
 * 1. A record was torn before its end. Its payload looks like the ends of many records.
 * 2. It is zeroed, and power is lost when only some sectors are written, including that of its
 *    header.
 * 3. What remains ends like a record and has no hole. It looks like a record that was written
 *    completely and has changed.
 */
function cutTail(file: File, cut: TornTail | null, done: Done<void>): void {
  if (cut === null) return done(null, null)
  const { offset, bytes } = cut
  const first = Math.min(bytes, RECORD_ALIGN)
  writeAll(file, offset, new Uint8Array(first), (unwritten) => {
    if (unwritten !== null) return done(unwritten, null)
    file.datasync((unsynced) => {
      if (unsynced !== null) return done(unsynced, null)
      // Zero the whole rest of the torn tail, because new records will be written over it.
      writeAll(file, offset + first, new Uint8Array(bytes - first), (unzeroed) => {
        if (unzeroed !== null) done(unzeroed, null)
        else file.datasync(done)
      })
    })
  })
}

/**
 * Rewrites and syncs all records after the last batch that a later record proves to be durable. A
 * sync alone is not enough, as this could happen:
 * 1. A sync fails. The kernel nevertheless marks the pages as clean.
 * 2. The process exits and restarts.
 * 3. It reads the pages from the cache. Its sync succeeds without writing anything, and it
 *    acknowledges entries.
 * 4. Power is lost. The entries are gone, and records appended after them look like corruption.
 */
function writeAgain(
  file: File,
  tail: {
    readonly recovered: RecoveryResult
    readonly bytes: Uint8Array
    readonly closing: Uint8Array
  },
  done: Done<void>,
): void {
  const { recovered, bytes, closing } = tail
  const last = present(recovered.segments.at(-1))
  const records = recovered.items.filter((item) => item.kind !== 'lost')
  const provedBatch = records.reduce((most, { durableBatch }) => Math.max(most, durableBatch), 0)
  const inLast = records.filter((record) => record.file === last.name)
  const kept = inLast.findLastIndex(({ kind, batch }) => kind === 'batch' && batch <= provedBatch)
  const from = inLast[kept + 1]?.offset ?? last.end
  writeAll(file, from, concat([bytes.subarray(from, last.end), closing]), (unwritten) => {
    if (unwritten !== null) done(unwritten, null)
    else file.datasync(done)
  })
}

/**
 * If the last batch lacks its metadata record ("shape"), returns an empty shape record and its
 * `chainSum`. Otherwise returns no bytes. The empty shape prevents this sequence:
 * 1. A batch is complete. Its shape is torn and removed.
 * 2. The next batch is torn as well, but its shape is not.
 * 3. That shape states that the first batch is on disk.
 * 4. The torn batch is where the first one's shape should be, which would look like corruption.
 */
function closingShape(
  recovered: RecoveryResult,
  salt: number,
): { bytes: Uint8Array; chain: number } {
  const { lastKind, lastBatch, highestIndex, chain } = recovered
  if (lastKind !== 'batch') return { bytes: EMPTY, chain }
  const last = present(recovered.segments.at(-1))
  const bytes = new Uint8Array(EMPTY_RECORD_BYTES)
  const place = { salt, segment: last.number, offset: last.end }
  const durableBatch = 0
  const about = { batch: lastBatch, durableBatch, allBeforeDurable: false, lastIndex: highestIndex }
  const record = { kind: 'shape', ...about, previousSum: chain, payload: EMPTY } as const
  return { bytes, chain: writeRecord(bytes, 0, place, record) }
}

function dropSpare(fs: FileSystem, dir: string, done: Done<void>): void {
  fs.unlink(`${dir}/${SPARE_NAME}`, (error) => {
    if (error !== null && error.code !== 'ENOENT') return done(error, null)
    fs.syncDirectory(dir, done)
  })
}
