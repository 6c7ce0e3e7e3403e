/**
 * Stops a node whose defined machine does not reproduce the state that it had before its restart.
 * Otherwise a changed or nondeterministic command would silently rewrite acknowledged history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { crc32c } from '../../base/crc32c.js'
import { messageOf } from '../../base/error-code.js'
import { SILENT } from '../../base/log.js'
import type { Entry } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import type { DefinedParts } from '../../machine/defined.js'
import { dataRefused } from '../../replica/errors.js'
import { clusterOf, type DataDirIdentity } from '../directory/data-dir.js'
import { REPLAY_FILE } from '../directory/files.js'
import { readIfExists } from '../host/small-file.js'
import type { Node } from '../node.js'

const FORMAT = 1
const SAVE_INTERVAL_MS = 1_000
const POLL_INTERVAL_MS = 10

/** The hash of the state after an entry. The term and time distinguish entries of one index. */
export interface StateRecord {
  readonly index: Index
  readonly term: number
  readonly time: number
  readonly hash: string
}

export class ReplayCheck {
  readonly #node: Node
  readonly #machine: DefinedParts
  readonly #file: string
  /** Names the history, because an older directory may have kept the file of a replaced log. */
  readonly #owner: string
  /** The record of the previous run, until the replay has reached it. */
  #expected: StateRecord | null
  #unsaved: StateRecord | null = null
  /** The hash after the last entry that was checked or recorded. */
  #hash: string | null = null
  /** False if only empty entries without an effect are unsaved. Those are saved at the close. */
  #isSaveDue = false
  #saving: Promise<void> | null = null
  #saveAt = 0
  #hasSaveFailed = false
  readonly #heldSnapshots: (() => void)[] = []

  /** Throws NodeError if the file exists, but cannot be read. */
  constructor(node: Node, machine: DefinedParts) {
    const { dataDir, life } = node
    this.#node = node
    this.#machine = machine
    this.#file = dataDir.file(REPLAY_FILE)
    this.#owner = ownerOf(dataDir.identity)
    this.#expected = decode(this.#owner, readIfExists(this.#file, dataDir.disk) ?? '')
    machine.replayedThrough = this.#expected?.index ?? 0
    life.atEnd('files', async () => {
      await this.#saving
      await this.#save()
    })
  }

  /** Returns why the state is not verified yet, or null. */
  get pending(): string | null {
    const index = this.#expected?.index ?? 0
    if (this.#node.replica.machine.appliedIndex >= index) return null
    return `catching up: the replay has not reached index ${index}, where the state is verified`
  }

  /** Whether the replay has passed the check, or there was nothing to check. */
  get isVerified(): boolean {
    return this.#expected === null
  }

  /** Resolves once nothing is pending, the node has stopped, or the timeout has passed. */
  async settled(timeoutMs: number): Promise<void> {
    const { life } = this.#node
    const end = life.clock.now() + timeoutMs
    while (this.pending !== null && !life.hasEnded && life.clock.now() < end)
      await sleep(POLL_INTERVAL_MS)
  }

  /**
   * Keeps a snapshot out of the log until the state is verified. Otherwise:
   * 1. Changed code replays up to index 90, and takes a snapshot that is due there.
   * 2. The check fails at index 100, and the deploy is rolled back.
   * 3. The old code starts from the wrong state of that snapshot.
   */
  holdSnapshot(release: () => void): boolean {
    if (this.pending === null) return false
    this.#heldSnapshots.push(release)
    return true
  }

  applied({ index, term = 0, time, requests }: Entry): void {
    const { replica, life } = this.#node
    const expected = this.#expected
    if (life.hasEnded || index !== replica.machine.appliedIndex) return
    if (expected !== null && index < expected.index) return
    const hash = this.#machine.hash()
    const isSameEntry =
      expected?.index === index && expected.term === term && expected.time === time
    if (isSameEntry && expected.hash !== hash && !this.#acceptOrStop(index)) return
    this.#expected = null
    this.#unsaved = isSameEntry && expected.hash === hash ? null : { index, term, time, hash }
    this.#isSaveDue =
      this.#unsaved !== null && (this.#isSaveDue || requests.length > 0 || hash !== this.#hash)
    this.#hash = hash
  }

  tick(now: number): void {
    if (this.#isBeyondLog()) {
      this.#expected = null
      this.#machine.replayedThrough = 0
    }
    if (this.#heldSnapshots.length > 0 && this.pending === null)
      for (const release of this.#heldSnapshots.splice(0)) release()
    if (!this.#isSaveDue || this.#saving !== null || now < this.#saveAt) return
    this.#saveAt = now + SAVE_INTERVAL_MS
    this.#saving = this.#save().finally(() => {
      this.#saving = null
    })
  }

  /**
   * Whether the cluster's log ends before the record, as after an operator has accepted the loss of
   * its end. An idle cluster would never reach that index.
   */
  #isBeyondLog(): boolean {
    const { replica, status } = this.#node
    if (this.#expected === null || replica.core === undefined) return false
    return replica.core.lastIndex < this.#expected.index && status.behind() === null
  }

  /** Handles a mismatch. Returns whether the node continues. */
  #acceptOrStop(index: Index): boolean {
    const { config, life, log } = this.#node
    const what = `replaying the log up to index ${index} gives a different state than before the restart`
    if (config.acceptsReplayedState !== true) {
      life.fail(
        dataRefused(
          `${what}: a command, its schema or advance has changed, or is not deterministic. Nothing is lost. ` +
            '`quorate machine replay --against` finds the command. ' +
            'Keep the old behaviour while context.version is below a new version, or set acceptReplayedState to accept the new state (docs/library/define-machine.md#the-replay-check)',
        ),
      )
      return false
    }
    const warning = `${what}. The node continues with the new state, because acceptReplayedState is set`
    if (log === SILENT) process.emitWarning(warning, 'QuorateWarning')
    else log.warn({ index }, warning)
    return true
  }

  /** Never rejects: a node with a full disk continues, and the older record stays valid. */
  async #save(): Promise<void> {
    const { dataDir, log } = this.#node
    const record = this.#unsaved
    if (record === null) return
    try {
      await dataDir.disk.replace(this.#file, encode(this.#owner, record))
      if (this.#unsaved === record) [this.#unsaved, this.#isSaveDue] = [null, false]
      this.#hasSaveFailed = false
    } catch (error) {
      if (!this.#hasSaveFailed) log.warn({ why: messageOf(error) }, `cannot write ${REPLAY_FILE}`)
      this.#hasSaveFailed = true
    }
  }
}

function ownerOf(identity: DataDirIdentity): string {
  return `${FORMAT} ${clusterOf(identity)} ${identity.uid}`
}

/** Parses the record of a data directory. Returns null if it is missing or invalid. */
export function recordedState(identity: DataDirIdentity, text: string): StateRecord | null {
  return decode(ownerOf(identity), text)
}

function encode(owner: string, { index, term, time, hash }: StateRecord): string {
  const line = `${owner} ${index} ${term} ${time} ${hash}`
  return `${line} ${crc32c(Buffer.from(line))}\n`
}

/** Returns null for a record that is corrupted, or has another format or owner. */
function decode(owner: string, text: string): StateRecord | null {
  const [index, term, time, hash = ''] = text.slice(owner.length + 1).split(' ')
  const record = { index: Number(index), term: Number(term), time: Number(time), hash }
  return encode(owner, record) === text ? record : null
}
