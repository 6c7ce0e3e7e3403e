/**
 * Ensures that only one process uses a data directory. It locks an open file, which the system
 * unlocks however the process ends. The lock also works between containers that share a volume.
 */

import { spawnSync } from 'node:child_process'
import {
  closeSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { rm, stat } from 'node:fs/promises'
import { createServer, type Server } from 'node:net'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf, systemCode } from '../../base/error-code.js'
import { HOLDER_FILE, holderText, RECALL_FILE, readHolder } from '../../client/holder.js'
import { requireInstalled, resolveInstalled } from '../../crypto/package-files.js'
import { dataRefused, diskFailed } from '../../replica/errors.js'
import { onDisk } from './small-file.js'

type Offered = Parameters<typeof holderText>[1]

/**
 * This file is never removed. Otherwise two processes could use the directory:
 *
 * 1. A holds the lock, and removes the file when it ends.
 * 2. B has opened the file before that, and locks it although it no longer has a name.
 * 3. C creates the file again and locks the new one.
 */
export const LOCKED_FILE = 'node.lock'

/**
 * `look`: a command has the lock for a moment when it looks whether the directory is free. `release`: one
 * that was recalled removes its offer before it lets go.
 */
const WAIT_MS = { pause: 25, look: 100, release: 2_000, max: 30_000 }

export class DirectoryLock {
  readonly path: string
  /** A number, because a FileHandle would close the file when it is garbage collected. */
  #fd: number
  readonly #socket: Server | null
  #id: string | null
  readonly #directoryId: string | null
  #released = false

  private constructor(path: string, fd: number, socket: Server | null) {
    this.path = path
    this.#fd = fd
    this.#socket = socket
    this.#id = lockIdOf(path)
    this.#directoryId = idOf(path)
  }

  /** False once the directory was removed, moved or replaced. Another process could then lock that path. */
  get isInPlace(): boolean {
    return lockIdOf(this.path) === this.#id
  }

  /**
   * Throws NodeError if another process uses the directory, it cannot be written, or its file
   * system does not support locks. It waits for a command that has borrowed the directory.
   */
  static async take(path: string): Promise<DirectoryLock> {
    const startedAt = performance.now()
    for (let until = startedAt + WAIT_MS.look; ; await sleep(WAIT_MS.pause)) {
      const lock = await DirectoryLock.takeIfFree(path)
      if (lock !== null) return lock
      const now = performance.now()
      if (recall(path)) until = Math.min(now + WAIT_MS.release, startedAt + WAIT_MS.max)
      if (now > until) throw inUse(path)
    }
  }

  /** As `take`, but it returns null if another process uses the directory. */
  static async takeIfFree(path: string, offer?: Offered): Promise<DirectoryLock | null> {
    const socket = await takeSocket(path)
    if (socket === IN_USE) return null
    let fd: number | null = null
    let lock: DirectoryLock | null = null
    try {
      fd = await onDisk(path, () => openSync(join(path, LOCKED_FILE), 'a+', 0o600))
      if (!tryLock(path, fd, true)) return null
      await onDisk(path, () => writeHolder(path, offer))
      if (offer?.isBorrowed !== true)
        await onDisk(path, () => rmSync(join(path, RECALL_FILE), { force: true }))
      lock = new DirectoryLock(path, fd, socket)
      return lock
    } finally {
      if (lock === null && fd !== null) closeSync(fd)
      if (lock === null) await closed(socket)
    }
  }

