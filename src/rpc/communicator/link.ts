/**
 * Keeps the outgoing stream to one peer open: it connects, sends a Hello, and then sends frames of
 * messages. peer-verifier.ts evaluates the replies. The peer's messages arrive on a stream that the
 * peer opens. While an injected partition blocks the peer, no connection, handshake or frame is
 * started, but an open stream stays open.
 */
import { nextInt } from '../../base/random.js'
import type { NodeId } from '../../consensus/ids.js'
import type {
  ExchangeRequest,
  ExchangeResponse,
  Hello,
  HelloReply,
} from '../../gen/quorate/peer/v1/peer.js'
import type { ByteStream } from '../byte-stream.js'
import { peer } from '../services.js'
import type { Channel, ClientStream } from '../types.js'
import type { CommunicatorContext } from './host.js'
import { MachineProbe } from './machine-probe.js'
import { Outbox } from './outbox.js'
import { type OutgoingHandshake, PeerVerifier } from './peer-verifier.js'
import { ListenerProof } from './proof.js'
import { type AddressOwner, type ClockOffset, type LinkFailure, STOPPING } from './types.js'

export const PEER_CHANNEL = {
  receiveBytesMax: 128 * 1024,
  connectMsMax: 2_000,
  // Do not hedge dials to one address: more handshakes would only delay a slowly starting member.
  expectsBalancer: false,
  keepaliveMs: 2_000,
  keepaliveTimeoutMs: 4_000,
  // Write one frame at a time, so messages wait in the outbox, where a partition can drop them.
  streamHighWaterBytes: 1,
} as const

/**
 * An open stream ends if a Hello is outstanding and nothing arrives for this time. Pings cannot
 * detect that, because a proxy responds to them itself.
 */
const SILENCE_MS_MAX = PEER_CHANNEL.keepaliveMs + PEER_CHANNEL.keepaliveTimeoutMs
/**
 * A stream counts as healthy once it has stayed open this long, because by then the peer has
 * acknowledged a ping that was sent after the first data.
 */
const PROVEN_MS = 2 * SILENCE_MS_MAX

interface Connection extends OutgoingHandshake {
  readonly channel: Channel
  readonly stream: ClientStream<ExchangeResponse, ExchangeRequest>
  /** When `hello` was sent (ms), or null once its reply has arrived. */
  helloAt: number | null
  readonly dialedAt: number
  /** The peer's wall clock minus our monotonic clock, which setting our clock does not affect. */
  clock: ClockOffset | null
  up: boolean
  /** When the stream was opened (ms). */
  upAt: number
  peerUid: string
  /** True while a frame is being written to the socket. */
  writing: boolean
  /** The deadline of an outstanding Hello. */
  timer: NodeJS.Timeout | undefined
}

export class PeerLink {
  readonly #host: CommunicatorContext
  readonly #id: NodeId
  readonly endpoint: string
  readonly #outbox: Outbox
  readonly #verifier: PeerVerifier
  readonly traffic = { bytesSent: 0, sendsFailed: 0, disconnects: 0 }
  /** Probes the peer's machine. Null without an open stream, and for a Unix socket. */
  machine: MachineProbe | null = null
  /** The current connection's sockets: several if the dial was hedged. Only one stays open. */
  #sockets: ByteStream[] = []
  #connection: Connection | null = null
  #probe: NodeJS.Timeout | null = null
  #retry: NodeJS.Timeout | null = null
  #failures = 0
  #failure: LinkFailure | null = null
  #flushing = false
  /** True if our Hello has changed but could not be sent yet, as the link was blocked or not up. */
  #stale = false
  #closed = false

