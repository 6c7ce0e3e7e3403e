/**
 * Verifies the files of a replica's newest snapshot again and again. Otherwise only a start would
 * read them, when the copy in memory is lost. For a damaged file it has the core take another
 * snapshot, which does not need that file.
 */
import type { SnapshotMeta } from '../consensus/contract.js'
import type { FileError } from '../wal/file-system.js'
import { isPageFile } from '../wal/page-files.js'
import { SNAPSHOT_CORRUPT } from '../wal/snapshot-reader.js'
import type { SnapshotStore } from '../wal/snapshot-store.js'
import { type NamedFile, ownFileOf } from '../wal/snapshot-verifier.js'
import type { SnapshotFiles } from './snapshots/files.js'
import type { Surroundings } from './surroundings.js'

export interface ScrubLimits {
  /** Time between two parts of a file. */
  readonly partMs: number
  /** Minimum time between the beginnings of two passes over all files. */
  readonly passMs: number
}

export const SCRUB_LIMITS: ScrubLimits = { partMs: 500, passMs: 30_000 }

/** So much of the files that a checkpoint has kept is verified after it, without pauses. */
const CHECKPOINT_BYTES = 16 * 1024 * 1024
/** The budget for that, however many checkpoints there are: its growth, and its maximum. */
const BUDGET_BYTES_PER_MS = (4 * 1024 * 1024) / 1_000
const BUDGET_BYTES_MAX = 16 * CHECKPOINT_BYTES

/** So much of the snapshot's files is verified before a node stops. */
const LAST_BYTES = 64 * 1024 * 1024

interface ScrubberSetup extends Surroundings {
  readonly store: SnapshotStore
  readonly snapshots: Pick<SnapshotFiles, 'unreadable' | 'mayHavePages' | 'isBeingWritten'>
  readonly limits?: ScrubLimits | undefined
  /** The core's snapshot: the same object until it has another one. */
  newest(): SnapshotMeta | undefined
  /** Requests a snapshot instead of this one. It is repeated until there is one. */
  replace(damaged: SnapshotMeta): void
}

/** A file in a pass. */
interface Queued {
  readonly file: NamedFile
  /** Offset of its next part. */
  readonly at: number
  /** A second failure in a row counts as damage. */
  hasFailed?: true
}

export class Scrubber {
  /** Bytes verified, complete passes, and files that were found damaged and were replaced. */
  readonly counts = { bytes: 0, passes: 0, damaged: 0, repaired: 0 }
  readonly #setup: ScrubberSetup
  readonly #limits: ScrubLimits
  /** The snapshot that `#files` belong to. */
  #snapshot: SnapshotMeta | undefined
  #files: readonly NamedFile[] = []
  /** What is left of this pass. */
  #queue: Queued[] = []
  #damaged: NamedFile[] = []
  /** When the next part, pass, look at the folder and request to the core are due. */
  readonly #dueAt = { part: 0, pass: 0, list: 0, request: 0 }
  /** Bytes to verify without pauses. */
  #owedBytes = 0
  readonly #budget = { bytes: BUDGET_BYTES_MAX, at: 0 }
  /** Whether LAST_BYTES are owed, once the files are known. */
  #hurries = false
  #isBusy = false
  #stopped = false

  constructor(setup: ScrubberSetup) {
    this.#setup = setup
    this.#limits = setup.limits ?? SCRUB_LIMITS
  }

  /** Number of damaged files that a start would need now. */
  get damagedFiles(): number {
    return this.#damaged.length
  }

  /** Whether it reads without pauses. */
  get isHurrying(): boolean {
    return this.#hurries || this.#owedBytes > 0 || this.#queue[0]?.hasFailed === true
  }

  /** Verifies the next LAST_BYTES without pauses. */
  hurry(): void {
    this.#hurries = this.#setup.newest() !== undefined
  }

