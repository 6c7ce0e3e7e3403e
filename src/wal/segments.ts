/** Names and creates the log's segment files. Other files in the directory are ignored. */
import { type Done, type File, type FileError, type FileSystem, writeAll } from './file-system.js'
import { SEGMENT_HEADER_BYTES, type SegmentHeader, writeSegmentHeader } from './segment-header.js'

const NAME = /^wal-([0-9a-f]{14})\.seg$/
/** The preallocated next file. It is unused until it gets a header and a segment's name. */
export const SPARE_NAME = 'wal-spare.tmp'
const PIECE_BYTES = 1024 * 1024

export function segmentName(number: number): string {
  return `wal-${number.toString(16).padStart(14, '0')}.seg`
}

/** Returns null if it is not the name of a segment. */
export function segmentNumber(name: string): number | null {
  const match = NAME.exec(name)
  return match?.[1] === undefined ? null : Number.parseInt(match[1], 16)
}

/** Returns the file length for this many bytes of records, which may exceed `segmentBytes`. */
export function capacityFor(segmentBytes: number, recordsBytes: number): number {
  return Math.max(segmentBytes, SEGMENT_HEADER_BYTES + recordsBytes)
}

export interface SpareFileOptions {
  readonly size: number
  /** The file is synced each time this many bytes are written. Default: only at the end. */
  readonly unsyncedBytesMax?: number
  /** Called before each write. If false, the file is closed, and `done` gets null and no error. */
  readonly wanted: () => boolean
}

/** Preallocates a durable file of zeros, so that later syncs write no metadata. */
export function createSpareFile(
  fs: FileSystem,
  dir: string,
  options: SpareFileOptions,
  done: Done<File>,
): void {
  const { size, unsyncedBytesMax = size } = options
  const zeros = new Uint8Array(Math.min(PIECE_BYTES, size))
  fs.open(`${dir}/${SPARE_NAME}`, 'create', (error, file) => {
    if (error !== null || file === null) return done(error, null)
    const fail = (failed: FileError): void => file.close(() => done(failed, null))
    const then = (next: () => void): Done<unknown> => {
      return (failed) => (failed === null ? next() : fail(failed))
    }
    const fill = (at: number, synced: number): void => {
      if (!options.wanted()) return file.close(() => done(null, null))
      if (at >= size) return file.datasync(then(() => done(null, file)))
      if (at - synced >= unsyncedBytesMax) return file.datasync(then(() => fill(at, at)))
      const piece = zeros.subarray(0, Math.min(zeros.length, size - at))
      const next = (): void => fill(at + piece.length, synced)
      writeAll(file, at, piece, then(next))
    }
    fill(0, 0)
  })
}

export interface SegmentCreation {
  readonly fs: FileSystem
  readonly dir: string
  /** Wraps the next step in a completion callback that handles errors. */
  readonly then: (next: () => void) => Done<unknown>
}

/**
 * Turns the spare file into a segment: writes and syncs the header, renames the file, and syncs the
 * directory. Records may be appended only afterwards.
 */
export function turnSpareIntoSegment(
  adoption: SegmentCreation,
  spare: File,
  header: SegmentHeader,
  done: (written: Uint8Array) => void,
): void {
  const { fs, dir, then } = adoption
  const bytes = writeSegmentHeader(header)
  const name = segmentName(header.number)
  const sync = (): void => spare.datasync(then(rename))
  const rename = (): void => fs.rename(`${dir}/${SPARE_NAME}`, `${dir}/${name}`, then(syncNames))
  const syncNames = (): void =>
    fs.syncDirectory(
      dir,
      then(() => done(bytes)),
    )
  writeAll(spare, 0, bytes, then(sync))
}
