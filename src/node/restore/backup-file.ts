/** Opens a saved snapshot and verifies its checksum. */
import { createHash } from 'node:crypto'
import { closeSync, fstatSync, openSync, readSync, type Stats, statSync } from 'node:fs'
import { messageOf } from '../../base/error-code.js'
import { BackupError, type BackupFile, BoltReader } from '../../machine/backup/bolt-reader.js'
import { isMachineBackup } from '../../machine/backup/own-machine.js'
import { dataRefused, diskFailed, type NodeError } from '../../replica/errors.js'
import { isDiskFault } from '../host/small-file.js'

const SUM_BYTES = 32
/** A db file's size is a multiple of this, so 32 extra bytes indicate a checksum. */
const SECTOR_BYTES = 512
const READ_BYTES = 1024 * 1024

type Read = (at: number, length: number) => Buffer

export interface OpenBackup {
  readonly file: BackupFile
  /** True for a backup of the key-value store, false for one of a custom state machine. */
  readonly isOfStore: boolean
  close(): void
}

export interface OpenOptions {
  readonly skipHashCheck: boolean
  /** Reject a file that has no checksum, unless `skipHashCheck` is set. */
  readonly sumNeeded: boolean
}

/** Files that are often mistaken for a snapshot, by their first bytes. */
const OTHERS: readonly (readonly [start: readonly number[], what: string])[] = [
  [[0x1f, 0x8b], 'it is compressed with gzip: unpack it first'],
  [[0x28, 0xb5, 0x2f, 0xfd], 'it is compressed with zstd: unpack it first'],
  [[0xfd, 0x37, 0x7a, 0x58, 0x5a], 'it is compressed with xz: unpack it first'],
  [[0x50, 0x4b, 0x03, 0x04], 'it is a zip archive: unpack it first'],
  [
    [0x51, 0x52, 0x53, 0x50],
    'it is a snapshot of a data directory: use one of `quorate snapshot save`',
  ],
]

/** Opens a backup file. Throws NodeError, which names the file and what is wrong with it. */
export function openBackup(path: string, { skipHashCheck, sumNeeded }: OpenOptions): OpenBackup {
  const fd = reading(path, () => openSync(path, 'r'))
  const readRange: Read = (at, length) => reading(path, () => readAt(fd, at, length))
  try {
    const { size } = reading(path, () => fstatSync(fd))
    const start = readRange(0, SECTOR_BYTES)
    const other = OTHERS.find(([bytes]) => bytes.every((byte, i) => start[i] === byte))
    if (other !== undefined) throw new BackupError(other[1])
    const isOfStore = !isMachineBackup(start)
    if (!isOfStore && size < SUM_BYTES) throw new BackupError('it is truncated')
    const hasSum = !isOfStore || size % SECTOR_BYTES === SUM_BYTES
    const bytes = hasSum ? size - SUM_BYTES : size
    const read = (at: number, length: number): Uint8Array =>
      readRange(at, Math.min(length, bytes - at))
    const file = { bytes, read }
    if (!skipHashCheck) {
      // Parse the header first, since that gives a better error for a foreign or truncated file.
      if (isOfStore) new BoltReader(file)
      if (hasSum) compareSum(readRange, bytes)
      else if (sumNeeded)
        throw new BackupError(
          'snapshot missing hash but --skip-hash-check=false: is it a copy of a db file?',
        )
    }
    return { file, isOfStore, close: () => closeSync(fd) }
  } catch (error) {
    closeSync(fd)
    throw withBackupPath(path, error)
  }
}

/** Converts a BackupError into a NodeError that names the file. Returns other errors unchanged. */
export function withBackupPath(path: string, error: unknown): unknown {
  return error instanceof BackupError ? dataRefused(`${path}: ${error.message}`) : error
}

/** Returns the error for an unreadable backup. A disk fault is not reported as bad content. */
export function unreadableBackupError(path: string, error: unknown): NodeError {
  const message = `${path} cannot be read: ${messageOf(error)}`
  return isDiskFault(error) ? diskFailed(message) : dataRefused(message)
}

/**
 * Stats a backup's path. Returns null if it is wrong or inaccessible, which `openBackup` reports
 * later. Throws NodeError if the disk fails.
 */
export function statOfSource(path: string): Stats | null {
  try {
    return statSync(path)
  } catch (error) {
    if (isDiskFault(error)) throw unreadableBackupError(path, error)
    return null
  }
}

function reading<T>(path: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw unreadableBackupError(path, error)
  }
}

function compareSum(read: Read, bytes: number): void {
  const hash = createHash('sha256')
  for (let at = 0; at < bytes; at += READ_BYTES)
    hash.update(read(at, Math.min(READ_BYTES, bytes - at)))
  const found = hash.digest('hex')
  const expected = read(bytes, SUM_BYTES).toString('hex')
  if (found !== expected)
    throw new BackupError(`it is damaged: expected sha256 ${expected}, got ${found}`)
}

function readAt(fd: number, at: number, length: number): Buffer {
  const bytes = Buffer.alloc(Math.max(0, length))
  let filled = 0
  while (filled < bytes.length) {
    const count = readSync(fd, bytes, filled, bytes.length - filled, at + filled)
    if (count === 0) break
    filled += count
  }
  return bytes.subarray(0, filled)
}
