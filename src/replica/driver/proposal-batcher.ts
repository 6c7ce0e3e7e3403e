/**
 * Delays proposals briefly on a busy node, to form larger batches. Each proposal costs every node a
 * message, a sync and a reply, whatever its size. Callers that receive their responses together
 * tend to send their next requests together, so the first requests wait for the others.
 */
import type { Limits } from './limits.js'
import type { PendingRequests } from './pending.js'
import type { SchedulerPort } from './ports.js'

/** Batch until this fraction of the recent peak of pending requests is queued. */
const BATCH_FRACTION = 0.8
/** A batch of this size is proposed immediately, because a larger one saves little more. */
const FULL_BATCH_REQUESTS = 128
const FULL_BATCH_BYTES = 64 * 1024
/** A batch may wait 1 ms per this many callers, since their latency grows with their number. */
const CALLERS_PER_MS = 8
const WAIT_MS_MAX = 4

export class ProposalBatcher {
  readonly #limits: Limits
  readonly #scheduler: SchedulerPort
  readonly #onTimeout: () => void
  /** The peak number of pending requests in the current tick, and in the previous one. */
  #peak = 0
  #peakBefore = 0
  #wait: { isOver: boolean } | null = null

  /** Calls `ended` when the queued requests have waited the maximum time for a larger batch. */
  constructor(limits: Limits, scheduler: SchedulerPort, ended: () => void) {
    this.#limits = limits
    this.#scheduler = scheduler
    this.#onTimeout = ended
  }

  tick(): void {
    this.#peakBefore = this.#peak
    this.#peak = 0
  }

  /** True if the queued requests should wait for a larger batch. Starts the timer if needed. */
  shouldWait({ size, queued, queuedBytes }: PendingRequests): boolean {
    const { busyRequests, turnProposalsMax, turnBytesMax } = this.#limits
    this.#peak = Math.max(this.#peak, size)
    const callers = Math.max(this.#peak, this.#peakBefore)
    const isEnough =
      queued >= Math.min(BATCH_FRACTION * callers, FULL_BATCH_REQUESTS, turnProposalsMax) ||
      queuedBytes >= Math.min(FULL_BATCH_BYTES, turnBytesMax)
    if (callers < busyRequests || isEnough || this.#wait?.isOver === true) this.#wait = null
    else if (this.#wait === null) this.#begin(callers)
    return this.#wait !== null
  }

  #begin(callers: number): void {
    const wait = { isOver: false }
    this.#wait = wait
    this.#scheduler.after(Math.min(WAIT_MS_MAX, Math.ceil(callers / CALLERS_PER_MS)), () => {
      wait.isOver = true
      if (this.#wait === wait) this.#onTimeout()
    })
  }
}
