/**
 * Signs a PBFT replica's replies and delivers them. Replies are batched per listener (a subscribed
 * stream), and all batches of one event loop turn share one signature.
 */

import { EMPTY } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { SMALL_RESPONSE_BYTES_MAX } from '../../base/response-size.js'
import { adminChangeIn } from '../../consensus/admin-change.js'
import { KEY_REMOVED, principalOf } from '../../consensus/auth.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import type { ReplicaKeys } from '../../consensus/authentication/replica-keys.js'
import { MAC_REQUESTS_MAX } from '../../consensus/authentication/request-macs.js'
import {
  forgetDigest,
  macReplies,
  type RequestResult,
  readDigest,
  requestDigest,
  type SigningIdentity,
  signReplies,
} from '../../consensus/authentication/sealed.js'
import type { Entry, Request } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { NO_ANSWER } from '../../machine/answers.js'
import type { UnorderedAnswer } from '../../replica/replica.js'
import type { Reservation } from '../../rpc/types.js'
import type {
  ReplySink,
  ReplySubscription,
  ReplyWait,
  ReplyWaiter,
  SignedSubmissions,
} from '../../server/signed-submissions.js'
import { LargeReply } from './large-reply.js'

/**
 * Maximum number of reply subscriptions, in total and per client key. Further streams get only the
 * replies to their own requests.
 */
const LISTENERS_MAX = 4_096
const LISTENERS_OF_KEY_MAX = 16
/** The maximum size of the results in one signed batch, which must fit into one message. */
export const SEALED_BYTES_MAX: number = 256 * 1024
/**
 * A result of at least this size is sent once per event loop turn, however often it was requested.
 * Signing it costs more than detecting duplicates.
 */
const LARGE_BYTES = 16 * 1024

/** The maximum bytes of unordered read results per event loop turn. Further reads are declined. */
const READ_BYTES_MAX = 16 * 1024 * 1024

export interface SignedRepliesSetup {
  readonly replica: NodeId
  readonly voice: SigningIdentity
  readonly keyring: Keyring
  readonly replicaKeys?: ReplicaKeys
  /** Whether a client's key has been removed from the cluster file, although `keyring` has it. */
  isRemoved?(publicKey: Uint8Array): boolean
  view(): number
  readonly machine: {
    /** Returns a request's cached result, but never another client's. */
    storedAnswer(request: Request): Uint8Array | null
  }
  /** Serves a query from local state, without ordering it. If absent, all reads are ordered. */
  readUnordered?(request: Request, done: (read: UnorderedAnswer | null) => void): void
  /** Fault injection: returns what is sent instead of a result, or null for nothing. */
  readonly lie?: ((answer: Uint8Array) => Uint8Array | null) | null
  /** Called when a reply is sent, also for a request that came through another replica. */
  onReply?(request: Request): void
  /** Runs a task after this turn of the event loop (setImmediate). */
  later(task: () => void): void
}

interface PendingReply {
  readonly request: Request
  readonly digest: Uint8Array
  readonly answered: RequestResult
  readonly hear: readonly ReplySink[]
  readonly waiting: readonly ReplyWaiter[]
  /** The memory that was reserved for a large reply, by its read or by one of its waiters. */
  readonly reservation: Reservation | null
}

interface Listener {
  readonly hear: ReplySink
}

/** The replies to one listener that are signed, or given a MAC, together. */
interface ReplyBatch {
  readonly hear: ReplySink
  /** The replies, in the same order as `answers`. */
  readonly replies: PendingReply[]
  readonly answers: RequestResult[]
  bytes: number
  /** The number of replies, including those left out as duplicates. */
  asked: number
  /** The batch's only reply, if that is large. */
  readonly alone: PendingReply | null
  /** Whether an earlier batch has the same large reply for another listener. */
  readonly isCopy: boolean
}

const NOT_SIGNED =
  "this cluster runs PBFT, where a command needs its client's signature: see the option pbft of Client"

export class SignedReplies implements SignedSubmissions {
  readonly #setup: SignedRepliesSetup
  /** The streams that are subscribed to replies, by client key. */
  readonly #listeners = new Map<string, Set<Listener>>()
  #listenerCount = 0
  /** The waiters by request digest. The driver limits the number of waiting requests. */
  readonly #expected = new Map<string, Set<ReplyWaiter>>()
  #due: PendingReply[] = []
  #readBytes = 0

  constructor(setup: SignedRepliesSetup) {
    this.#setup = setup
  }

  refusal(request: Request, isUnordered = false): string | null {
    if (request.auth === undefined) return NOT_SIGNED
    const problem = this.#setup.replicaKeys?.problem(request) ?? null
    if (problem !== null && adminChangeIn(request) !== null) return `invalid change: ${problem}`
    if (problem !== null) return `the replicas cannot be changed: ${problem}`
    const { keyring, isRemoved } = this.#setup
    if (isRemoved?.(principalOf(request.auth)) === true) return KEY_REMOVED
    if (!(isUnordered ? keyring.verifyRead(request) : keyring.verifyRequest(request)))
      return 'the signature is not valid for this request, or its key is not a listed client key'
    return null
  }

