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
import { clientOf } from '../../consensus/pbft/requests/quota.js'
import { sizeOf } from '../../consensus/request-size.js'
import {
  acknowledge,
  markSent,
  newSendWindow,
  type SendMark,
  WINDOW_BYTES_MIN,
} from '../../consensus/send-window.js'

/**
 * Fraction of the target delay at which a round trip counts as slow. It is lower after a missed
 * deadline, because short timeouts cannot tolerate a long queue.
 */
const QUEUED_MIN = { waiting: 1 / 2, missed: 1 / 8 }
/** One slow round trip may be a stall or an election, which says nothing about the capacity. */
const SLOW_ROUNDS_MIN = 2
/** While there is a backlog, each window of requests is split into this many batches. */
const BATCHES = 3
/** After this much idle time, the measured rate no longer predicts the next burst. */
const IDLE_MS = 2_000
/**
 * While shedding load, a request must be expected to finish within this fraction of its timeout.
 * Otherwise all requests would finish around their deadlines, and half of them too late.
 */
const TIMEOUT_SHARE = 0.8

export interface Applicant {
  readonly request: Request
  /** When it was submitted, and when its last caller gives up (ms). */
  readonly since: number
  readonly deadline: number
  /**
   * A backup's copy of a PBFT broadcast. The primary may have received the request much earlier, so
   * a quick response does not indicate a fast link.
   */
  readonly isCopy: boolean
  /** Its rank in the backlog, or its send mark while in flight. Only `Admission` sets this. */
  admission: { readonly client: string; readonly rank: number } | SendMark | null
}

interface AdmissionSetup<A> {
  /** The target queueing delay, from which the window is sized. */
  readonly queueMs: number
  readonly backlogMax: Usage
  readonly leads: () => boolean
  readonly admit: (applicant: A) => void
  readonly reject: (applicant: A, reason: string) => void
}

export class Admission<A extends Applicant> {
  readonly #setup: AdmissionSetup<A>
  readonly #window = newSendWindow()
  #inFlightBytes = 0
  /** In admission order. Finished requests are removed at the next tick. */
  #backlog: A[] = []
  readonly #usage: Usage = { pieces: 0, bytes: 0 }
  readonly #usageOf = new Map<string, Usage>()
  /** A round trip ends with the first response to a request that was admitted during it. */
  #roundFromBytes = 0
  /** The longest queueing delay in this round trip, as a fraction of the target delay. */
  #queued = 0
  #slowRounds = 0
  /** Throughput in bytes/ms, averaged over the last two round trips. */
  #rate = 0
  #roundBefore: SendMark | null = null
  #isShedding = false
  /** Whether a request was rejected, or passed its deadline in flight, during this round trip. */
  #hasMissed = false
  #now = 0

  constructor(setup: AdmissionSetup<A>) {
    this.#setup = setup
  }

  /** Number of requests in the backlog. */
  get waiting(): number {
    return this.#usage.pieces
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes
  }

  /** If a window were one batch, the link would be idle while that is synced and acknowledged. */
  get batchBytesMax(): number {
    return this.waiting > 0 ? this.#window.bytes / BATCHES : Number.POSITIVE_INFINITY
  }

