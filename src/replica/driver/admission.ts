/**
 * Admission control (docs/internals/overload.md). A node lets about one second's worth of client
 * requests into the protocol, and keeps the rest in a backlog. Backlogged requests have not left
 * the node, so it can still safely reject those that would miss their deadlines.
 */
import {
  addUsage,
  fitsFairQuota,
  NO_USAGE,
  removeUsage,
  type Usage,
} from '../../base/fair-quota.js'
import type { Request } from '../../consensus/contract.js'
import { DEFAULT_OPTIONS } from '../../consensus/pbft/options.js'
import { clientOf } from '../../consensus/pbft/requests/quota.js'
import { isLarge } from '../../consensus/pbft/requests/size.js'
import { sizeOf } from '../../consensus/request-size.js'
import {
  acknowledge,
  markSent,
  newSendWindow,
  type SendMark,
  WINDOW_BYTES_MIN,
} from '../../consensus/send-window.js'

/**
 * A measurement round counts as slow if its queueing delay reaches this fraction of the target
 * delay. The fraction is lower after a missed deadline, because short timeouts cannot tolerate a
 * long queue.
 */
const QUEUED_MIN = { waiting: 1 / 2, missed: 1 / 8 }
/**
 * The number of slow rounds after which the cluster counts as saturated. A single slow round may be
 * a stall or an election, which says nothing about the capacity.
 */
const SLOW_ROUNDS_MIN = 2
/** While there is a backlog, the admission window is split into this many batches. */
const BATCHES = 3
/** After this much idle time, the measured rate no longer predicts the next burst. */
const IDLE_MS = 2_000
/**
 * While shedding load, a request must be expected to finish within this fraction of its timeout.
 * Otherwise all requests would finish around their deadlines, and half of them too late.
 */
const TIMEOUT_SHARE = 0.8

export interface AdmissionRequest {
  readonly request: Request
  /** When the request was submitted, and when its last caller times out (ms). */
  readonly since: number
  readonly deadline: number
  /**
   * True if this node is a PBFT backup that got the request by the client's broadcast. The primary
   * may have received it much earlier, so a quick response does not indicate a fast link.
   */
  readonly isCopy: boolean
  /** The request's backlog rank, or its `SendMark` in flight. Only `AdmissionControl` sets it. */
  admission: { readonly client: string; readonly rank: number } | SendMark | null
}

interface AdmissionSetup<A> {
  /** The target queueing delay, from which the window is sized. */
  readonly queueMs: number
  readonly backlogMax: Usage
  readonly leads: () => boolean
  readonly admit: (pending: A) => void
  readonly reject: (pending: A, reason: string) => void
}

export class AdmissionControl<A extends AdmissionRequest> {
  readonly #setup: AdmissionSetup<A>
  readonly #window = newSendWindow()
  #inFlightBytes = 0
  /** The part of `#inFlightBytes` that belongs to small PBFT requests. */
  #smallBytes = 0
  /** Waiting requests, in the order in which they will be admitted. Each tick drops ended ones. */
  #backlog: A[] = []
  readonly #usage: Usage = { pieces: 0, bytes: 0 }
  readonly #usageOf = new Map<string, Usage>()
  /**
   * The acknowledged bytes when the current measurement round began. The round ends with the first
   * response to a request that was admitted during it.
   */
  #roundFromBytes = 0
  /** The longest queueing delay in the current round, as a fraction of the target delay. */
  #delayShare = 0
  #slowRounds = 0
  /** Throughput in bytes/ms, averaged over the current measurement round and the two before it. */
  #rate = 0
  #rateFrom: SendMark | null = null
  #previousRound: SendMark | null = null
  #isShedding = false
  /** Whether the current round has shed a request, or seen one miss its deadline in flight. */
  #hasMissed = false
  #now = 0

  constructor(setup: AdmissionSetup<A>) {
    this.#setup = setup
  }

  get waiting(): number {
    return this.#usage.pieces
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes
  }

  /**
   * Limits a batch to part of the admission window while there is a backlog. With one batch per
   * window, the link would be idle while that batch is synced and acknowledged.
   */
  get batchBytesMax(): number {
    return this.waiting > 0 ? this.#window.bytes / BATCHES : Number.POSITIVE_INFINITY
  }

