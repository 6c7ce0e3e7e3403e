/**
 * Queues the writes of a process and commits them in groups, one Txn at a time. These writes
 * therefore never conflict with each other, and a hot row costs one Txn per group. A write that is
 * cancelled, slow, rejected or conflicting leaves its group, so that it cannot fail the others.
 * docs/internals/tables.md follows a write through this folder.
 */
import crypto from 'node:crypto'
import { hasKind } from '../api/errors.js'
import { TimeSlicer } from '../store/slices.js'
import { Snapshot } from '../store/snapshot.js'
import { isFull, type Store } from '../store/store.js'
import { nextTurn, pause } from '../store/waiting.js'
import { Backlog, type LaneName, PendingWrite, type WriteLane } from './backlog.js'
import type { Call } from './call.js'
import { CommitGroup, commitDetectsStaleReads, onlyDeletes, storesValues } from './group.js'
import { type RunOutcome, type TransactionBody, TransactionRun } from './run.js'
import type { TicketQueue } from './ticket-queue.js'
import { AtMostOnceWriter } from './writer.js'

/** A transaction function is slow once it exceeds both limits: sequential reads, and time. */
const SLOW_STEPS = 8
const SLOW_MS = 100
/**
 * After more conflicts than this, a write is separated from the other writes of its group. Two
 * conflicts are allowed because the process needs two to get priority (ticket-queue.ts).
 */
const SHARED_CONFLICTS_MAX = 2
/**
 * The time slice for writes. It is longer than the slice for reads, because otherwise a flood of
 * new calls would leave little time for commits.
 */
const SLICE_MS = 20
export const CONFLICT = 'other processes keep changing what the function reads'

interface Executed {
  readonly write: PendingWrite
  readonly run: TransactionRun
  readonly outcome: RunOutcome
}

export class CommitQueue {
  readonly backlog = new Backlog()
  readonly #store: Store
  readonly #tickets: TicketQueue | null
  readonly #slices = new TimeSlicer(SLICE_MS)
  #writer: AtMostOnceWriter | null = null
  #isWorking = false

  /** `tickets` makes conflicting processes take turns. If it is null, this queue never waits. */
  constructor(store: Store, tickets: TicketQueue | null) {
    this.#store = store
    this.#tickets = tickets
  }

  get isContended(): boolean {
    return this.#tickets?.isContended === true
  }

  /**
   * Queues a write, and resolves with its function's outcome after the commit. The promise never
   * settles if the call times out or is aborted first.
   */
  write<R>(call: Call, body: TransactionBody<R>, lane: LaneName): Promise<RunOutcome<R>> {
    return new Promise((resolve) => {
      this.backlog.add(new PendingWrite(call, body, lane, resolve as (outcome: RunOutcome) => void))
      void this.#work()
    })
  }

  async #work(): Promise<void> {
    if (this.#isWorking) return
    this.#isWorking = true
    for (let failures = 0; ;) {
      // Let the callers of the previous group submit their next writes.
      await nextTurn()
      if (this.backlog.isReady) await this.#tickets?.wait()
      const next = this.backlog.next()
      if (next === null) break
      try {
        await this.#attempt(next.lane, next.head)
        failures = 0
      } catch (error) {
        for (const { call } of this.backlog.writes) call.lastError = error
        next.lane.interrupted()
        await pause(failures++)
      }
    }
    this.#isWorking = false
    this.#tickets?.release()
  }