  get #isSaturated(): boolean {
    return this.#slowRounds >= SLOW_ROUNDS_MIN
  }

  offer(applicant: A): void {
    const isIdle = this.#inFlightBytes === 0
    if (isIdle && this.#now - this.#window.acknowledgedAt > IDLE_MS) this.#endSaturation()
    const hasRoom = isIdle || (!this.#isSaturated && this.#inFlightBytes < this.#window.bytes)
    if (hasRoom && this.waiting === 0) return this.#admit(applicant)
    const [bytes, client] = [sizeOf(applicant.request), clientOf(applicant.request) ?? '']
    const own = this.#usageOf.get(client) ?? NO_USAGE
    const quota = {
      max: this.#setup.backlogMax,
      all: this.#usage,
      own: () => (client === '' ? null : own),
    }
    if (!fitsFairQuota(bytes, quota)) return this.#setup.reject(applicant, 'too many requests wait')
    // Fair queueing among clients that sign their requests: a busy client delays only itself.
    const rank = this.#window.acknowledgedBytes + this.#inFlightBytes + own.bytes
    const after = this.#backlog.findLastIndex(
      ({ admission: one }) =>
        one !== null && 'rank' in one && (one.client === client || one.rank <= rank),
    )
    this.#backlog.splice(after + 1, 0, applicant)
    applicant.admission = { client, rank }
    addUsage(this.#usageOf, client, bytes)
    this.#usage.pieces++
    this.#usage.bytes += bytes
  }

  /** Admits backlogged requests until the window is full. */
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

  /** Rejects the backlogged requests that would miss their deadlines. */
  tick(now: number): void {
    this.#now = now
    if (this.#backlog.length === 0) return
    let aheadBytes = this.#inFlightBytes
    // Iterate over a copy, because a rejected caller may resubmit from its callback.
    for (const applicant of [...this.#backlog]) {
      if (!isInBacklog(applicant)) continue
      if (this.#isLate(applicant, aheadBytes)) this.#shed(applicant)
      else aheadBytes += sizeOf(applicant.request)
    }
    this.#backlog = this.#backlog.filter(isInBacklog)
  }

  /** Called when a request finishes. `isExecuted` is true if it has a result from the machine. */
  ended(applicant: A, isExecuted: boolean): void {
    const { admission } = applicant
    if (admission === null) return
    if ('rank' in admission) this.#leaveBacklog(applicant)
    else {
      const bytes = sizeOf(applicant.request)
      applicant.admission = null
      this.#inFlightBytes -= bytes
      const before = this.#window.bytes
      if (isExecuted) this.#measure(admission, bytes)
      if (applicant.isCopy && !this.#setup.leads())
        this.#window.bytes = Math.min(this.#window.bytes, before)
      if (this.#now > applicant.deadline) this.#missed()
    }
  }

  #admit(applicant: A): void {
    applicant.admission = markSent(this.#window, this.#now, this.#inFlightBytes)
    this.#inFlightBytes += sizeOf(applicant.request)
    this.#setup.admit(applicant)
  }

  #missed(): void {
    this.#hasMissed = true
    this.#isShedding = this.#isSaturated
  }

  #shed(applicant: A): void {
    this.#missed()
    this.#setup.reject(applicant, 'the cluster cannot commit it within its timeout')
  }

  #leaveBacklog(applicant: A): void {
    const bytes = sizeOf(applicant.request)
    applicant.admission = null
    removeUsage(this.#usageOf, clientOf(applicant.request) ?? '', bytes)
    this.#usage.pieces--
    this.#usage.bytes -= bytes
  }

  #measure(sent: SendMark, bytes: number): void {
    const window = this.#window
    const { queueMs } = this.#setup
    acknowledge(window, sent, bytes, this.#now, queueMs)
    const queued = (this.#now - sent.acknowledgedAt - (window.baseMs ?? 0)) / queueMs
    this.#queued = Math.max(this.#queued, queued)
    if (sent.acknowledgedBytes >= this.#roundFromBytes) {
      this.#endRound(sent, queued)
      this.#queued = 0
    }
  }

  #isSlow(queued: number): boolean {
    // Without a backlog or a missed deadline, the clients limit the rate, not the cluster.
    return this.#hasMissed
      ? queued >= QUEUED_MIN.missed
      : queued >= QUEUED_MIN.waiting && (this.waiting > 0 || this.#isShedding)
  }

  #endRound(sent: SendMark, queued: number): void {
    // Count half if only earlier requests were slow, because one stall spans two round trips.
    if (this.#isSlow(this.#queued)) this.#slowRounds += this.#isSlow(queued) ? 1 : 1 / 2
    else this.#endSaturation()
    this.#roundFromBytes = this.#window.acknowledgedBytes
    const from = this.#roundBefore ?? sent
    this.#rate =
      (this.#window.acknowledgedBytes - from.acknowledgedBytes) /
      Math.max(1, this.#now - from.acknowledgedAt)
    this.#roundBefore = sent
    this.#hasMissed = false
  }

  #endSaturation(): void {
    this.#slowRounds = 0
    this.#isShedding = false
  }

  /** True if the request would miss its deadline behind `aheadBytes`. False when in doubt. */
  #isLate({ request, since, deadline }: A, aheadBytes: number): boolean {
    if (!this.#isSaturated) return false
    // The slowdown may be brief, so ignore the rate until some request is close to its deadline.
    const usualMs = (this.#window.baseMs ?? 0) + this.#setup.queueMs
    // On a slow link, even the smallest window takes longer than the usual round trip.
    const neededMs = Math.max(usualMs / TIMEOUT_SHARE, WINDOW_BYTES_MIN / this.#rate)
    if (!this.#isShedding && deadline - this.#now > neededMs) return false
    // Its response may come together with those of a whole window, which includes later requests.
    const windowBytes = Math.min(this.#window.bytes, this.#inFlightBytes + this.#usage.bytes)
    const endsAt =
      this.#window.acknowledgedAt + Math.max(aheadBytes + sizeOf(request), windowBytes) / this.#rate
    return endsAt - since > (deadline - since) * (this.#isShedding ? TIMEOUT_SHARE : 1)
  }
}

export function isInBacklog({ admission }: Applicant): boolean {
  return admission !== null && 'rank' in admission
}
