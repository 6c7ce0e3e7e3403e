/**
 * The base class of server calls: the handler's context, the deadline, completion, and timeouts for
 * clients that stall.
 */
import type { X509Certificate } from 'node:crypto'
import type { ClientConnection } from './clients.js'
import { Deadline } from './deadline.js'
import { Errors } from './http2/errors.js'
import type { HeaderList } from './http2/fields.js'
import type { Stream, StreamUser } from './http2/stream.js'
import { MessageReader } from './message-reader.js'
import { headerText } from './metadata.js'
import type { OpenCalls, Stallable, StallLimits } from './open-calls.js'
import { HEADERS, OK, sendStatusAlone, trailersOf } from './response-headers.js'
import { Code, callerDisconnected, messageFor, RpcError, serverStopped } from './status.js'
import type { CallContext } from './types.js'

/**
 * If a call fails while a message is being sent, up to this many bytes of it are still sent before
 * the status.
 */
const FINISHED_BYTES_MAX = 256 * 1024
/** The value of `#readsSince` while the server is not waiting for data from the client. */
const NEVER = Number.POSITIVE_INFINITY

export interface CallOrigin {
  readonly client: ClientConnection
  readonly stream: Stream
  readonly headers: HeaderList
  /** The timeout that the client has set, or null for none. */
  readonly timeoutMs: number | null
  /** Whether the client's messages may be compressed with gzip. */
  readonly isGzip: boolean
}

export abstract class Call implements CallContext, StreamUser, Stallable {
  protected readonly stream: Stream
  protected readonly open: OpenCalls
  protected readonly reader: MessageReader
  protected readonly client: ClientConnection
  readonly #number: number
  readonly #headers: HeaderList
  readonly #deadline: Deadline | null
  #trailers: Record<string, string> | null = null
  #callbacks: (() => void)[] | null = null
  #isCancelled = false
  /** The handler has ended the call. */
  #isFinished = false
  /** The status was sent, or the client has disconnected. */
  protected isOver = false
  /** The clock ticks at which an incomplete message began, and at which data last arrived. */
  #readsSince: number
  #readAt: number
  /** The last tick of the server's coarse clock at which part of the response was sent. */
  #sentAt: number

  constructor({ client, stream, headers, timeoutMs, isGzip }: CallOrigin, open: OpenCalls) {
    this.stream = stream
    this.open = open
    this.reader = new MessageReader(open.bounds.receiveBytesMax, open.receiving)
    this.reader.acceptsGzip = isGzip
    this.client = client
    this.#headers = headers
    this.#readsSince = open.tick
    this.#readAt = open.tick
    this.#sentAt = open.tick
    this.#deadline = timeoutMs === null ? null : new Deadline(timeoutMs, () => this.#onDeadline())
    this.#number = open.add(this)
    stream.user = this
  }

  /** Called when messages may have arrived. */
  protected abstract read(): void
  /** Called when the client has sent everything. */
  protected abstract readAll(): void
  protected abstract readonly isEndless: boolean
  /** Ends the call with an error that does not come from its handler, e.g. at the deadline. */
  protected abstract interrupt(error: RpcError): void
  /**
   * Called when the client has not read its response for too long. `short`: the shorter timeout
   * applied, because other calls need the memory.
   */
  protected abstract stalled(short: boolean): void
  /** Called when this many more bytes of the response have been sent. */
  protected abstract sent(bytes: number): void
  protected abstract closed(): void

  /** Whether other callers wait for the memory that this call holds. */
  protected get isContended(): boolean {
    return false
  }

  // The members below implement CallContext, for the handler.

  get peer(): string {
    return this.client.session.stream.remote
  }

  get path(): string | undefined {
    return this.#headers.get(':path')
  }

  get certificate(): X509Certificate | null {
    return this.client.session.stream.certificate
  }

  get connectionBytes(): number {
    return this.client.session.receivedBytes
  }

  get partialMessage(): Uint8Array | undefined {
    return this.reader.partial
  }

  remainingMs(): number {
    return this.#deadline?.remainingMs() ?? Number.POSITIVE_INFINITY
  }

  get cancelled(): boolean {
    return !this.#isFinished && this.#isCancelled
  }

