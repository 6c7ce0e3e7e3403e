/**
 * A client's call: sends the request once there is a connection, and reads messages and the status
 * from the response.
 */
import type { RawStream } from './grpc-stream.js'
import { type ErrorCode, Errors } from './http2/errors.js'
import type { Field, Fields, HeaderList } from './http2/fields.js'
import { BLOCK_BYTES_MAX } from './http2/output.js'
import type { Stream, StreamUser } from './http2/stream.js'
import type { Link } from './link.js'
import { MessageReader } from './message-reader.js'
import { type OutgoingMessage, writeMessages } from './message-writer.js'
import { headerText } from './metadata.js'
import { Code, RpcError, type Trailers, toCode } from './status.js'
import type { CallOptions } from './types.js'

const DEADLINE_MS_MAX = 2 ** 31 - 1
/** A byte budget that never runs out. Clients limit each response's size, but not the total. */
const UNLIMITED = { reserve: () => true, release: () => {} }

export interface ClientCallOptions extends CallOptions {
  /** The request headers. Pass the same array for all calls of a method, so HPACK caches it. */
  readonly headers: Fields
  readonly receiveBytesMax: number
  /** Called once, with null for OK. Not called after `drop`. */
  readonly onStatus: (error: RpcError | null) => void
}

export class ClientCall implements StreamUser, RawStream {
  readonly #link: Link
  readonly #options: ClientCallOptions
  readonly #reader: MessageReader
  readonly #timer: NodeJS.Timeout | null
  #giveUp: () => void = () => {}
  #stream: Stream | null = null
  /** Messages that were written before the stream opened. */
  #messages: readonly OutgoingMessage[] | null = null
  #onWritten: (() => void) | null = null
  #isEnding = false
  #isPaused = false
  #isOver = false
  #response: HeaderList | null = null
  /** The call's status once it has arrived (null for OK). It is reported after all messages. */
  #end: RpcError | null | undefined
  #onMessage: (message: Buffer) => void = () => {}
  #onEnd: (() => void) | null = null