  /** Runs and commits one group of writes. Throws if the store is unavailable. */
  async #attempt(lane: WriteLane, head: readonly PendingWrite[]): Promise<void> {
    const snapshot = this.#snapshotFor(lane, head)
    // Start all transaction functions concurrently, so that their reads share requests.
    const firsts = head.map((write) => this.#runFirst(write, snapshot, head.length === 1))
    for (;;) {
      const { group, members, tooLarge } = await this.#buildGroup(lane, snapshot, firsts)
      const isUnchecked = ({ run }: Executed) =>
        group.isEmpty ? run.steps > 0 : !commitDetectsStaleReads(run)
      lane.confirmsFirst = tooLarge.size > 0 || members.some(isUnchecked)
      if (lane.confirmsFirst && snapshot.isUnconfirmed && !(await snapshot.confirm())) return
      for (const [write, error] of tooLarge) write.settle({ type: 'Failed', error })
      try {
        const writer = group.isEmpty ? null : await this.#usableWriter()
        // If a call timed out or was aborted, rebuild the group without it. Its caller was told
        // that nothing changed, and the group's other functions may have read its writes.
        if (members.some(({ write }) => !write.isWaiting)) continue
        // A group without writes needs no commit, because its snapshot is newer than its calls.
        if (writer === null) this.#releaseUnusedTicket(members)
        else if (!(await this.#commit(writer, group, members)))
          return await this.#conflicted(lane, members)
        // Deliver results and exceptions only now, since both may depend on the group's writes.
        for (const { write, outcome } of members) write.settle(outcome)
      } catch (error) {
        if (hasKind(error, 'Unavailable')) throw error
        this.#failed(lane, members, error)
      }
      return
    }
  }

  /**
   * Opens the snapshot that a group of writes reads. Normally it may read the local node's store
   * without asking the leader, because the commit detects stale reads. There are two exceptions:
   * under contention a stale read would cost a failed commit, and without a leader the calls would
   * end as indeterminate.
   */
  #snapshotFor(lane: WriteLane, head: readonly PendingWrite[]): Snapshot {
    const snapshot = new Snapshot(this.#store, this.#slices)
    snapshot.isForWrites = true
    // Background writes have no deadline. Their reads use the client's timeout and are retried.
    snapshot.endsAt = Math.max(0, ...head.map(({ call }) => call.endsAt).filter(Number.isFinite))
    const isContended = this.isContended || head.some(({ conflicts }) => conflicts > 0)
    // If another process runs the node, that process checks for a leader when it serves the reads.
    const mayBeOld = this.#store.own?.hasLeader ?? this.#store.holder !== null
    if (!lane.confirmsFirst && !isContended && mayBeOld) snapshot.revisionMin = 0
    snapshot.begin()
    return snapshot
  }

  /**
   * Executes a write's function. Resolves with null if the function is slow while other writes are
   * waiting. The function then continues in the background, only to find out which keys to prefetch
   * for its next execution.
   */
  #runFirst(write: PendingWrite, snapshot: Snapshot, isOnly: boolean): Promise<Executed | null> {
    const isKnown = write.last?.isFunctionRunning === false
    const slowAt = isKnown ? Number.POSITIVE_INFINITY : performance.now() + SLOW_MS
    write.last?.prefetch(snapshot)
    return new Promise((resolve) => {
      const run = new TransactionRun(snapshot, this.#slices, write.call)
      // Define the callback in a variable. V8 allocates a function literal that is assigned
      // directly to a property in the old generation, which would keep `run` alive until the next
      // full GC.
      const onStep = (): void => {
        if (write.isDetached || run.steps < SLOW_STEPS || performance.now() < slowAt) return
        write.isDetached = this.backlog.hasOtherThan(write)
        if (write.isDetached) resolve(null)
      }
      run.onStep = onStep
      const execute = async (): Promise<void> => {
        const outcome = await run.execute(write.body)
        resolve({ write, run, outcome })
        run.onStep = null
        if (run.steps >= SLOW_STEPS) write.last = run
        if (write.isDetached) void this.#work()
        write.isDetached = false
      }
      // A single write can start immediately, because `#work` has just yielded to the event loop.
      void (isOnly ? execute() : this.#slices.next().then(execute))
    })
  }

  /**
   * Collects the executed writes into one group commit, in call order. A function that read a key
   * that the group already writes is executed again, on top of the group's writes.
   */
  async #buildGroup(
    lane: WriteLane,
    snapshot: Snapshot,
    firsts: readonly Promise<Executed | null>[],
  ) {
    const group = new CommitGroup()
    const members: Executed[] = []
    const tooLarge = new Map<PendingWrite, unknown>()
    let [isFull, waits] = [false, 0]
    const slowAt = performance.now() + SLOW_MS
    for (const first of firsts) {
      let executed = await first
      if (executed === null || !executed.write.isWaiting) continue
      const { write } = executed
      if (group.outdates(executed.run)) {
        // Re-executions are sequential and may each need new reads, so limit their total time.
        isFull = waits >= SLOW_STEPS && performance.now() > slowAt
        if (isFull) break
        const { requests } = snapshot
        const run = new TransactionRun(snapshot, this.#slices, write.call, group.writes)
        executed = { write, run, outcome: await run.execute(write.body) }
        waits += snapshot.requests - requests
        if (!write.isWaiting) continue
      }
      if (executed.outcome.type === 'Interrupted') {
        if (members.length > 0) break
        // The store served other reads, so this write's reads may never succeed. Retry it alone.
        if (snapshot.revision > 0 && write.last !== null) this.#isolate(lane, [write])
        throw executed.outcome.error
      }
      const error = group.add(executed.run)
      isFull = error !== null && members.length > 0
      if (isFull) break
      if (error === null) members.push(executed)
      else if (snapshot.isUnconfirmed) tooLarge.set(write, error)
      else write.settle({ type: 'Failed', error })
    }
    lane.recordGroup(members.length, isFull)
    return { group, members, tooLarge }
  }

  /** Gives up this process's turn to commit, unless a write that conflicted still needs it. */
  #releaseUnusedTicket(members: readonly Executed[]): void {
    const needsTurn = (write: PendingWrite): boolean =>
      write.conflicts > 0 &&
      write.isWaiting &&
      !write.isDetached &&
      !members.some((one) => one.write === write)
    if (!this.isContended || !this.backlog.writes.some(needsTurn)) this.#tickets?.release()
  }

  async #usableWriter(): Promise<AtMostOnceWriter> {
    if (!this.#writer?.isUsable) this.#writer = await AtMostOnceWriter.open(this.#store)
    return this.#writer
  }

  /** Returns whether the group has committed. */
  async #commit(
    writer: AtMostOnceWriter,
    group: CommitGroup,
    members: readonly Executed[],
  ): Promise<boolean> {
    const wantsTurn = members.some(({ write, run }) => !run.isRace || write.conflicts > 0)
    const { success = [], failure = [] } =
      this.#tickets?.operations(group, writer.lease, wantsTurn) ?? {}
    const compare = group.comparisons(this.#store)
    const txn = { compare, success: [...group.operations(this.#store), ...success], failure }
    const calls = members.map(({ write }) => write.call)
    const isAwaited = () => calls.some(({ isOver }) => !isOver)
    for (const call of calls) call.mayCommit = true
    try {
      const receipt = await writer.commit(txn, !members.some(addsData), isAwaited)
      if (receipt.succeeded || failure.length > 0) this.#tickets?.onResponse(receipt)
      if (!receipt.succeeded) this.#store.catalog = null
      if (!receipt.succeeded) for (const call of calls) call.failed(CONFLICTED)
      return receipt.succeeded
    } catch (error) {
      if (!hasKind(error, 'Indeterminate')) for (const call of calls) call.failed(error)
      throw error
    }
  }

  async #conflicted(lane: WriteLane, members: readonly Executed[]): Promise<void> {
    for (const { write } of members) if (write.lane === 'calls') this.#store.counters.conflicts++
    for (const { write } of members) write.call.conflicts++
    const toIsolate = members.filter(({ write }) => ++write.conflicts > SHARED_CONFLICTS_MAX)
    const isAlone = members.length === 1 && members[0]?.write.groupKey === ''
    if (toIsolate.length === 0 || isAlone) return
    const runs = toIsolate.map(({ run }) => run)
    const causes = await CommitGroup.causesOfConflict(this.#store, runs).catch(() => null)
    if (causes === null) return
    this.backlog.isolate(lane, new Map(toIsolate.map(({ write }, at) => [write, causes[at] ?? ''])))
  }

  #failed(lane: WriteLane, members: readonly Executed[], error: unknown): void {
    const writesOf = (some: readonly Executed[]) => some.map(({ write }) => write)
    let failing = members
    if (hasKind(error, 'Refused') && isFull(error)) failing = needingMostSpace(members)
    else if (members.length > 1 && !hasKind(error, 'Indeterminate', 'Closed'))
      return this.#isolate(lane, writesOf(members))
    for (const write of writesOf(failing)) write.settle({ type: 'Failed', error })
  }

  #isolate(lane: WriteLane, writes: readonly PendingWrite[]): void {
    this.backlog.isolate(lane, new Map(writes.map((write) => [write, crypto.randomUUID()])))
  }
}

const CONFLICTED = new Error(CONFLICT)

/**
 * True if the write may grow the stored data. Other writes eventually free space, so they may use
 * the space that a full store keeps in reserve.
 */
function addsData({ write, run }: Executed): boolean {
  if (run.needsSpace) return true
  return write.lane === 'calls' && !run.freesSpace && storesValues(run) && !onlyDeletes(run)
}

/** Selects the group's writes to fail when the store is full. The rest may still commit. */
function needingMostSpace(members: readonly Executed[]): readonly Executed[] {
  const levels = [
    members.filter(addsData),
    members.filter(({ run }) => storesValues(run)),
    members.filter(({ run }) => run.writes.size > 0),
  ]
  return levels.find((some) => some.length > 0) ?? members
}
