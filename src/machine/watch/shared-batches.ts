/**
 * Caches the batches of history that were sent to watchers that catch up. Watchers of the same keys
 * fall behind together, and would otherwise each read and encode the same events.
 */
import type { Version } from '../kv/version.js'
import { eventSize, type WatchSource } from './events.js'
import type { Watcher } from './watcher.js'

/** Limits of the cache. At either one, the oldest batches are dropped. */
export interface SharedBatchLimits {
  /** Every lookup scans all batches, so keep this small. */
  readonly sharedBatchesMax: number
  /** The encoded events stay in memory with their batch, and take up to as much again. */
  readonly sharedBytesMax: number
}

/** The approximate memory of the objects that represent one event. */
const EVENT_OVERHEAD_BYTES = 512

/** The fields of a watcher that determine its events. */
type Selection = Pick<Watcher, 'range' | 'noPut' | 'noDelete' | 'prevKv'>

/** The selected events of the revisions `from` to `through`. */
interface SharedBatch extends Selection {
  readonly from: number
  readonly through: number
  readonly events: readonly Version[]
  readonly bytes: number
}

export class SharedBatches {
  readonly #source: Pick<WatchSource, 'compactRevision'>
  readonly #limits: SharedBatchLimits
  /** In the order in which they were added. */
  #batches: SharedBatch[] = []
  #bytes = 0
  /** The compact revision at which the batches were read. */
  #compactRevision: number

  constructor(source: Pick<WatchSource, 'compactRevision'>, limits: SharedBatchLimits) {
    this.#source = source
    this.#limits = limits
    this.#compactRevision = source.compactRevision
  }

  /** Returns the batch that starts at the watcher's next revision. Call it before `add`. */
  find(watcher: Watcher): SharedBatch | undefined {
    // A compaction removes events, and the previous values of others.
    if (this.#compactRevision !== this.#source.compactRevision) this.clear()
    return this.#batches.findLast(
      (batch) => batch.from === watcher.next && selectsSame(batch, watcher),
    )
  }

  /**
   * Returns the revision at which the watcher's next batch should end, or infinity. Watchers that
   * fell behind at different revisions thereby reach the same one, and share all later batches.
   */
  commonEnd(watcher: Watcher): number {
    let end = Number.POSITIVE_INFINITY
    for (const batch of this.#batches)
      if (batch.through >= watcher.next && batch.through < end && selectsSame(batch, watcher))
        end = batch.through
    return end
  }

  add(watcher: Watcher, from: number, through: number, events: readonly Version[]): void {
    const { range, noPut, noDelete, prevKv } = watcher
    const { sharedBatchesMax, sharedBytesMax } = this.#limits
    let bytes = range.key.length + (range.end?.length ?? 0)
    // A gateway's versions hold their previous values, even if the watcher did not ask for them.
    for (const version of events)
      bytes += EVENT_OVERHEAD_BYTES + eventSize(version, true, this.#compactRevision)
    if (bytes > sharedBytesMax) return
    this.#batches.push({ range, noPut, noDelete, prevKv, from, through, events, bytes })
    this.#bytes += bytes
    while (this.#batches.length > sharedBatchesMax || this.#bytes > sharedBytesMax)
      this.#bytes -= this.#batches.shift()?.bytes ?? 0
  }

  clear(): void {
    this.#batches = []
    this.#bytes = 0
    this.#compactRevision = this.#source.compactRevision
  }
}

function selectsSame(a: Selection, b: Selection): boolean {
  return (
    a.range.key === b.range.key &&
    a.range.end === b.range.end &&
    a.noPut === b.noPut &&
    a.noDelete === b.noDelete &&
    a.prevKv === b.prevKv
  )
}
