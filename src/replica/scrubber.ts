/**
 * Periodically verifies the files of a replica's newest snapshot. Otherwise only a restart would
 * read them, when the copy in memory is already lost. If a file is corrupted, the core takes a new
 * snapshot that does not need that file.
 */
import type { SnapshotMeta } from '../consensus/contract.js'
import type { FileError } from '../wal/file-system.js'
import { isPageFile } from '../wal/page-files.js'
import { SNAPSHOT_CORRUPT } from '../wal/snapshot-reader.js'
import type { SnapshotStore } from '../wal/snapshot-store.js'
import { type NamedFile, namedSnapshotFile } from '../wal/snapshot-verifier.js'
import type { SnapshotFiles } from './snapshots/files.js'
import type { Surroundings } from './surroundings.js'

export interface ScrubLimits {
  /** The pause between two reads, each of which verifies one part of a file. */
  readonly partMs: number
  /** Minimum time between the beginnings of two passes over all files. */
  readonly passMs: number
}

export const SCRUB_LIMITS: ScrubLimits = { partMs: 500, passMs: 30_000 }

/** After a checkpoint, this many bytes of the page files it reuses are verified immediately. */
const CHECKPOINT_BYTES = 16 * 1024 * 1024
/** The rate and capacity of a token bucket that limits verification after frequent checkpoints. */
const BUDGET_BYTES_PER_MS = (4 * 1024 * 1024) / 1_000
const BUDGET_BYTES_MAX = 16 * CHECKPOINT_BYTES

/** This many bytes of the snapshot's files are verified at shutdown. */
const LAST_BYTES = 64 * 1024 * 1024

interface ScrubberSetup extends Surroundings {
  readonly store: SnapshotStore
  readonly snapshots: Pick<SnapshotFiles, 'unreadable' | 'mayHavePages' | 'isBeingWritten'>
  readonly limits?: ScrubLimits | undefined
  /** Returns the core's current snapshot. The object changes only when the snapshot does. */
  newest(): SnapshotMeta | undefined
  /** Asks the core to replace a corrupted snapshot. It is called repeatedly until that succeeds. */
  replace(damaged: SnapshotMeta): void
}

interface Queued {
  readonly file: NamedFile
  /** The offset at which verification of the file continues. */
  readonly at: number
  /** Set if the last read failed. A second consecutive failure counts as corruption. */
  hasFailed?: true
}

export class Scrubber {
  /** Bytes verified, complete passes, corrupted files found, and corrupted files replaced. */
  readonly counts = { bytes: 0, passes: 0, damaged: 0, repaired: 0 }
  readonly #setup: ScrubberSetup
  readonly #limits: ScrubLimits
  #snapshot: SnapshotMeta | undefined
  #files: readonly NamedFile[] = []
  #queue: Queued[] = []
  #damaged: NamedFile[] = []
  /** When the next read, pass over all files, directory listing and repair request are due. */
  readonly #dueAt = { part: 0, pass: 0, list: 0, request: 0 }
  /** Bytes still to verify at full speed, without rate limiting. */
  #urgentBytes = 0
  readonly #budget = { bytes: BUDGET_BYTES_MAX, at: 0 }
  /** True from `hurry()` until the snapshot's files are listed and `#urgentBytes` is set. */
  #hurries = false
  #isBusy = false
  #stopped = false

  constructor(setup: ScrubberSetup) {
    this.#setup = setup
    this.#limits = setup.limits ?? SCRUB_LIMITS
  }

  /** Number of corrupted files that a restart would need. */
  get damagedFiles(): number {
    return this.#damaged.length
  }

  /** True while files are verified without rate limiting. */
  get isHurrying(): boolean {
    return this.#hurries || this.#urgentBytes > 0 || this.#queue[0]?.hasFailed === true
  }

  /** Verifies the next LAST_BYTES of the snapshot without rate limiting, before shutdown. */
  hurry(): void {
    this.#hurries = this.#setup.newest() !== undefined
  }

