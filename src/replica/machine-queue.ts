/**
 * Runs the work of a state machine strictly in the order in which it was requested, in slices of
 * time. Only the writing of a snapshot and long queries continue beside it.
 */

import type { Log } from '../base/log.js'
import type { Steps } from '../base/steps.js'
import type { RequestIdentity } from '../consensus/auth.js'
import type { Entry, SnapshotMeta } from '../consensus/contract.js'
import type { Features } from '../consensus/features.js'
import type { SessionMachine } from '../machine/machine.js'
import { PageError, type StoredPages } from '../machine/pages/files.js'
import type { ApplyContext } from '../machine/state-machine.js'
import type { MachinePort } from './driver/ports.js'
import { machineFailed } from './errors.js'
import type { Snapshots } from './snapshots.js'
import type { Clock, ReplicaEvents, Surroundings } from './surroundings.js'

interface MachineSnapshots {
  readonly files: Pick<Snapshots['files'], 'read' | 'mayHavePages' | 'unreadable'>
  readonly writer: Pick<Snapshots['writer'], 'write' | 'bytesWritten'>
}
type Signer = Pick<ApplyContext, 'principal'>

/** A query that runs beside apply. One of its callbacks is called once, perhaps at once. */
export interface LongQuery {
  readonly steps: Steps<Uint8Array>
  /** Asked before each step. */
  mayContinue(): boolean
  /** Null: `mayContinue` has stopped it. The owner then resumes the steps, or calls their `return`. */
  ended(result: Uint8Array | null): void
  failed(error: unknown): void
}

/** Steps may take many slices, and delay the following tasks until they have ended. */
type Task = (() => void) | Steps<void>

/**
 * How long (ms) the machine may block the event loop. A start applies tens of thousands of entries
 * in a row, a single entry may delete a million keys, and health checks must be answered in between.
 */
const SLICE_MS = 2
/** The same for all long queries together. */
const QUERIES_SLICE_MS = 3
/** The same for a query that is answered at once or not at all. */
const BRIEF_QUERY_MS = 5
/**
 * After such a query has failed, others get only their first step for this long. They run in the order
 * of apply, so a client with thousands of long ones would otherwise delay all writes.
 */
const BRIEF_PAUSE_MS = 100
/** Maximum number of queries that take turns. With more, none would finish before the others. */
const QUERIES_MAX = 16

export class MachineQueue implements MachinePort {
  readonly #machine: SessionMachine
  readonly #snapshots: MachineSnapshots
  readonly #clock: Clock
  readonly #events: ReplicaEvents
  readonly #log: Log
  #tasks: Task[] = []
  /** Position of the next task. */
  #next = 0
  /** Whether the tasks are being worked off, or will be without a further call. */
  #isBusy = false
  /** Whether the tasks wait for a snapshot's file. */
  #isReading = false
  #stopped = false
  #hasFailed = false
  #briefPauseEndsAt = Number.NEGATIVE_INFINITY
  readonly #queries: LongQuery[] = []

  constructor(
    machine: SessionMachine,
    snapshots: MachineSnapshots,
    { clock, events, log }: Surroundings,
  ) {
    this.#machine = machine
    this.#snapshots = snapshots
    this.#clock = clock
    this.#events = events
    this.#log = log
  }

  apply(
    entries: readonly Entry[],
    done: (results: readonly (readonly Uint8Array[])[]) => void,
  ): void {
    this.#push(this.#apply(entries, done))
  }

  *#apply(entries: readonly Entry[], done: (results: Uint8Array[][]) => void): Steps<void> {
    const results: Uint8Array[][] = []
    for (const entry of entries) {
      // A custom machine has no steps of its own, so a slice must be able to end here.
      if (this.#machine.isCustom && results.length > 0) yield
      const began = this.#clock.now()
      const answers = yield* this.#machine.applyInSteps(entry)
      this.#events.applied?.(entry, answers, this.#clock.now() - began)
      results.push(answers)
    }
    done(results)
  }

