/**
 * Writes the file `lock`, and uses it to detect a second holder where the kernel's locks do not cross a
 * mount, as between a container and its host. This is best effort, because a mount may cache files.
 *
 * A holder rewrites the file if it is deleted. So a newcomer that finds the file of another mount or machine
 * renames it, and waits. If the file stays away, the directory is a copy, or its holder is dead or frozen.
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
  type OwnOffer,
  parseHolder,
} from '../../client/holder.js'
import { dataRefused, type NodeError } from '../../replica/errors.js'
import { ifExists, renameSync, unlinkIfExists } from '../host/file-names.js'
import { readIfExists } from '../host/small-file.js'
import { PROBED_FILE, TAKEOVER_FILE } from './files.js'

/** A holder checks its file this often. So do the embedded nodes of 0.5.0 and 0.6.0. */
export const REFRESH_INTERVAL_MS = 500
const PROBE_TIMEOUT_MS = 4 * REFRESH_INTERVAL_MS
const PROBE_INTERVAL_MS = 50

export class HolderFile {
  readonly #dataDir: string
  readonly #path: string
  readonly #takeoverPath: string
  readonly #claim: Claim
  #offer: OwnOffer | undefined
  /** The content of TAKEOVER_FILE when this process acquired the directory. */
  #lastTakeover = ''
  /** The metadata of the file when it last had this claim. Comparing it saves a read. */
  #verifiedVersion: string | null = null
  #isTakenOver = false

  constructor(dataDir: string, offer: OwnOffer | undefined) {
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

  /** The caller holds the kernel's lock. Throws NodeError if another holder is alive, or the system's error. */
  async acquire(): Promise<void> {
    // A newcomer can be killed during its probe. The next one must still learn of the holder.
    const probedPath = join(this.#dataDir, PROBED_FILE)
    const current = parseHolder(readIfExists(this.#path) ?? '')
    const previous = current ?? parseHolder(readIfExists(probedPath) ?? '')
    const needsProbe = previous !== null && this.#mayBeAlive(previous)
    if (needsProbe && current !== null) ifExists(() => renameSync(this.#path, probedPath))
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
    // Without this record, a frozen holder could miss the takeover:
    // 1. A is frozen. B takes over, writes to the log, and removes `lock` when it exits.
    // 2. A resumes, takes the missing file for a probe, and overwrites B's entries.
    if (needsProbe) writeFileSync(this.#takeoverPath, this.#claim.token, { mode: 0o600 })
    this.#lastTakeover = readIfExists(this.#takeoverPath) ?? ''
    if (existsSync(probedPath)) unlinkIfExists(probedPath)
  }

  /** Whether another process has acquired the directory since. It usually costs one `stat`. */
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

  /** Creates a new file, as others may be able to read an old one. Throws the system's error. */
  publish(offer: OwnOffer): void {
    this.#offer = offer
    if (this.isTakenOver()) return
    unlinkIfExists(this.#path)
    this.#create()
  }

  /** Responds to a probe. People also delete the file when they take it for a stale lock. */
  refresh(): void {
    try {
      if (!this.isTakenOver() && !existsSync(this.#path)) this.#create()
    } catch {
      // The next refresh retries, or finds the file of a newcomer.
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

  /** On the same mount of the same machine, the kernel's lock proves that the holder has exited. */
  #mayBeAlive({ host, claim, offer }: HolderRecord): boolean {
    const { directory, bootId } = this.#claim
    // Before 0.7.0, only a holder with an offer responds to a probe.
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