  onCancelled(callback: () => void): void {
    if (this.#isFinished) return
    if (this.#isCancelled) process.nextTick(callback)
    else {
      this.#callbacks ??= []
      this.#callbacks.push(callback)
    }
  }

  metadata(key: string): string | undefined {
    const value = this.#headers.get(key)
    if (value === undefined || !key.endsWith('-bin')) return value
    const [first = ''] = value.split(',', 1)
    return Buffer.from(first, 'base64').toString('base64')
  }

  setTrailer(key: string, value: string): void {
    this.#trailers ??= {}
    this.#trailers[key] = headerText(key, value)
  }

  yieldTurn(): Promise<void> {
    return new Promise((resolve, reject) =>
      this.open.scheduler.run(this.client, () =>
        this.isOver ? reject(callerDisconnected()) : resolve(),
      ),
    )
  }

  // The methods below receive the events of the HTTP/2 stream.

  onHeaders(): void {}

  onData(bytes: Buffer): void {
    if (this.isOver) return
    this.#readAt = this.open.tick
    this.reader.push(bytes)
    this.read()
    this.reader.keepUnread()
  }

  onEnd(): void {
    if (!this.isOver) this.readAll()
  }

  onSent(bytes: number): void {
    this.#sentAt = this.open.tick
    this.client.sentAt = this.open.tick
    this.sent(bytes)
  }

  onClosed(): void {
    this.settle()
    this.#deadline?.clear()
    this.open.remove(this.#number)
    if (!this.#isFinished) this.#cancel()
    this.closed()
  }

  endIfStalled({ long, short, receiving, unread }: StallLimits): void {
    const isLate = this.#readsSince <= long
    const isSlow = this.#readsSince !== NEVER && this.#readAt <= receiving
    if (!this.isOver && (isLate || isSlow)) {
      const text = isLate
        ? `the request was incomplete after ${this.open.bounds.stallMsMax} ms`
        : 'the rest of the request did not arrive, while other requests had to be rejected'
      this.interrupt(new RpcError(Code.DEADLINE_EXCEEDED, text))
    }
    if (!this.stream.hasUnsent) return
    // If the stream's own window is open, it waits only for the connection, which may be busy with
    // other responses. Count their progress too.
    const isNext = this.stream.sendable > 0
    const sentAt = isNext ? Math.max(this.#sentAt, this.client.sentAt) : this.#sentAt
    const isInTheWay = sentAt <= (this.isContended ? short : unread)
    if (isInTheWay || sentAt <= long) this.stalled(isInTheWay)
  }

  endIfEndless(): void {
    if (this.isOver || !this.isEndless) return
    this.#cancel()
    this.interrupt(serverStopped())
  }

  // The methods below are helpers for the subclasses.

  /** Records whether the server is waiting for the rest of a request message. */
  protected awaitsRest(yes: boolean): void {
    if (!yes) this.#readsSince = NEVER
    else if (this.#readsSince === NEVER) this.#readsSince = this.open.tick
  }

  protected finish(): void {
    this.#isFinished = true
    this.#callbacks = null
  }

  /** Marks the call as over. Returns true, at most once, if a status may be sent now. */
  protected settle(): boolean {
    if (this.isOver) return false
    this.isOver = true
    this.#readsSince = NEVER
    this.reader.drop()
    return !this.stream.isClosed
  }

  /** To be called before each message, or group of messages, is written to the stream. */
  protected beginSending(): void {
    if (!this.stream.hasUnsent) this.#sentAt = this.open.tick
    if (!this.stream.hasHeaders) this.stream.send(HEADERS)
  }

  /** Sends the status after the messages, or alone if there were none. A null error means OK. */
  protected sendStatus(error: RpcError | null): void {
    const { stream } = this
    if (error !== null && stream.unsentBytes > FINISHED_BYTES_MAX) {
      const isExhausted = error.code === Code.RESOURCE_EXHAUSTED
      return stream.reset(isExhausted ? Errors.ENHANCE_YOUR_CALM : Errors.CANCEL)
    }
    if (!stream.hasUnsent) this.#sentAt = this.open.tick
    if (error === null && this.#trailers === null && stream.hasHeaders) return stream.end(OK)
    const trailers = { ...this.#trailers, ...error?.trailers }
    const text = error === null ? '' : messageFor(error, this.metadata('user-agent'))
    const status = { code: error?.code ?? Code.OK, text, trailers }
    if (stream.hasHeaders) stream.end(trailersOf(status))
    else sendStatusAlone(stream, status)
  }

  #onDeadline(): void {
    // If the response is complete but the client has not read it, just reset the stream.
    if (this.isOver) return this.stream.reset(Errors.CANCEL)
    this.#cancel()
    this.interrupt(new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded'))
  }

  #cancel(): void {
    this.#isCancelled = true
    const callbacks = this.#callbacks
    this.#callbacks = null
    if (this.#isFinished || callbacks === null) return
    for (const callback of callbacks) callback()
  }
}