  get #isSaturated(): boolean {
    return this.#slowRounds >= SLOW_ROUNDS_MIN
  }

  offer(pending: A): void {
    const isIdle = this.#inFlightBytes === 0
    if (isIdle && this.#now - this.#window.acknowledgedAt > IDLE_MS) this.#endSaturation()
    const hasRoom = isIdle || (!this.#isSaturated && this.#inFlightBytes < this.#window.bytes)
    if (hasRoom && this.waiting === 0) return this.#admit(pending)
    const [bytes, client] = [sizeOf(pending.request), clientOf(pending.request) ?? '']
    const own = this.#usageOf.get(client) ?? NO_USAGE
    const quota = {
      max: this.#setup.backlogMax,
      all: this.#usage,
      own: () => (client === '' ? null : own),
    }
    if (!fitsFairQuota(bytes, quota))
      return this.#setup.reject(pending, 'too many pending requests')
    // Fair queueing among clients that sign their requests: a busy client delays only itself.
    const rank = this.#window.acknowledgedBytes + this.#inFlightBytes + own.bytes
    const after = this.#backlog.findLastIndex(
      ({ admission: one }) =>
        one !== null && 'rank' in one && (one.client === client || one.rank <= rank),
    )
    this.#backlog.splice(after + 1, 0, pending)
    pending.admission = { client, rank }
    addUsage(this.#usageOf, client, bytes)
    this.#usage.pieces++
    this.#usage.bytes += bytes
  }

  advance(): void {
    while (this.#backlog.length > 0 && this.#inFlightBytes < this.#window.bytes) {
      const next = this.#backlog.shift()
      if (next === undefined || !isInBacklog(next)) continue
      const isLate = this.#isLate(next, this.#inFlightBytes)
      this.#leaveBacklog(next)
      if (isLate) this.#shed(next)
      else this.#admit(next)
    }
  }

  /** Admits small requests, and rejects the backlogged ones that would miss their deadlines. */
  tick(now: number): void {
    this.#now = now
    if (this.#backlog.length === 0) return
    this.#admitSmall()
    let aheadBytes = this.#inFlightBytes
    // Iterate over a copy, because a rejected caller may resubmit from its callback.
    for (const pending of [...this.#backlog]) {
      if (!isInBacklog(pending)) continue
      if (this.#isLate(pending, aheadBytes)) this.#shed(pending)
      else aheadBytes += sizeOf(pending.request)
    }
    this.#backlog = this.#backlog.filter(isInBacklog)
  }

  /** Called when a request finishes. `isExecuted` is true if it has a result from the machine. */
  ended(pending: A, isExecuted: boolean): void {
    const { admission } = pending
    if (admission === null) return
    if ('rank' in admission) this.#leaveBacklog(pending)
    else {
      const bytes = sizeOf(pending.request)
      pending.admission = null
      this.#inFlightBytes -= bytes
      if (isSmall(pending)) this.#smallBytes -= bytes
      const before = this.#window.bytes
      if (isExecuted) this.#measure(admission, bytes)
      if (pending.isCopy && !this.#setup.leads())
        this.#window.bytes = Math.min(this.#window.bytes, before)
      if (this.#now > pending.deadline) this.#missed()
    }
  }

  /**
   * Forgets the slow rounds while the leader was unreachable. Otherwise:
   * 1. A PBFT backup's connection to the primary dies. A few requests get through by other backups.
   * 2. The backup takes that rate for the capacity, and rejects its backlog just as it reconnects.
   */
  reconnected(): void {
    this.#endSaturation()
  }

  #admit(pending: A): void {
    pending.admission = markSent(this.#window, this.#now, this.#inFlightBytes)
    this.#inFlightBytes += sizeOf(pending.request)
    if (isSmall(pending)) this.#smallBytes += sizeOf(pending.request)
    this.#setup.admit(pending)
  }

  /**
   * Lets small PBFT requests use the minimum window, whatever large ones are in flight. Each client
   * keeps its order. Otherwise:
   * 1. A faulty primary fills each backup's window with a large request, which it may delay by 6 s.
   * 2. Other clients' requests expire in the backlog, where no timer of the protocol runs.
   */
  #admitSmall(): void {
    const blocked = new Set<string | null>()
    for (const pending of this.#backlog) {
      if (this.#smallBytes >= WINDOW_BYTES_MIN) return
      if (!isInBacklog(pending)) continue
      const client = clientOf(pending.request)
      if (isSmall(pending) && !blocked.has(client)) {
        this.#leaveBacklog(pending)
        this.#admit(pending)
      } else blocked.add(client)
    }
  }

  #missed(): void {
    this.#hasMissed = true
    this.#isShedding = this.#isSaturated
  }

  #shed(pending: A): void {
    this.#missed()
    this.#setup.reject(pending, 'the cluster cannot commit it within its timeout')
  }

  #leaveBacklog(pending: A): void {
    const bytes = sizeOf(pending.request)
    pending.admission = null
    removeUsage(this.#usageOf, clientOf(pending.request) ?? '', bytes)
    this.#usage.pieces--
    this.#usage.bytes -= bytes
  }

  #measure(sent: SendMark, bytes: number): void {
    const window = this.#window
    const { queueMs } = this.#setup
    const isInBatch = this.#now === window.acknowledgedAt
    acknowledge(window, sent, bytes, this.#now, queueMs)
    const queued = (this.#now - sent.acknowledgedAt - (window.baseMs ?? 0)) / queueMs
    this.#delayShare = Math.max(this.#delayShare, queued)
    if (sent.acknowledgedBytes >= this.#roundFromBytes) {
      this.#endRound(sent, queued)
      this.#delayShare = 0
    } else if (isInBatch) return
    // Update the rate within a round too. A round can last for seconds, and the rate of a burst's
    // slow start would reject requests for that long. Only the first response of a batch counts:
    // the others add bytes but no time, so requests would be admitted too late.
    const from = this.#rateFrom ?? sent
    this.#rate =
      (window.acknowledgedBytes - from.acknowledgedBytes) /
      Math.max(1, this.#now - from.acknowledgedAt)
  }

  #isSlow(queued: number): boolean {
    // A delay counts as slow only with a backlog or a missed deadline. Otherwise the clients limit
    // the rate, not the cluster.
    return this.#hasMissed
      ? queued >= QUEUED_MIN.missed
      : queued >= QUEUED_MIN.waiting && (this.waiting > 0 || this.#isShedding)
  }

  #endRound(sent: SendMark, queued: number): void {
    // A slow round counts only half if its last request was fast: a single stall spans two rounds,
    // and must not count twice.
    if (this.#isSlow(this.#delayShare)) this.#slowRounds += this.#isSlow(queued) ? 1 : 1 / 2
    else this.#endSaturation()
    this.#roundFromBytes = this.#window.acknowledgedBytes
    this.#rateFrom = this.#previousRound ?? sent
    this.#previousRound = sent
    this.#hasMissed = false
  }

  #endSaturation(): void {
    this.#slowRounds = 0
    this.#isShedding = false
  }

  /** True if the request would miss its deadline behind `aheadBytes`. False when in doubt. */
  #isLate({ request, since, deadline }: A, aheadBytes: number): boolean {
    if (!this.#isSaturated) return false
    // The slowdown may be brief, so reject nothing until some request is close to its deadline.
    const usualMs = (this.#window.baseMs ?? 0) + this.#setup.queueMs
    // Allow for a slow link, on which even the smallest window takes longer than `usualMs`.
    const neededMs = Math.max(usualMs / TIMEOUT_SHARE, WINDOW_BYTES_MIN / this.#rate)
    if (!this.#isShedding && deadline - this.#now > neededMs) return false
    // Assume that the request waits for at least a whole window, because its response may arrive
    // together with those of later requests.
    const windowBytes = Math.min(this.#window.bytes, this.#inFlightBytes + this.#usage.bytes)
    const endsAt =
      this.#window.acknowledgedAt + Math.max(aheadBytes + sizeOf(request), windowBytes) / this.#rate
    return endsAt - since > (deadline - since) * (this.#isShedding ? TIMEOUT_SHARE : 1)
  }
}

export function isInBacklog({ admission }: AdmissionRequest): boolean {
  return admission !== null && 'rank' in admission
}

/** True for a signed request that PBFT's primary must order within its shorter limit. */
function isSmall({ request }: AdmissionRequest): boolean {
  return request.auth !== undefined && !isLarge(request, DEFAULT_OPTIONS)
}
