/**
 * File systems for the log and the snapshots, based on node:fs. Files get mode 0600, directories
 * 0700.
 */

import {
  close,
  constants,
  fdatasync,
  fstat,
  fsync,
  mkdir,
  open,
  read,
  readdir,
  readSync,
  write,
  writeSync,
} from 'node:fs'
import { present } from '../../base/assert.js'
import { explainSyncError, SYNCS_DIRECTORIES } from '../../os/mount.js'
import type { Done, File, FileError, FileSystem } from '../../wal/file-system.js'
import { renameWithRetry, unlinkWithRetry } from './file-names.js'
import { readUncached } from './uncached-reads.js'

type NodeError = NodeJS.ErrnoException | null

/** Largest write that is made synchronously on the event loop. */
const INLINE_BYTES = 256 * 1024

export const nodeFileSystem: FileSystem = {
  mkdir(path, done) {
    mkdir(path, { recursive: true, mode: 0o700 }, (error) => done(wrap(error, 'mkdir', path), null))
  },
  list(path, done) {
    readdir(path, (error, names) => done(wrap(error, 'list', path), error ? null : names.sort()))
  },
  open: opener(0, () => {}),
  openUncached,
  rename(from, to, done) {
    renameWithRetry(from, to, (error) => done(wrap(error, 'rename', from), null))
  },
  unlink(path, done) {
    unlinkWithRetry(path, (error) => done(wrap(error, 'unlink', path), null))
  },
  syncDirectory(path, done) {
    if (!SYNCS_DIRECTORIES) return void setImmediate(done, null, null)
    openOnceFree(path, 'r', (unopened, fd) => {
      if (unopened) return done(wrap(unopened, 'open', path), null)
      fsync(fd, (error) => {
        close(fd, () => done(wrap(explainSyncError(error, path), 'fsync', path), null))
      })
    })
  },
}

/** The file system for commands that inspect a directory. It needs no permission to write. */
export const readOnlyFileSystem: FileSystem = {
  list: nodeFileSystem.list,
  open(path, _, done) {
    openOnceFree(path, 'r', (error, fd) => {
      if (error) done(wrap(error, 'open', path), null)
      else done(null, fileOf(path, fd, { inlineBytes: 0, synced: () => {} }))
    })
  },
  openUncached: (path, done) => openUncached(path, done, readOnlyFileSystem),
  mkdir: (path, done) => rejectChange('mkdir', path, done),
  rename: (from, _, done) => rejectChange('rename', from, done),
  unlink: (path, done) => rejectChange('unlink', path, done),
  syncDirectory: (path, done) => rejectChange('fsync', path, done),
}

function rejectChange(operation: string, path: string, done: Done<void>): void {
  setImmediate(done, { code: 'EROFS', operation, path, message: 'it is opened read-only' }, null)
}

/** Error codes for too many open files. The operation can be repeated because nothing was lost. */
const NO_DESCRIPTOR: ReadonlySet<unknown> = new Set(['EMFILE', 'ENFILE'])
const OPEN_RETRY_INTERVAL_MS = 100
const OPEN_RETRY_MS_MAX = 60_000

/** Opens a file. Waits if the process has no free file descriptor. */
function openOnceFree(
  path: string,
  flags: string,
  done: (error: NodeError, fd: number) => void,
  leftMs = OPEN_RETRY_MS_MAX,
): void {
  open(path, flags, 0o600, (error, fd) => {
    if (!NO_DESCRIPTOR.has(error?.code) || leftMs <= 0) return done(error, fd)
    setTimeout(
      openOnceFree,
      OPEN_RETRY_INTERVAL_MS,
      path,
      flags,
      done,
      leftMs - OPEN_RETRY_INTERVAL_MS,
    )
  })
}

/**
 * The file system for the log, which writes little before each sync. Small writes are made
 * synchronously, because they only copy to the system's cache, which is cheaper than a trip to the
 * thread pool. Everything that waits for the disk, above all syncs, runs in the thread pool.
 */
export function logFileSystem(synced: Synced = () => {}): FileSystem {
  return { ...nodeFileSystem, open: opener(INLINE_BYTES, synced) }
}

/** Receives how many seconds a datasync took. */
type Synced = (seconds: number) => void