  stored(request: Request, hear: ReplySink, reservation: Reservation | null = null): boolean {
    const answer = this.#setup.machine.storedAnswer(request)
    if (answer === null) return false
    this.#push(request, this.#digest(request), { answer, hear: [hear], waiting: [] }, reservation)
    this.#releaseLater(reservation)
    return true
  }

  read(request: Request, waiting: ReplyWaiter, declined: () => void): void {
    if (this.#setup.readUnordered === undefined) return declined()
    this.#setup.readUnordered(request, (read) => {
      if (read === null || this.#readBytes >= READ_BYTES_MAX) return declined()
      this.#readBytes += read.answer.length
      const hear = waiting.hear === null ? [] : [waiting.hear]
      this.#push(request, this.#digest(request), { ...read, hear, waiting: [waiting] })
    })
  }

  /**
   * Registers a waiter for a request's reply, by the request's digest. Session and seq would not
   * do:
   * 1. A waits for its request (4, 9).
   * 2. B, with another key, gets a request (4, 9) ordered first. It is rejected, as the session
   *    belongs to A.
   * 3. A is told that its request was rejected, although it is executed.
   */
  expect(request: Request, waiting: ReplyWaiter): ReplyWait {
    const key = this.keyOf(request)
    const all = this.#expected.get(key) ?? new Set()
    this.#expected.set(key, all.add(waiting))
    return {
      callOff: () => {
        const was = all.delete(waiting)
        if (was && all.size === 0) this.#expected.delete(key)
        return was
      },
    }
  }

  listen(proof: Uint8Array, hear: ReplySink): ReplySubscription | 'full' | null {
    const { keyring, replica } = this.#setup
    if (this.#listenerCount >= LISTENERS_MAX) return 'full'
    const key = keyring.verifyListen(replica, proof)
    if (key === null) return null
    const principal = latin1Decode(key)
    const hearing = this.#listeners.get(principal) ?? new Set()
    if (hearing.size >= LISTENERS_OF_KEY_MAX) return 'full'
    const listener = { hear }
    this.#listeners.set(principal, hearing.add(listener))
    this.#listenerCount++
    return { principal, end: () => this.#unlisten(principal, listener) }
  }

  /** Replies to an entry's requests. Call it for each entry, in order, after applying the entry. */
  applied(entry: Entry, answers: readonly Uint8Array[]): void {
    const isHeard = this.#listenerCount > 0 || this.#expected.size > 0
    entry.requests.forEach((request, i) => {
      const answer = answers[i]
      if (isHeard && answer !== undefined && answer !== NO_ANSWER) this.#answered(request, answer)
      forgetDigest(request)
    })
  }

  /**
   * Sends the reply to an ordered read that finished only after its entry was applied. Releases the
   * reservation when the reply has been sent.
   */
  reply(request: Request, answer: Uint8Array, reservation: Reservation | null = null): void {
    this.#answered(request, answer, reservation)
    forgetDigest(request)
    this.#releaseLater(reservation)
  }

  /** Releases after the flush, in which the streams take their part of the reservation. */
  #releaseLater(reservation: Reservation | null): void {
    if (reservation !== null) this.#setup.later(() => reservation.release())
  }

  /** Whether any stream is subscribed to the replies for this request's client key. */
  hasListener(request: Request): boolean {
    return this.#listenerCount > 0 && this.#listeners.has(latin1Decode(principalOf(request.auth)))
  }

  keyOf(request: Request): string {
    return latin1Decode(this.#digest(request))
  }

  #answered(request: Request, answer: Uint8Array, reservation: Reservation | null = null): void {
    const digest = this.#digest(request)
    const waiting = this.#takeExpecting(digest)
    const hear: ReplySink[] = []
    for (const one of this.#listeners.get(latin1Decode(principalOf(request.auth))) ?? [])
      hear.push(one.hear)
    for (const one of waiting) {
      if (one.hear !== null) hear.push(one.hear)
      if (answer.length > SMALL_RESPONSE_BYTES_MAX) reservation ??= one.reservation ?? null
    }
    if (hear.length + waiting.length > 0)
      this.#push(request, digest, { answer, hear, waiting }, reservation)
  }

  /** Returns the callers that wait for this request, and removes them. */
  #takeExpecting(digest: Uint8Array): readonly ReplyWaiter[] {
    if (this.#expected.size === 0) return []
    const key = latin1Decode(digest)
    const expecting = this.#expected.get(key)
    if (expecting === undefined) return []
    const waiting = [...expecting]
    // Empty the set, so that a later attempt to cancel one of these waits returns false.
    expecting.clear()
    this.#expected.delete(key)
    return waiting
  }

  #digest(request: Request): Uint8Array {
    return requestDigest(this.#setup.voice, request)
  }

  #push(
    request: Request,
    digest: Uint8Array,
    of: { readonly answer: Uint8Array; readonly epoch?: number } & Pick<
      PendingReply,
      'hear' | 'waiting'
    >,
    reservation: Reservation | null = null,
  ): void {
    const { lie = null, voice } = this.#setup
    const told = lie === null ? of.answer : lie(of.answer)
    const { session, seq } = request
    const { epoch: readEpoch, waiting } = of
    const named = readEpoch === undefined ? digest : readDigest(voice, digest, readEpoch)
    const answered = { session, seq, request: named, answer: told ?? EMPTY, readEpoch }
    const due = {
      request,
      digest,
      answered,
      hear: told === null ? [] : of.hear,
      waiting,
      reservation,
    }
    if (this.#due.push(due) === 1) this.#setup.later(() => this.#flush())
  }

  #flush(): void {
    const due = this.#due
    this.#due = []
    this.#readBytes = 0
    const told = toldOf(due)
    const view = this.#setup.view()
    // A reply that is alone in its batch is the same for all listeners, so seal it only once.
    const seals = this.#seals(
      told.filter(({ isCopy }) => !isCopy),
      view,
    )
    const large = new Map<PendingReply, LargeReply>()
    let sealed = 0
    // Record the replies in the trace only now: they were queued before the execution was recorded.
    for (const { request, hear } of due) if (hear.length > 0) this.#setup.onReply?.(request)
    for (const { hear, answers, asked, alone } of told) {
      let shared = alone === null ? undefined : large.get(alone)
      const vouched = shared?.vouched ?? {
        voucher: { replica: this.#setup.replica, view, seal: seals[sealed++] ?? EMPTY },
        answers,
      }
      if (alone !== null && shared === undefined) {
        shared = new LargeReply(
          vouched,
          alone.reservation?.split(alone.answered.answer.length) ?? null,
        )
        large.set(alone, shared)
      }
      hear(vouched, asked, shared)
    }
    for (const shared of large.values()) shared.release()
    for (const { request, answered, waiting } of due)
      for (const one of waiting) one.answered(request, answered.answer)
  }

  /**
   * Authenticates each batch: with a MAC if its client accepts one and gets few replies, and
   * otherwise with one signature for all such batches.
   */
  #seals(told: readonly ReplyBatch[], view: number): Uint8Array[] {
    const { replica, voice } = this.#setup
    const words = told.map(({ answers }) => ({ replica, view, answers }))
    const keys = told.map((one) =>
      one.answers.length > MAC_REQUESTS_MAX ? null : this.#keyFor(one),
    )
    const signed = signReplies(
      voice,
      words.filter((_, i) => keys[i] === null),
    )
    let next = 0
    return words.map((word, i) => {
      const key = keys[i] ?? null
      return key === null ? (signed[next++] ?? EMPTY) : macReplies(voice, key, word)
    })
  }

