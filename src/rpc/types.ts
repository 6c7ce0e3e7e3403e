/**
 * The transport as services and clients see it. It is implemented by gRPC on this project's HTTP/2
 * (`http2/`).
 */
import type { X509Certificate } from 'node:crypto'
import type { RpcError } from './status.js'

/** An encoded message: its own `start`, followed by `bytes` that must never change. */
export interface SharedEncoding {
  readonly start: Uint8Array
  readonly bytes: Uint8Array
}

export interface Codec<T> {
  encode(message: T): Uint8Array
  /**
   * Encodes a stream's message in two parts, so that many messages can share the second without a
   * copy. Returns null to have `encode` called instead.
   */
  encodeShared?(message: T): SharedEncoding | null
  /** The client sees an exception as INVALID_ARGUMENT. The result may keep views of the bytes. */
  decode(bytes: Uint8Array): T
}

export interface UnaryMethod<Req, Res> {
  readonly kind: 'unary'
  /** Whether a call may block indefinitely, so that a shutdown ends it at once. Default false. */
  readonly isEndless?: boolean
  /** The gRPC path: `/package.Service/Method`. */
  readonly path: string
  readonly request: Codec<Req>
  readonly response: Codec<Res>
}

/** A streaming method in one or both directions. */
export interface StreamMethod<Req, Res> {
  readonly kind: 'stream'
  /**
   * Whether a call may last until its client ends it, so that a shutdown ends it at once. Default
   * true.
   */
  readonly isEndless?: boolean
  readonly path: string
  readonly request: Codec<Req>
  readonly response: Codec<Res>
  /**
   * True if messages contain only repeated fields, so that two encoded messages concatenated are
   * one valid message. Queued messages are then sent as one, which is cheaper.
   */
  readonly joins: boolean
  /**
   * The maximum size of a message until the handler has authenticated the caller and called
   * `admit`. A larger message ends the call.
   */
  readonly firstBytesMax?: number
  /**
   * True if each authenticated caller has only one call of this method. Memory may then be
   * allocated for a whole message, outside the budget that all other calls share.
   */
  readonly isOnePerCaller?: boolean
}

/** Memory that was reserved for a response before it was built (work-queue.ts). */
export interface Reservation {
  /** Whether other callers wait for memory. */
  isContended(): boolean
  /** Frees the bytes. Further calls do nothing. */
  release(): void
  /** Moves some of the bytes to a reservation of their own. Returns null if there are too few. */
  split(bytes: number): Reservation | null
}

export interface CallContext {
  /** `address:port` of the client. */
  readonly peer: string
  /** The method or page that was called. */
  readonly path?: string | undefined
  /** The client's verified certificate; null for plaintext, or if none was requested. */
  readonly certificate: X509Certificate | null
  /** Bytes received on the call's connection so far. Absent unless the call uses HTTP/2. */
  readonly connectionBytes?: number
  /** The received part of an incomplete message. Neither its checksum nor its MAC is verified. */
  readonly partialMessage?: Uint8Array | undefined
  /** Lifts the `firstBytesMax` limit. Call it while handling the authenticating message. */
  admit?(): void
  /** Time until the client's deadline, or Infinity. At the deadline, the server ends the call. */
  remainingMs(): number
  /** True once the client has disconnected or the deadline has passed: nobody awaits a reply. */
  readonly cancelled: boolean
  /** Calls back once when the call is cancelled, or at once if it already is. */
  onCancelled(callback: () => void): void
  /** Returns the first value of a metadata key, which must be in lower case. */
  metadata(key: string): string | undefined
  /**
   * Resolves when the fair scheduler lets this client run. Await it before work that many calls may
   * do at once, for example after their reads were confirmed together. Rejects if the client has
   * disconnected.
   */
  yieldTurn(): Promise<void>
  /**
   * Hands the response's memory reservation to the call, which releases it when it ends. The
   * response then counts against no other budget. Replaces an earlier reservation. Absent if the
   * response is not buffered, or is part of a stream.
   */
  readonly holdUntilSent?: ((reservation: Reservation) => void) | undefined
  /** Sets a trailer to be sent with the status. The trailers of an RpcError take precedence. */
  setTrailer(key: string, value: string): void
}

/** Handles a unary call. For any status other than OK, it throws or rejects with RpcError. */
export type UnaryHandler<Req, Res> = (request: Req, context: CallContext) => Res | Promise<Res>

export type StreamHandler<Req, Res> = (stream: ServerStream<Req, Res>, context: CallContext) => void

/** A method with its handler. Created by `unary` and `streaming`. */
export type Route = {
  /** Set for a stub, whose handler only reports why this port does not serve the method. */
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
  // The cast is safe, because the method's codec returns what the handler accepts.
  return { kind: 'unary', method, handler } as Route
}

export function streaming<Req, Res>(
  method: StreamMethod<Req, Res>,
  handler: StreamHandler<Req, Res>,
): Route {
  return { kind: 'stream', method, handler } as Route
}

