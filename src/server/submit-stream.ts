/**
 * SubmitCommands: a stream with many commands in progress, each of which gets its own result. The
 * results of one event loop turn are sent in one message. While the client reads too slowly or has
 * too many commands in progress, nothing more is read from the stream.
 */
import { equalBytes } from '../base/bytes.js'
import { messageOf } from '../base/error-code.js'
import { latin1Decode } from '../base/latin1.js'
import { PRINCIPAL_BYTES, principalOf } from '../consensus/auth.js'
import type { Request } from '../consensus/contract.js'
import { copyIfWasteful } from '../consensus/copy-requests.js'
import type {
  Command,
  Result,
  SubmitCommandsRequest,
  SubmitCommandsResponse,
  VouchedAnswers,
} from '../gen/quorate/v1/quorate.js'
import type { SubmitOutcome } from '../replica/driver/outcomes.js'
import { Code, RpcError } from '../rpc/status.js'
import type { Reservation, ServerStream } from '../rpc/types.js'
import { shrunkTo, THIS_NODE } from '../rpc/work-queue.js'
import { commandRefusal, needsNewSeq, toRequest } from './commands.js'
import { invalid, isInvalid, unavailable } from './errors.js'
import type { Sender, ServedNode } from './served-node.js'
import { SignedIntake } from './signed-intake.js'
import type {
  AuthenticatedReplies,
  ReplySink,
  ReplySubscription,
  ReplyWaiter,
  SharedReply,
  SignedSubmissions,
} from './signed-submissions.js'

/** Maximum number of commands in flight. The stream then pauses until half have finished. */
const INFLIGHT_MAX = 8_192
/** Maximum bytes of replies queued for a subscribed client that does not read. More are dropped. */
const UNREAD_BYTES_MAX = 64 * 1024 * 1024
/**
 * Maximum number of signed commands in a message. Each may need up to three verifications of 100
 * µs, during which the node does nothing else.
 */
const SIGNED_MAX = 1_024
/** The maximum result bytes per message. Retried requests can repeat large results. */
const BATCH_BYTES_MAX = 1024 * 1024

/**
 * How long a subscription may keep a large reply from callers that wait for its memory. The reply
 * is probably for another instance with the same key. If not, the client retries.
 */
const OVERHEARD_MS = 1_000

const TO_BE_ORDERED = {
  $case: 'overloaded',
  value: { reason: 'the query has to be ordered' },
} as const

type SubmitCall = ServerStream<SubmitCommandsRequest, SubmitCommandsResponse>

/** A large reply that waits until the subscribed client has read earlier messages. */
interface WaitingReply {
  readonly message: SubmitCommandsResponse
  readonly reservation: Reservation | null
  readonly timer: NodeJS.Timeout | undefined
}

export interface SubmitHooks {
  /** Adds the caller to a command. Throws RpcError if the caller may not send it. */
  identify(request: Request): Request
  /** Receives each command that was executed, with its result. */
  answered(request: Request, answer: Uint8Array): void
  /** Called when a command is rejected before it is proposed. */
  refused(error: RpcError): void
  /** The client's call. Reads that PBFT orders for it are skipped once it has ended. */
  readonly sender?: Sender
}

const NO_HOOKS: SubmitHooks = { identify: (request) => request, answered() {}, refused() {} }

export function serveSubmitStream(
  stream: SubmitCall,
  node: ServedNode,
  hooks: SubmitHooks = NO_HOOKS,
  intake: SignedIntake = new SignedIntake(),
): void {
  const session = new SubmitStream(stream, node, hooks, intake)
  stream.onMessage((message) => session.receive(message))
  stream.onEnd(() => session.end())
  stream.onDrain(() => session.drained())
  stream.onClose(() => session.closed())
}

