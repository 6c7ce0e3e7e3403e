/** One stream: a request and its response (RFC 9113, 5). */
import type { ErrorCode } from './errors.js'
import type { Fields, HeaderList } from './fields.js'
import type { ReceiveWindow } from './flow-control.js'
import { HeldBytes } from './held-bytes.js'

/**
 * A header block to be sent. `common`: fields that are sent repeatedly, ideally in the same array.
 */
export interface Block {
  readonly common: Fields
  readonly own?: Fields
}

/** Receives the events of a stream. */
export interface StreamUser {
  /** Client: the response has begun. */
  onHeaders(headers: HeaderList): void
  /** The bytes are valid until it returns. */
  onData(bytes: Buffer): void
  /** The other side has sent everything. */
  onEnd(trailers: HeaderList | null): void
  /** The other side has ended while the stream is paused. `onEnd` follows after the last data. */
  onEarlyEnd?(trailers: HeaderList | null): void
  /**
   * This many written bytes were passed to the socket. After the last of them, `write` may be
   * called again.
   */
  onSent(bytes: number): void
  /** Client: the server has consumed DATA that was sent no later than this stream's last frame. */
  onAcknowledged?(): void
  /**
   * The last event, called once. NO_ERROR: both sides have sent everything, or the server needs no
   * more. Null: the connection is lost.
   */
  onClosed(code: ErrorCode | null): void
}

/** The part of the connection that a stream uses. */
export interface StreamLink {
  /** The stream has something to send. */
  enqueue(stream: Stream): void
  /** The user has consumed this many bytes. */
  onConsumed(stream: Stream, bytes: number): void
  /** The user has consumed everything, including the end. */
  onRead(stream: Stream): void
  reset(stream: Stream, code: ErrorCode): void
}

export class Stream implements ReceiveWindow {
  /** 0 while a client's request waits for the server to accept another stream. */
  id: number
  /** Null: received data is dropped. */
  user: StreamUser | null = null
  readonly #link: StreamLink

  readonly windowBytes: number
  receivable: number
  consumed = 0
  /**
   * Bytes of `content-length` that have not arrived; NaN without that header, so that no comparison
   * fails.
   */
  bodyBytesLeft = Number.NaN
  hasResponse = false
  /** The other side has sent everything. */
  isRemoteDone = false
  isRead = false

  /** The stream's send window. Set when the stream is opened. */
  sendable = 0
  hasHeaders = false
  headers: Block | null = null
  data: Uint8Array | null = null
  /** Sent after `data`, without being copied into it. */
  rest: Uint8Array[] | null = null
  /** Bytes of `data` that were sent. */
  sent = 0
  /** The connection's total DATA bytes sent, up to this stream's last frame. */
  sentThrough = 0
  trailers: Block | null = null
  isEnding = false
  isLocalDone = false

  isClosed = false
  /** Whether it is in the output queue. */
  isQueued = false
  next: Stream | null = null

  #isPaused = false
  #isResuming = false
  #held: HeldBytes | null = null
  #heldEnd: { readonly trailers: HeaderList | null } | null = null

  /** `windowBytes`: DATA that the other side may send before it is consumed. */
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

  /** Whether the other side may have received the headers. */
  get isSent(): boolean {
    return this.hasHeaders && this.headers === null
  }

  /** Sends the headers of a request or response. */
  send(headers: Block): void {
    this.headers = headers
    this.hasHeaders = true
    this.#link.enqueue(this)
  }

  /** Bytes of DATA that were not sent. */
  get unsentBytes(): number {
    const bytes = (this.data?.length ?? 0) - this.sent
    return this.rest?.reduce((sum, part) => sum + part.length, bytes) ?? bytes
  }

  /**
   * Sends data. The previous data must have been sent. The bytes must not change until they are.
   */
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

  /** Drops unsent data. Calls `onClosed` before it returns. */
  reset(code: ErrorCode): void {
    if (!this.isClosed) this.#link.reset(this, code)
  }

  /** Delays `onData` and `onEnd`. The other side has to stop when the window is full. */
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

  // Called by the connection.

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

  /** The other side does not need the rest. */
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
    // This data will not be read, so it counts as consumed in the connection's window.
    if (this.#held !== null) this.#link.onConsumed(this, this.#held.length)
    if (!this.isLocalDone) this.dropUnsent()
    this.#held = null
    this.#heldEnd = null
    this.user?.onClosed(code)
  }
}
