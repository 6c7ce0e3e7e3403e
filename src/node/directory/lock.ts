/**
 * Ensures that only one process uses a data directory. It locks an open file, which the system
 * unlocks however the process ends. The lock also works between containers that share a volume.
 */

import { closeSync, fstatSync, ftruncateSync, openSync, statSync, writeFileSync } from 'node:fs'
import type { Server } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type OwnSharingInfo, RECALL_FILE, readHolder } from '../../client/holder.js'
import { dataRefused } from '../../replica/errors.js'
import type { Disk, Lock } from '../host/disk.js'
import { bindLockSocket, closeServer, IN_USE, tryLock } from '../host/file-lock.js'
import { unlinkIfExists } from '../host/file-names.js'
import { pathExists, withDiskErrors } from '../host/small-file.js'
import { LOCKED_FILE } from './files.js'
import { HolderFile, REFRESH_INTERVAL_MS } from './holder-file.js'

/**
 * How long to wait for the directory's lock. `look` covers a command that briefly takes the lock to
 * check that the directory is free. `release` covers a command that was asked to give up the
 * directory, and stops serving before it unlocks. `pause` is the retry interval.
 */
export const WAIT_MS = { pause: 25, look: 100, release: 2_000, max: 30_000 }

/** Locks the data directory. Throws NodeError if another process uses it. */
export function lockDirectory(path: string, disk: Disk): Promise<Lock> {
  return disk.lock?.(path) ?? DirectoryLock.take(path)
}

interface Ids {
  readonly file: string
  readonly directory: string
}

export class DirectoryLock implements Lock {
  readonly path: string
  /** The lock file's descriptor. A FileHandle would close the file when it is garbage collected. */
  #fd: number
  readonly #socket: Server | null
  #id: string | null
  readonly #directoryId: string
  readonly #holderFile: HolderFile
  readonly #refreshTimer: NodeJS.Timeout
  #takeoverListener = (): void => {}
  #released = false