  constructor(host: CommunicatorContext, id: NodeId, endpoint: string) {
    this.#host = host
    this.#id = id
    this.endpoint = endpoint
    this.#verifier = new PeerVerifier(host, id)
    this.#outbox = new Outbox(id, {
      linkFaults: host.linkFaults,
      limits: host.limits,
      counters: host.counters,
      onReady: () => this.#flush(),
      onDropped: (bytes, reason) => host.onDropped?.(id, bytes, reason),
    })
  }

  get connected(): boolean {
    return this.#connection?.up === true
  }

  /**
   * Why the link is failing, or null. After a broken stream, a new one must first stay open for a
   * while, because the network may drop only large packets.
   */
  get failure(): LinkFailure | null {
    const connection = this.#connection
    if (connection?.up !== true || this.#failure === null) return this.#failure
    const isInDoubt = this.#failure.breaks > 0 && performance.now() - connection.upAt < PROVEN_MS
    return isInDoubt ? this.#failure : null
  }

  get clock(): ClockOffset | null {
    const clock = this.#connection?.clock ?? null
    return clock && { ...clock, ms: clock.ms + performance.now() - Date.now() }
  }

  get unconfirmedSince(): number | null {
    return this.#verifier.unconfirmedSince
  }

  /** Returns which process runs at the peer's address. If that is unknown, sends a Hello there. */
  residentFor(caller: Hello): AddressOwner {
    const resident = this.#verifier.residentFor(caller)
    if (resident !== 'unknown') return resident
    // Send a Hello only if none is outstanding, because a new one would invalidate the reply.
    if (this.connected && this.#connection?.helloAt === null) this.announce()
    this.greeted()
    return 'unknown'
  }

  start(): void {
    this.#dial()
  }

  send(message: Uint8Array): void {
    const { counters, limits, formed } = this.#host
    if (!formed) {
      counters.droppedUnformed++
      return
    }
    if (this.#connection?.up !== true) {
      counters.droppedDisconnected++
      // Report a partition as the cause if there is one, since a blocked peer is never dialled.
      const isBlocked = this.#host.linkFaults.isBlocked(this.#id)
      this.#host.onDropped?.(this.#id, message, isBlocked ? 'blocked' : 'disconnected')
    } else if (message.length > limits.messageBytesMax) counters.droppedOversize++
    else if (this.#outbox.add(message)) return this.#flushSoon()
    this.traffic.sendsFailed++
  }

  /**
   * Sends our changed Hello, but only after the peer has replied to the first one. Otherwise:
   * 1. A member restarts every 200 ms, which changes the Hello each time.
   * 2. A reply takes 250 ms, so it always belongs to an outdated Hello and is ignored.
   * 3. No peer at that distance would ever be connected.
   */
  announce(): void {
    const connection = this.#connection
    if (connection === null) return
    if (!connection.up || this.#host.linkFaults.isBlocked(this.#id)) {
      this.#stale = true
      return
    }
    this.#stale = false
    if (connection.helloAt === null) this.#awaitReply(connection, SILENCE_MS_MAX)
    connection.hello = this.#verifier.nextHello()
    connection.helloAt = performance.now()
    connection.stream.write({ content: { $case: 'hello', value: connection.hello } })
  }

  /** Reconnects, or sends a pending Hello, once an injected partition no longer blocks the peer. */
  healed(): void {
    if (this.#stale) this.announce()
    if (this.#connection === null && this.#retry === null) this.#dial()
  }

  /** The peer has opened a stream to us, so it is reachable: connect now, skipping the backoff. */
  greeted(): void {
    if (this.#retry === null) return
    clearTimeout(this.#retry)
    this.#dial()
  }

  /** Disconnects if the peer no longer matches the cluster's data directories or features. */
  recheck(): void {
    const connection = this.#connection
    if (connection === null || !connection.up) return
    const problem = this.#verifier.problemWith(connection.peerUid)
    if (problem !== null) this.#failed(connection, problem)
  }

  close(): void {
    this.#closed = true
    if (this.#retry !== null) clearTimeout(this.#retry)
    this.#retry = null
    this.#hangUp()
  }

  #dial(): void {
    this.#retry = null
    if (this.#closed || this.#host.linkFaults.isBlocked(this.#id)) return
    this.#host.counters.dials++
    // Each attempt has its own connection, so that no library reconnects to a peer that is blocked.
    const to = { id: this.#id, endpoint: this.endpoint }
    const channel = this.#host.connect(to, PEER_CHANNEL, (socket) => {
      this.#sockets.push(socket)
    })
    const stream = channel.stream(peer.exchange)
    const connection: Connection = {
      channel,
      stream,
      proof: new ListenerProof(this.#host, stream),
      hello: this.#verifier.nextHello(),
      helloAt: null,
      dialedAt: performance.now(),
      clock: null,
      up: false,
      upAt: 0,
      peerUid: '',
      writing: false,
      timer: undefined,
    }
    this.#awaitReply(connection, this.#host.limits.handshakeMsMax)
    this.#connection = connection
    this.#stale = false
    stream.onMessage((response) => this.#onReply(connection, response))
    stream.onClose((error) =>
      this.#failed(connection, error?.message ?? 'the peer ended the stream'),
    )
    stream.onDrain(() => {
      connection.writing = false
      this.#flush()
    })
    connection.writing = !stream.write({ content: { $case: 'hello', value: connection.hello } })
  }

  #onReply(connection: Connection, response: ExchangeResponse): void {
    if (this.#connection !== connection) return
    // Any response extends the Hello's deadline: on a slow link the Hello waits behind frames, and
    // the peer acknowledges their progress.
    if (connection.helloAt !== null) this.#awaitReply(connection, SILENCE_MS_MAX)
    const reply = response.hello
    if (reply === undefined) return
    const verdict = this.#verifier.judge(connection, reply)
    if (verdict.type === 'stale') return
    if (verdict.type === 'challenged') {
      connection.writing = !connection.stream.write({
        content: { $case: 'hello', value: connection.hello },
      })
      return
    }
    if (verdict.type === 'refused') {
      this.#noteFailure(verdict.refusal.text, true)
      this.#hangUp()
      this.#retryLater()
      this.#verifier.reportRefusal(connection, reply, verdict.refusal)
      return
    }
    const { options, counters, log } = this.#host
    this.#readClock(connection, reply)
    this.#answered(connection)
    clearTimeout(connection.timer)
    connection.timer = undefined
    if (!connection.up) {
      connection.up = true
      connection.upAt = performance.now()
      connection.peerUid = reply.uid
      counters.connects++
      const reached = this.#sockets.find(({ isClosed }) => !isClosed)?.reached ?? null
      this.machine = reached && new MachineProbe(this.#host, reached)
      this.#probe = setInterval(() => this.announce(), this.#host.limits.probeMs)
      this.#probe.unref()
      log.tell({ type: 'peer-connected', peer: this.#id, endpoint: this.endpoint })
      if (this.#stale) this.announce()
    }
    options.onHello({ nodeId: this.#id, uid: reply.uid, bootstrap: reply.bootstrap })
  }

  /** Estimates the peer's clock offset. The peer read its clock between our Hello and now. */
  #readClock(connection: Connection, { wallMs }: HelloReply): void {
    if (wallMs === undefined || !Number.isFinite(wallMs)) return
    const askedAt = connection.helloAt ?? connection.dialedAt
    const errorMs = (performance.now() - askedAt) / 2
    connection.clock = { ms: wallMs - askedAt - errorMs, errorMs }
  }

  /** Records the round trip of a Hello. The first Hello is skipped, as it includes connecting. */
  #answered(connection: Connection): void {
    if (connection.helloAt === null) return
    const ms = performance.now() - connection.helloAt
    connection.helloAt = null
    this.machine?.measured(ms)
    this.#host.options.onRoundTrip?.(this.#id, ms / 1_000)
  }

  #awaitReply(connection: Connection, ms: number): void {
    clearTimeout(connection.timer)
    const judge = (): void => {
      if (connection.timer === timer) this.#failed(connection, 'no answer to the handshake')
    }
    // `setImmediate` lets a reply that arrived during a process pause be handled first.
    const timer = setTimeout(() => setImmediate(judge), ms)
    connection.timer = timer
  }

  #failed(connection: Connection, reason: string): void {
    if (this.#connection !== connection) return
    this.#host.log.tell({ type: 'peer-unreachable', peer: this.#id, reason })
    this.#noteFailure(reason, false)
    this.#hangUp()
    this.#retryLater()
  }

  #noteFailure(reason: string, isRefused: boolean): void {
    const before = this.failure
    this.#failure = {
      since: before?.since ?? performance.now(),
      ...{ reason, isRefused },
      isAnnounced: before?.isAnnounced ?? reason === STOPPING,
      breaks: this.connected && reason !== STOPPING ? (before?.breaks ?? 0) + 1 : 0,
    }
  }

  #hangUp(): void {
    const connection = this.#connection
    if (connection === null) return
    this.#connection = null
    clearTimeout(connection.timer)
    if (this.#probe !== null) clearInterval(this.#probe)
    this.#probe = null
    this.machine?.close()
    this.machine = null
    this.#sockets = []
    connection.channel.close()
    this.traffic.sendsFailed += this.#outbox.clear()
    if (connection.up) this.traffic.disconnects++
    // Reset the backoff only if the connection lasted, not if the peer disconnected at once.
    const lasted =
      connection.up && performance.now() - connection.upAt >= this.#host.limits.backoffMsMax
    if (lasted) this.#failures = 0
    if (connection.up && !this.#closed) this.#host.options.onGone(this.#id)
  }

  #retryLater(): void {
    if (this.#closed) return
    const { backoffMsMin, backoffMsMax } = this.#host.limits
    const ms = Math.min(backoffMsMax, backoffMsMin * 2 ** Math.min(this.#failures++, 16))
    const jittered = nextInt(this.#host.random, Math.ceil(ms / 2), Math.ceil(ms))
    this.#retry = setTimeout(() => this.#dial(), jittered).unref()
  }

  /** Flushes on the next tick, so that messages that are sent together share frames. */
  #flushSoon(): void {
    if (this.#flushing) return
    this.#flushing = true
    process.nextTick(() => {
      this.#flushing = false
      this.#flush()
    })
  }

  #flush(): void {
    const connection = this.#connection
    if (connection === null || !connection.up) return
    while (!connection.writing && !this.#outbox.isEmpty) {
      const messages = this.#outbox.takeFrame()
      if (messages.length > 0) this.#writeFrame(connection, messages)
    }
  }

  #writeFrame(connection: Connection, messages: Uint8Array[]): void {
    const { counters, frames } = this.#host
    for (const bytes of messages) {
      counters.bytesSent += bytes.length
      this.traffic.bytesSent += bytes.length
    }
    counters.messagesSent += messages.length
    counters.framesSent++
    const value = frames.of(messages, connection.proof.isGiven)
    connection.writing = !connection.stream.write({ content: { $case: 'frame', value } })
  }
}