class SubmitStream {
  readonly #stream: SubmitCall
  readonly #node: ServedNode
  readonly #hooks: SubmitHooks
  readonly #intake: SignedIntake
  /** Messages that wait for their signatures to be verified. The stream is paused meanwhile. */
  readonly #held: SubmitCommandsRequest[] = []
  #inflight = 0
  #results: Result[] = []
  #vouched: AuthenticatedReplies[] = []
  /** Number of queued replies, and their bytes. */
  #vouchedAnswers = 0
  #vouchedBytes = 0
  readonly #large = new Set<WaitingReply>()
  #refused: Uint8Array[] = []
  #flushDue = false
  #clogged = false
  #paused = false
  #ended = false
  #closed = false
  /** PBFT: this stream's reply subscriptions, by client key in latin1. */
  readonly #listening = new Map<string, ReplySubscription>()
  /**
   * Receives the replies to all requests under the client keys that this stream is subscribed to,
   * whichever replica they were sent to.
   */
  readonly #hear: ReplySink = (vouched, _, shared) => {
    // Drop replies while too many are unread. The client can retry its requests.
    if (this.#vouchedAnswers < INFLIGHT_MAX && this.#vouchedBytes < UNREAD_BYTES_MAX)
      this.#vouch(vouched, shared)
  }
  /** Receives the replies to this stream's own requests, for client keys without a subscription. */
  readonly #hearOwn: ReplySink = (vouched, asked, shared) => {
    this.#inflight -= asked
    // Only a stream with subscriptions may drop replies when its client does not read.
    if (this.#listening.size > 0) this.#hear(vouched, asked, shared)
    else this.#vouch(vouched, shared)
  }
  readonly #answered: ReplyWaiter['answered'] = (request, answer) => {
    this.#hooks.answered(request, answer)
    // The client has asked this stream for the reply, so the reply must not be dropped.
    for (const reply of this.#large)
      if (reply.reservation !== null && isReplyTo(reply.message, request)) this.#sendLarge(reply)
    this.#inflight--
    this.#regulate()
    this.#finish()
  }

  constructor(stream: SubmitCall, node: ServedNode, hooks: SubmitHooks, intake: SignedIntake) {
    this.#stream = stream
    this.#node = node
    this.#hooks = hooks
    this.#intake = intake
  }

  receive(message: SubmitCommandsRequest): void {
    const isCheap = this.#node.requests.signed == null || message.commands.every(isUnordered)
    if (isCheap && this.#held.length === 0) return this.#take(message)
    if (this.#held.push(message) === 1) this.#intake.run(this.#takeHeld)
    this.#regulate()
  }

  readonly #takeHeld = (): void => {
    const message = this.#held.shift()
    if (message === undefined) return
    try {
      this.#take(message)
    } catch (error) {
      // Fail the stream. Outside its callbacks, an uncaught exception would crash the process.
      this.#stream.fail(
        error instanceof RpcError ? error : new RpcError(Code.INTERNAL, 'internal error'),
      )
    }
    if (this.#held.length > 0) this.#intake.run(this.#takeHeld)
    this.#finish()
  }

  #take({ listen, commands }: SubmitCommandsRequest): void {
    const why = this.#node.replica.unavailable()
    if (why !== null) {
      this.#stream.fail(unavailable(why))
      return
    }
    const signed = listen.length + (this.#node.requests.signed == null ? 0 : commands.length)
    if (signed > SIGNED_MAX) {
      this.#stream.fail(
        invalid(`a message may have at most ${SIGNED_MAX} signed commands and subscriptions`),
      )
      return
    }
    for (const subscription of listen) this.#listen(subscription)
    this.#inflight += commands.length
    const taken = this.#taken(commands)
    const requests = copyIfWasteful(taken.map(({ request }) => request))
    taken.forEach(({ command, request }, i) => {
      this.#submit(command, requests[i] ?? request)
    })
    this.#regulate()
  }