  /** Works off a query while later entries are applied. `isImmediate`: its first slice runs at once. */
  runQuery(query: LongQuery, isImmediate: boolean): void {
    if (isImmediate && advanceQuery(query, this.#clock.slice(QUERIES_SLICE_MS))) return
    if (this.#queries.push(query) === 1) this.#clock.soon(this.#workOnQueries)
  }

  /**
   * Queries the state, which must be between two entries. Returns null if the machine throws, takes
   * too long, or announces a result above `bytesMax`.
   */
  queryBriefly(query: Uint8Array, signer: Signer, bytesMax: number): Uint8Array | null {
    try {
      const meter = { responseBytes: 0 }
      const steps = this.#machine.queryInSteps(query, signer, meter)
      if (ArrayBuffer.isView(steps)) return steps
      let ended: { readonly value: Uint8Array } | null = null
      if (this.#clock.now() >= this.#briefPauseEndsAt) {
        const isOver = this.#clock.slice(BRIEF_QUERY_MS)
        ended = advance(steps, () => meter.responseBytes > bytesMax || isOver())
        if (ended === null) this.#briefPauseEndsAt = this.#clock.now() + BRIEF_PAUSE_MS
      }
      // Frees what the query holds.
      if (ended === null) steps.return(query)
      return ended?.value ?? null
    } catch {
      return null
    }
  }

  takeSnapshot(snapshot: SnapshotMeta, done: (written: SnapshotMeta | null) => void): void {
    const written: typeof done = (meta) => done(this.#hasFailed ? null : meta)
    // The state is captured here, in order. It is read, written and synced while later entries
    // are applied.
    this.inOrder(() => {
      const { files, writer } = this.#snapshots
      const checkpoint = files.mayHavePages ? this.#machine.checkpoint(files.unreadable) : null
      if (checkpoint === null)
        return writer.write(snapshot, this.#pulled(this.#machine.snapshot()), written)
      const { pages, chunks } = checkpoint
      pages.content = this.#pulled(pages.content)
      writer.write(snapshot, this.#pulled(chunks), written, pages)
    })
  }

  snapshotBytes(): number {
    return this.#snapshots.writer.bytesWritten
  }

  restore(snapshot: SnapshotMeta, done: () => void): void {
    let read: [Iterable<Uint8Array>, (StoredPages | undefined)?] = [[]]
    this.inOrder(() => {
      this.#isReading = true
      const goOn = (...found: typeof read): void => {
        read = found
        this.#isReading = false
        this.#work()
      }
      this.#snapshots.files.read(snapshot, goOn, (task) => this.inOrder(task))
    })
    this.#push(this.#restore(() => this.#machine.restoreInSteps(...read), done))
  }

  *#restore(steps: () => Steps<void>, done: () => void): Steps<void> {
    yield* steps()
    const index = this.#machine.mismatchedSnapshot
    if (index !== null)
      this.#log.error(
        { index },
        'the restored state differs from the saved one: snapshot() or restore() of the state machine loses or changes data',
      )
    done()
  }

  takeCheckpoint(done: (digest: string) => void): void {
    this.inOrder(() => done(this.#machine.fullHash()))
  }

  inOrder(task: () => void): void {
    this.#push(task)
  }

  storedAnswer(request: RequestIdentity): Uint8Array | null {
    return this.#machine.storedAnswer(request)
  }

  nextDeadline(): number | null {
    try {
      return this.#machine.nextDeadline()
    } catch (error) {
      // Thrown later, because the driver calls this in the middle of its own work, which must
      // not be interrupted.
      this.inOrder(() => {
        throw error
      })
      return null
    }
  }

  features(): Features {
    return this.#machine.features
  }

  /** Discards all remaining tasks. */
  stop(): void {
    this.#stopped = true
    this.#tasks = []
  }

  #push(task: Task): void {
    if (this.#stopped) return
    this.#tasks.push(task)
    if (this.#isBusy) return
    this.#isBusy = true
    this.#clock.work(this.#work)
  }

  readonly #work = (): void => {
    const isOver = this.#clock.slice(SLICE_MS)
    try {
      for (let task = this.#tasks[this.#next]; task !== undefined; task = this.#tasks[this.#next]) {
        if (typeof task === 'function') task()
        else if (advance(task, isOver) === null) return this.#clock.soon(this.#work)
        this.#pass()
        if (this.#isReading) return
        if (this.#next < this.#tasks.length && isOver())
          return this.#clock.soon(() => this.#clock.work(this.#work))
      }
      this.#isBusy = false
    } catch (error) {
      this.#fail(error, this.#machine.isBetweenEntries ? null : this.#machine.appliedIndex + 1)
    }
  }

  /** Goes on to the next task. Those before it are removed together, once they are half of all. */
  #pass(): void {
    if (2 * ++this.#next < this.#tasks.length) return
    this.#tasks = this.#tasks.slice(this.#next)
    this.#next = 0
  }

  /** An error of the machine would otherwise end the process and everything else that runs in it. */
  #fail(error: unknown, index: number | null = null): void {
    this.#hasFailed = true
    this.stop()
    // The reader of the pages reports why.
    if (!(error instanceof PageError)) this.#events.failed(machineFailed(error, index))
  }

  /**
   * Passes the chunks on. If the machine throws, the snapshot ends early, and no record may refer to
   * its file.
   */
  #pulled(chunks: Iterator<Uint8Array>): Iterator<Uint8Array> {
    const over = { done: true, value: undefined } as const
    return {
      next: () => {
        if (this.#hasFailed) return over
        try {
          return chunks.next()
        } catch (error) {
          this.#fail(error)
          return over
        }
      },
      return: () => chunks.return?.() ?? over,
    }
  }

  /** The first queries take turns, and share one slice. */
  readonly #workOnQueries = (): void => {
    const isOver = this.#clock.slice(QUERIES_SLICE_MS)
    for (let query = this.#queries.shift(); query !== undefined; query = this.#queries.shift()) {
      const share = Math.min(this.#queries.length + 1, QUERIES_MAX)
      const isTurnOver = this.#clock.slice(QUERIES_SLICE_MS / share)
      if (!advanceQuery(query, () => isTurnOver() || isOver()))
        this.#queries.splice(QUERIES_MAX - 1, 0, query)
      if (this.#queries.length > 0 && isOver()) return this.#clock.soon(this.#workOnQueries)
    }
  }
}

/** Continues a query until the slice is over. Returns whether it has ended. */
function advanceQuery(query: LongQuery, isOver: () => boolean): boolean {
  try {
    while (query.mayContinue()) {
      const step = query.steps.next()
      if (step.done === true) {
        query.ended(step.value)
        return true
      }
      if (isOver()) return false
    }
    query.ended(null)
  } catch (error) {
    query.failed(error)
  }
  return true
}

/** Continues until the slice is over, at least one step. Returns the result once there is one. */
function advance<T>(steps: Steps<T>, isOver: () => boolean): { readonly value: T } | null {
  do {
    const step = steps.next()
    if (step.done === true) return step
  } while (!isOver())
  return null
}
