/**
 * A simulated node's disk: an in-memory file system that tracks what was synced. A killed process
 * loses unwritten data. A power loss also loses, tears and reorders unsynced writes.
 */
import { nextInt, pick, type RandomState, shuffled } from '../../base/random.js'
import { decodeCommitMark, type RecoveredCommitMark } from '../../consensus/commit-mark.js'
import { NodeError } from '../../replica/errors.js'
import {
  COMMIT_FILE,
  openStorage,
  SNAPSHOT_FOLDER,
  type Storage,
  type StorageSetup,
} from '../../replica/storage.js'
import type { Consensus, Surroundings } from '../../replica/surroundings.js'
import { type DiskImage, MemoryFileSystem, type Operation } from '../../wal/memory-file-system.js'
import { isPageFile } from '../../wal/page-files.js'
import type { Identity } from '../../wal/segment-header.js'
import { segmentNumber } from '../../wal/segments.js'
import { type SnapshotFile, snapshotIndex } from '../../wal/snapshot-file.js'
import type { FaultAtlas } from '../atlas.js'
import { check } from '../checkers/violation.js'
import type { FaultKind } from '../faults.js'
import type { World } from '../world.js'
import { type Corruption, corrupt, flipBits } from './corruption.js'
import { FakeHasher } from './fake-hasher.js'
import { DiskFaults } from './medium-faults.js'
import { corruptibleRecords, type DurableSegment, durableRecords } from './records.js'
import { corruptFile, type FileIntegrity, verifySnapshotFiles } from './snapshot-rot.js'

export type CrashKind = 'process' | 'power'

export interface DiskCopy {
  readonly files: DiskImage
  /** How often the node has started. A real node also keeps this count on its disk. */
  readonly starts: number
}

export interface DiskOptions {
  readonly nodeId: string
  readonly syncMs: () => number
  /** Mean extra latency of file system calls other than syncs (ms). */
  readonly callMs?: () => number
  readonly segmentBytes: number
  /** Time between two pieces of a snapshot that is written or read back. */
  readonly pieceMs?: number | undefined
  /** Whether the next piece of a snapshot hits a full disk. */
  readonly isSnapshotRefused?: () => boolean
  /** Called when a file system call fails because of an injected fault. */
  readonly onInjected: (kind: FaultKind) => void
  /** Runs a callback when the process is not suspended. */
  readonly awake: (task: () => void) => void
}

const DIRECTORY = 'data'
const MARK_PATH = `${DIRECTORY}/${COMMIT_FILE}`
const SNAPSHOT_PATH = `${DIRECTORY}/${SNAPSHOT_FOLDER}`
/** Base latency of a file system call. Only syncs go beyond the page cache and take longer. */
const CALL_MS = 0.02

export class SimDisk {
  readonly #world: World
  readonly #options: DiskOptions
  readonly faults: DiskFaults
  lostSnapshots = 0
  readonly #fs: MemoryFileSystem
  readonly #identity: Identity
  /** The last batch known to be durable, across restarts. */
  #durableBatch = 0
  /** For each batch, the last durable batch at the time it was written. */
  readonly #syncedAtWrite = new Map<number, number>()
  #starts = 0
  #damaged = false
  #hasLostEnd = false
  /** False after a crash, so that the dead process's remaining file system calls have no effect. */
  #isInUse = false

  constructor(world: World, options: DiskOptions) {
    this.#world = world
    this.#options = options
    const { nodeId } = options
    this.#identity = { clusterId: 'sim', nodeId, uid: `uid-${nodeId}` }
    this.faults = new DiskFaults(() => world.now, options.onInjected)
    // Whether the disk was full before the current write. A short write uses up the remaining
    // space, and only the next write fails.
    let full = false
    this.#fs = new MemoryFileSystem({
      writes: (_path, length) => {
        full = this.faults.full
        return this.#isInUse ? this.faults.takes(length) : 0
      },
      fail: (operation) => {
        const isFull = operation === 'write' ? full : this.faults.full
        return this.#isInUse ? this.faults.codeOf(operation, isFull) : null
      },
      failedSyncLoses: true,
      soon: (operation, _path, task) => {
        if (!this.#isInUse) return
        world.after(this.#latency(operation), () => options.awake(task))
        this.faults.called(operation)
      },
    })
  }

