/**
 * A log file that is renamed when it is full, as etcd's is: `etcd.log` becomes
 * `etcd-2026-01-02T15-04-05.000.log`. Lines are written at once, so that the last ones before a
 * crash are in the file. Old files are compressed and deleted in the background.
 */
import {
  chmodSync,
  chownSync,
  closeSync,
  createReadStream,
  createWriteStream,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  // biome-ignore lint/style/noRestrictedImports: the next line of the log retries, without blocking
  renameSync,
  type Stats,
  statSync,
  writeSync,
} from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join, parse } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import type { Rotation } from './settings.js'

const DAY_MS = 24 * 3_600_000
const STAMP = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}$/
const FILE_MODE = 0o600

export class RotatingFile {
  readonly #path: string
  readonly #rotation: Rotation
  readonly #now: () => number
  #fd: number
  #bytes: number
  #tidying: Promise<void> = Promise.resolve()

  /** Opens the file, and throws if that fails. `now` returns ms since 1970. */
  constructor(path: string, rotation: Rotation, now: () => number = Date.now) {
    this.#path = path
    this.#rotation = rotation
    this.#now = now
    mkdirSync(parse(path).dir || '.', { recursive: true })
    this.#fd = openSync(path, 'a', FILE_MODE)
    this.#bytes = fstatSync(this.#fd).size
    this.#tidySoon()
  }

  /** Resolves when the old files are compressed and deleted. */
  get tidied(): Promise<void> {
    return this.#tidying
  }

  /** Appends a line, and first rotates the file if the line does not fit. */
  write(line: string): void {
    const isFull = this.#bytes + Buffer.byteLength(line) > this.#rotation.bytesMax
    try {
      if (isFull && this.#bytes > 0) this.#rotate()
      this.#bytes += writeSync(this.#fd, line)
    } catch {
      // Drop the line, as a full disk must not stop the node.
    }
  }

  close(): void {
    closeSync(this.#fd)
  }

  #rotate(): void {
    const { dir, name, ext } = parse(this.#path)
    const oldPath = (at: number) => join(dir, `${name}-${this.#stampOf(at)}${ext}`)
    let at = this.#now()
    while (existsSync(oldPath(at)) || existsSync(`${oldPath(at)}.gz`)) at++
    // The file is missing if somebody removed it, or the last rotation could not open a new one.
    if (existsSync(this.#path)) renameSync(this.#path, oldPath(at))
    const fd = openSync(this.#path, 'a', FILE_MODE)
    copyAccess(fstatSync(this.#fd), this.#path)
    closeSync(this.#fd)
    this.#fd = fd
    this.#bytes = 0
    this.#tidySoon()
  }

  /** Formats a timestamp for a file name, so that names sort chronologically. */
  #stampOf(at: number): string {
    const offsetMs = this.#rotation.isLocalTime ? new Date(at).getTimezoneOffset() * 60_000 : 0
    return new Date(Math.max(0, at - offsetMs)).toISOString().slice(0, -1).replaceAll(':', '-')
  }

  /** Compresses and deletes old files in the background. Failures retry at the next rotation. */
  #tidySoon(): void {
    this.#tidying = this.#tidying.then(() => this.#tidy()).catch(() => {})
  }

  async #tidy(): Promise<void> {
    const { daysMax, filesMax, compresses } = this.#rotation
    const { dir, name, ext } = parse(this.#path)
    const stamps = (await readdir(dir || '.'))
      .map((file) => file.replace(/\.gz$/, ''))
      .filter((file) => file.startsWith(`${name}-`) && file.endsWith(ext))
      .map((file) => file.slice(name.length + 1, file.length - ext.length))
      .filter((stamp) => STAMP.test(stamp))
    const oldest = daysMax === 0 ? '' : this.#stampOf(this.#now() - daysMax * DAY_MS)
    for (const [newer, stamp] of [...new Set(stamps)].sort().reverse().entries()) {
      const file = join(dir, `${name}-${stamp}${ext}`)
      if (stamp < oldest || (filesMax > 0 && newer >= filesMax))
        await Promise.all([file, `${file}.gz`].map((one) => rm(one, { force: true })))
      else if (compresses && existsSync(file)) {
        const packed = createWriteStream(`${file}.gz`, { mode: FILE_MODE })
        await pipeline(createReadStream(file), createGzip(), packed)
        copyAccess(statSync(file), `${file}.gz`)
        await rm(file)
      }
    }
  }
}

/** Copies mode and owner, so that a log collector can also read the next file. */
function copyAccess({ mode, uid, gid }: Stats, path: string): void {
  try {
    chmodSync(path, mode)
    chownSync(path, uid, gid)
  } catch {
    // Ignore the failure: only root may give a file to another user.
  }
}
