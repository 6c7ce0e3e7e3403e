/**
 * Sends changes to all watchers of a node. A synced watcher (`inStep`) is found through the key
 * that changed. A watcher that asked for past events, or whose stream was full, catches up from the
 * store's history. So no events are queued, and a slow watcher delays no other.
 *
 * Synced watchers are served in rounds. A round delivers one batch of revisions, and may take many
 * time slices. Each watcher that was synced when the round began gets its events once, whatever is
 * added, removed or compacted meanwhile. A watcher that is added during a round catches up until
 * its end.
 */
import { latin1Decode } from '../../base/latin1.js'
import type { ChangedKeys } from '../kv/store.js'
import { keepValues, type Version } from '../kv/version.js'
import { Batch } from './batch.js'
import { CatchUpQueue } from './catch-up-queue.js'
import { type BatchLimits, batchSince, type WatchSource } from './events.js'
import { LargeRevisions } from './large-revision.js'
import { SharedBatches, type SharedBatchLimits } from './shared-batches.js'
import {
  passesFilters,
  type Watcher,
  type WatchRange,
  type WatchSink,
  wantsEvent,
} from './watcher.js'
import { WatcherIndex } from './watcher-index.js'

export interface WatchLimits extends BatchLimits, SharedBatchLimits {
  /** Length of a slice of work, after which other work gets its turn. */
  readonly sliceMs: number
  /**
   * Maximum number of compacted events kept for synced watchers that have not received them yet.
   * Beyond it, those watchers get a compaction error.
   */
  readonly savedEventsMax: number
}

export const WATCH_LIMITS: WatchLimits = {
  batchEvents: 1_000,
  batchBytes: 1024 * 1024,
  sliceMs: 5,
  savedEventsMax: 10_000,
  sharedBatchesMax: 256,
  sharedBytesMax: 16 * 1024 * 1024,
}

export interface WatchStats {
  readonly watchers: number
  /** Watchers that are catching up. */
  readonly slow: number
  readonly eventsSent: number
  /** The number of revisions not yet sent to the synced watchers. */
  readonly pending: number
}

interface Round {
  /** The last revision of the batch that is being delivered to the synced watchers. */
  readonly through: number
  /** Delivers the batch step by step. Each step serves about one watcher. */
  readonly steps: Iterator<void>
}

export class WatchHub {
  readonly #source: WatchSource
  readonly #soon: (task: () => void) => void
  readonly #now: () => number
  readonly #limits: WatchLimits
  /** The synced watchers, which have received all earlier events. */
  readonly #inStep = new WatcherIndex()
  readonly #catchingUp = new CatchUpQueue()
  readonly #large: LargeRevisions
  readonly #shared: SharedBatches
  /** All synced watchers have received the events up to this revision. */
  #sentRevision: number
  #round: Round | null = null
  /** Events that were compacted before the synced watchers received them, oldest first. */
  #saved: readonly Version[] = []
  #isScheduled = false
  /** Whether another time slice was requested since the current slice began. */
  #again = false
  #eventsSent = 0
  readonly #onStep = new Set<() => void>()

  constructor(
    source: WatchSource,
    host: { readonly soon: (task: () => void) => void; readonly now: () => number },
    limits: WatchLimits = WATCH_LIMITS,
  ) {
    this.#source = source
    this.#soon = host.soon
    this.#now = host.now
    this.#limits = limits
    this.#large = new LargeRevisions(source, limits)
    this.#shared = new SharedBatches(source, limits)
    this.#sentRevision = source.revision
  }

  /** The revision up to which all synced watchers have received their events. */
  get sentRevision(): number {
    return this.#sentRevision
  }