  /** Opens the replica's files for a new start. `events.failed` is called if that fails. */
  open<M extends { readonly type: string }, R>(
    consensus: Consensus<M, R>,
    around: Surroundings,
    isAlone: boolean,
    done: (storage: Storage<R>) => void,
  ): void {
    const { segmentBytes, pieceMs, isSnapshotRefused } = this.#options
    this.#isInUse = true
    const setup: StorageSetup = {
      ...{ disk: this.#fs, directory: DIRECTORY, identity: this.#identity, segmentBytes, isAlone },
      start: ++this.#starts,
      newHasher: () => new FakeHasher(),
      // Every second start detects corrupt pages only when it reads them, as with a large store.
      verifiedBytesMax: this.#starts % 2 === 0 ? 0 : undefined,
      mayTake: (_, answer) => answer(isSnapshotRefused?.() !== true),
    }
    const { clock } = around
    const slow =
      pieceMs === undefined ? {} : { soon: (task: () => void) => clock.after(pieceMs, task) }
    openStorage(setup, consensus, { ...around, clock: { ...clock, ...slow } }, (storage) => {
      if (storage instanceof NodeError) return around.events.failed(storage)
      this.#checkOpened(storage)
      // Keep the commit mark if the log has lost its tail. It is the only evidence of the loss, and
      // a power loss while it is rewritten would destroy it.
      if (!this.#hasLostEnd) this.#beginMark(storage)
      done(this.#followed(storage))
    })
  }

  /**
   * Rewrites the commit mark for this start, and checks that the next start would find the same
   * mark, unless the process died during the write.
   */
  #beginMark({ commitFile }: Storage<unknown>): void {
    commitFile.begin()
    const { found } = commitFile
    if (found === null || !this.#isInUse) return
    const next = this.#markIn(this.#fs.content(MARK_PATH))
    const [before, after] = [JSON.stringify(found), JSON.stringify(next)]
    check(
      before === after,
      'commit-mark',
      () => `${this.#options.nodeId} found the mark ${before}; its next start would find ${after}`,
    )
  }

  #checkOpened({ wal, damage }: Storage<unknown>): void {
    const { nodeId } = this.#options
    check(
      wal.lastBatch >= this.#durableBatch,
      'durable-batch',
      () => `${nodeId}: batch ${this.#durableBatch} was synced, recovery ends at ${wal.lastBatch}`,
    )
    this.#durableBatch = wal.lastBatch
    // After a power loss alone there is an unfinished write at the end, and nothing to repair.
    check(
      this.#damaged || damage?.stretches.some(({ outcome }) => outcome === 'lost') !== true,
      'recovery',
      () => `${nodeId}: a stretch of the log is taken for damaged, and nobody has damaged it`,
    )
  }

  /** Returns the storage with a log that records which batches are on disk. */
  #followed<R>({ wal, ...rest }: Storage<R>): Storage<R> {
    return {
      ...rest,
      wal: {
        get lastBatch() {
          return wal.lastBatch
        },
        counters: wal.counters,
        get isRemoving() {
          return wal.isRemoving
        },
        append: (batch, payload, about) => {
          // The batch's record will confirm all batches that are synced by now.
          this.#syncedAtWrite.set(batch, this.#durableBatch)
          wal.append(batch, payload, about)
        },
        sync: (done) =>
          wal.sync((batch) => {
            this.#durableBatch = Math.max(this.#durableBatch, batch)
            done(batch)
          }),
        release: (through) => wal.release(through),
        written: () => wal.written(),
        keepAll: () => wal.keepAll(),
        mark: (done) => wal.mark(done),
        close: (done) => wal.close(done),
      },
    }
  }

  /** The commit index that would certainly survive a power loss now. */
  get durableCommitIndex(): number {
    const mark = this.#markIn(this.#fs.durableContent(MARK_PATH))
    return mark?.isOfLastStart === true ? mark.index : 0
  }

  #markIn(bytes: Uint8Array | null): RecoveredCommitMark | null {
    return bytes === null ? null : decodeCommitMark(bytes, this.#starts)
  }

  /** Whether the log lacks an entry that the commit mark names. */
  get hasLostEnd(): boolean {
    return this.#hasLostEnd
  }

  /**
   * Truncates the log so that it loses the entry in the commit mark. Returns a description, or null
   * if the last segment begins after that entry.
   */
  loseLogEnd(random: RandomState): string | null {
    const mark = this.#markIn(this.#fs.content(MARK_PATH))
    const files = this.#fs.paths().map((path) => snapshotIndex(nameOf(path)) ?? 0)
    if (mark === null || mark.index === 0) return null
    if (files.some((index) => index >= mark.index)) return null
    const records = durableRecords(this.#segments(), this.#identity)
    const without = records.findIndex(({ lastIndex }) => lastIndex >= mark.index)
    const last = records.at(-1)?.segment
    const ends = records.slice(0, without + 1).filter(({ segment }) => segment === last)
    if (ends.length === 0) return null
    const { path, at } = pick(random, ends)
    this.#fs.alter(path, at, (bytes) => bytes.fill(0))
    this.#durableBatch = 0
    this.#hasLostEnd = true
    return `${path} has lost everything from ${at} on, and entry ${mark.index} with it`
  }

  /** Returns a description, or null if nothing may be corrupted. */
  corrupt(how: Corruption, atlas: FaultAtlas, random: RandomState): string | null {
    if (this.#hasLostEnd) return null
    const records = durableRecords(this.#segments(), this.#identity)
    const { nodeId } = this.#options
    const allowed = corruptibleRecords(records, this.#durableBatch, this.#syncedAtWrite).filter(
      (one) =>
        one.uncertain ? atlas.mayLoseAll(nodeId) : atlas.mayLose(nodeId, one.from, one.through),
    )
    if (allowed.length === 0) return null
    this.#damaged = true
    return corrupt(how, { fs: this.#fs, allowed, records }, random)
  }

  /**
   * Corrupts a complete snapshot that the log references. Returns null if there is none or it must
   * not be lost.
   */
  corruptSnapshot(atlas: FaultAtlas, random: RandomState): string | null {
    if (this.#hasLostEnd || !atlas.mayLoseAll(this.#options.nodeId)) return null
    const paths = this.#fs
      .paths()
      .filter((path) => snapshotIndex(nameOf(path)) !== null || isPageFile(nameOf(path)))
    if (paths.length === 0) return null
    return corruptFile(this.#fs, pick(random, paths), random)
  }

  filesOf(snapshot: SnapshotFile | undefined): FileIntegrity[] {
    return snapshot === undefined ? [] : verifySnapshotFiles(this.#fs, SNAPSHOT_PATH, snapshot)
  }

  /** Corrupts one or more files that a snapshot needs. Returns a description of each. */
  rotFilesOf(snapshot: SnapshotFile | undefined, random: RandomState): string[] {
    const some = shuffled(random, this.filesOf(snapshot)).slice(0, pick(random, [1, 1, 2, 8]))
    return some.flatMap(({ path }) => corruptFile(this.#fs, path, random) ?? [])
  }

  /** Corrupts a random log record, perhaps the last. Returns null if the log has none. */
  rotLog(random: RandomState): { readonly path: string; remains(): boolean } | null {
    const fs = this.#fs
    const all = durableRecords(this.#segments(), this.#identity)
    // Skip seal records: recovery does not need them, so corrupting one tests nothing.
    const records = all.filter(({ kind }) => kind !== 'seal')
    if (records.length === 0) return null
    const record = pick(random, records)
    const { path } = record
    if (pick(random, ['bits', 'bits', 'sector']) === 'bits') {
      flipBits(fs, record, random)
      // A deleted file reappears after a power loss unless its directory was synced.
      return { path, remains: () => fs.durableContent(path) !== null }
    }
    fs.spoil(path, record.at, 1)
    // The next record may be written to the same sector, which repairs it.
    const isMended = () => fs.content(path) !== null && !fs.isSpoiled(path)
    return { path, remains: () => !isMended() && fs.durableContent(path) !== null }
  }

  /**
   * Makes some sectors of a segment unreadable until they are rewritten or the disk is repaired.
   */
  spoilSectors(random: RandomState): string | null {
    const segments = this.#segments()
    if (segments.length === 0) return null
    const { path, bytes } = pick(random, segments)
    const at = nextInt(random, 0, Math.max(0, bytes.length - 1))
    return this.#fs.spoil(path, at, 1) ? `${path} cannot be read at ${at}` : null
  }

  repair(): void {
    this.#fs.mend()
  }

  /** Copies what is synced now, for a backup. */
  image(): DiskCopy {
    return { files: this.#fs.snapshotImage(), starts: this.#starts }
  }

  /** Replaces the contents by a backup, and stops requiring the batches that were synced since. */
  restoreImage({ files, starts }: DiskCopy): void {
    this.#fs.restoreImage(files)
    this.#starts = starts
    this.#durableBatch = 0
    this.#hasLostEnd = false
  }

  wipe(): void {
    this.#fs.wipe()
    this.#durableBatch = 0
  }

  #segments(): DurableSegment[] {
    return this.#fs
      .paths()
      .flatMap((path) => {
        const number = segmentNumber(nameOf(path))
        const bytes = number === null ? null : this.#fs.durableContent(path)
        return number === null || bytes === null ? [] : [{ path, number, bytes }]
      })
      .sort((a, b) => a.number - b.number)
  }

  crash(how: CrashKind): void {
    this.#isInUse = false
    if (how === 'power') this.#fs.crash(this.#world.random)
    else this.#fs.kill()
  }

  #latency(operation: Operation): number {
    const { syncMs, callMs } = this.#options
    const synchronous = operation === 'datasync' || operation === 'syncDirectory'
    const meanMs = synchronous ? syncMs() : (callMs?.() ?? 0)
    const ms = CALL_MS + (meanMs > 0 ? this.#world.exponential(meanMs) : 0)
    return Math.max(ms, this.faults.stallMs())
  }
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}
