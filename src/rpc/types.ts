/**
 * The transport as services and clients see it. It is implemented by gRPC on this project's HTTP/2
 * (`http2/`).
 */
import type { X509Certificate } from 'node:crypto'
import type { RpcError } from './status.js'

export interface Codec<T> {
  encode(message: T): Uint8Array
  /**
   * May throw, which the client sees as INVALID_ARGUMENT. The message may keep views of the bytes.
   */
  decode(bytes: Uint8Array): T
}

export interface UnaryMethod<Req, Res> {
  readonly kind: 'unary'
  /** As in StreamMethod. Default false. */
  readonly isEndless?: boolean
  /** `/package.Service/Method` */
  readonly path: string
  readonly request: Codec<Req>
  readonly response: Codec<Res>
}

/** A streaming method in one or both directions. */
export interface StreamMethod<Req, Res> {
  readonly kind: 'stream'
  /**
   * A call may last until its client ends it. A server that closes does not wait for it. Default
   * true.
   */
  readonly isEndless?: boolean
  readonly path: string
  readonly request: Codec<Req>
  readonly response: Codec<Res>
  /**
   * Messages contain only repeated fields, so that two encoded messages joined together are one
   * valid message. Queued messages are then sent as one, which is cheaper.
   */
  readonly joins: boolean
  /**
   * Limits each message until the handler calls `admit`, because the caller is not authenticated
   * yet. A larger one ends the call.
   */
  readonly firstBytesMax?: number
  /**
   * Each admitted caller has only one such call, so memory may be allocated for a whole message,
   * outside the budget that all other calls share.
   */
  readonly isOnePerCaller?: boolean
}

/** Memory that was reserved for a response before it was built (work-queue.ts). */
export interface Reservation {
  /** Whether other callers wait for memory. */
  isContended(): boolean
  release(): void
}

/** What a handler knows about its call besides the request. */
export interface CallContext {
  /** `address:port` of the client. */
  readonly peer: string
  /** The method or page that was called. */
  readonly path?: string | undefined
  /** The client's verified certificate; null for plaintext, or if none was requested. */
  readonly certificate: X509Certificate | null
  /** Bytes received on the call's connection so far. Absent: it has no HTTP/2 connection. */
  readonly connectionBytes?: number
  /** What has arrived of an incomplete message. Neither its checksum nor its seal is verified. */
  readonly partialMessage?: Uint8Array | undefined
  /** Lifts `firstBytesMax`. Call it while handling the message that authenticates the caller. */
  admit?(): void
  /** Time until the client's deadline, or Infinity. The server ends the call automatically then. */
  remainingMs(): number
  /** The client has disconnected or the deadline has passed: nobody would receive a response. */
  readonly cancelled: boolean
  /** Calls back once when the call is cancelled, or at once if it already is. */
  onCancelled(callback: () => void): void
  /** Returns the first value of a lower-case key. */
  metadata(key: string): string | undefined
  /**
   * Resolves when it is this client's turn. Await it before work that many calls may do at once,
   * for example after their reads were confirmed together. Rejects if the client has disconnected.
   */
  yieldTurn(): Promise<void>
  /**
   * Takes over the reservation for the response, which then needs no other budget, and releases it
   * when the call ends. It replaces an earlier one. Absent: the response is not buffered, or is
   * part of a stream.
   */
  readonly holdUntilSent?: ((reservation: Reservation) => void) | undefined
  /** Sent with the status. Trailers of an RpcError take precedence. */
  setTrailer(key: string, value: string): void
}

/** Throws RpcError, or rejects with it, for every status but OK. */
export type UnaryHandler<Req, Res> = (request: Req, context: CallContext) => Res | Promise<Res>

export type StreamHandler<Req, Res> = (stream: ServerStream<Req, Res>, context: CallContext) => void

/** A method with its handler. Created by `unary` and `streaming`. */
export type Route = {
  /** The handler only says why this port does not serve the method. */
  readonly isShut?: true
} & (
  | {
      readonly kind: 'unary'
      readonly method: UnaryMethod<unknown, unknown>
      readonly handler: UnaryHandler<unknown, unknown>
    }
  | {
      readonly kind: 'stream'
      readonly method: StreamMethod<unknown, unknown>
      readonly handler: StreamHandler<unknown, unknown>
    }
)

export function unary<Req, Res>(
  method: UnaryMethod<Req, Res>,
  handler: UnaryHandler<Req, Res>,
): Route {
  // The codec returns what the handler accepts, so the types can be dropped.
  return { kind: 'unary', method, handler } as Route
}

export function streaming<Req, Res>(
  method: StreamMethod<Req, Res>,
  handler: StreamHandler<Req, Res>,
): Route {
  return { kind: 'stream', method, handler } as Route
}

/**
 * Seals and opens every encoded message of a stream. A message that `opens` rejects ends the call.
 */
