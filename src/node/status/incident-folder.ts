/** The folder `incidents` of a data directory, and the limits on what is written there. */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  type Stats,
  type StatsFs,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { mkdir, open, readdir, rm, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { systemCode } from '../../base/error-code.js'
import {
  EXTENSION,
  encodeFrame,
  type Frame,
  type Reason,
  sizeOfFrames,
} from '../../diagnostics/incident/format.js'
import type { StoredIncident } from '../../gen/quorate/v1/incidents.js'
import { INCIDENTS_FOLDER } from '../directory/files.js'
import { availableBytes } from '../host/disk.js'
import { rename, unlinkIfExists } from '../host/file-names.js'

export const FILE_EVERY_MS = 10 * 60_000
export const FOLDER_BYTES_MAX = 256 * 1024 * 1024
const FILES_MAX = 500
/** Free space beyond the reserve, so that an incident file never makes the node reject writes. */
const SPARE_BYTES = 64 * 1024 * 1024
const UNFINISHED = 'unfinished.tmp'
const NAME = /^(\d{4}-\d\d-\d\dT\d\d)(\d\d)(\d\d)Z-([a-z]+)-[\w.-]+\.incident$/

interface Stored extends StoredIncident {
  readonly writtenAtMs: number
}

/** The outcome of writing an incident file. `too-soon`: the last one is under ten minutes old. */
export type WriteOutcome = 'written' | 'too-soon' | 'no-space'

/** Returns a name such as `2026-03-01T021507Z-election-n2.incident`. */
export function fileNameOf(wallMs: number, reason: Reason, node: string): string {
  const time = new Date(wallMs).toISOString().slice(0, 19).replaceAll(':', '')
  return `${time}Z-${reason}-${node.replace(/[^\w.-]/g, '_').slice(0, 100)}${EXTENSION}`
}

export function isIncidentName(name: string): boolean {
  return NAME.test(name)
}

/** Stores incident files. They are not synced, as that would delay the syncs of the log. */
export class IncidentFolder {
  readonly #dataDir: string
  readonly #path: string
  readonly #reserveBytes: number

  constructor(dataDir: string, reserveBytes: number) {
    this.#dataDir = dataDir
    this.#path = join(dataDir, INCIDENTS_FOLDER)
    this.#reserveBytes = reserveBytes
  }

  /** Lists the incident files, newest first. */
  async list(): Promise<Stored[]> {
    const stored: Stored[] = []
    for (const name of (await readdir(this.#path).catch(ifAbsent([]))).filter(isIncidentName)) {
      const stats = await stat(join(this.#path, name)).catch(ifAbsent(null))
      if (stats !== null) stored.push(storedOf(name, stats))
    }
    return newestFirst(stored)
  }

  /** Reads part of an incident file. Resolves with null if the file does not exist. */
  async read(name: string, at: number, bytesMax: number): Promise<Uint8Array | null> {
    if (!isIncidentName(name)) return null
    const file = await open(join(this.#path, name)).catch(ifAbsent(null))
    if (file === null) return null
    try {
      const { buffer, bytesRead } = await file.read(new Uint8Array(bytesMax), 0, bytesMax, at)
      return buffer.subarray(0, bytesRead)
    } finally {
      await file.close()
    }
  }

  /** Writes a file frame by frame in the thread pool. Calls `take` only if a write is allowed. */
  async write(name: string, take: () => readonly Frame[]): Promise<WriteOutcome> {
    const [stored, space] = [await this.list(), await statfs(this.#dataDir)]
    if (isTooSoon(stored)) return 'too-soon'
    if (!this.#fits(0, space)) return 'no-space'
    const frames = take()
    const bytes = sizeOfFrames(frames)
    if (!this.#fits(bytes, space)) return 'no-space'
    await mkdir(this.#path, { mode: 0o700 }).catch(ifPresent)
    for (const old of displaced(stored, bytes))
      await rm(join(this.#path, old.name), { force: true })
    const unfinished = join(this.#path, UNFINISHED)
    const file = await open(unfinished, 'w', 0o600)
    try {
      for (const frame of frames) await file.writeFile(encodeFrame(frame))
    } catch (error) {
      await rm(unfinished, { force: true })
      throw error
    } finally {
      await file.close()
    }
    await rename(unfinished, join(this.#path, name))
    return 'written'
  }

  /** A synchronous `write`, for an exiting process whose event loop has stopped. */
  writeNow(name: string, frames: readonly Frame[]): WriteOutcome {
    const names = existsSync(this.#path) ? readdirSync(this.#path).filter(isIncidentName) : []
    const stored = newestFirst(names.map((one) => storedOf(one, statSync(join(this.#path, one)))))
    const bytes = sizeOfFrames(frames)
    if (isTooSoon(stored)) return 'too-soon'
    if (!this.#fits(bytes, statfsSync(this.#dataDir))) return 'no-space'
    mkdirSync(this.#path, { recursive: true, mode: 0o700 })
    for (const old of displaced(stored, bytes)) unlinkIfExists(join(this.#path, old.name))
    unlinkIfExists(join(this.#path, UNFINISHED))
    writeFileSync(join(this.#path, name), Buffer.concat(frames.map(encodeFrame)), {
      mode: 0o600,
    })
    return 'written'
  }

  #fits(bytes: number, space: StatsFs): boolean {
    return availableBytes(space) - bytes >= this.#reserveBytes + SPARE_BYTES
  }
}

/**
 * True if an incident file was written within FILE_EVERY_MS. Uses the absolute difference, so that
 * a clock that was set far back does not block new files.
 */
function isTooSoon(stored: readonly Stored[]): boolean {
  return stored.some(({ writtenAtMs }) => Math.abs(Date.now() - writtenAtMs) < FILE_EVERY_MS)
}

/** Returns the oldest files that must be deleted to make space for a new one. */
function displaced(stored: readonly Stored[], newBytes: number): Stored[] {
  let bytes = newBytes
  return stored.filter((one, newer) => {
    bytes += one.bytes
    return bytes > FOLDER_BYTES_MAX || newer + 2 > FILES_MAX
  })
}

function storedOf(name: string, { size, mtimeMs }: Stats): Stored {
  const [, hour, minute, second, reason = ''] = NAME.exec(name) ?? []
  const atMs = Math.max(0, Date.parse(`${hour}:${minute}:${second}Z`) || 0)
  return { name, reason, atMs, bytes: size, writtenAtMs: mtimeMs }
}

function newestFirst(stored: Stored[]): Stored[] {
  return stored.sort((a, b) => b.atMs - a.atMs)
}

function ifAbsent<T>(value: T): (error: unknown) => T {
  return (error) => {
    if (systemCode(error) === 'ENOENT') return value
    throw error
  }
}

function ifPresent(error: unknown): void {
  if (systemCode(error) !== 'EEXIST') throw error
}