/** Adds a MAC (seal) to each message of a stream. `opens` verifies one; a failure ends the call. */
export type Sealing = { opens(encoded: Uint8Array): boolean } & (
  | {
      /** Returns only the MAC, which is sent after the message. This avoids copying the message. */
      sealOf(encoded: Uint8Array): Uint8Array
    }
  | {
      /** Returns the message with its MAC. Kept because the public `Connections` exposes it. */
      seal(encoded: Uint8Array): Uint8Array
    }
)

/**
 * One side of an open stream. Set all callbacks synchronously on getting the stream, or messages
 * are lost. No callback runs inside a call of `write`, `end`, `fail` or `cancel`.
 */
interface MessageStream<In, Out> {
  /**
   * Queues a message. Returns false if too much is queued: the message is accepted, but wait for
   * `onDrain` before the next one. The stream fails with RESOURCE_EXHAUSTED if the queue reaches a
   * second limit. Does nothing after the stream has ended.
   */
  write(message: Out): boolean
  readonly queuedBytes: number
  onDrain(callback: () => void): void
  onMessage(callback: (message: In) => void): void
  /** Sets the callback for when the other side has ended its half of the stream. */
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
  /** Adds and verifies a MAC on all later messages, in both directions. Only over gRPC. */
  sealWith?(sealing: Sealing): void
}

export interface ServerStream<In, Out> extends MessageStream<In, Out> {
  fail(error: RpcError): void
  /** Reports a rejected request while the stream continues. Set by the audit log. */
  readonly refused?: (error: RpcError) => void
  /** Fails the stream and returns false, unless its user may read these keys (stream-access.ts). */
  readonly confirmRead?: ((range: { key: string; end: string }) => boolean) | undefined
  /**
   * Like `write`, for a message whose memory is reserved. The stream releases the reservation when
   * the message is sent or dropped, or if others wait for it for too long. Only over gRPC.
   */
  readonly writeReserved?: ((message: Out, reservation: Reservation) => boolean) | undefined
}

export interface ClientStream<In, Out> extends MessageStream<In, Out> {
  cancel(): void
}

export interface CallOptions {
  /** The call's timeout, counted from now. If absent, the call has no deadline. */
  readonly timeoutMs?: number
  readonly metadata?: Readonly<Record<string, string>>
  /** Is notified of the call's progress. A channel may ignore it. */
  readonly observer?: CallObserver | undefined
  /** If true, the call does not keep the process alive. */
  readonly isBackground?: boolean
  /** Overrides the channel's maximum size of a received message. A channel may ignore it. */
  readonly answerBytesMax?: number | undefined
}

export interface CallObserver {
  /** Called when the call starts. `cancel` ends it with CANCELLED, unless it has already ended. */
  began(cancel: () => void, requestBytes?: number): void
  /** Some bytes of the response have arrived. */
  received(): void
  /** The server has consumed data that was sent no later than the end of the request. */
  uploaded?(): void
}

export type ChannelState = 'idle' | 'connecting' | 'ready' | 'failed' | 'closed'

/** Connections to one endpoint. Calls fail at once with UNAVAILABLE while it cannot be reached. */
export interface Channel {
  /** The server's address: `host:port` or `https://host:port`. */
  readonly endpoint: string
  readonly state: ChannelState
  readonly calls: number
  /** When the channel last received a byte (`performance.now()`). Absent if it is in-process. */
  readonly heardAt?: number | undefined
  /** The server's verified certificate; null over plaintext or without a connection. */
  readonly certificate?: X509Certificate | null
  /**
   * Resolves once the channel is connected, the dial has failed, or the timeout has passed. It
   * never rejects: the next call reports a failure.
   */
  connected(timeoutMs: number): Promise<void>
  /** Makes a unary call. Rejects only with RpcError. */
  unary<Req, Res>(method: UnaryMethod<Req, Res>, request: Req, options?: CallOptions): Promise<Res>
  stream<Req, Res>(method: StreamMethod<Req, Res>, options?: CallOptions): ClientStream<Res, Req>
  /**
   * Sends later calls on a new connection, to the next address of the endpoint. Calls in flight
   * finish on the old one. Absent for in-process channels.
   */
  redial?(): void
  close(): void
}

/** Whether an address accepts plaintext, TLS or both. `either` is for migrating between them. */
export type Security = 'plaintext' | 'tls' | 'either'

export interface Listening {
  readonly host: string
  readonly port: number
}

export interface Server {
  /**
   * Listens on an address, by default in plaintext. Can be called several times. Rejects with the
   * system's error, such as EADDRINUSE.
   */
  listen(host: string, port: number, security?: Security): Promise<Listening>
  listenSocket(path: string, security?: Security): Promise<void>
  /** The first TCP address on which the server listens, or null. */
  readonly address: Listening | null
  /**
   * Accepts no new connections, and ends each one after its last call. Calls that may block
   * indefinitely, such as watches, end at once, and the others after `graceMs` at the latest.
   */
  close(graceMs: number): Promise<void>
}
