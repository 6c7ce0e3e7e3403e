/** A client's connection to one endpoint: opened when first needed, and again after it is lost. */

import { randomBytes, type X509Certificate } from 'node:crypto'
import type { ByteStream, Network } from './byte-stream.js'
import { Http2Error } from './http2/errors.js'
import { WINDOW_BYTES_MAX } from './http2/flow-control.js'
import { OutputBuffers, Session } from './http2/session.js'
import type { ChannelLimits } from './limits.js'
import { dialSocket } from './socket-stream.js'
import { Code, RpcError } from './status.js'
import {
  CLOSED_AT_ONCE,
  CLOSED_HANDSHAKE,
  type ClientTls,
  defaultTls,
  NO_TLS,
  reasonOf,
} from './tls/dial.js'
import type { ChannelState } from './types.js'

const SECURE = 'https://'
const SOCKET = /^unix(s?):\/\/(.+)$/
export const HEADER_BYTES_MAX: number = 64 * 1024
/** The timeout from dialling until HTTP/2 is ready. */
const DIAL_MS_MAX = 20_000
/**
 * A slow dial is hedged with a second one after this time. The interval doubles, so there are at
 * most three hedges.
 */
const HEDGE_MS = 2_000
/** The maximum number of failed addresses to remember and try last. The oldest is dropped first. */
const AVOIDED_MAX = 16
const PING_BYTES = 8
/** The maximum keepalive interval. It doubles whenever a server reports too many pings. */
const KEEPALIVE_MS_MAX = 2 * 60 * 60 * 1_000

export const REFUSED = 'connection refused'
export const NO_CONNECTION = 'no connection in time'
export const NO_SUCH_HOST = 'no such host'
export const NO_DNS_ANSWER = 'DNS does not answer'
/** An error suffix for when DNS is down, so the server may have failed or changed its address. */
export const AT_LAST_ADDRESS: string = ` at its last address, and ${NO_DNS_ANSWER}`

/** Called once, with the connection or the reason why there is none. */
export type OnLink = (session: Session | RpcError) => void

export class Link {
  readonly endpoint: string
  readonly isSecure: boolean
  readonly authority: string
  readonly #path: string | null
  readonly #tls: ClientTls | null
  readonly #network: Pick<Network, 'dial'>
  readonly #limits: ChannelLimits
  readonly #buffers = new OutputBuffers()
  state: ChannelState = 'idle'
  #session: Session | null = null
  /** The stream that is connecting. */
  #dialled: ByteStream | null = null
  /** Later dials that race with `#dialled`. Their failures are ignored. */
  readonly #hedges: ByteStream[] = []
  #hedgeTimer: NodeJS.Timeout | undefined
  /** All open streams, including those that are connecting or draining. */
  readonly #streams = new Set<ByteStream>()
  #error: RpcError | null = null
  #backoffMs: number
  #keepaliveMs: number
  /** Addresses that have failed, the most recent one last. */
  #avoided: readonly string[] = []
  readonly #waiting = new Set<OnLink>()
  /**
   * Sends the keepalive ping that was skipped while the connection was idle, when the next call
   * starts. Otherwise short calls would never detect a dead connection, because each times out
   * between two pings.
   */
  #missedPing: (() => void) | null = null
  #redial: NodeJS.Timeout | null = null
  /** The number of calls in flight. Without any, the connection does not keep the process alive. */
  #users = 0

  /** `tls` applies only to `https://` and `unixs://` endpoints. */
  constructor(
    endpoint: string,
    limits: ChannelLimits,
    { tls, network }: { readonly tls?: ClientTls; readonly network?: Pick<Network, 'dial'> } = {},
  ) {
    this.endpoint = endpoint
    const [, withTls, path = null] = SOCKET.exec(endpoint) ?? []
    this.#path = path
    this.isSecure = endpoint.startsWith(SECURE) || withTls === 's'
    // As in etcd, a socket that is named like `host:port` needs a certificate for that host.
    if (path !== null) this.authority = /(?:^|\/)([\w.-]+:[0-9]+)$/.exec(path)?.[1] ?? 'localhost:0'
    else this.authority = this.isSecure ? endpoint.slice(SECURE.length) : endpoint
    this.#tls = this.isSecure ? (tls ?? defaultTls()) : null
    this.#network = network ?? { dial: dialSocket }
    this.#limits = limits
    this.#backoffMs = limits.backoffMsMin
    this.#keepaliveMs = limits.keepaliveMs
  }

  /** The server's certificate; null without a connection, or if it was not verified. */
  get certificate(): X509Certificate | null {
    return this.#session?.stream.certificate ?? null
  }

  get heardAt(): number {
    return this.#session?.heardAt ?? Number.NEGATIVE_INFINITY
  }

  /** The reason why a waiting call has no connection yet. */
  get delay(): string {
    return this.#dialled === null ? NO_CONNECTION : delayOf(this.#dialled)
  }

