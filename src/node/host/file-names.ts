/**
 * Renames and deletes files. Windows rejects both while a virus scanner, a backup tool or this node
 * has the file open, so these functions retry there. The linter rejects the plain ones of node:fs.
 */
import fs from 'node:fs'
import { promisify } from 'node:util'
import { systemCode } from '../../base/error-code.js'

type Callback = (error: NodeJS.ErrnoException | null) => void

const RETRY_INTERVAL_MS = 50
const RETRY_MS_MAX = 60_000
/** A shorter retry limit for synchronous calls, which block the event loop while they wait. */
const BLOCKING_RETRY_MS_MAX = 1_000
const IN_USE: ReadonlySet<unknown> = new Set(['EPERM', 'EACCES', 'EBUSY'])

export function renameWithRetry(from: string, to: string, done: Callback): void {
  retry((attempted) => fs.rename(from, to, attempted), done)
}

export const rename: (from: string, to: string) => Promise<void> = promisify(renameWithRetry)

export function renameSync(from: string, to: string): void {
  retrySync(() => fs.renameSync(from, to))
}

export function unlinkWithRetry(path: string, done: Callback): void {
  retry((attempted) => fs.unlink(path, attempted), done)
}

export const unlink: (path: string) => Promise<void> = promisify(unlinkWithRetry)

/** Replaces `rmSync`, which silently skips a non-ASCII path on Windows in Node 23.0 to 24.13.0. */
export function unlinkIfExists(path: string): void {
  ignoreIfMissing(() => retrySync(() => fs.unlinkSync(path)))
}

export function ignoreIfMissing(change: () => void): void {
  try {
    change()
  } catch (error) {
    if (systemCode(error) !== 'ENOENT') throw error
  }
}

function retry(change: (attempted: Callback) => void, done: Callback, leftMs = RETRY_MS_MAX): void {
  change((error) => {
    if (!isInUse(error) || leftMs <= 0) return done(error)
    setTimeout(retry, RETRY_INTERVAL_MS, change, done, leftMs - RETRY_INTERVAL_MS)
  })
}

function retrySync(change: () => void): void {
  for (let leftMs = BLOCKING_RETRY_MS_MAX; ; leftMs -= RETRY_INTERVAL_MS) {
    try {
      return change()
    } catch (error) {
      if (!isInUse(error) || leftMs <= 0) throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_INTERVAL_MS)
    }
  }
}

function isInUse(error: unknown): boolean {
  return process.platform === 'win32' && IN_USE.has(systemCode(error))
}