  private constructor(
    path: string,
    fd: number,
    socket: Server | null,
    holderFile: HolderFile,
    ids: Ids,
  ) {
    this.path = path
    this.#fd = fd
    this.#socket = socket
    this.#id = ids.file
    this.#directoryId = ids.directory
    this.#holderFile = holderFile
    this.#refreshTimer = setInterval(() => {
      if (this.isInPlace && !this.isTakenOver()) holderFile.refresh()
    }, REFRESH_INTERVAL_MS).unref()
  }

  /** False once the directory was removed, moved or replaced, so that others can lock its path. */
  get isInPlace(): boolean {
    return lockIdOf(this.path) === this.#id
  }

  /**
   * Locks the directory, and waits if a command is using it temporarily. Throws NodeError if
   * another process uses it, it cannot be written, or its file system does not support locks.
   */
  static async take(path: string): Promise<DirectoryLock> {
    const startedAt = performance.now()
    for (let until = startedAt + WAIT_MS.look; ; await sleep(WAIT_MS.pause)) {
      const lock = await DirectoryLock.takeIfFree(path)
      if (lock !== null) return lock
      const now = performance.now()
      if (requestRelease(path)) until = Math.min(now + WAIT_MS.release, startedAt + WAIT_MS.max)
      if (now > until) throw inUse(path)
    }
  }

  /** Locks the directory without waiting. Returns null if another process has the kernel's lock. */
  static async takeIfFree(path: string, offer?: OwnSharingInfo): Promise<DirectoryLock | null> {
    const socket = await withDiskErrors(path, () => bindLockSocket(path))
    if (socket === IN_USE) return null
    let fd: number | null = null
    let lock: DirectoryLock | null = null
    try {
      fd = await withDiskErrors(path, () => openSync(join(path, LOCKED_FILE), 'a+', 0o600))
      if (!tryLock(path, fd, true)) return null
      // Fail if the inodes cannot be read. Without them `isInPlace` would always be false, and this
      // process would never be published as the holder.
      const ids = await withDiskErrors(path, () => ({
        file: inodeOf(join(path, LOCKED_FILE)),
        directory: inodeOf(path),
      }))
      const holderFile = await withDiskErrors(path, () => new HolderFile(path, offer))
      await withDiskErrors(path, () => holderFile.acquire())
      if (offer?.isBorrowed !== true)
        await withDiskErrors(path, () => unlinkIfExists(join(path, RECALL_FILE)))
      lock = new DirectoryLock(path, fd, socket, holderFile, ids)
      return lock
    } finally {
      if (lock === null && fd !== null) closeSync(fd)
      if (lock === null) await closeServer(socket)
    }
  }

  /**
   * Recreates and locks the lock file after it was deleted. Returns false if the directory was
   * replaced or has a new lock file, since another process may then have used it.
   */
  renew(): boolean {
    if (this.#released || idOf(this.path) !== this.#directoryId) return false
    let unused: number | null = null
    try {
      const fd = openSync(join(this.path, LOCKED_FILE), 'ax+', 0o600)
      unused = fd
      if (!tryLock(this.path, fd, true)) return false
      unused = this.#fd
      this.#fd = fd
      this.#id = lockIdOf(this.path)
      return true
    } catch {
      return false
    } finally {
      if (unused !== null) closeSync(unused)
    }
  }

  isTakenOver(): boolean {
    // If this directory was replaced, a different holder at its path is not a takeover: that holder
    // shares no files with this process.
    if (this.#released || !this.#holderFile.isTakenOver() || !this.isInPlace) return false
    queueMicrotask(this.#takeoverListener)
    return true
  }

  onTakeover(listener: () => void): void {
    this.#takeoverListener = listener
  }

  publish(offer: OwnSharingInfo): void {
    if (!this.#released && this.isInPlace) this.#holderFile.publish(offer)
  }

  async release(): Promise<void> {
    // Never close the descriptor twice: its number may belong to another file by then.
    if (this.#released) return
    this.#released = true
    clearInterval(this.#refreshTimer)
    if (this.isInPlace) this.#holderFile.remove()
    try {
      if (fstatSync(this.#fd).size > 0) ftruncateSync(this.#fd)
    } catch {
      // Harmless: a leftover `flock` marker only makes the next process take a second lock.
    }
    closeSync(this.#fd)
    await closeServer(this.#socket)
  }
}

/** Asks a command that is borrowing the directory to release it. False for any other holder. */
export function requestRelease(path: string): boolean {
  try {
    if (readHolder(path)?.offer?.isBorrowed !== true) return false
    writeFileSync(join(path, RECALL_FILE), '', { mode: 0o600 })
    return true
  } catch {
    // The lock files cannot be accessed, because they belong to another user.
    return false
  }
}

/** Returns an id that distinguishes the lock file from a later one at its path, or null. */
export function lockIdOf(path: string, disk?: Disk): string | null {
  return disk?.lockIdOf?.(path) ?? idOf(join(path, LOCKED_FILE))
}

function inodeOf(path: string): string {
  const { dev, ino } = statSync(path, { bigint: true })
  return `${dev}-${ino}`
}

function idOf(path: string): string | null {
  try {
    return inodeOf(path)
  } catch {
    return null
  }
}

/** Throws NodeError if a process uses this directory. Changes nothing in it. */
export async function requireUnlocked(path: string): Promise<void> {
  if (!pathExists(path)) return
  const socket = await bindLockSocket(path)
  if (socket === IN_USE) throw inUse(path)
  try {
    const file = join(path, LOCKED_FILE)
    if (!pathExists(file)) return
    const fd = await withDiskErrors(path, () => openSync(file, 'r+'))
    try {
      if (!tryLock(path, fd, false)) throw inUse(path)
    } finally {
      closeSync(fd)
    }
  } finally {
    await closeServer(socket)
  }
}

/** Like `requireUnlocked`, but returns false instead of throwing. */
export const isUnlocked = (path: string): Promise<boolean> =>
  requireUnlocked(path).then(
    () => true,
    () => false,
  )

function inUse(path: string) {
  let [name, way] = ['process unknown', '']
  try {
    const holder = readHolder(path)
    name = holder?.name ?? name
    if (holder?.offer) way = '. Processes can share it with `openTables({ dataDir }, layout)`'
  } catch {
    // The lock file belongs to another user, so its holder stays unnamed.
  }
  return dataRefused(
    `${path} is in use by ${name}; stop that one, or give this node a --data-dir of its own${way}`,
  )
}
