/**
 * Ensures that only one process uses a data directory. It locks an open file, which the system
 * unlocks however the process ends. The lock also works between containers that share a volume.
 */

import { spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync } from 'node:fs'
import { readFile, rm, stat, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { createServer, type Server } from 'node:net'
import { hostname } from 'node:os'
import { dirname, join } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import { dataRefused, diskFailed } from '../../replica/errors.js'
import { onDisk } from './small-file.js'

/**
 * This file is never removed. Otherwise two processes could use the directory:
 *
 * 1. A holds the lock, and removes the file when it ends.
 * 2. B has opened the file before that, and locks it although it no longer has a name.
 * 3. C creates the file again and locks the new one.
 */
const LOCKED_FILE = 'node.lock'
/**
 * Names the process and its host for the error message. In a container the host is the container's
 * name.
 */
const HOLDER_FILE = 'lock'

export class DirectoryLock {
  readonly #path: string
  /** A number, because a FileHandle would close the file when it is garbage collected. */
  readonly #fd: number
  readonly #socket: Server | null
  #released = false

  private constructor(path: string, fd: number, socket: Server | null) {
    this.#path = path
    this.#fd = fd
    this.#socket = socket
  }

  /**
   * Throws NodeError if another process uses the directory, it cannot be written, or its file
   * system does not support locks.
   */
  static async take(path: string): Promise<DirectoryLock> {
    const socket = await takeSocket(path)
    let fd: number | null = null
    try {
      fd = await onDisk(path, () => openSync(join(path, LOCKED_FILE), 'a+', 0o600))
      if (!tryLock(path, fd)) throw await inUse(path)
      const holder = `${process.pid}\n${hostname()}\n`
      await onDisk(path, () => writeFile(join(path, HOLDER_FILE), holder, { mode: 0o600 }))
      return new DirectoryLock(path, fd, socket)
    } catch (error) {
      if (fd !== null) closeSync(fd)
      await closed(socket)
      throw error
    }
  }

  async release(): Promise<void> {
    // After a second close, the number could belong to another file.
    if (this.#released) return
    this.#released = true
    await rm(join(this.#path, HOLDER_FILE), { force: true }).catch(() => {})
    closeSync(this.#fd)
    await closed(this.#socket)
  }
}

/** Throws NodeError if a process uses this directory. Changes nothing in it. */
export async function requireUnlocked(path: string): Promise<void> {
  if (!existsSync(path)) return
  const socket = await takeSocket(path)
  try {
    const file = join(path, LOCKED_FILE)
    if (!existsSync(file)) return
    const fd = await onDisk(path, () => openSync(file, 'r+'))
    try {
      if (!tryLock(path, fd)) throw await inUse(path)
    } finally {
      closeSync(fd)
    }
  } finally {
    await closed(socket)
  }
}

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

async function inUse(path: string) {
  const text = await readFile(join(path, HOLDER_FILE), 'utf8').catch(() => 'unknown')
  const [pid = '', host = hostname()] = text.trim().split('\n')
  const where = host === hostname() ? '' : ` on ${host}`
  return dataRefused(
    `${path} is in use by process ${pid}${where}; stop that one, or give this node a --data-dir of its own`,
  )
}

/** Error codes for a file that another process has locked. */
const LOCKED: ReadonlySet<unknown> = new Set(['EAGAIN', 'EACCES', 'EBUSY'])

function tryLock(path: string, fd: number): boolean {
  try {
    const native = nativeLocks()
    if (native === null) return lockedByCommand(fd)
    native.tryLock(fd, 0, 0, true)
    return true
  } catch (error) {
    if (LOCKED.has(systemCode(error))) return false
    throw diskFailed(
      `${path} cannot be locked, and without a lock no node starts there: ${messageOf(error)}`,
    )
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
  const require = createRequire(import.meta.url)
  const folder = dirname(require.resolve('fs-native-extensions'))
  const system = `${process.platform}-${process.arch}`
  const file = join(folder, 'prebuilds', system, 'fs-native-extensions.node')
  return existsSync(file) ? require(file) : null
}

/**
 * Locks the file with the `flock` command of util-linux or BusyBox. The lock belongs to the open
 * file, so it lasts after the command has ended.
 */
function lockedByCommand(fd: number): boolean {
  const run = spawnSync('flock', ['-xn', '3'], { stdio: ['ignore', 'ignore', 'pipe', fd] })
  if (run.error !== undefined)
    throw new Error(`nothing locks files on ${process.platform}-${process.arch}: install \`flock\``)
  if (run.status !== 0 && run.stderr.length > 0) throw new Error(run.stderr.toString().trim())
  return run.status === 0
}

/**
 * Takes the lock of earlier versions as well, so that none of them starts beside this one in the
 * same network namespace. They used an abstract socket, named after the directory's device and
 * inode. Returns null on systems other than Linux, which have no such sockets.
 */
async function takeSocket(path: string): Promise<Server | null> {
  if (process.platform !== 'linux') return null
  const { dev, ino } = await stat(path)
  const server = createServer((socket) => socket.destroy())
  const outcome = await new Promise<string | undefined>((resolve) => {
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code))
    server.listen(`\0quorate-${dev}-${ino}`, () => resolve('held'))
  })
  if (outcome === 'EADDRINUSE') throw await inUse(path)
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