  get numbers(): WatchStats {
    const slow = this.#catchingUp.size
    const pending = Math.max(0, this.#source.revision - this.#sentRevision)
    return { watchers: this.#inStep.size + slow, slow, eventsSent: this.#eventsSent, pending }
  }

  /** Whether all watchers of this stream have received everything up to the current revision. */
  inStep(sink: WatchSink): boolean {
    return this.#sentRevision >= this.#source.revision && !this.#catchingUp.hasAny(sink)
  }

  get idle(): boolean {
    return this.#catchingUp.size + this.#inStep.size === 0
  }

  /** Registers a callback that runs after each slice of work. Returns a function to remove it. */
  onStep(callback: () => void): () => void {
    this.#onStep.add(callback)
    return () => this.#onStep.delete(callback)
  }

  /** Schedules a time slice of work, so that the `onStep` callbacks run. */
  requestStep(): void {
    this.#schedule()
  }

  add(watcher: Watcher): void {
    if (this.#inStep.size === 0) this.#skipToCurrent()
    const { compactRevision } = this.#source
    if (watcher.next > this.#roundEnd && watcher.next >= compactRevision) this.#inStep.add(watcher)
    else {
      this.#catchingUp.add(watcher)
      this.#schedule()
    }
  }

  remove(watcher: Watcher): void {
    this.#large.forget(watcher)
    this.#endCatchUp(watcher)
    this.#inStep.remove(watcher)
  }

  /** Cancels each watcher for whose range `refuses` returns a reason. */
  endRefused(refuses: (range: WatchRange) => string | null): void {
    for (const watcher of [...this.#inStep.all, ...this.#catchingUp.all]) {
      const reason = refuses(watcher.range)
      if (reason === null) continue
      this.remove(watcher)
      const { sink } = watcher
      if (sink.refused === undefined) sink.compacted(watcher, this.#source.compactRevision)
      else sink.refused(watcher, reason)
    }
  }

  /** Called when the store changed or fetched events arrived. `keys` are the last revision's. */
  changed(keys: ChangedKeys | null = null): void {
    const hasWork = !this.#inStep.isEmpty || this.#catchingUp.size + this.#onStep.size > 0
    if (!hasWork || (keys !== null && this.#isUnwatched(keys))) return this.#skipToCurrent()
    this.#catchingUp.wake()
    this.#schedule()
  }

  /**
   * Called before the store drops events below this revision. Saves the events that synced watchers
   * have not received yet, since those watchers are not slow.
   */
  compacting(revision: number): void {
    const from = Math.max(this.#roundEnd, this.#saved.at(-1)?.mod ?? 0) + 1
    if (this.#inStep.size === 0 || from >= revision) return
    const { savedEventsMax } = this.#limits
    const events = this.#source.eventsSince(from, savedEventsMax)
    if (events === null || events === 'pending') return
    const lost = events.filter(({ mod }) => mod < revision)
    const isWhole = lost.length < events.length || events.length < savedEventsMax
    if (isWhole && this.#saved.length + lost.length <= savedEventsMax)
      this.#saved = [...this.#saved, ...keepValues(lost)]
  }

  /**
   * Called after a snapshot replaced the store, which may now be newer or older than what was sent.
   * No event is sent twice, and the next delivery detects whether events were compacted.
   */
  restored(): void {
    this.#large.forget(null)
    this.#shared.clear()
    this.changed()
  }

  /** Called when a full stream accepts data again. */
  drained(sink: WatchSink): void {
    this.#catchingUp.drained(sink)
    if (this.#catchingUp.ready) this.#schedule()
  }

  /** True if only the last revision is unsent, and it changes no watched key. */
  #isUnwatched(keys: ChangedKeys): boolean {
    return (
      this.#round === null &&
      this.#sentRevision === this.#source.revision - 1 &&
      this.#inStep.isTidy &&
      this.#catchingUp.size + this.#onStep.size === 0 &&
      !keys.some((key) =>
        this.#inStep.covers(
          typeof key === 'string' ? key : latin1Decode(key.bytes, key.from, key.to),
        ),
      )
    )
  }

  #schedule(): void {
    this.#again = true
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#soon(() => this.#work())
  }

  #work(): void {
    this.#again = false
    const { sliceMs } = this.#limits
    const from = this.#now()
    const until = from + sliceMs
    // Split the time slice, so that synced and catching-up watchers cannot starve each other.
    let more = this.#advance(this.#catchingUp.ready ? from + sliceMs / 2 : until)
    this.#catchUp(until)
    if (more && this.#now() < until) more = this.#advance(until)
    let untidy = this.#inStep.removeEmptied()
    while (untidy && this.#now() < until) untidy = this.#inStep.removeEmptied()
    for (const callback of [...this.#onStep]) callback()
    this.#isScheduled = false
    if (this.#again || more || untidy || this.#catchingUp.ready) this.#schedule()
  }

  /**
   * Serves synced watchers until the given time, for at least one step. Returns false if there is
   * nothing to send for now.
   */
  #advance(until: number): boolean {
    do {
      if (this.#inStep.size === 0) {
        this.#skipToCurrent()
        return false
      }
      this.#round ??= this.#nextRound()
      const round = this.#round
      if (round === null) return false
      if (round.steps.next().done === true && this.#round === round) {
        this.#sentRevision = round.through
        this.#round = null
      }
    } while (this.#now() < until)
    return true
  }

  /** Skips to the current revision. Call it only if no synced watcher needs earlier events. */
  #skipToCurrent(): void {
    this.#round = null
    this.#saved = []
    this.#sentRevision = this.#source.revision
  }

  /**
   * The last revision of the batch that is being, or was last, delivered. A new watcher that needs
   * events up to here must catch up, as the delivery may have passed its keys already.
   */
  get #roundEnd(): number {
    return this.#round?.through ?? this.#sentRevision
  }

  #nextRound(): Round | null {
    const next = this.#sentRevision + 1
    const source = this.#sourceOfRound
    if (source === this.#source && this.#large.has(next))
      return { through: next, steps: this.#leaveLarge(next) }
    const events = batchSince(source, next, this.#limits)
    if (events === 'pending') return null
    if (events === null) {
      const { compactRevision } = this.#source
      return { through: compactRevision - 1, steps: this.#reportCompacted(compactRevision) }
    }
    const through = events[events.length - 1]?.mod
    if (through === undefined) return null
    // Copy the values, because a compaction may run before all watchers have received this batch.
    return { through, steps: this.#sendBatch(new Batch(keepValues(events)), through) }
  }

  get #sourceOfRound(): WatchSource {
    const first = this.#saved.findIndex(({ mod }) => mod > this.#sentRevision)
    this.#saved = first < 0 ? [] : this.#saved.slice(first)
    const { revision, compactRevision } = this.#source
    if (first < 0) return this.#source
    return { revision, compactRevision, eventsSince: (_, most) => this.#saved.slice(0, most) }
  }

  *#sendBatch(batch: Batch, through: number): Generator<void, void> {
    for (const match of this.#inStep.matches(batch)) {
      if (match === null) {
        yield
        continue
      }
      for (const watcher of match.watchers) {
        const own = ownOf(watcher, match.events)
        const first = own[0]
        if (first !== undefined) {
          if (watcher.sink.writable) this.#send(watcher, own, through)
          else this.#fallBehind(watcher, first.mod)
        }
        yield
      }
    }
  }

  /** Notifies the synced watchers that a compaction has dropped events which they still needed. */
  *#reportCompacted(compactRevision: number): Generator<void, void> {
    const { all } = this.#inStep
    for (const watcher of all) {
      const next = Math.max(watcher.next, this.#sentRevision + 1)
      if (next < compactRevision) {
        if (watcher.sink.writable) {
          this.#inStep.remove(watcher)
          watcher.sink.compacted(watcher, compactRevision)
        } else this.#fallBehind(watcher, next)
      }
      yield
    }
  }

  /** Moves the synced watchers to the catch-up queue, which sends a large revision in parts. */
  *#leaveLarge(revision: number): Generator<void, void> {
    for (const watcher of this.#inStep.all) {
      // Skip watchers that have meanwhile received this revision and are synced again.
      if (watcher.next <= revision) this.#fallBehind(watcher, revision)
      yield
    }
  }

  #send(watcher: Watcher, own: readonly Version[], revision: number): void {
    this.#eventsSent += own.length
    watcher.sink.events(watcher, own, revision)
  }

  #catchUp(until: number): void {
    while (this.#catchingUp.ready) {
      const watcher = this.#catchingUp.take()
      if (watcher !== null) this.#catchUpOne(watcher)
      if (this.#now() >= until) return
    }
  }

  #catchUpOne(watcher: Watcher): void {
    const shared = this.#shared.find(watcher)
    if (shared !== undefined) return this.#caughtUp(watcher, shared.events, shared.through)
    const from = watcher.next
    this.#skipQuietRevisions(watcher)
    if (this.#large.has(watcher.next)) {
      const ended = this.#large.goOn(watcher)
      if (ended === null) return
      if (ended.isBegun && ended.own.length === 0) this.#send(ended.watcher, [], ended.revision)
      this.#caughtUp(ended.watcher, keepValues(ended.own), ended.revision)
      return
    }
    const events = batchSince(this.#source, watcher.next, this.#limits)
    if (events === 'pending') {
      this.#catchingUp.wait(watcher)
      return
    }
    if (events === null) {
      this.#endCatchUp(watcher)
      watcher.sink.compacted(watcher, this.#source.compactRevision)
      return
    }
    const last = events.at(-1)
    if (last === undefined) return this.#caughtUp(watcher, [], null)
    const through = Math.min(last.mod, this.#shared.commonEnd(watcher))
    const own = keepValues(events.filter((one) => one.mod <= through && wantsEvent(watcher, one)))
    if (own.length > 0 && this.#catchingUp.size > 1) this.#shared.add(watcher, from, through, own)
    this.#caughtUp(watcher, own, through)
  }

  /** Sends a watcher its events, and advances it past `revision` unless that is null. */
  #caughtUp(watcher: Watcher, own: readonly Version[], revision: number | null): void {
    if (revision !== null) {
      watcher.next = Math.max(watcher.next, revision + 1)
      if (own.length > 0) this.#send(watcher, own, revision)
    }
    // The watcher becomes synced once it is past the batch that is being delivered.
    if ((revision === null || watcher.next > this.#roundEnd) && this.#endCatchUp(watcher))
      this.#inStep.add(watcher)
  }

  /** Returns false if the watcher was not catching up. */
  #endCatchUp(watcher: Watcher): boolean {
    if (!this.#catchingUp.remove(watcher)) return false
    if (this.#catchingUp.size === 0) this.#shared.clear()
    return true
  }

  /**
   * Skips revisions without changes of the watcher's keys, to prevent this overload:
   * 1. Ten thousand clients each watch a quiet key, and a busy key changes a million times.
   * 2. Their member restarts, and all of them ask another member for the changes since then.
   * 3. Without skipping, that member would check ten billion changes, which takes minutes.
   */
  #skipQuietRevisions(watcher: Watcher): void {
    const { next, range } = watcher
    if (next < this.#source.compactRevision) return
    watcher.next = Math.max(next, this.#source.quietUntil?.(range, next) ?? next)
  }

  #fallBehind(watcher: Watcher, next: number): void {
    this.#inStep.remove(watcher)
    watcher.next = Math.max(watcher.next, next)
    this.#catchingUp.add(watcher)
  }
}

/** Returns those changes of the watcher's keys that it still needs. */
function ownOf(watcher: Watcher, events: readonly Version[]): readonly Version[] {
  const first = events[0]
  if (first === undefined || (first.mod >= watcher.next && !watcher.noPut && !watcher.noDelete))
    return events
  return events.filter((version) => passesFilters(watcher, version))
}
