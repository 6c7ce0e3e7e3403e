import { assert, present } from '../../base/assert.js'
import type { ArchiveConfig } from '../config.js'
import type { Node } from '../node.js'
import { confirmQuorum } from '../requests/health.js'
import { BranchTracker, shortDigest } from './ancestry.js'
import { type ChangeBatch, type Journal, type RecordedRaise, storeHashAt } from './journal.js'
import {
  type Branch,
  backupName,
  branchName,
  FIRST_BRANCH_PREFIX,
  pieceName,
  type RestorePoint,
} from './names.js'
import type { ListedObject, ObjectStore } from './objects.js'
import { HistoryCompactedError, writePiece } from './piece.js'
import { ArchivePoller } from './poller.js'
import { chainFrom, lastPointOf } from './replay.js'
import { prune } from './retention.js'
import type { ArchiveListing } from './survey.js'
import {
  backupChunks,
  type CapturedState,
  capturedStore,
  captureState,
  timeSliced,
  UploadInterruptedError,
} from './upload.js'

/** When catching up, limit each incremental upload to about 10 s of steady writes. */
const PIECE_BATCHES_MAX = 100
/**
 * The estimated cost, in bytes, of one request for an incremental upload during a restore. A full
 * backup is taken early if replaying the uploads since the last backup would cost more than it.
 */
const PIECE_BYTES = 4 * 1024
const EARLY_BYTES_MIN = 16 * 1024 * 1024
const EARLY_MS_MIN = 600_000
/**
 * How many times a new PBFT primary that lags behind the archive lists it again before starting a
 * new history. With backoff, that takes a few seconds.
 */
const PBFT_SURVEYS_MAX = 5

export interface WriterContext {
  readonly node: Node
  readonly settings: ArchiveConfig
  readonly backupIntervalMs: number
  readonly objects: ObjectStore
  /** Null if the archive holds only full backups. */
  readonly journal: Journal | null
  /** Called after each successful upload. */
  progressed(): void
  backedUp(): void
  /** Called when the changes after this restore point can no longer be archived, leaving a gap. */
  skipped(after: RestorePoint): void
  /** Called when a new backup is needed: an operator requested it, or objects were deleted. */
  renews(reason: 'Asked' | 'Deleted'): void
}

interface Piece {
  readonly point: RestorePoint
  readonly batches: readonly ChangeBatch[]
}

/** The hash of a restore point in an archive with only full backups. See `hasChanges` for the raise. */
export function wholeStateHash({ replica }: Node): string {
  return shortDigest(replica.kv?.hashIgnoringRaise() ?? replica.machine.hash(), 16)
}

export class ArchiveWriter {
  readonly term: number
  /** The newest restore point in this store's archived history, or null if there is none yet. */
  head: RestorePoint | null = null
  lastBackup: (RestorePoint & ListedObject) | null = null
  readonly ancestry: BranchTracker
  hasBegun = false
  /** True if incremental uploads can resume from `head`. */
  #canAppend = false
  #surveys = 0
  /** True if this writer has saved a full backup since it last listed the archive. */
  #hasUnsurveyedBackup = false
  /** The applied index when this writer last read the store. */
  #index = 0
  #isAnnounced = false
  /** The last upload's sequence number. None is reused, as a failed upload may still arrive. */
  #sequence = 0
  /** The incremental upload in progress. It is retried unchanged until it succeeds. */
  #piece: Piece | null = null
  #bytesSinceBackup = 0
  readonly #context: WriterContext
  readonly #poller: ArchivePoller

  constructor(context: WriterContext) {
    this.#context = context
    this.ancestry = new BranchTracker(context)
    this.#poller = new ArchivePoller(context.objects)
    this.term = context.node.replica.term
  }

  get leads(): boolean {
    const { replica } = this.#context.node
    return replica.leads && replica.term === this.term
  }

  /** True if the store is readable: it is neither applying a log entry nor being recovered. */
  get mayRead(): boolean {
    const { replica } = this.#context.node
    return this.leads && replica.machine.isBetweenEntries && replica.appliedIndex() >= this.#index
  }

  /** True if a full backup must be saved before any incremental upload. */
  get needsBackup(): boolean {
    return !this.#canAppend || this.lastBackup === null
  }

  /** This leader's branch of the archive, or null until an upload to it has succeeded. */
  get writtenBranch(): Branch | null {
    const { branch } = this.ancestry
    return (this.head?.sequence ?? 0) > (branch?.parent?.sequence ?? 0) ? branch : null
  }

