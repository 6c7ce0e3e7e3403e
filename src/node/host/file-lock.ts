/** The operating system's locks, which it releases however the process exits. */

import { spawnSync } from 'node:child_process'
import { closeSync, fstatSync, openSync, readFileSync, writeSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { createServer, type Server } from 'node:net'
import { constants } from 'node:os'
import { dirname, join } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import { isUnsupported, USE_LOCAL_DISK } from '../../os/mount.js'
import { requireInstalled, resolveInstalled } from '../../os/package-files.js'
import { diskFailed } from '../../replica/errors.js'

export const IN_USE = 'EADDRINUSE'
/** Error codes for a file that another process has locked. */
const LOCKED: ReadonlySet<unknown> = new Set(['EAGAIN', 'EACCES', 'EBUSY'])

/**
 * Locks a file with the native addon, or with the `flock` command if a bundled application lacks
 * the addon. On Linux these two kinds of lock do not exclude each other. So a process that uses
 * `flock` writes a marker into the file and then looks for the addon's lock. A process that uses
 * the addon locks and then looks for the marker. At least one of them sees the other.
 */
export function tryLock(path: string, fd: number, isKept: boolean): boolean {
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
      `${path} cannot be locked, and a node cannot start without the lock: ${causeOf(error)}`,
    )
  }
}

function causeOf(error: unknown): string {
  // libuv has no name for ENOLCK, and reports its number.
  const hasNoLocks = messageOf(error).endsWith(`error -${constants.errno.ENOLCK}`)
  if (!hasNoLocks && !isUnsupported(error)) return messageOf(error)
  return `its file system does not support locks (${hasNoLocks ? 'ENOLCK' : systemCode(error)}); ${USE_LOCAL_DISK}`
}

/** True if a process has the addon's lock on this file. Linux shows that in every container. */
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
  // The addon needs a libuv function that Deno lacks, and Deno would exit without an exception.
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
 * Binds an abstract socket as a second lock, which holds in this network namespace even if the lock
 * file is deleted. The socket is named after the directory's device and inode. Returns null on
 * systems other than Linux, which have no such sockets.
 */
export async function bindLockSocket(path: string): Promise<Server | null | typeof IN_USE> {
  if (process.platform !== 'linux') return null
  const { dev, ino } = await stat(path)
  const server = createServer((socket) => socket.destroy())
  const outcome = await new Promise<string | undefined>((resolve) => {
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code))
    // Without `exclusive`, the primary of node:cluster would own a worker's socket.
    server.listen({ path: `\0quorate-${dev}-${ino}`, exclusive: true }, () => resolve('held'))
  })
  if (outcome === IN_USE) return IN_USE
  if (outcome !== 'held') return null
  server.unref()
  return server
}

export function closeServer(server: Server | null): Promise<void> {
  return new Promise((done) => {
    if (server === null) done()
    else server.close(() => done())
  })
}

/**
 * Whether another process has locked this file. False if the system cannot tell. Linux has two
 * kinds of locks: the native addon sees `fcntl` locks, and the `flock` command sees `flock` locks.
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