function opener(inlineBytes: number, synced: Synced): FileSystem['open'] {
  return (path, mode, done) => {
    openOnceFree(path, mode === 'create' ? 'w+' : 'r+', (error, fd) => {
      if (error) done(wrap(error, 'open', path), null)
      else done(null, fileOf(path, fd, { inlineBytes, synced }))
    })
  }
}

/** Opens a file with O_DIRECT to bypass the page cache, or normally where that is unsupported. */
function openUncached(path: string, done: Done<File>, fallback = nodeFileSystem): void {
  const asUsual = (): void => fallback.open(path, 'existing', done)
  if (constants.O_DIRECT === undefined) return asUsual()
  open(path, constants.O_RDONLY | constants.O_DIRECT, (unopened, fd) => {
    if (unopened) return asUsual()
    const read: File['read'] = (at, length, over, spare) => {
      const out = spare?.subarray(0, length) ?? new Uint8Array(length)
      readUncached(fd, out, at, (error, filled) =>
        over(wrap(error, 'read', path), error ? null : out.subarray(0, filled)),
      )
    }
    read(0, 1, (error) => {
      if (error !== null && error.code !== 'EIO') close(fd, asUsual)
      else done(null, { ...fileOf(path, fd, { inlineBytes: 0, synced: () => {} }), read })
    })
  })
}

function fileOf(
  path: string,
  fd: number,
  { inlineBytes, synced }: { readonly inlineBytes: number; readonly synced: Synced },
): File {
  return {
    path,
    read(at, length, done, spare) {
      const buffer = spare?.subarray(0, length) ?? new Uint8Array(length)
      readFully(fd, { buffer, at, filled: 0 }, (error, filled) =>
        done(wrap(error, 'read', path), error ? null : buffer.subarray(0, filled)),
      )
    },
    readNow(at, length, spare) {
      const buffer = spare ?? Buffer.allocUnsafe(length)
      let filled = 0
      try {
        for (let count = 1; count > 0 && filled < length; filled += count)
          count = readSync(fd, buffer, filled, length - filled, at + filled)
      } catch (error) {
        return present(wrap(error as NodeJS.ErrnoException, 'read', path))
      }
      return new Uint8Array(buffer.buffer, buffer.byteOffset, filled)
    },
    write(at, bytes, done) {
      if (bytes.length > inlineBytes)
        return write(fd, bytes, 0, bytes.length, at, (error, count) =>
          done(wrap(error, 'write', path), error ? null : count),
        )
      try {
        const count = writeSync(fd, bytes, 0, bytes.length, at)
        queueMicrotask(() => done(null, count))
      } catch (error) {
        const failure = wrap(error as NodeJS.ErrnoException, 'write', path)
        queueMicrotask(() => done(failure, null))
      }
    },
    writeNow(at, bytes) {
      try {
        writeSync(fd, bytes, 0, bytes.length, at)
        return null
      } catch (error) {
        return wrap(error as NodeJS.ErrnoException, 'write', path)
      }
    },
    datasync(done) {
      const began = performance.now()
      fdatasync(fd, (error) => {
        synced((performance.now() - began) / 1_000)
        done(wrap(error, 'fdatasync', path), null)
      })
    },
    size(done) {
      fstat(fd, (error, stats) => done(wrap(error, 'fstat', path), error ? null : stats.size))
    },
    close(done: Done<void>) {
      close(fd, (error) => done(wrap(error, 'close', path), null))
    },
  }
}

/** Fills the buffer up to the end of the file. A short read can occur mid-file, so it reads on. */
function readFully(
  fd: number,
  state: { readonly buffer: Uint8Array; readonly at: number; readonly filled: number },
  done: (error: NodeError, filled: number) => void,
): void {
  const { buffer, at, filled } = state
  if (filled === buffer.length) {
    setImmediate(() => done(null, filled))
    return
  }
  read(fd, buffer, filled, buffer.length - filled, at + filled, (error, count) => {
    if (error) return done(error, filled)
    if (count === 0) return done(null, filled)
    if (filled + count === buffer.length) return done(null, buffer.length)
    readFully(fd, { buffer, at, filled: filled + count }, done)
  })
}

function wrap(error: NodeError, operation: string, path: string): FileError | null {
  if (error === null || error === undefined) return null
  const hint = NO_DESCRIPTOR.has(error.code) ? '; raise the limit on open files (ulimit -n)' : ''
  return { code: error.code ?? 'EUNKNOWN', operation, path, message: `${error.message}${hint}` }
}