  /**
   * Whether the archive lacks changes. A restored cluster uploads its raise only with its first
   * change, because members that start late must find the same newest state as the others.
   */
  get hasChanges(): boolean {
    const { journal } = this.#context
    if (journal === null || this.head === null) return false
    if (this.#piece !== null || !journal.seek(this.head) || journal.first !== undefined) return true
    return !this.ancestry.isRestored && this.lacksRaise
  }

  /** True if this process has raised the revision, and the archive has no backup since. */
  get lacksRaise(): boolean {
    return this.#context.journal?.raiseAfter(this.head ?? { revision: 0 }) != null
  }

  /** The store's newest revision whose data the archive has, or 0. */
  get archivedRevision(): number {
    const { head } = this
    if (head === null) return 0
    return this.#context.journal?.raiseAt(head)?.to.revision ?? head.revision
  }

  /** When the oldest change in the current incremental upload was applied (monotonic ms). */
  get pieceSince(): number | undefined {
    return this.#piece?.batches[0]?.beganAt
  }

  get isBackupDue(): boolean {
    const { head, lastBackup: last } = this
    if (head === null || last === null) return true
    const { backupIntervalMs, node } = this.#context
    // Use the absolute age, so that a backup dated in the future cannot delay the next backup.
    const ageMs = Math.abs(node.life.clock.wall() - last.time)
    const bytes = this.#bytesSinceBackup + PIECE_BYTES * (head.sequence - last.sequence)
    const isEarly = ageMs >= EARLY_MS_MIN && bytes >= Math.max(last.bytes, EARLY_BYTES_MIN)
    return isEarly || ageMs >= backupIntervalMs
  }

  /** True if the retention period no longer needs the oldest backup. */
  get hasExpired(): boolean {
    return (
      (this.ancestry.ownLineage?.backups[1]?.time ?? Number.POSITIVE_INFINITY) <= this.#keptSince
    )
  }

  /** Lists the archive, and finds the restore point from which this store continues. */
  async begin(): Promise<void> {
    const { node, journal } = this.#context
    await this.#confirm()
    this.ancestry.noteElected()
    let found = await this.#poller.survey(false)
    // A quick listing may miss this store's history if another store continued its old branch.
    if (found.lineages.length > 0 && this.ancestry.resumePositionIn(found) === null)
      found = await this.#poller.survey(true)
    // Confirm leadership again, or a later leader's uploads would look like another store's.
    await this.#confirm()
    this.#index = node.replica.appliedIndex()
    const { lineages, renewed } = found
    const position = this.ancestry.resumePositionIn(found)
    // The previous PBFT primary may have been a few entries ahead, so retry before forking.
    const mayLag = !node.protocol.electsLeader && this.ancestry.sharesMemberWith(lineages)
    if (position === null && mayLag && ++this.#surveys < PBFT_SURVEYS_MAX)
      throw new UploadInterruptedError()
    this.ancestry.begin(found, position)
    this.hasBegun = true
    if (position === null) return
    const { lineage, isOwn, hasHead, restored } = position
    const { head } = lineage
    this.head = head
    this.lastBackup = lineage.backups.at(-1) ?? null
    this.#poller.parentTip = lineage.branch.isWhole ? null : this.ancestry.parent
    this.#sequence = head.sequence
    this.#canAppend = hasHead || (journal === null && restored === undefined)
    if (hasHead) journal?.markLate(node.replica.machine.time)
    else if (journal !== null && isOwn) this.#context.skipped(head)
    if (this.lastBackup === null) this.#renew('Deleted')
    else if (renewed.has(this.lastBackup.name)) this.#renew('Asked')
  }

  /**
   * True if this leader must create its branch in the archive even before the first change. Members
   * that join a restored cluster learn only from that branch which history they continue.
   */
  get needsBranch(): boolean {
    return !this.#isAnnounced && !this.ancestry.isOvertaken && this.ancestry.isRestoredWithPeers
  }

  /** Saves a full backup, unless the archive already has the current state. Requires `mayRead`. */
  async saveFullBackup(): Promise<void> {
    const { node, journal } = this.#context
    const { replica, life, protocol } = node
    const state = journal?.state ?? {
      revision: replica.kv?.revision ?? 0,
      hash: wholeStateHash(node),
    }
    if (!this.needsBackup && state.hash === this.head?.hash) return
    if (this.ancestry.isOvertaken) {
      // Write the branch's object again, because the other store may have pruned it.
      this.#isAnnounced = false
      if (!this.#hasUnsurveyedBackup) this.ancestry.forkFromCopy(this.head)
    }
    this.#index = replica.appliedIndex()
    const point = {
      ...state,
      sequence: ++this.#sequence,
      time: life.clock.wall(),
      index: this.#index,
    }
    assert(point.sequence > (this.head?.sequence ?? 0), 'a sequence number is used once')
    // A new PBFT primary may upload while the old one still does, so each full backup starts its
    // own branch.
    if (!protocol.electsLeader) this.ancestry.closeBranch()
    journal?.clear()
    this.#canAppend = false
    this.#piece = null
    await this.#saveBackup(point, captureState(node))
    if (!protocol.electsLeader) this.ancestry.follow(point)
    this.head = point
    this.#canAppend = true
    this.#hasUnsurveyedBackup = true
  }

  /**
   * Uploads the next changes, and returns true if more work is pending. Requires `mayRead` and
   * `hasChanges`. If the upload reaches the store's current state, passes `backUp` a task that
   * saves a full backup of that state.
   */
  async sendPiece(backUp?: (work: () => Promise<void>) => void): Promise<boolean> {
    const { node, objects } = this.#context
    const journal = present(this.#context.journal)
    const head = present(this.head)
    assert(!this.needsBackup, 'a piece follows a point that can be restored')
    // Another store has continued this history, and may have pruned the last restore point that
    // this store shares with it. Save a full backup first.
    if (this.ancestry.isOvertaken && !this.#hasUnsurveyedBackup) {
      this.#canAppend = false
      return true
    }
    let captured: CapturedState | null = null
    let isAll = false
    try {
      if (this.#piece === null) {
        this.#index = node.replica.appliedIndex()
        const isRecorded = journal.seek(head)
        const raise = isRecorded ? journal.raiseAt(head) : null
        if (raise !== null) return await this.#saveRaise(raise, head)
        const mayBridge = journal.raiseAfter(head) === null
        if (head.revision + 1 < journal.store.oldestKept || !(isRecorded || mayBridge))
          throw new HistoryCompactedError()
        const taken = isRecorded
          ? journal.take(head, PIECE_BATCHES_MAX)
          : { batches: [journal.bridge(this.#index)], isAll: true }
        this.#piece = this.#pieceOf(taken.batches, head)
        isAll = taken.isAll
        if (isAll && backUp !== undefined) captured = captureState(node)
      }
      const { point, batches } = this.#piece
      assert(point.sequence === head.sequence + 1, 'a piece directly follows the head')
      assert(point.revision >= head.revision, 'a piece never lowers the revision')
      const name = pieceName(await this.announce(), point)
      const count = (bytes: number) => {
        this.#bytesSinceBackup += bytes
      }
      await objects.put(
        name,
        timeSliced(node, writePiece(name, journal, head.revision, batches), count),
      )
      this.#context.progressed()
      this.head = point
      this.#piece = null
      journal.seek(point)
      const state = captured
      if (state !== null) backUp?.(() => this.#saveBackup(point, state))
      return !isAll
    } catch (error) {
      captured?.close()
      if (!(error instanceof HistoryCompactedError)) throw error
      this.#canAppend = false
      this.#context.skipped(head)
      return true
    }
  }

  /**
   * Saves the store as it was just after a raise. The backup gets the time of `head`, which has the
   * same data, so that every time in between can be restored. Throws HistoryCompactedError.
   */
  async #saveRaise({ to, state }: RecordedRaise, head: RestorePoint): Promise<true> {
    if (!state.reopen()) throw new HistoryCompactedError()
    const point = { ...to, sequence: ++this.#sequence, time: head.time }
    await this.#saveBackup(point, capturedStore(this.#context.node, state, to.index))
    this.head = point
    return true
  }

  /** Checks with one or two listings whether another writer may have changed the archive. */
  async seesChange(): Promise<boolean> {
    return this.lastBackup !== null && this.#poller.seesChange(this.lastBackup.name)
  }

  /**
   * Checks the archive for forks, deleted objects and requests for a backup. With `prunes`, also
   * verifies that no upload since the newest backup is missing, and deletes what has expired.
   */
  async inspect(prunes: boolean): Promise<void> {
    const { objects } = this.#context
    const own = this.writtenBranch
    const tip = (own ?? this.ancestry.parent)?.id
    const { lastBackup, head, needsBackup } = this
    const found = await this.#poller.survey(prunes, tip)
    // Confirm leadership, so that a later leader is not mistaken for another store.
    if (this.ancestry.lineageIn(found) === undefined) await this.#confirm()
    const ownLineage = this.ancestry.lineageIn(found)
    // A backup finished while the archive was being listed. Leave the decision to the next check,
    // which every backup triggers.
    if (ownLineage === undefined && lastBackup !== this.lastBackup) return
    this.ancestry.observe(found, ownLineage)
    this.#hasUnsurveyedBackup = false
    if (this.ancestry.isOvertaken) {
      if (found.late.some(({ branch }) => branch.id === own?.id)) this.#canAppend = false
      return
    }
    if (head !== null && !needsBackup) {
      const base = await this.#baseIn(found, tip, head, prunes)
      // A later leader may have pruned the backup, so confirm leadership before reporting a loss.
      if (base === null) await this.#confirm()
      if (lastBackup !== this.lastBackup || this.needsBackup) return
      this.lastBackup = base
      if (base === null) return this.#renew('Deleted')
      if (found.renewed.has(base.name)) return this.#renew('Asked')
    }
    if (ownLineage === undefined) return
    if (prunes) await prune(objects, found, ownLineage.branch.id, this.#keptSince)
    for (const name of found.names)
      if (name.startsWith(FIRST_BRANCH_PREFIX)) await objects.delete(name)
  }

  get #keptSince(): number {
    return this.#context.node.life.clock.wall() - this.#context.settings.keepMs
  }

  /** Returns the backup from which `head`, on the branch `tip`, can be restored, or null. */
  async #baseIn(
    found: ArchiveListing,
    tip: string | undefined,
    head: RestorePoint,
    listsPieces: boolean,
  ) {
    const lineage = [...found.lineages, ...found.late].find(({ ranges }) =>
      ranges.some(({ branch, sequence }) => branch.id === tip && sequence >= head.sequence),
    )
    // Accept a backup that is newer than `head`: it may have arrived during the listing.
    const base = lineage?.backups.findLast(({ sequence }) => sequence <= this.#sequence)
    if (lineage === undefined || base === undefined) return null
    if (!listsPieces || base.sequence >= head.sequence) return base
    const end = lastPointOf(await chainFrom(this.#context.objects, lineage, base))
    return end.sequence >= head.sequence ? base : null
  }

  #renew(reason: 'Asked' | 'Deleted'): void {
    this.#canAppend = false
    this.#isAnnounced = false
    this.#context.renews(reason)
  }

  /**
   * Builds the next incremental upload. Its timestamps never decrease, unless the previous upload
   * is dated in the future.
   */
  #pieceOf(taken: readonly ChangeBatch[], head: RestorePoint): Piece {
    const now = this.#context.node.life.clock.wall()
    let { time } = head
    const batches = taken.map((batch) => {
      time = Math.min(now, Math.max(time, batch.time))
      return { ...batch, time }
    })
    const last = present(batches.at(-1))
    const hash = storeHashAt(present(this.#context.journal).store, last)
    const { index, revision } = last
    return { batches, point: { sequence: ++this.#sequence, time, index, revision, hash } }
  }

  /** Confirms leadership with a quorum, then waits to apply all that earlier leaders applied. */
  async #confirm(): Promise<void> {
    const { replica, life, config } = this.#context.node
    const timeoutMs = 2 * config.timing.electionTimeoutMs
    const why = replica.running && (await confirmQuorum(replica.running, life.clock.now, timeoutMs))
    if (why !== null || !this.leads) throw new UploadInterruptedError()
  }

  /**
   * Creates this leader's branch in the archive if needed, and returns the branch's id. An idle
   * leader does not call this.
   */
  async announce(): Promise<string> {
    assert(this.hasBegun, 'a leader surveys the archive before it writes')
    const { objects } = this.#context
    if (this.ancestry.branch === null) this.#isAnnounced = false
    const branch = this.ancestry.openBranch()
    if (this.#isAnnounced) return branch.id
    if (this.head === null && !this.ancestry.isFork)
      await objects.put(FIRST_BRANCH_PREFIX + branch.id, [])
    await objects.put(branchName(branch), [])
    this.#isAnnounced = true
    return branch.id
  }

  async #saveBackup(point: RestorePoint, captured: CapturedState): Promise<void> {
    const { node, objects } = this.#context
    let bytes = 0
    try {
      const name = backupName(await this.announce(), point)
      const count = (more: number) => {
        bytes += more
      }
      this.#bytesSinceBackup = 0
      await objects.put(name, timeSliced(node, backupChunks(node, captured), count))
      this.#context.progressed()
      if (point.sequence >= (this.lastBackup?.sequence ?? 0))
        this.lastBackup = { ...point, name, bytes }
      this.#context.backedUp()
      node.log.info({ name, bytes }, 'saved a backup in the archive')
    } finally {
      captured.close()
    }
  }
}