  /** Schedules an immediate check if a snapshot file is missing from the listing `names`. */
  compareWith(names: readonly string[]): void {
    if (this.#files.some(({ name }) => !names.includes(name))) this.#dueAt.list = 0
  }

  /** Runs the work that is due. Call it at each tick, and when a new snapshot is on disk. */
  advance(): void {
    if (this.#isBusy || this.#stopped) return
    const snapshot = this.#setup.newest()
    if (snapshot === undefined) return
    // Skip a snapshot that is being rewritten, since its file would not match the core's metadata.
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
      this.#urgentBytes = Math.min(
        LAST_BYTES,
        this.#files.reduce((sum, file) => sum + file.bytes, 0),
      )
    }
    const isOwed = this.#urgentBytes > 0
    if (this.#queue.length === 0 && (isOwed || now >= dueAt.pass)) {
      dueAt.pass = now + this.#limits.passMs
      this.#queue = this.#files.map((file) => ({ file, at: 0 }))
    }
    if (isOwed || now >= dueAt.part || this.#queue[0]?.hasFailed) this.#verifyPart(now)
  }

  stop(): void {
    this.#stopped = true
  }

  /** Lists the files that the snapshot needs, and checks that they exist. */
  #list(snapshot: SnapshotMeta, now: number): void {
    const { store, snapshots } = this.#setup
    const own = namedSnapshotFile(snapshot)
    this.#isBusy = true
    this.#dueAt.list = now + this.#limits.passMs
    const listed = (error: FileError | null, pages: readonly NamedFile[] | null): void =>
      store.verifier.names((_unlisted, names) => {
        if (snapshot !== this.#snapshot) this.#follow(snapshot, pages ?? [])
        else if (pages !== null) this.#files = [...pages, own]
        const suspects = this.#files.filter(({ name }) => names?.includes(name) === false)
        for (const file of error === null ? suspects : [own, ...suspects]) this.#suspect(file)
        this.#continue()
      })
    if (snapshots.mayHavePages) store.verifier.pageFilesOf(snapshot, listed)
    else listed(null, [])
  }

  /** Switches to a new snapshot, which may reuse files of the previous one. */
  #follow(snapshot: SnapshotMeta, pages: readonly NamedFile[]): void {
    const isListed = (file: NamedFile): boolean => pages.some(({ name }) => name === file.name)
    // Verify the reused files at once, except after a repair. Otherwise a disk that corrupts every
    // file would never be idle.
    if (this.#damaged.length === 0) this.#addUrgentBytes(this.#files.filter(isListed))
    this.#snapshot = snapshot
    this.#files = [...pages, namedSnapshotFile(snapshot)]
    if (this.#queue.length > 0) this.#leave(this.#queue.filter(({ file }) => isListed(file)))
    // A listed file counts as repaired unless it is still marked unreadable, because rewriting the
    // same pages at the same index gives a file of the same name.
    const remains = (file: NamedFile): boolean =>
      isListed(file) && this.#setup.snapshots.unreadable.has(file.digest)
    for (const { name } of this.#damaged.filter((file) => !remains(file))) {
      this.counts.repaired++
      this.#setup.events.note({ rule: 'recovery', event: 'file-repaired' })
      this.#setup.log.warn({ file: name }, 'a new snapshot has replaced the damaged file')
    }
    // Delete the replaced page files. Nothing else does if the snapshot's index is unchanged.
    if (this.#damaged.length > 0 && pages.length > 0) this.#setup.store.pages.sweep(() => {})
    this.#damaged = this.#damaged.filter(remains)
  }

  #addUrgentBytes(kept: readonly NamedFile[]): void {
    const budget = this.#budget
    const now = this.#setup.clock.now()
    const grown = budget.bytes + (now - budget.at) * BUDGET_BYTES_PER_MS
    const available = Math.min(BUDGET_BYTES_MAX, grown)
    const keptBytes = kept.reduce((sum, file) => sum + file.bytes, 0)
    const bytes = Math.min(CHECKPOINT_BYTES, available, Math.max(0, keptBytes - this.#urgentBytes))
    this.#urgentBytes += bytes
    budget.bytes = available - bytes
    budget.at = now
  }

  /** Moves a file to the front of the queue, as if its first read had failed. */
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
        this.#urgentBytes -= Math.min(this.#urgentBytes, bytes)
        this.#leave(at + bytes < file.bytes ? [{ file, at: at + bytes }, ...rest] : rest)
      } else if (hasFailed === true && error !== null) {
        this.#failed(file, error)
        this.#leave(rest)
      }
      // Read the file once more, unless a new snapshot makes it obsolete first.
      else next.hasFailed = true
      this.#continue()
    })
  }

  #leave(queue: Queued[]): void {
    this.#queue = queue
    if (queue.length === 0) this.counts.passes++
  }

  #failed(file: NamedFile, { code, message }: FileError): void {
    const { snapshots, log } = this.#setup
    this.#urgentBytes = 0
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

  #continue(): void {
    this.#isBusy = false
    this.advance()
  }
}