  /** Returns the commands that may be proposed, and rejects the others with the reason. */
  #taken(commands: readonly Command[]): { command: Command; request: Request }[] {
    const taken: { command: Command; request: Request }[] = []
    let manifest: Uint8Array | undefined
    for (const command of commands) {
      const { session, seq, manifest: own } = command
      // Reuse one object for equal manifests, so that their size is counted once.
      if (own !== undefined && (manifest === undefined || !equalBytes(own, manifest)))
        manifest = own
      const request = toRequest(command, manifest)
      const checked =
        commandRefusal(command, request, this.#node, isUnordered(command)) ??
        this.#identified(request)
      if (typeof checked !== 'string') taken.push({ command, request: checked })
      else this.#answer({ session, seq, outcome: { $case: 'invalid', value: { reason: checked } } })
    }
    return taken
  }

  /** Returns the request with its user added, or the reason why the client may not send it. */
  #identified(request: Request): Request | string {
    try {
      return this.#hooks.identify(request)
    } catch (error) {
      if (!(error instanceof RpcError)) throw error
      this.#hooks.refused(error)
      return error.message
    }
  }

  /**
   * Subscribes this stream to a client key's replies. A key without a proof unsubscribes: other
   * replicas then reply to this stream's earlier requests, and this replica to later ones. A
   * rejected subscription does not affect the stream's others.
   */
  #listen(subscription: Uint8Array): void {
    const principal = latin1Decode(principalOf(subscription))
    const before = this.#listening.get(principal)
    if (subscription.length === PRINCIPAL_BYTES) {
      before?.end()
      this.#listening.delete(principal)
      return
    }
    const listening = this.#node.requests.signed?.listen(subscription, this.#hear) ?? null
    // Not an error: a faulty replica that replays proofs may have used up the subscription limit.
    // This stream still gets the replies to its own requests.
    if (listening === 'full') return
    if (listening === null) {
      this.#refused.push(principalOf(subscription))
      this.#flushSoon()
      return
    }
    before?.end()
    this.#listening.set(principal, listening)
  }

  end(): void {
    this.#ended = true
    this.#finish()
  }

  drained(): void {
    this.#clogged = false
    this.#regulate()
    this.#flush()
  }

  closed(): void {
    this.#closed = true
    this.#held.length = 0
    this.#results = []
    this.#vouched = []
    for (const reply of this.#large) this.#takeLarge(reply)?.release()
    for (const listening of this.#listening.values()) listening.end()
  }

  #submit(command: Command, request: Request): void {
    const { session, seq } = command
    const { commandTimeoutMs } = this.#node.requests
    const asked = command.timeoutMs > 0 ? command.timeoutMs : commandTimeoutMs
    // Cap the timeout, as for a unary command, so that a client cannot pin a request for weeks.
    const timeoutMs = Math.min(asked, commandTimeoutMs)
    const { requests } = this.#node
    if (requests.signed != null && isUnordered(command)) return this.#read(requests.signed, request)
    const reserved =
      requests.reserveResponse?.(request, timeoutMs, this.#hooks.sender ?? THIS_NODE) ?? null
    if (!(reserved instanceof Promise)) return this.#propose(request, timeoutMs, reserved)
    const deadline = performance.now() + timeoutMs
    reserved.then(
      (reservation) =>
        this.#propose(request, Math.max(0, deadline - performance.now()), reservation),
      (error: unknown) => {
        const $case = isInvalid(error) ? 'invalid' : 'overloaded'
        this.#answer({ session, seq, outcome: { $case, value: { reason: messageOf(error) } } })
      },
    )
  }

  #propose(request: Request, timeoutMs: number, reservation: Reservation | null): void {
    const { requests } = this.#node
    if (requests.signed != null)
      return this.#submitSigned(requests.signed, request, timeoutMs, reservation)
    const { session, seq } = request
    requests.submit(request, timeoutMs, (outcome) => {
      if (outcome.type === 'Answer') this.#hooks.answered(request, outcome.bytes)
      const result: Result = { session, seq, outcome: toResult(outcome, this.#node) }
      if (outcome.type === 'Answer' && needsNewSeq(this.#node, request, outcome.bytes))
        result.blocked = true
      const part = shrunkTo(reservation, bytesOfResult(result))
      if (part === null) return this.#answer(result)
      this.#flush()
      this.#inflight--
      this.#write({ results: [result], refused: [], vouched: [] }, part)
      this.#regulate()
      this.#finish()
    })
  }

  /**
   * Submits a signed request. If this stream is subscribed to the client's key, the reply arrives
   * through that subscription. Otherwise it is signed for this stream alone.
   */
  #submitSigned(
    signed: SignedSubmissions,
    request: Request,
    timeoutMs: number,
    reservation: Reservation | null,
  ): void {
    const { session, seq } = request
    if (signed.stored(request, this.#hearOwn, reservation)) return
    const listens = this.#listening.has(latin1Decode(principalOf(request.auth)))
    const answered = listens ? this.#answered : this.#hooks.answered
    const expected = signed.expect(request, {
      hear: listens ? null : this.#hearOwn,
      reservation,
      answered:
        reservation === null
          ? answered
          : (...reply) => {
              reservation.release()
              answered(...reply)
            },
    })
    this.#node.requests.submit(
      request,
      timeoutMs,
      (outcome) => {
        if (!expected.callOff()) return
        reservation?.release()
        this.#answer({ session, seq, outcome: toResult(unrepliedOutcome(outcome), this.#node) })
      },
      { forward: true, isBroadcast: true },
      this.#hooks.sender,
    )
  }

  #read(signed: SignedSubmissions, request: Request): void {
    const { session, seq } = request
    signed.read(request, { hear: this.#hearOwn, answered: this.#hooks.answered }, () =>
      this.#answer({ session, seq, outcome: TO_BE_ORDERED }),
    )
  }

  #answer(result: Result): void {
    this.#inflight--
    if (!this.#closed) this.#push(result)
  }

  #push(result: Result): void {
    this.#results.push(result)
    this.#flushSoon()
  }

  #vouch(vouched: AuthenticatedReplies, shared?: SharedReply): void {
    if (this.#closed) return
    if (shared === undefined) this.#vouched.push(vouched)
    else this.#queueLarge(shared.message, shared.hold())
    this.#vouchedAnswers += vouched.answers.length
    this.#vouchedBytes += bytesOfVouched(vouched)
    // Flush immediately, because signed replies arrive already batched.
    this.#flush()
  }

  #queueLarge(message: SubmitCommandsResponse, reservation: Reservation | null): void {
    const dropIfContended = (): void => {
      if (reservation?.isContended() !== true) return
      this.#takeLarge(reply)?.release()
      this.#finish()
    }
    const mayWait = reservation !== null && this.#listening.size > 0
    const timer = mayWait ? setInterval(dropIfContended, OVERHEARD_MS).unref() : undefined
    const reply = { message, reservation, timer }
    this.#large.add(reply)
  }

  /** Removes a waiting reply, and returns its reservation. */
  #takeLarge(reply: WaitingReply): Reservation | null {
    this.#large.delete(reply)
    clearInterval(reply.timer)
    for (const one of reply.message.vouched) this.#uncount(one)
    return reply.reservation
  }

  #sendLarge(reply: WaitingReply): void {
    this.#write(reply.message, this.#takeLarge(reply))
  }

  #uncount(vouched: AuthenticatedReplies | VouchedAnswers): void {
    this.#vouchedAnswers -= vouched.answers.length
    this.#vouchedBytes -= bytesOfVouched(vouched)
  }

  #write(message: SubmitCommandsResponse, reservation: Reservation | null = null): void {
    const stream = this.#stream
    if (reservation !== null && stream.writeReserved !== undefined) {
      if (!stream.writeReserved(message, reservation)) this.#clogged = true
      return
    }
    if (!stream.write(message)) this.#clogged = true
    reservation?.release()
  }

  #flushSoon(): void {
    if (this.#flushDue) return
    this.#flushDue = true
    setImmediate(() => this.#flush())
  }

  #flush(): void {
    this.#flushDue = false
    if (this.#clogged && this.#listening.size > 0) return
    if (this.#closed || this.#unsent === 0) return
    const results = this.#results.splice(0, countUpTo(this.#results, bytesOfResult))
    const vouched = this.#vouched.splice(0, countUpTo(this.#vouched, bytesOfVouched))
    for (const one of vouched) this.#uncount(one)
    const refused = this.#refused.splice(0)
    if (results.length + vouched.length + refused.length > 0)
      this.#write({ results, refused, vouched })
    for (const reply of this.#large) {
      this.#sendLarge(reply)
      if (this.#listening.size > 0) break
    }
    if (this.#unsent > 0) this.#flushSoon()
    this.#regulate()
    this.#finish()
  }

  get #unsent(): number {
    return this.#results.length + this.#vouched.length + this.#large.size + this.#refused.length
  }

  #regulate(): void {
    const isBlocked = this.#clogged || this.#held.length > 0
    const full = isBlocked || this.#inflight > INFLIGHT_MAX
    if (full && !this.#paused) {
      this.#paused = true
      this.#stream.pause()
    } else if (this.#paused && !isBlocked && this.#inflight <= INFLIGHT_MAX / 2) {
      this.#paused = false
      this.#stream.resume()
    }
  }

  #finish(): void {
    const open = this.#held.length + this.#inflight + this.#unsent
    if (this.#ended && !this.#closed && open === 0) this.#stream.end()
  }
}

function isUnordered({ unordered, readOnly }: Command): boolean {
  return unordered === true && readOnly === true
}

/** Returns how many leading items fit into BATCH_BYTES_MAX, but at least one if there is any. */
function countUpTo<T>(all: readonly T[], bytesOf: (one: T) => number): number {
  let bytes = 0
  for (const [i, one] of all.entries()) {
    bytes += bytesOf(one)
    if (bytes > BATCH_BYTES_MAX) return Math.max(1, i)
  }
  return all.length
}

function bytesOfResult({ outcome }: Result): number {
  return outcome?.$case === 'answer' ? outcome.value.length : 0
}

function isReplyTo({ vouched }: SubmitCommandsResponse, { session, seq }: Request): boolean {
  const reply = vouched[0]?.answers[0]
  return reply?.session === session && reply.seq === seq
}

function bytesOfVouched({ answers }: AuthenticatedReplies | VouchedAnswers): number {
  let bytes = 0
  for (const { answer } of answers) bytes += answer.length
  return bytes
}

/**
 * Converts the outcome of a signed request that got no reply of its own. A result for its session
 * and seq belonged to another request, so the outcome is unknown.
 */
export function unrepliedOutcome(
  outcome: SubmitOutcome,
): Exclude<SubmitOutcome, { type: 'Answer' }> {
  if (outcome.type !== 'Answer') return outcome
  return { type: 'Indeterminate', reason: 'another request used the same session and seq' }
}

function toResult(outcome: SubmitOutcome, node: ServedNode): Result['outcome'] {
  switch (outcome.type) {
    case 'Answer':
      return { $case: 'answer', value: outcome.bytes }
    case 'NotLeader':
      return {
        $case: 'notLeader',
        value: {
          leaderName: outcome.leader ?? '',
          leaderEndpoint:
            outcome.leader === null ? '' : node.members.clientEndpointOf(outcome.leader),
        },
      }
    case 'Overloaded':
      return { $case: 'overloaded', value: { reason: outcome.reason } }
    case 'Indeterminate':
      return { $case: 'indeterminate', value: { reason: outcome.reason } }
  }
}