  /**
   * Returns the MAC key shared with the client that sent all of the batch's requests. Null if they
   * are from several clients, or if the client needs a signature.
   */
  #keyFor({ replies }: ReplyBatch): Uint8Array | null {
    const { keyring } = this.#setup
    const [key = null, ...others] = replies.map(({ request, digest }) =>
      keyring.replyKey(request.auth ?? EMPTY, digest),
    )
    return others.every((other) => other === key) ? key : null
  }

  #unlisten(principal: string, listener: Listener): void {
    const hearing = this.#listeners.get(principal)
    if (hearing === undefined || !hearing.delete(listener)) return
    this.#listenerCount--
    if (hearing.size === 0) this.#listeners.delete(principal)
  }
}

/** Groups the replies by listener, preserving their order. */
function toldOf(due: readonly PendingReply[]): readonly ReplyBatch[] {
  const all: ReplyBatch[] = []
  const newest = new Map<ReplySink, ReplyBatch>()
  const large = new Map<ReplySink, Set<string>>()
  for (const reply of due) {
    const { answered, reservation } = reply
    const { length } = answered.answer
    const alone = length > SEALED_BYTES_MAX || reservation !== null ? reply : null
    const batchesBefore = all.length
    for (const one of reply.hear) {
      let told = newest.get(one)
      if (length >= LARGE_BYTES) {
        const known = large.get(one) ?? new Set()
        const key = latin1Decode(answered.request)
        if (told !== undefined && known.has(key)) {
          told.asked++
          continue
        }
        large.set(one, known.add(key))
      }
      if (
        told === undefined ||
        (alone ?? told.alone) !== null ||
        told.bytes + length > SEALED_BYTES_MAX
      ) {
        const isCopy = alone !== null && all.length > batchesBefore
        told = { hear: one, replies: [], answers: [], bytes: 0, asked: 0, alone, isCopy }
        newest.set(one, told)
        all.push(told)
      }
      told.replies.push(reply)
      told.answers.push(answered)
      told.bytes += length
      told.asked++
    }
  }
  return all
}
