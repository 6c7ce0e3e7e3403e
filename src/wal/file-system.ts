/**
 * The log's file system interface. It uses callbacks, which are never called synchronously, so that
 * the simulator can control every interleaving. Errors are values, as a failed write is a normal
 * outcome.
 */
export interface FileError {
  /** The system's name of the error: EIO, ENOSPC, ENOENT, EEXIST ... */
  readonly code: string
  readonly operation: string
  readonly path: string
  readonly message: string
}

/** The most unsynced bytes that a background write may leave, since they would delay log syncs. */
export const UNSYNCED_BYTES_MAX: number = 2 * 1024 * 1024

export type Done<T> = (error: FileError | null, value: T | null) => void

export interface File {
  readonly path: string
  /**
   * Returns fewer bytes than requested only at the end of the file. `spare` is an optional buffer
   * of at least `length` bytes that the read may use for its result.
   */
  read(at: number, length: number, done: Done<Uint8Array>, spare?: Uint8Array): void
  /** A synchronous `read`, for a few bytes that the caller needs in order to continue. */
  readNow(at: number, length: number, spare?: Uint8Array): Uint8Array | FileError
  /** May write fewer bytes than given, and returns the count. The caller writes the rest. */
  write(at: number, bytes: Uint8Array, done: Done<number>): void
  /** Synchronously writes a few bytes to the page cache, so that they survive a process crash. */
  writeNow(at: number, bytes: Uint8Array): FileError | null
  /** Syncs the content, and the length that is needed to read it. */
  datasync(done: Done<void>): void
  size(done: Done<number>): void
  close(done: Done<void>): void
}

export interface FileSystem {
  /** Creates the directory and its parents. No error if it exists. */
  mkdir(path: string, done: Done<void>): void
  /** Returns the names, sorted. */
  list(path: string, done: Done<string[]>): void
  /**
   * Opens a file for reading and writing. `create` creates or truncates it. `existing` fails with
   * ENOENT if it does not exist.
   */
  open(path: string, mode: 'create' | 'existing', done: Done<File>): void
  /** Opens a file read-only, bypassing the page cache if possible. Absent if there is no cache. */
  openUncached?(path: string, done: Done<File>): void
  rename(from: string, to: string, done: Done<void>): void
  unlink(path: string, done: Done<void>): void
  /** Syncs creations, renames and deletions in the directory. */
  syncDirectory(path: string, done: Done<void>): void
}

/** Returns the directory that contains the path. It has to be synced when the path is new. */
export function parentOf(path: string): string {
  const slash = path.lastIndexOf('/')
  if (slash < 0) return '.'
  return slash === 0 ? '/' : path.slice(0, slash)
}

/** Writes all bytes, with several writes if necessary. */
export function writeAll(file: File, at: number, bytes: Uint8Array, done: Done<void>): void {
  if (bytes.length === 0) {
    file.write(at, bytes, (error) => done(error, null))
    return
  }
  file.write(at, bytes, (error, written) => {
    if (error !== null) return done(error, null)
    const count = written ?? 0
    if (count >= bytes.length) return done(null, null)
    if (count <= 0) {
      const { path } = file
      return done({ code: 'EIO', operation: 'write', path, message: 'nothing was written' }, null)
    }
    writeAll(file, at + count, bytes.subarray(count), done)
  })
}

export function readWhole(file: File, done: Done<Uint8Array>): void {
  file.size((error, size) => {
    if (error !== null || size === null) return done(error, null)
    if (size === 0) return done(null, new Uint8Array(0))
    file.read(0, size, done)
  })
}