  /**
   * Passes the connection to `onLink`, and dials if necessary. After a failed dial, it reports that
   * error until a redial succeeds. Returns a function that cancels the wait.
   */
  open(onLink: OnLink): () => void {
    if (this.#session?.connection.streams.isExhausted === true) this.#drain(this.#session)
    if (this.state === 'idle') this.#dial()
    if (this.#session !== null) {
      onLink(this.#session)
      this.#missedPing?.()
    } else if (this.state === 'connecting') this.#waiting.add(onLink)
    // Fail in a later turn, or a caller that retries at once would starve the reconnect timer.
    else setImmediate(onLink, this.#error ?? closedError())
    return () => this.#waiting.delete(onLink)
  }

  /** Called when a call begins (1) or ends (-1). */
  use(change: 1 | -1): void {
    const before = this.#users
    this.#users += change
    if (before > 0 && this.#users > 0) return
    for (const stream of this.#streams) stream.holdProcess(this.#users > 0)
  }

  /** Makes new calls use a new connection, preferably to another address. Old calls continue. */
  redial(): void {
    if (this.#session === null) return
    this.#avoid(this.#session.stream)
    this.#drain(this.#session)
  }

  close(): void {
    this.state = 'closed'
    if (this.#redial !== null) clearTimeout(this.#redial)
    // Close gracefully, so that the server learns that the calls are cancelled.
    this.#session?.close()
    this.#session = null
    this.#dialled?.destroy()
    this.#endHedges()
    this.#settle(closedError())
  }

  #dial(): void {
    this.#redial = null
    // Keep the state `failed` during a redial, so that calls fail at once until it succeeds.
    if (this.state === 'idle') this.state = 'connecting'
    this.#dialled = this.#connect()
    if (this.#path === null) this.#hedgeAfter(this.#dialled, HEDGE_MS)
  }

  #connect(): ByteStream {
    const tls = this.#tls
    let session: Session | null = null
    const socket = this.#path === null ? { avoided: this.#avoided } : { path: this.#path }
    const stream = this.#network.dial({ authority: this.authority, tls, ...socket }, () => {
      clearTimeout(connecting)
      // Set this again, because Node forgets it when it falls back to a second address.
      stream.holdProcess(this.#users > 0)
      session = this.#open(stream, timer)
    })
    this.#streams.add(stream)
    stream.holdProcess(this.#users > 0)
    const giveUp = () => stream.destroy(new Error(delayOf(stream)))
    const timer = setTimeout(giveUp, DIAL_MS_MAX)
    const connecting = setTimeout(
      // `setImmediate` lets events that arrived during a process pause be handled first.
      () => setImmediate(() => stream.isConnecting && giveUp()),
      this.#limits.connectMsMax,
    )
    stream.onClose((error) => {
      this.#streams.delete(stream)
      clearTimeout(timer)
      clearTimeout(connecting)
      if (session !== null && this.#session === session) this.#lost(session)
      // Fail only the current dial. After GOAWAY, the next connection may already be opening.
      else if (this.#dialled === stream && this.state !== 'closed') {
        this.#avoid(stream)
        this.#endHedges()
        this.#failed(
          whyNot(error ?? session?.connection.error ?? null, {
            isShaken: tls !== null && session !== null,
            isStale: stream.hasStaleAddress === true,
          }),
        )
      }
    })
    return stream
  }

  /**
   * Races a slow dial with a second one, because a load balancer may have chosen a frozen or lost
   * member. The first dial continues, because its server may only be slow.
   */
  #hedgeAfter(first: ByteStream, ms: number): void {
    const hedge = (): void => {
      if (this.#dialled !== first || first.isClosed) return
      const mayDiffer = this.#limits.expectsBalancer === true || first.hasAlternatives === true
      if (mayDiffer && first.isResolving !== true) {
        this.#avoid(this.#hedges.at(-1) ?? first)
        this.#hedges.push(this.#connect())
      }
      this.#hedgeAfter(first, 2 * ms)
    }
    // `setImmediate` lets a handshake that completed during a process pause be handled first.
    this.#hedgeTimer = setTimeout(() => setImmediate(hedge), ms).unref()
  }

  #endHedges(winner?: ByteStream): void {
    clearTimeout(this.#hedgeTimer)
    for (const stream of this.#hedges.splice(0)) if (stream !== winner) stream.destroy()
  }

  #avoid({ reached }: ByteStream): void {
    if (!reached) return
    const others = this.#avoided.filter((one) => one !== reached.authority)
    this.#avoided = [...others, reached.authority].slice(-AVOIDED_MAX)
  }

  #open(stream: ByteStream, timer: NodeJS.Timeout): Session {
    const { windowBytes } = this.#limits
    const session: Session = new Session('client', stream, {
      settings: { streamsMax: 0, windowBytes, headerBytesMax: HEADER_BYTES_MAX },
      // Only each stream's window limits the server. With a limit for the whole connection, one
      // slowly read stream would delay the responses to other calls.
      windowBytes: WINDOW_BYTES_MAX,
      buffers: this.#buffers,
      onReady: () => {
        clearTimeout(timer)
        const first = this.#dialled
        this.#dialled = null
        if (first !== stream) first?.destroy()
        this.#endHedges(stream)
        this.#ready(session)
      },
      // The next call uses a new connection. Running calls continue on this one.
      onGoAway: (hasTooManyPings) => {
        if (hasTooManyPings) this.#keepaliveMs = Math.min(2 * this.#keepaliveMs, KEEPALIVE_MS_MAX)
        this.#lost(session)
      },
    })
    return session
  }

  #ready(session: Session): void {
    this.#session = session
    this.state = 'ready'
    this.#error = null
    this.#backoffMs = this.#limits.backoffMsMin
    let unanswered: NodeJS.Timeout | null = null
    this.#missedPing = null
    const ping = (): void => {
      // Ping only while there are calls: etcd treats other pings as abuse and disconnects.
      const isIdle = session.connection.streams.size === 0
      if (this.#session === session) this.#missedPing = isIdle ? ping : null
      if (isIdle || unanswered !== null) return
      asks.refresh()
      let before = session.receivedBytes
      const judge = (): void => {
        if (unanswered !== timer) return
        // Any received byte counts as a sign of life. On a slow link the ping waits behind an
        // upload, which the server acknowledges with WINDOW_UPDATE, and its ACK waits behind a
        // download.
        if (session.receivedBytes === before) return session.destroy()
        before = session.receivedBytes
        timer.refresh()
      }
      // `setImmediate` lets an ACK that arrived during a process pause be read first.
      const timer = setTimeout(() => setImmediate(judge), this.#limits.keepaliveTimeoutMs).unref()
      unanswered = timer
      session.connection.pings.send(randomBytes(PING_BYTES), () => {
        clearTimeout(timer)
        unanswered = null
      })
    }
    const asks = setInterval(ping, this.#keepaliveMs).unref()
    session.stream.onClose(() => {
      clearInterval(asks)
      if (unanswered !== null) clearTimeout(unanswered)
    })
    this.#settle(session)
  }

  #drain(session: Session): void {
    this.#lost(session)
    session.connection.drain()
  }

  #lost(session: Session): void {
    if (this.#session !== session) return
    this.#session = null
    this.state = 'idle'
  }

  #failed(error: RpcError): void {
    this.state = 'failed'
    this.#error = error
    this.#redial = setTimeout(() => this.#dial(), this.#backoffMs * (0.8 + 0.4 * Math.random()))
    this.#redial.unref()
    this.#backoffMs = Math.min(this.#limits.backoffMsMax, 1.6 * this.#backoffMs)
    this.#settle(error)
  }

  #settle(result: Session | RpcError): void {
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const onLink of waiting) onLink(result)
  }
}

export function closedError(): RpcError {
  return new RpcError(Code.UNAVAILABLE, 'channel is closed', {}, 'unsent')
}

function delayOf({ isResolving, isConnecting, hasStaleAddress }: ByteStream): string {
  if (isResolving === true) return NO_DNS_ANSWER
  return isConnecting && hasStaleAddress === true ? NO_CONNECTION + AT_LAST_ADDRESS : NO_CONNECTION
}

interface Attempt {
  /** Whether the TLS handshake succeeded before the connection closed. */
  readonly isShaken: boolean
  readonly isStale: boolean
}

function whyNot(cause: Error | null, { isShaken, isStale }: Attempt): RpcError {
  const code = cause !== null && 'code' in cause ? String(cause.code) : ''
  const known: Readonly<Record<string, string>> = {
    ECONNREFUSED: REFUSED,
    ENOTFOUND: NO_SUCH_HOST,
    EAI_AGAIN: NO_DNS_ANSWER,
  }
  if (cause instanceof Http2Error)
    return new RpcError(Code.UNAVAILABLE, 'it does not speak gRPC (HTTP/2)', {}, 'unsent')
  const isClosed = cause === null || code === 'ECONNRESET' || code === 'EPIPE'
  const text =
    known[code] ??
    reasonOf(code) ??
    (cause?.message.includes(CLOSED_HANDSHAKE) === true ? NO_TLS : null) ??
    (isShaken && isClosed ? CLOSED_AT_ONCE : cause?.message || code || 'the connection was closed')
  const isAbsent = isStale && /^E(CONNREFUSED|HOSTUNREACH|NETUNREACH|TIMEDOUT)$/.test(code)
  return new RpcError(Code.UNAVAILABLE, isAbsent ? text + AT_LAST_ADDRESS : text, {}, 'unsent')
}

/** Whether a call's failure means that it had too little time to connect. */
export function isDialTimeout(reason: string): boolean {
  return reason.endsWith(NO_CONNECTION)
}