  /**
   * Creates and locks the file again after it was deleted. Returns false if the directory is another
   * one, or has such a file: then another process may have used it meanwhile.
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

  async release(): Promise<void> {
    // After a second close, the number could belong to another file.
    if (this.#released) return
    this.#released = true
    if (this.isInPlace) await rm(join(this.path, HOLDER_FILE), { force: true }).catch(() => {})
    try {
      if (fstatSync(this.#fd).size > 0) ftruncateSync(this.#fd)
    } catch {
      // The mark of `flock` only costs the next process a second lock.
    }
    closeSync(this.#fd)
    await closed(this.#socket)
  }
}

/** Asks a command that has borrowed the directory to let go of it. Returns false if none has. */
export function recall(path: string): boolean {
  try {
    if (readHolder(path)?.offer?.isBorrowed !== true) return false
    writeFileSync(join(path, RECALL_FILE), '', { mode: 0o600 })
    return true
  } catch {
    // The files belong to another user.
    return false
  }
}

/** Returns what tells the locked file from a later one at its path, or null if there is none. */
export function lockIdOf(path: string): string | null {
  return idOf(join(path, LOCKED_FILE))
}

function idOf(path: string): string | null {
  try {
    const { dev, ino } = statSync(path, { bigint: true })
    return `${dev}-${ino}`
  } catch {
    return null
  }
}

/** For the process that has the lock. A new file each time, as others may be able to read an old one. */
export function writeHolder(path: string, offer?: Offered): void {
  const file = join(path, HOLDER_FILE)
  rmSync(file, { force: true })
  writeFileSync(file, holderText(path, offer), { mode: 0o600, flag: 'wx' })
}

/** Throws NodeError if a process uses this directory. Changes nothing in it. */
export async function requireUnlocked(path: string): Promise<void> {
  if (!existsSync(path)) return
  const socket = await takeSocket(path)
  if (socket === IN_USE) throw inUse(path)
  try {
    const file = join(path, LOCKED_FILE)
    if (!existsSync(file)) return
    const fd = await onDisk(path, () => openSync(file, 'r+'))
    try {
      if (!tryLock(path, fd, false)) throw inUse(path)
    } finally {
      closeSync(fd)
    }
  } finally {
    await closed(socket)
  }
}

/** As `requireUnlocked`. */
export const isUnlocked = (path: string): Promise<boolean> =>
  requireUnlocked(path).then(
    () => true,
    () => false,
  )

/**
 * Whether another process has locked this file. False on a system where that cannot be asked. Linux
 * has two kinds of locks: the addon sees those of `fcntl`, and the command those of `flock`.
 */
export function isLocked(file: string): boolean {
  const fd = openSync(file, 'r')
  try {
    const native = nativeLocks()
    if (native === null) return !lockedByCommand(fd)
    native.tryLock(fd, 0, 0, false)
    return false
  } catch (error) {
    return LOCKED.has(systemCode(error))
  } finally {
    closeSync(fd)
  }
}

function inUse(path: string) {
  let [name, way] = ['process unknown', '']
  try {
    const holder = readHolder(path)
    name = holder?.name ?? name
    if (holder?.offer) way = '. Processes can share it with `openTables({ dataDir }, layout)`'
  } catch {
    // The file belongs to another user.
  }
  return dataRefused(
    `${path} is in use by ${name}; stop that one, or give this node a --data-dir of its own${way}`,
  )
}

const IN_USE = 'EADDRINUSE'
/** Error codes for a file that another process has locked. */
const LOCKED: ReadonlySet<unknown> = new Set(['EAGAIN', 'EACCES', 'EBUSY'])

/**
 * A bundled program may lack the addon, and Linux does not let its lock and that of `flock` exclude
 * each other. So a process with `flock` marks the file and then looks for the addon's lock, and one with
 * the addon locks first and then looks for the mark. At least one of the two sees the other.
 */
function tryLock(path: string, fd: number, isKept: boolean): boolean {
  try {
    const native = nativeLocks()
    if (native !== null) {
      native.tryLock(fd, 0, 0, true)
      return process.platform !== 'linux' || fstatSync(fd).size === 0 || lockedByCommand(fd)
    }
    if (!lockedByCommand(fd)) return false
    if (isKept && fstatSync(fd).size === 0) writeSync(fd, 'flock\n')
    return !isLockedByAddon(fd)
  } catch (error) {
    if (LOCKED.has(systemCode(error))) return false
    throw diskFailed(
      `${path} cannot be locked, and without a lock no node starts there: ${messageOf(error)}`,
    )
  }
}

/** For a file that this process has locked with `flock`. Linux lists the addon's locks in every container. */
function isLockedByAddon(fd: number): boolean {
  try {
    const [file] = / \w+:\w+:\d+ /.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8')) ?? []
    const locks = readFileSync('/proc/locks', 'utf8').split('\n')
    return file !== undefined && locks.some((one) => one.includes('OFDLCK') && one.includes(file))
  } catch {
    return false
  }
}

interface NativeLocks {
  /**
   * Locks `length` bytes; 0 means up to the end, however long the file becomes. Throws the system's
   * error.
   */
  tryLock(fd: number, offset: number, length: number, exclusive: boolean): void
}

/**
 * Loads the compiled part of fs-native-extensions, or returns null if there is none for this
 * system. The package's own loader takes ten times as long and finds nothing on Alpine, although
 * the compiled part works there.
 */
function nativeLocks(): NativeLocks | null {
  // It needs a function of libuv that Deno lacks, and Deno would end without an error to catch.
  if ('Deno' in globalThis) return null
  const main = resolveInstalled('fs-native-extensions')
  if (main === null) return null
  const system = `${process.platform}-${process.arch}`
  const file = resolveInstalled(
    join(dirname(main), 'prebuilds', system, 'fs-native-extensions.node'),
  )
  return file === null ? null : (requireInstalled(file) as NativeLocks)
}

/**
 * Locks the file with the `flock` command of util-linux or BusyBox. The lock belongs to the open
 * file, so it lasts after the command has ended.
 */
function lockedByCommand(fd: number): boolean {
  const run = spawnSync('flock', ['-xn', '3'], { stdio: ['ignore', 'ignore', 'pipe', fd] })
  if (run.error !== undefined)
    throw new Error(
      `nothing locks files on ${process.platform}-${process.arch}: install \`flock\`, or the package fs-native-extensions beside a bundled program`,
    )
  if (run.status !== 0 && run.stderr.length > 0) throw new Error(run.stderr.toString().trim())
  return run.status === 0
}

/**
 * Takes the lock of earlier versions as well, so that none of them starts beside this one in the
 * same network namespace. They used an abstract socket, named after the directory's device and
 * inode. Returns null on systems other than Linux, which have no such sockets.
 */
async function takeSocket(path: string): Promise<Server | null | typeof IN_USE> {
  if (process.platform !== 'linux') return null
  const { dev, ino } = await stat(path)
  const server = createServer((socket) => socket.destroy())
  const outcome = await new Promise<string | undefined>((resolve) => {
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code))
    // In a worker of node:cluster, the primary would own the socket otherwise.
    server.listen({ path: `\0quorate-${dev}-${ino}`, exclusive: true }, () => resolve('held'))
  })
  if (outcome === IN_USE) return IN_USE
  if (outcome !== 'held') return null
  server.unref()
  return server
}

function closed(server: Server | null): Promise<void> {
  return new Promise((done) => {
    if (server === null) done()
    else server.close(() => done())
  })
}