export type Sealing = { opens(encoded: Uint8Array): boolean } & (
  | {
      /** Returns only the seal, which is sent after the message. This saves a copy. */
      sealOf(encoded: Uint8Array): Uint8Array
    }
  | {
      /** Returns the message with its seal. Kept because `Connections` exposes this type. */
      seal(encoded: Uint8Array): Uint8Array
    }
)

/**
 * One side of an open stream. Set all callbacks in the turn in which you get the stream, as
 * messages wait only until then. No callback runs inside a call of `write`, `end`, `fail` or
 * `cancel`.
 */
interface MessageStream<In, Out> {
  /**
   * Returns false if too much is queued: the message is accepted, but wait for `onDrain` before the
   * next one. The stream fails with RESOURCE_EXHAUSTED if the queue reaches a second limit. Does
   * nothing after the end.
   */
  write(message: Out): boolean
  /** Bytes given to `write` and not sent yet. */
  readonly queuedBytes: number
  onDrain(callback: () => void): void
  onMessage(callback: (message: In) => void): void
  /** The other side has ended its half of the stream. */
  onEnd(callback: () => void): void
  /** Called once when the call has ended, with null for OK. No other callback follows. */
  onClose(callback: (error: RpcError | null) => void): void
  /**
   * Stops and resumes `onMessage`. Flow control then stops the sender. A few messages may still
   * arrive.
   */
  pause(): void
  resume(): void
  /**
   * On the client: ends the requests. On the server: ends the call with OK after everything was
   * sent.
   */
  end(): void
  /** Seals all later messages in both directions. Available over gRPC only. */
  sealWith?(sealing: Sealing): void
}

export interface ServerStream<In, Out> extends MessageStream<In, Out> {
  fail(error: RpcError): void
  /** Reports a rejected request while the stream continues. Set by the audit log. */
  readonly refused?: (error: RpcError) => void
}

export interface ClientStream<In, Out> extends MessageStream<In, Out> {
  cancel(): void
}

export interface CallOptions {
  /** Starts now. Absent: no deadline. */
  readonly timeoutMs?: number
  readonly metadata?: Readonly<Record<string, string>>
  /** A channel may ignore it. */
  readonly observer?: CallObserver | undefined
  /** The call does not keep the process alive. */
  readonly isBackground?: boolean
  /** Overrides the channel's maximum size of a received message. A channel may ignore it. */
  readonly answerBytesMax?: number | undefined
}

export interface CallObserver {
  /** `cancel` ends the call with CANCELLED, and does nothing after its end. */
  began(cancel: () => void, requestBytes?: number): void
  /** Some bytes of the response have arrived. */
  received(): void
  /** The server has consumed data that was sent no later than the end of the request. */
  uploaded?(): void
}

export type ChannelState = 'idle' | 'connecting' | 'ready' | 'failed' | 'closed'

/** Connections to one endpoint. Calls fail at once with UNAVAILABLE while it cannot be reached. */
export interface Channel {
  /** `host:port` or `https://host:port` */
  readonly endpoint: string
  readonly state: ChannelState
  /** Calls in progress. */
  readonly calls: number
  /** When it last received a byte, as `performance.now()`. Absent: it has no network. */
  readonly heardAt?: number | undefined
  /** The server's verified certificate; null over plaintext or without a connection. */
  readonly certificate?: X509Certificate | null
  /**
   * Resolves when it is connected, the attempt has failed, or the time is up. A call then reports
   * the reason.
   */
  connected(timeoutMs: number): Promise<void>
  /** Rejects only with RpcError. */
  unary<Req, Res>(method: UnaryMethod<Req, Res>, request: Req, options?: CallOptions): Promise<Res>
  stream<Req, Res>(method: StreamMethod<Req, Res>, options?: CallOptions): ClientStream<Res, Req>
  /**
   * Sends later calls on a new connection, to the next address of the endpoint. Calls in flight
   * finish on the old one. Absent: it has no network.
   */
  redial?(): void
  /** Ends every call. */
  close(): void
}

/** What clients may use at an address. `either` is for a migration between plaintext and TLS. */
export type Security = 'plaintext' | 'tls' | 'either'

export interface Listening {
  readonly host: string
  readonly port: number
}

export interface Server {
  /**
   * Can be called several times. Rejects with the system's error (such as EADDRINUSE). Default:
   * plaintext.
   */
  listen(host: string, port: number, security?: Security): Promise<Listening>
  /** Listens on a Unix socket. */
  listenSocket(path: string, security?: Security): Promise<void>
  /** The first TCP address. */
  readonly address: Listening | null
  /**
   * Accepts no new connections, and ends each one after its last call. Endless calls end at once,
   * the others after `graceMs` at the latest.
   */
  close(graceMs: number): Promise<void>
}
