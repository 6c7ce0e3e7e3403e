/** One stream: a request and its response (RFC 9113, 5). */
import type { ErrorCode } from './errors.js'
import type { Fields, HeaderList } from './fields.js'
import type { ReceiveWindow } from './flow-control.js'
import { HeldBytes } from './held-bytes.js'

/**
 * A header block to send. `common` has fields that many blocks repeat, ideally as the same array.
 * `own` has the fields of this block only.
 */
export interface Block {
  readonly common: Fields
  readonly own?: Fields
}

export interface StreamUser {
  /** Client: called with the response headers. */
  onHeaders(headers: HeaderList): void
  /** Called with received DATA. The bytes are valid only until the call returns. */
  onData(bytes: Buffer): void
  /** Called when the peer has ended its side of the stream. */
  onEnd(trailers: HeaderList | null): void
  /** Called if the peer ends its side while the stream is paused. `onEnd` follows the last data. */
  onEarlyEnd?(trailers: HeaderList | null): void
  /**
   * This many written bytes were passed to the socket. After the last of them, `write` may be
   * called again.
   */
  onSent(bytes: number): void
  /** Client: the server has consumed DATA that was sent no later than this stream's last frame. */
  onAcknowledged?(): void
  /**
   * The last event, called once. NO_ERROR means that both sides have sent everything, or the server
   * needs no more. Null means that the connection is lost.
   */
  onClosed(code: ErrorCode | null): void
}

export interface StreamLink {
  enqueue(stream: Stream): void
  /** Called when the stream's user has consumed this many bytes. */
  onConsumed(stream: Stream, bytes: number): void
  /** Called when the stream's user has consumed everything, including the end of the stream. */
  onRead(stream: Stream): void
  reset(stream: Stream, code: ErrorCode): void
}

export class Stream implements ReceiveWindow {
  /** The stream id, or 0 while a client's request waits for the server's stream limit. */
  id: number
  /** The receiver of the stream's events. While it is null, received data is dropped. */
  user: StreamUser | null = null
  readonly #link: StreamLink

  readonly windowBytes: number
  receivable: number
  consumed = 0
  /** Bytes of `content-length` that have not arrived. NaN without it, so that no check fails. */
  bodyBytesLeft = Number.NaN
  hasResponse = false
  isRemoteDone = false
  isRead = false

  /** The stream's send window. Set when the stream is opened. */
  sendable = 0
  hasHeaders = false
  headers: Block | null = null
  data: Uint8Array | null = null
  /** Further buffers to send after `data`. They are kept apart to avoid a copy. */
  rest: Uint8Array[] | null = null
  /** Bytes of `data` that were sent. */
  sent = 0
  /** The connection's total of DATA bytes sent, as of this stream's last frame. */
  sentThrough = 0
  trailers: Block | null = null
  isEnding = false
  isLocalDone = false

  isClosed = false
  /** Client: a GOAWAY has excluded this stream, so the server has not processed it. */
  isUnserved = false
  isQueued = false
  next: Stream | null = null

  #isPaused = false
  #isResuming = false
  #held: HeldBytes | null = null
  #heldEnd: { readonly trailers: HeaderList | null } | null = null

  constructor(link: StreamLink, id: number, windowBytes: number) {
    this.#link = link
    this.id = id
    this.windowBytes = windowBytes
    this.receivable = windowBytes
  }

  /** Whether something passed to `send`, `write` or `end` was not sent yet. */
  get hasUnsent(): boolean {
    return this.headers !== null || this.data !== null || (this.isEnding && !this.isLocalDone)
  }

  /** Whether our headers were written, so that the peer may have received them. */
  get isSent(): boolean {
    return this.hasHeaders && this.headers === null
  }

  send(headers: Block): void {
    this.headers = headers
    this.hasHeaders = true
    this.#link.enqueue(this)
  }

  get unsentBytes(): number {
    const bytes = (this.data?.length ?? 0) - this.sent
    return this.rest?.reduce((sum, part) => sum + part.length, bytes) ?? bytes
  }

  /** Sends data. Earlier data must have been sent, and the bytes must not change until sent. */
  write(bytes: Uint8Array, rest: Uint8Array[] | null = null): void {
    this.data = bytes
    this.rest = rest
    this.sent = 0
    this.#link.enqueue(this)
  }

  /** Ends this side after the written data. */
  end(trailers: Block | null = null): void {
    this.trailers = trailers
    this.isEnding = true
    this.#link.enqueue(this)
  }

  /** Resets the stream and drops unsent data. Calls `onClosed` before it returns. */
  reset(code: ErrorCode): void {
    if (!this.isClosed) this.#link.reset(this, code)
  }

  /** Delays `onData` and `onEnd`. The peer stops sending once the receive window is full. */
  pause(): void {
    this.#isPaused = true
  }

  /** Delivers the held data, until the user pauses again. */
  resume(): void {
    this.#isPaused = false
    // A reentrant call from `onData`: the loop that is already running continues.
    if (this.#isResuming) return
    this.#isResuming = true
    try {
      while (this.#held !== null && !this.#isPaused) {
        const block = this.#held.take()
        if (this.#held.length === 0) this.#held = null
        this.onData(block)
      }
    } finally {
      this.#isResuming = false
    }
    const end = this.#heldEnd
    if (end === null || this.#isPaused) return
    this.#heldEnd = null
    this.onEnd(end.trailers)
  }

  // The methods below are called by the connection.

  onHeaders(headers: HeaderList): void {
    this.hasResponse = true
    this.user?.onHeaders(headers)
  }

  onData(bytes: Buffer): void {
    if (this.isClosed) return
    if (this.#isPaused) {
      this.#held ??= new HeldBytes()
      this.#held.add(bytes)
      return
    }
    this.user?.onData(bytes)
    this.#link.onConsumed(this, bytes.length)
  }

  onEnd(trailers: HeaderList | null): void {
    if (this.isClosed) return
    if (this.#isPaused) {
      this.#heldEnd = { trailers }
      this.user?.onEarlyEnd?.(trailers)
      return
    }
    this.isRead = true
    this.user?.onEnd(trailers)
    this.#link.onRead(this)
  }

  /** Drops everything that is not sent yet, because the peer no longer needs it. */
  dropUnsent(): void {
    this.headers = null
    this.data = null
    this.rest = null
    this.sent = 0
    this.trailers = null
    this.isLocalDone = true
  }

  onClosed(code: ErrorCode | null): void {
    this.isClosed = true
    // Return buffered data to the connection's window, since it will never be read.
    if (this.#held !== null) this.#link.onConsumed(this, this.#held.length)
    if (!this.isLocalDone) this.dropUnsent()
    this.#held = null
    this.#heldEnd = null
    this.user?.onClosed(code)
  }
}
