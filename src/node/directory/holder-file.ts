/**
 * Writes the file `lock`, which names the process that holds the data directory. It detects a
 * second holder where kernel locks do not cross a mount, as between a container and its host. This
 * is best effort, because a mount may cache files.
 *
 * A holder rewrites the file if it is deleted. A process that finds a file from another mount or
 * machine therefore probes: it renames the file, and waits. If the file does not reappear, the
 * directory is a copy, or its holder is dead or frozen.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { systemCode } from '../../base/error-code.js'
import {
  type Claim,
  directoryIdOf,
  HOLDER_FILE,
  type HolderRecord,
  holderText,
  type OwnSharingInfo,
  parseHolder,
} from '../../client/holder.js'
import { dataRefused, type NodeError } from '../../replica/errors.js'
import { ignoreIfMissing, renameSync, unlinkIfExists } from '../host/file-names.js'
import { readIfExists } from '../host/small-file.js'
import { PROBED_FILE, TAKEOVER_FILE } from './files.js'

/** How often the lock holder checks its `lock` file. */
export const REFRESH_INTERVAL_MS = 500
export const PROBE_TIMEOUT_MS: number = 4 * REFRESH_INTERVAL_MS
const PROBE_INTERVAL_MS = 50

export class HolderFile {
  readonly #dataDir: string
  readonly #path: string
  readonly #takeoverPath: string
  readonly #claim: Claim
  #offer: OwnSharingInfo | undefined
  /** The content of TAKEOVER_FILE when this process acquired the directory. */
  #lastTakeover = ''
  /**
   * The `lock` file's metadata when it was last seen to name this process as the holder. While the
   * metadata is unchanged, the file is not read again.
   */
  #verifiedVersion: string | null = null
  #isTakenOver = false

  constructor(dataDir: string, offer: OwnSharingInfo | undefined) {
    this.#dataDir = dataDir
    this.#path = join(dataDir, HOLDER_FILE)
    this.#takeoverPath = join(dataDir, TAKEOVER_FILE)
    this.#offer = offer
    this.#claim = {
      token: randomBytes(8).toString('hex'),
      directory: directoryIdOf(dataDir),
      bootId: process.platform === 'linux' ? textOf('/proc/sys/kernel/random/boot_id').trim() : '',
    }
  }

  /**
   * Registers this process as the directory's holder. The caller holds the kernel's lock. Throws
   * NodeError if another holder is alive, or the system's error.
   */
  async acquire(): Promise<void> {
    // Also read the renamed `lock` file: a process may have been killed while it probed the holder.
    const probedPath = join(this.#dataDir, PROBED_FILE)
    const current = parseHolder(readIfExists(this.#path) ?? '')
    const previous = current ?? parseHolder(readIfExists(probedPath) ?? '')
    const needsProbe = previous !== null && this.#mayBeAlive(previous)
    if (needsProbe && current !== null) ignoreIfMissing(() => renameSync(this.#path, probedPath))
    else unlinkIfExists(this.#path)
    if (needsProbe)
      for (let ms = 0; ms < PROBE_TIMEOUT_MS && !existsSync(this.#path); ms += PROBE_INTERVAL_MS)
        await sleep(PROBE_INTERVAL_MS)
    try {
      this.#create()
    } catch (error) {
      if (systemCode(error) !== 'EEXIST') throw error
      unlinkIfExists(probedPath)
      throw this.#inUse(previous)
    }
    // Record the takeover, or a frozen holder could miss it:
    // 1. A is frozen. B takes over, writes to the log, and removes `lock` when it exits.
    // 2. A resumes, mistakes the missing file for a probe, and overwrites B's entries.
    if (needsProbe) writeFileSync(this.#takeoverPath, this.#claim.token, { mode: 0o600 })
    this.#lastTakeover = readIfExists(this.#takeoverPath) ?? ''
    if (existsSync(probedPath)) unlinkIfExists(probedPath)
  }

  /** Whether another process has taken the directory from this one. Usually costs one `stat`. */
  isTakenOver(): boolean {
    if (this.#isTakenOver) return true
    const version = versionOf(this.#path)
    if (version !== null && version === this.#verifiedVersion) return false
    const found = parseHolder(textOf(this.#path))
    const isOwn = found?.claim?.token === this.#claim.token
    const takeover = textOf(this.#takeoverPath)
    this.#verifiedVersion = isOwn ? version : null
    this.#isTakenOver =
      (found !== null && !isOwn) || (takeover !== '' && takeover !== this.#lastTakeover)
    return this.#isTakenOver
  }

  /**
   * Publishes how other processes can reach this holder. Creates a new `lock` file, because other
   * users may be able to read the old one. Throws the system's error.
   */
  publish(offer: OwnSharingInfo): void {
    this.#offer = offer
    if (this.isTakenOver()) return
    unlinkIfExists(this.#path)
    this.#create()
  }

  /**
   * Recreates a missing `lock` file, which shows a probing process that this holder is alive.
   * Operators also delete the file when they mistake it for a stale lock.
   */
  refresh(): void {
    try {
      if (!this.isTakenOver() && !existsSync(this.#path)) this.#create()
    } catch {
      // The next refresh retries, or finds that another process has taken the directory.
    }
  }

  remove(): void {
    try {
      if (!this.isTakenOver()) unlinkIfExists(this.#path)
    } catch {
      // The next holder replaces the file.
    }
  }

  #create(): void {
    writeFileSync(this.#path, holderText(this.#claim, this.#offer), { mode: 0o600, flag: 'wx' })
  }

  /**
   * Whether the recorded holder may still be running. On the same mount of the same machine it
   * cannot be, because this process has the kernel's lock.
   */
  #mayBeAlive({ host, claim, offer }: HolderRecord): boolean {
    const { directory, bootId } = this.#claim
    // An older file has no claim. Its holder responds to a probe only if it shares the directory.
    if (claim === null) return offer !== null && offer.directory !== directory
    const isSameMachine = host === hostname() || (bootId !== '' && claim.bootId === bootId)
    return !isSameMachine || claim.directory !== directory
  }

  #inUse(holder: HolderRecord | null): NodeError {
    return dataRefused(
      `${this.#dataDir} is in use by ${holder?.name ?? 'another process'} through a mount that does not share file locks, as between a container and its host; stop that process, or run this one in the same place`,
    )
  }
}

/** Returns '' if the file cannot be read. A running holder reads its files again at the next check. */
function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

function versionOf(path: string): string | null {
  try {
    const { ino, size, mtimeMs } = statSync(path)
    return `${ino}-${size}-${mtimeMs}`
  } catch {
    return null
  }
}
