/** The real store of a simulated node with its watches, compared with the expected contents. */

import type { Steps } from '../../base/steps.js'
import type { Features } from '../../consensus/features.js'
import { KvMachine } from '../../machine/kv/kv-machine.js'
import { ignoringPageErrors, type StoredPages } from '../../machine/pages/files.js'
import type {
  ApplyContext,
  Checkpoint,
  PagedMachine,
  StateMachine,
} from '../../machine/state-machine.js'
import { WatchHub } from '../../machine/watch/hub.js'
import { check } from '../checkers/violation.js'
import type { SimLimits } from '../limits.js'
import { SMALL_PAGES } from '../limits.js'
import type { StoreOracle } from './truth.js'

/** Delay between a change and its delivery to watches (ms). */
const HUB_MS = 0.05
/** Maximum time until all watches have received a change (ms). */
const DELIVERY_MS_MAX = 10

/** Small chunks split a checkpoint into writes, between which pages change or power fails. */
const CHUNK_BYTES_MAX = 2_048

export interface SimClock {
  readonly now: number
  after(ms: number, task: () => void): void
}

export class ObservedKv implements StateMachine, PagedMachine {
  readonly kv: KvMachine
  readonly hub: WatchHub
  readonly #truth: StoreOracle
  readonly #clock: () => SimClock
  #due = 1

  constructor(truth: StoreOracle, clock: () => SimClock, limits: Pick<SimLimits, 'kv' | 'watch'>) {
    this.#truth = truth
    this.#clock = clock
    const snapshotChunkBytes = Math.min(limits.kv.snapshotChunkBytes, CHUNK_BYTES_MAX)
    this.kv = new KvMachine({ ...limits.kv, ...SMALL_PAGES, snapshotChunkBytes })
    const host = {
      soon: (task: () => void) => clock().after(HUB_MS, ignoringPageErrors(task)),
      now: () => clock().now,
    }
    this.hub = new WatchHub(this.kv, host, limits.watch)
    this.kv.listen(this.hub)
  }

  advance(context: ApplyContext): void {
    this.kv.advance(context)
    this.#truth.advanced(this.kv, context)
    this.#expectDelivery()
  }

  apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    const result = this.kv.apply(command, context)
    this.#truth.applied(this.kv, { command, result }, context)
    this.#expectDelivery()
    return result
  }

  /** Checks that watches get a new revision promptly, not only when a later event flushes it. */
  #expectDelivery(): void {
    const { revision } = this.kv
    if (revision === this.#due) return
    this.#due = revision
    this.#clock().after(DELIVERY_MS_MAX, () =>
      check(
        this.hub.sentRevision >= revision,
        'watch-told',
        () => `revision ${revision} was told to nobody within ${DELIVERY_MS_MAX} ms`,
      ),
    )
  }

  query(query: Uint8Array): Uint8Array {
    const result = this.kv.query(query)
    this.#truth.queried(this.kv, { command: query, result })
    return result
  }

  snapshot(features?: Features): Iterable<Uint8Array> {
    return this.kv.snapshot(features)
  }

  restore(chunks: Iterable<Uint8Array>): void {
    this.kv.restore(chunks)
  }

  checkpointPages(unreadable: ReadonlySet<string>): Checkpoint {
    return this.kv.checkpointPages(unreadable)
  }

  *restorePages(chunks: Iterable<Uint8Array>, stored: StoredPages): Steps<void> {
    yield* this.kv.restorePages(chunks, stored)
    this.#truth.restored(this.kv)
  }

  hash(): string {
    return this.kv.hash()
  }

  nextDeadline(): number | null {
    return this.kv.nextDeadline()
  }
}
