/**
 * Executes the key-value reads that PBFT has ordered. A read's first step runs at its position in
 * the log, which fixes its revision and permissions. Its other steps run while later entries are
 * applied. Every correct replica thus sends the same reply, or no reply if nobody waits for it or
 * the queue is full. Skipping is safe, because a read changes no state and its client retries.
 */
import { TIMER_MS_MAX } from '../../base/timers.js'
import { principalOf } from '../../consensus/auth.js'
import type { Request } from '../../consensus/contract.js'
import { encodeOk, NO_ANSWER } from '../../machine/answers.js'
import type { SessionMachine } from '../../machine/machine.js'
import type { SubmitDone, SubmitOutcome } from '../../replica/driver/outcomes.js'
import type { Clock } from '../../replica/surroundings.js'
import type { Reservation } from '../../rpc/types.js'
import { type Job, type Requester, THIS_NODE, type WorkQueue } from '../../rpc/work-queue.js'
import type { Sender } from '../../server/served-node.js'
import type { Reads } from './reads.js'
import type { SignedReplies } from './signed-replies.js'

/** Maximum number of unfinished reads, each of which pins a revision. */
const UNFINISHED_MAX = 8_192
/** A reply is in memory as the result, as the input of its digest, and as the message. */
const REPLY_COPIES = 3
/** A caller of this replica needs the result until it has made its own copy. */
const SUBMITTER_COPIES = 2

const SKIPPED: SubmitOutcome = { type: 'Overloaded', reason: 'too many costly reads are waiting' }
const TIMED_OUT: SubmitOutcome = { type: 'Indeterminate', reason: 'the deadline passed' }

interface Parts {
  readonly machine: Pick<SessionMachine, 'queryInSteps'>
  readonly replies: Pick<SignedReplies, 'keyOf' | 'hasListener' | 'reply'>
  readonly reads: Pick<Reads, 'continueOrdered'>
  readonly queue: WorkQueue
  readonly clock: Pick<Clock, 'now'>
  /**
   * How long a read may wait if its client only listens to this replica, so that the client's
   * deadline is unknown.
   */
  readonly listenerTimeoutMs: number
}

/** A caller that has submitted the read to this replica. */
interface Submitter {
  readonly deadline: number
  readonly requester: Sender
  readonly done: SubmitDone
  /** The caller's timeout. Clear it, or it keeps the response in memory through `done`. */
  timer?: NodeJS.Timeout
}

export class OrderedReads {
  readonly #parts: Parts
  /** Both maps are keyed by the request's digest. */
  readonly #submitters = new Map<string, Set<Submitter>>()
  readonly #unfinished = new Map<string, { orderedAt: number }>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Registers a caller. Returns the callback for the driver to call once the read is ordered. */
  submitted(request: Request, submitter: Submitter): SubmitDone {
    const { replies, clock } = this.#parts
    const key = replies.keyOf(request)
    this.#submitters.set(key, (this.#submitters.get(key) ?? new Set<Submitter>()).add(submitter))
    const end = (outcome: SubmitOutcome): void => this.#end(key, submitter, outcome)
    return (outcome) => {
      if (outcome.type !== 'Answer' || outcome.bytes !== NO_ANSWER) end(outcome)
      else if (!this.#unfinished.has(key)) end(SKIPPED)
      else {
        const leftMs = Math.max(0, Math.min(submitter.deadline - clock.now(), TIMER_MS_MAX))
        submitter.timer = setTimeout(() => end(TIMED_OUT), leftMs).unref()
      }
    }
  }

  /** Starts a read when the state machine reaches its entry. Returns the response, or NO_ANSWER. */
  readonly execute = (request: Request): Uint8Array => {
    const { machine, replies, reads, queue, clock } = this.#parts
    const hasListener = replies.hasListener(request)
    if (!hasListener && this.#submitters.size === 0) return NO_ANSWER
    const key = replies.keyOf(request)
    if (!hasListener && !this.#submitters.has(key)) return NO_ANSWER
    // A retransmitted read shares the first read's result. That is linearizable, because both were
    // ordered during the same client call.
    const earlier = this.#unfinished.get(key)
    if (earlier !== undefined) {
      earlier.orderedAt = clock.now()
      return NO_ANSWER
    }
    const meter = { responseBytes: 0, keepsRevision: true }
    const signer = { principal: principalOf(request.auth) }
    const begun = machine.queryInSteps(request.command, signer, meter)
    if (ArrayBuffer.isView(begun)) return encodeOk(begun)
    if (this.#unfinished.size >= UNFINISHED_MAX) {
      begun.return(NO_ANSWER)
      queue.counts.rejected++
      return NO_ANSWER
    }
    this.#unfinished.set(key, { orderedAt: clock.now() })
    let reservation: Reservation | null = null
    const job: Job = queue.open({
      ...this.#requesterOf(request, key, () => job.startedAt !== null),
      holdUntilSent: (held) => {
        reservation = held
      },
    })
    const read = { job, meter, query: request.command, copies: REPLY_COPIES }
    void reads.continueOrdered(begun, read).then(
      (result) => {
        const bytes = encodeOk(result)
        for (const { requester } of this.#submitters.get(key) ?? []) {
          if (requester.holdUntilSent === undefined) continue
          const part = reservation?.split(SUBMITTER_COPIES * meter.responseBytes) ?? null
          if (part !== null) requester.holdUntilSent(part)
        }
        replies.reply(request, bytes, reservation)
        this.#endAll(key, { type: 'Answer', bytes })
      },
      () => this.#endAll(key, SKIPPED),
    )
    return NO_ANSWER
  }

  /**
   * Returns one Requester that represents all callers of a read. It emits no cancel event, as the
   * queue polls it.
   */
  #requesterOf(request: Request, key: string, isRunning: () => boolean): Requester {
    const { replies, clock, listenerTimeoutMs } = this.#parts
    const [first] = this.#submitters.get(key) ?? []
    const remainingMs = (): number => {
      let deadline = 0
      if (replies.hasListener(request)) {
        if (isRunning()) return Number.POSITIVE_INFINITY
        deadline = (this.#unfinished.get(key)?.orderedAt ?? 0) + listenerTimeoutMs
      }
      for (const one of this.#submitters.get(key) ?? [])
        if (!one.requester.cancelled) deadline = Math.max(deadline, one.deadline)
      return Math.max(0, deadline - clock.now())
    }
    const { peer, path } = first?.requester ?? { peer: 'a client of another replica' }
    return { ...THIS_NODE, peer, path, remainingMs }
  }

  #endAll(key: string, outcome: SubmitOutcome): void {
    this.#unfinished.delete(key)
    for (const submitter of [...(this.#submitters.get(key) ?? [])])
      this.#end(key, submitter, outcome)
  }

  #end(key: string, submitter: Submitter, outcome: SubmitOutcome): void {
    const all = this.#submitters.get(key)
    if (all?.delete(submitter) !== true) return
    if (all.size === 0) this.#submitters.delete(key)
    clearTimeout(submitter.timer)
    submitter.done(outcome)
  }
}
