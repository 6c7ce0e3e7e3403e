/**
 * Serves parts of this node's snapshot to peers: one stream per peer, a bounded number of pending
 * requests, and one rate limit for all peers. Injected faults apply to the responses too.
 */
import type { NodeId } from '../../consensus/ids.js'
import {
  type PartRequest,
  PartResponse,
  type StateRequest,
  type StateResponse,
} from '../../gen/quorate/peer/v1/peer.js'
import { peer } from '../services.js'
import { Code, RpcError } from '../status.js'
import { type Route, type ServerStream, streaming } from '../types.js'
import type { CommunicatorContext } from './host.js'
import { answerHello } from './incoming.js'
import { Outbox } from './outbox.js'
import { CallerProof } from './proof.js'

type StateStream = ServerStream<StateRequest, StateResponse>

/** The maximum pending requests per peer. Further ones are dropped, and the peer retries. */
const PENDING_REQUESTS_MAX = 32
const HASH_BYTES = 32

export class StateServer {
  readonly #host: CommunicatorContext
  readonly #pace: RateLimiter
  /** One stream per peer: a new one ends the previous one. */
  readonly #current = new Map<NodeId, Serving>()

  constructor(host: CommunicatorContext) {
    this.#host = host
    this.#pace = new RateLimiter(host.limits.snapshotBytesPerSecond)
  }

  route(): Route {
    return streaming(peer.state, (stream, { certificate }) => {
      const proof = new CallerProof(this.#host, stream, certificate)
      const serving = new Serving(this.#host, { stream, proof }, this.#pace, (from) => {
        this.#current.get(from)?.end('replaced by a newer stream')
        this.#current.set(from, serving)
      })
      stream.onClose(() => {
        serving.closed()
        for (const [from, one] of this.#current) if (one === serving) this.#current.delete(from)
      })
    })
  }

  close(): void {
    for (const serving of this.#current.values()) serving.end('the node is stopping')
    this.#current.clear()
  }
}

class Serving {
  readonly #host: CommunicatorContext
  readonly #stream: StateStream
  readonly #pace: RateLimiter
  readonly #onWelcome: (from: NodeId) => void
  readonly #proof: CallerProof
  readonly #questions = new Set<string>()
  #outbox: Outbox | null = null
  #over = false
  #writing = false
  #silent: NodeJS.Timeout | null = null
  readonly #send = (): void => this.#sendFrame()

  constructor(
    host: CommunicatorContext,
    { stream, proof }: { readonly stream: StateStream; readonly proof: CallerProof },
    pace: RateLimiter,
    onWelcome: (from: NodeId) => void,
  ) {
    this.#host = host
    this.#stream = stream
    this.#pace = pace
    this.#onWelcome = onWelcome
    this.#proof = proof
    stream.onMessage((message) => this.#take(message))
    stream.onEnd(() => stream.end())
    stream.onDrain(() => {
      this.#writing = false
      this.#flush()
    })
    this.#awaits(host.limits.handshakeMsMax)
  }

  end(reason: string): void {
    if (this.#over) return
    this.closed()
    this.#stream.fail(new RpcError(Code.ABORTED, reason))
  }

  closed(): void {
    this.#over = true
    this.#outbox?.clear()
    this.#pace.leave(this.#send)
    if (this.#silent !== null) clearTimeout(this.#silent)
  }

  #take({ content }: StateRequest): void {
    if (this.#over) return
    this.#awaits(this.#host.limits.snapshotStallMs)
    if (content?.$case === 'part' && this.#outbox !== null)
      return this.#onQuestion(content.value, this.#outbox)
    if (content?.$case !== 'hello' || this.#outbox !== null)
      return this.end('a message out of order')
    const { reply, outcome } = answerHello(this.#host, this.#proof, content.value)
    this.#stream.write({ content: { $case: 'hello', value: reply } })
    if (outcome === 'challenged') return this.#proof.begin()
    if (outcome === 'refused') {
      this.closed()
      this.#stream.end()
      return
    }
    const from = content.value.nodeId
    const { linkFaults, limits, counters } = this.#host
    this.#outbox = new Outbox(from, { linkFaults, limits, counters, onReady: () => this.#flush() })
    this.#onWelcome(from)
  }

  #onQuestion({ snapshot, part }: PartRequest, outbox: Outbox): void {
    const { options, formed } = this.#host
    if (snapshot.length !== HASH_BYTES || part.length !== HASH_BYTES)
      return this.end('malformed part request')
    const name = Buffer.from(part).toString('hex')
    if (!formed || options.parts === undefined || this.#questions.has(name)) return
    if (this.#questions.size >= PENDING_REQUESTS_MAX) return
    this.#questions.add(name)
    options.parts.asked(snapshot, part, (told) => {
      this.#questions.delete(name)
      if (this.#over || told === null) return
      const data = told.part ?? undefined
      if (outbox.add(PartResponse.encode({ part, data }).finish())) this.#flush()
    })
  }

  #flush(): void {
    if (!this.#over && !this.#writing && this.#outbox?.isEmpty === false)
      this.#pace.wait(this.#send)
  }

  #sendFrame(): void {
    if (this.#over || this.#writing) return
    for (const bytes of this.#outbox?.takeFrame() ?? []) this.#write(bytes)
    this.#flush()
  }

  #write(bytes: Uint8Array): void {
    this.#pace.sent(bytes.length)
    this.#host.counters.snapshotBytesSent += bytes.length
    const value = PartResponse.decode(bytes)
    if (!this.#stream.write({ content: { $case: 'part', value } })) this.#writing = true
  }

  /** Disconnects a peer that sends nothing for this time. */
  #awaits(ms: number): void {
    if (this.#silent !== null) clearTimeout(this.#silent)
    this.#silent = setTimeout(() => this.end('idle timeout'), ms)
  }
}

/**
 * Limits the combined rate of several senders. They take turns in arrival order, so that a sender
 * with much data cannot block the others.
 */
export class RateLimiter {
  readonly #bytesPerSecond: number
  /** Waiting senders, in arrival order. */
  readonly #waiting = new Set<() => void>()
  #nextMs = 0
  #timer: NodeJS.Timeout | null = null

  constructor(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond
  }

  /** Calls `send` when the rate limit permits, perhaps at once. Queues a function only once. */
  wait(send: () => void): void {
    this.#waiting.add(send)
    this.#serve()
  }

  leave(send: () => void): void {
    this.#waiting.delete(send)
  }

  sent(bytes: number): void {
    const ms = (bytes / this.#bytesPerSecond) * 1_000
    this.#nextMs = Math.max(this.#nextMs, performance.now()) + ms
  }

  #serve(): void {
    while (this.#timer === null) {
      const [send] = this.#waiting
      if (send === undefined) return
      const ms = this.#nextMs - performance.now()
      if (ms <= 1) {
        this.#waiting.delete(send)
        send()
        continue
      }
      this.#timer = setTimeout(() => {
        this.#timer = null
        this.#serve()
      }, ms).unref()
    }
  }
}