  constructor(link: Link, options: ClientCallOptions) {
    this.#link = link
    this.#options = options
    this.#reader = new MessageReader(options.receiveBytesMax, UNLIMITED)
    const { timeoutMs } = options
    this.#timer =
      timeoutMs === undefined
        ? null
        : setTimeout(() => this.#onDeadline(), Math.min(timeoutMs, DEADLINE_MS_MAX))
    if (options.isBackground === true) this.#timer?.unref()
    else link.use(1)
    this.#giveUp = link.open((session) => {
      if (this.#isOver) return
      if (session instanceof RpcError) return this.#finish(session)
      const own = ownFields(options)
      if (own === null) return process.nextTick(() => this.#finish(tooMuchMetadata()))
      const stream = session.connection.request({ common: options.headers, own }, this)
      this.#stream = stream
      if (this.#messages !== null) writeMessages(stream, this.#messages)
      this.#messages = null
      if (this.#isEnding) stream.end()
    })
  }

  // The methods below are used by the code that makes the call.

  on(_: 'data', listener: (message: Buffer) => void): void {
    this.#onMessage = listener
  }

  once(_: 'end', listener: () => void): void {
    this.#onEnd = listener
  }

  write(messages: readonly OutgoingMessage[], written: () => void): void {
    if (this.#isOver) return process.nextTick(written)
    this.#onWritten = written
    if (this.#stream === null) this.#messages = messages
    else writeMessages(this.#stream, messages)
  }

  end(): void {
    this.#isEnding = true
    this.#stream?.end()
  }

  pause(): void {
    this.#isPaused = true
    this.#stream?.pause()
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    process.nextTick(() => {
      if (this.#isPaused || this.#isOver) return
      this.#read()
      if (!this.#isPaused) this.#stream?.resume()
    })
  }

  /** Ends the call without reporting a status. */
  drop(): void {
    if (this.#isOver) return
    this.#close()
    this.#stream?.reset(Errors.CANCEL)
  }

  /** Cancels the call. The status CANCELLED is reported asynchronously. */
  cancel(): void {
    if (this.#isOver) return
    this.drop()
    process.nextTick(this.#options.onStatus, new RpcError(Code.CANCELLED, 'cancelled'))
  }

  // The methods below receive the events of the HTTP/2 stream.

  onHeaders(headers: HeaderList): void {
    this.#response = headers
    // A body that is not gRPC, such as a proxy's error page, must not be parsed as messages.
    if (!isGrpc(headers)) this.#fail(statusOf(headers, null) ?? httpError(headers))
  }

  onData(bytes: Buffer): void {
    if (this.#isOver) return
    this.#options.observer?.received()
    this.#reader.push(bytes)
    this.#read()
    this.#reader.keepUnread()
  }

  onEnd(trailers: HeaderList | null): void {
    if (this.#isOver) return
    this.#end = statusOf(this.#response, trailers)
    this.#endIfRead()
  }

  /** The call ended while reading is paused. An error is reported ahead of unread messages. */
  onEarlyEnd(trailers: HeaderList | null): void {
    const error = statusOf(this.#response, trailers)
    if (error !== null) this.#finish(error)
  }

  onSent(): void {
    if (this.#stream?.data === null) this.#written()
  }

  onAcknowledged(): void {
    this.#options.observer?.uploaded?.()
  }

  /** Called when the HTTP/2 stream closes. Fails the call unless its status has already arrived. */
  onClosed(code: ErrorCode | null): void {
    if (this.#isOver || this.#end !== undefined) return
    if (this.#stream?.isSent !== true) this.#finish(unsent('the connection was lost'))
    else this.#finish(this.#stream.isUnserved ? unserved() : lost(code))
  }

  #read(): void {
    while (!this.#isPaused && !this.#isOver && !this.#reader.isEmpty) {
      const message = this.#reader.next()
      if (message === null) break
      if (message instanceof RpcError) return this.#fail(unreadable(message))
      this.#onMessage(message)
    }
    this.#endIfRead()
  }

  #endIfRead(): void {
    const end = this.#end
    if (end === undefined || this.#isOver || this.#isPaused || !this.#reader.isEmpty) return
    if (end === null) this.#onEnd?.()
    if (!this.#isOver) this.#finish(end)
  }

  #onDeadline(): void {
    const isUnsent = this.#stream?.isSent !== true
    const undelivered = isUnsent ? 'unsent' : undefined
    const text = isUnsent ? this.#link.delay : 'Deadline exceeded'
    this.#fail(new RpcError(Code.DEADLINE_EXCEEDED, text, {}, undelivered))
  }

  #fail(error: RpcError): void {
    const stream = this.#stream
    this.#finish(error)
    stream?.reset(Errors.CANCEL)
  }

  #finish(error: RpcError | null): void {
    if (this.#isOver) return
    this.#close()
    // Stop sending, because the server will not read the rest of the request.
    if (this.#stream?.isLocalDone === false) this.#stream.reset(Errors.CANCEL)
    this.#options.onStatus(error)
  }

  #close(): void {
    this.#isOver = true
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#giveUp()
    this.#reader.drop()
    if (this.#options.isBackground !== true) this.#link.use(-1)
    this.#written()
  }

  #written(): void {
    const onWritten = this.#onWritten
    this.#onWritten = null
    onWritten?.()
  }
}

/** Returns the headers for a call's metadata and timeout, or null if they are too large. */
function ownFields({ timeoutMs, metadata = {} }: CallOptions): Field[] | null {
  const fields: Field[] = Object.entries(metadata).map(([name, value]) => ({
    name: name.toLowerCase(),
    value: headerText(name, value),
  }))
  if (timeoutMs !== undefined) fields.push({ name: 'grpc-timeout', value: timeoutText(timeoutMs) })
  let bytes = 0
  for (const { name, value } of fields) bytes += name.length + value.length + 32
  return bytes > BLOCK_BYTES_MAX / 2 ? null : fields
}

/** Formats a timeout for the `grpc-timeout` header, which permits at most eight digits. */
function timeoutText(ms: number): string {
  const whole = Math.max(1, Math.ceil(ms))
  return whole < 1e8 ? `${whole}m` : `${Math.min(99_999_999, Math.ceil(whole / 1_000))}S`
}

function tooMuchMetadata(): RpcError {
  const text = `the metadata is larger than ${BLOCK_BYTES_MAX / 2} bytes`
  return new RpcError(Code.RESOURCE_EXHAUSTED, text, {}, 'unsent')
}

function unsent(text: string): RpcError {
  return new RpcError(Code.UNAVAILABLE, text, {}, 'unsent')
}

/** Marks an error as caused by the response, so that it is not taken for a rejected request. */
function unreadable({ code, message }: RpcError): RpcError {
  return new RpcError(code, `the response cannot be read: ${message}`)
}

function unserved(): RpcError {
  return new RpcError(Code.UNAVAILABLE, 'Stream refused by server', {}, 'refused')
}

/**
 * Maps HTTP/2 reset codes to gRPC's statuses. None shows whether the request was executed: HAProxy
 * sends even REFUSED_STREAM for a request that it has forwarded, if the server then crashes.
 */
const OF_RESETS: ReadonlyMap<ErrorCode | null, Code> = new Map([
  [null, Code.UNAVAILABLE],
  [Errors.REFUSED_STREAM, Code.UNAVAILABLE],
  [Errors.CANCEL, Code.CANCELLED],
  [Errors.ENHANCE_YOUR_CALM, Code.RESOURCE_EXHAUSTED],
])

function lost(code: ErrorCode | null): RpcError {
  const text = code === null ? 'the connection was lost' : `the stream was reset with code ${code}`
  return new RpcError(OF_RESETS.get(code) ?? Code.INTERNAL, text)
}

/** Maps a proxy's HTTP status to a gRPC status, as gRPC defines. */
const OF_HTTP: ReadonlyMap<string, Code> = new Map([
  ['400', Code.INTERNAL],
  ['401', Code.UNAUTHENTICATED],
  ['403', Code.PERMISSION_DENIED],
  ['429', Code.UNAVAILABLE],
  ['502', Code.UNAVAILABLE],
  ['503', Code.UNAVAILABLE],
  ['504', Code.UNAVAILABLE],
])

/** Returns the error that a response's status describes, or null for OK. */
function statusOf(response: HeaderList | null, trailers: HeaderList | null): RpcError | null {
  const last = trailers ?? response
  const code = last?.get('grpc-status')
  if (last === null || code === undefined) return httpError(response)
  if (code === '0') return null
  return new RpcError(toCode(Number(code)), decoded(last.get('grpc-message')), trailersOf(last))
}

function isGrpc(response: HeaderList): boolean {
  const type = response.get('content-type') ?? 'application/grpc'
  return response.get(':status') === '200' && type.startsWith('application/grpc')
}

/**
 * Returns the error for a response without a gRPC status. An HTTP 5xx status does not prove that
 * the request was not executed, since a proxy may have passed it on.
 */
function httpError(response: HeaderList | null): RpcError {
  if (response === null || isGrpc(response))
    return new RpcError(Code.INTERNAL, 'the response ended without a status')
  const status = response.get(':status') ?? ''
  const text = `Received HTTP status code ${status}`
  if (status === '404')
    return new RpcError(Code.UNIMPLEMENTED, `no gRPC there (${text})`, {}, 'unsent')
  if (status === '200') return new RpcError(Code.UNKNOWN, `the response is not gRPC (${text})`)
  return new RpcError(OF_HTTP.get(status) ?? Code.UNKNOWN, text)
}

function trailersOf({ fields }: HeaderList): Trailers {
  const trailers: Record<string, string> = Object.create(null)
  for (const { name, value } of fields) {
    const isOurs = /^(:|grpc-|content-type$)/.test(name)
    if (!isOurs) trailers[name] ??= value
  }
  return trailers
}

function decoded(text = ''): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
