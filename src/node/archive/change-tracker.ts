/**
 * Tracks whether the state has changed since the last backup, for an archive that holds only full
 * backups. Many log entries change nothing, such as ordered reads, so it compares state hashes.
 */
import type { Node } from '../node.js'
import type { ObjectStore } from './objects.js'
import { listArchive } from './survey.js'
import { UploadInterruptedError } from './upload.js'
import { type ArchiveWriter, type WriterContext, wholeStateHash } from './writer.js'

/** A custom state machine's hash may be slow, so pause for this multiple of its duration. */
const PAUSE_PER_HASH = 100
/** The longest such pause, as a share of the backup interval. */
const PAUSE_SHARE_MAX = 0.1

export class ChangeTracker {
  /** True if a comparison has found a change. None is repeated until the next backup. */
  hasChanges = false
  /** The archive has the state as of this log index. -1 until that is known for any index. */
  #archivedIndex = -1
  /** When an entry after `#archivedIndex` was first seen (monotonic ms). */
  #since: number | null = null
  /** The backup in flight, and when an entry after it was first seen. */
  #saving: { readonly index: number; since: number | null } | null = null
  #compareAt = 0
  readonly #node: Node
  readonly #objects: ObjectStore
  readonly #pauseMsMax: number
  readonly #writer: ArchiveWriter

  constructor({ node, objects, backupIntervalMs }: WriterContext, writer: ArchiveWriter) {
    this.#node = node
    this.#objects = objects
    this.#pauseMsMax = PAUSE_SHARE_MAX * backupIntervalMs
    this.#writer = writer
  }

  /** True if the archive may lack a change that an entry up to `index` has made. */
  lacks(index: number): boolean {
    return index > this.#archivedIndex
  }

  /** Returns when the oldest unarchived change was applied, or null. Call this at each tick. */
  observe(now: number): number | null {
    const index = this.#node.replica.appliedIndex()
    if (this.lacks(index)) this.#since ??= now
    if (this.#saving !== null && index > this.#saving.index) this.#saving.since ??= now
    return this.#since
  }

  isComparisonDue(now: number): boolean {
    return this.#since !== null && !this.hasChanges && now >= this.#compareAt
  }

  /** Compares the state with the newest backup. Requires the writer's `mayRead`. */
  compare(): void {
    const { replica, life } = this.#node
    const { head } = this.#writer
    const now = life.clock.now()
    this.hasChanges = wholeStateHash(this.#node) !== head?.hash
    const hashMs = life.clock.now() - now
    this.#compareAt = now + Math.min(this.#pauseMsMax, PAUSE_PER_HASH * hashMs)
    if (!this.hasChanges) this.#archived(replica.appliedIndex(), null)
    // The first change may precede this leader's term. It only knows that it followed the backup.
    else if (this.#archivedIndex < 0 && head !== null)
      this.#since = now - Math.max(0, life.clock.wall() - head.time)
  }

  /** Saves a full backup, unless the archive has the current state. Requires `mayRead`. */
  async save(): Promise<void> {
    const saving = { index: this.#node.replica.appliedIndex(), since: null }
    this.#saving = saving
    await this.#writer.saveFullBackup()
    this.#archived(saving.index, saving.since)
  }

  /**
   * True if the writer has lost its leadership, and no successor is known. A Raft member must still
   * be in the writer's term: a later leader's entries on this writer's branch would fork the
   * archive. With PBFT, each backup has its own branch.
   */
  get isWithoutSuccessor(): boolean {
    const { replica, protocol } = this.#node
    if (!this.#writer.hasBegun) return false
    if (protocol.electsLeader) return replica.leader === null && replica.term === this.#writer.term
    return replica.leader === null
  }

  /**
   * Saves the last backup of a leader that has lost its quorum, as it does if the other members are
   * stopped first. Saves none if the archive shows that they have continued without this member.
   */
  async saveWithoutQuorum(): Promise<void> {
    const { replica } = this.#node
    const found = await listArchive(this.#objects, [])
    if (!this.isWithoutSuccessor || !replica.machine.isBetweenEntries)
      throw new UploadInterruptedError()
    if (found.lineages.length === 0 || this.#writer.ancestry.lineageIn(found) !== undefined)
      return this.save()
    this.#archived(replica.appliedIndex(), null)
  }

  #archived(index: number, nextSince: number | null): void {
    this.#archivedIndex = index
    this.#since = nextSince
    this.#saving = null
    this.hasChanges = false
  }
}