  /** Looks at the folder now if a file is not among these names of it. */
  compareWith(names: readonly string[]): void {
    if (this.#files.some(({ name }) => !names.includes(name))) this.#dueAt.list = 0
  }

  /** Does what is due. To be called at each tick, and when a snapshot is on disk. */
  advance(): void {
    if (this.#isBusy || this.#stopped) return
    const snapshot = this.#setup.newest()
    if (snapshot === undefined) return
    // The file is about to be another one than the core knows.
    if (this.#setup.snapshots.isBeingWritten(snapshot.index)) return
    const now = this.#setup.clock.now()
    const dueAt = this.#dueAt
    if (snapshot !== this.#snapshot || now >= dueAt.list) return this.#list(snapshot, now)
    if (this.#damaged.length > 0 && now >= dueAt.request) {
      dueAt.request = now + this.#limits.partMs
      this.#setup.replace(snapshot)
    }
    if (this.#hurries) {
      this.#hurries = false
      this.#owedBytes = Math.min(
        LAST_BYTES,
        this.#files.reduce((sum, file) => sum + file.bytes, 0),
      )
    }
    const isOwed = this.#owedBytes > 0
    if (this.#queue.length === 0 && (isOwed || now >= dueAt.pass)) {
      dueAt.pass = now + this.#limits.passMs
      this.#queue = this.#files.map((file) => ({ file, at: 0 }))
    }
    if (isOwed || now >= dueAt.part || this.#queue[0]?.hasFailed) this.#verifyPart(now)
  }

  stop(): void {
    this.#stopped = true
  }

  /** Finds out which files the snapshot needs, and whether they are there. */
  #list(snapshot: SnapshotMeta, now: number): void {
    const { store, snapshots } = this.#setup
    const own = ownFileOf(snapshot)
    this.#isBusy = true
    this.#dueAt.list = now + this.#limits.passMs
    const listed = (error: FileError | null, pages: readonly NamedFile[] | null): void =>
      store.verifier.names((_unlisted, names) => {
        if (snapshot !== this.#snapshot) this.#follow(snapshot, pages ?? [])
        else if (pages !== null) this.#files = [...pages, own]
        const suspects = this.#files.filter(({ name }) => names?.includes(name) === false)
        for (const file of error === null ? suspects : [own, ...suspects]) this.#suspect(file)
        this.#goOn()
      })
    if (snapshots.mayHavePages) store.verifier.pageFilesOf(snapshot, listed)
    else listed(null, [])
  }

  /** Goes over to a new snapshot, which may still need files of the last one. */
  #follow(snapshot: SnapshotMeta, pages: readonly NamedFile[]): void {
    const isListed = (file: NamedFile): boolean => pages.some(({ name }) => name === file.name)
    // A repair adds no reads, or a disk that damages every file would be kept busy without a pause.
    if (this.#damaged.length === 0) this.#owe(this.#files.filter(isListed))
    this.#snapshot = snapshot
    this.#files = [...pages, ownFileOf(snapshot)]
    if (this.#queue.length > 0) this.#leave(this.#queue.filter(({ file }) => isListed(file)))
    // The same pages at the same index give a file of the same name.
    const remains = (file: NamedFile): boolean =>
      isListed(file) && this.#setup.snapshots.unreadable.has(file.digest)
    for (const { name } of this.#damaged.filter((file) => !remains(file))) {
      this.counts.repaired++
      this.#setup.events.note({ rule: 'recovery', event: 'file-repaired' })
      this.#setup.log.warn({ file: name }, 'a new snapshot has replaced the damaged file')
    }
    // At an unchanged index nothing else deletes the files that it has replaced.
    if (this.#damaged.length > 0 && pages.length > 0) this.#setup.store.pages.sweep(() => {})
    this.#damaged = this.#damaged.filter(remains)
  }

  #owe(kept: readonly NamedFile[]): void {
    const budget = this.#budget
    const now = this.#setup.clock.now()
    const grown = budget.bytes + (now - budget.at) * BUDGET_BYTES_PER_MS
    const available = Math.min(BUDGET_BYTES_MAX, grown)
    const keptBytes = kept.reduce((sum, file) => sum + file.bytes, 0)
    const bytes = Math.min(CHECKPOINT_BYTES, available, Math.max(0, keptBytes - this.#owedBytes))
    this.#owedBytes += bytes
    budget.bytes = available - bytes
    budget.at = now
  }

  /** Has a file read next. */
  #suspect(file: NamedFile): void {
    const others = this.#queue.filter((one) => one.file.name !== file.name)
    this.#queue = [{ file, at: 0, hasFailed: true }, ...others]
  }

  #verifyPart(now: number): void {
    const [next] = this.#queue
    if (next === undefined) return
    const { file, at, hasFailed } = next
    this.#isBusy = true
    this.#dueAt.part = now + this.#limits.partMs
    this.#setup.store.verifier.verifyPart(file, at, (error, bytes) => {
      if (this.#stopped) return
      const rest = this.#queue.slice(1)
      if (bytes !== null) {
        this.counts.bytes += bytes
        this.#owedBytes -= Math.min(this.#owedBytes, bytes)
        this.#leave(at + bytes < file.bytes ? [{ file, at: at + bytes }, ...rest] : rest)
      } else if (hasFailed === true && error !== null) {
        this.#failed(file, error)
        this.#leave(rest)
      }
      // A new snapshot may have deleted the file meanwhile. Then it is not read again.
      else next.hasFailed = true
      this.#goOn()
    })
  }

  #leave(queue: Queued[]): void {
    this.#queue = queue
    if (queue.length === 0) this.counts.passes++
  }

  #failed(file: NamedFile, { code, message }: FileError): void {
    const { snapshots, log } = this.#setup
    this.#owedBytes = 0
    if (code !== SNAPSHOT_CORRUPT)
      return log.warn({ code, file: file.name }, `cannot verify a file: ${message}`)
    if (this.#damaged.some(({ name }) => name === file.name)) return
    this.#damaged.push(file)
    this.counts.damaged++
    if (isPageFile(file.name)) snapshots.unreadable.add(file.digest)
    log.error(
      { code, file: file.name },
      `${message}; writing its data again from memory. Keep this node running until that is done, and check the disk`,
    )
  }

  #goOn(): void {
    this.#isBusy = false
    this.advance()
  }
}
