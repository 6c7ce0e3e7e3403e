/**
 * The common part of the server's and the client's side of a stream. The transport sends one
 * large message or a few small ones at a time, so messages queue here. If the method permits it,
 * queued messages are joined and sent as one.
 */
import { concat, EMPTY } from '../base/bytes.js'
import type { ByteBudget } from './byte-budget.js'
import { COPIED_BYTES_MAX, type OutgoingMessage, sizeOf } from './message-writer.js'
import { Code, RpcError } from './status.js'
import type { ClientStream, Codec, Reservation, Sealing, ServerStream } from './types.js'

/** The maximum size of messages that are merged into one. Well below what receivers accept. */
export const JOINED_BYTES_MAX: number = 256 * 1024
/**
 * The lower high-water mark that applies while half of the server's byte budget is in use.
 * Otherwise a few hundred streams that are never read would use up the rest, and a large message
 * would fail any other stream.
 */
const SCARCE_HIGH_WATER_BYTES = 16 * 1024
const NONE: readonly OutgoingMessage[] = []
/** How often a stream checks whether other callers wait for the reservation of an unsent message. */
const CONTENDED_CHECK_MS = 1_000
/** The stream fails at this many checks that find waiters, and no space in the streams' budget. */
const CONTENDED_CHECKS_MAX = 4

interface ReservedMessage {
  readonly reservation: Reservation
  readonly timer: NodeJS.Timeout
}

/** The server's or client's call that carries a stream's encoded messages. */
export interface RawStream {
  on(event: 'data', listener: (bytes: Buffer) => void): unknown
  once(event: 'end', listener: () => void): unknown
  /** Sends the messages. Do not write again until `written` reports them sent or dropped. */
  write(messages: readonly OutgoingMessage[], written: () => void): unknown
  pause(): unknown
  resume(): unknown
}

export interface StreamOptions<In, Out> {
  readonly incoming: Codec<In>
  readonly outgoing: Codec<Out>
  readonly joins: boolean
  readonly highWaterBytes: number
  /** The call fails if writers that ignore the result of `write` queue more bytes than this. */
  readonly queuedBytesMax: number
  /** A byte budget that the send queues of all streams share. */
  readonly budget?: ByteBudget
  /** If true, `end` ends the whole call instead of half-closing it. Later messages are dropped. */
  readonly endsCall?: boolean
  /** Called when everything was sent and `end` was called. */
  readonly finish: () => void
  /** Ends the call with this error and drops what is queued. */
  readonly abort: (error: RpcError) => void
  /**
   * Converts an exception of the stream's user into the error that the stream fails with. Absent:
   * the exception is rethrown.
   */
  readonly known?: (error: unknown) => RpcError
}

export class GrpcStream<In, Out> implements ServerStream<In, Out>, ClientStream<In, Out> {
  readonly #raw: RawStream
  readonly #options: StreamOptions<In, Out>
  #queue: OutgoingMessage[] = []
  #queuedBytes = 0
  /** The unsent messages that have a reservation, and their part of `#queuedBytes`. */
  #reserved: Map<OutgoingMessage, ReservedMessage> | null = null
  #reservedBytes = 0
  #flushing = false
  #full = false
  #ending = false
  /** The messages that are being sent. */
  #sending: readonly OutgoingMessage[] = NONE
  #finished = false
  /** True once the call has failed or was cancelled on this side. No more messages arrive. */
  #aborted = false
  #closed = false
  #sealing: Sealing | null = null
  #onDrain: () => void = () => {}
  #onMessage: (message: In) => void = () => {}
  #onEnd: () => void = () => {}
  #onClose: (error: RpcError | null) => void = () => {}

  constructor(raw: RawStream, options: StreamOptions<In, Out>) {
    this.#raw = raw
    this.#options = options
    raw.on('data', (bytes: Buffer) => this.#receive(bytes))
    raw.once('end', () => {
      if (!this.#closed && !this.#aborted) this.#guarded(this.#onEnd)
    })
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  write(message: Out): boolean {
    if (this.#ending || this.#closed) return true
    const outgoing = this.#encode(message)
    const size = sizeOf(outgoing)
    const unreservedBytes = this.#queuedBytes - this.#reservedBytes
    if (unreservedBytes + size > this.#options.queuedBytesMax) {
      this.fail(new RpcError(Code.RESOURCE_EXHAUSTED, 'the reader is too slow'))
      return true
    }
    if (this.#options.budget?.reserveMessage(outgoing.bytes, unreservedBytes) === false) {
      this.fail(tooManyUnread())
      return true
    }
    return this.#enqueue(outgoing)
  }

  writeReserved(message: Out, reservation: Reservation): boolean {
    if (this.#ending || this.#closed) {
      reservation.release()
      return true
    }
    const outgoing = this.#encode(message)
    let checks = 0
    // A slow reader must not block the large responses of others, so its message then counts
    // against the streams' budget. Over PBFT, it may not even have asked for the message.
    const check = (): void => {
      if (!reservation.isContended()) return
      if (this.#options.budget?.reserveMessage(outgoing.bytes) !== false) this.#unreserve(outgoing)
      else if (++checks >= CONTENDED_CHECKS_MAX) this.fail(tooManyUnread())
    }
    const timer = setInterval(check, CONTENDED_CHECK_MS).unref()
    this.#reserved ??= new Map()
    this.#reserved.set(outgoing, { reservation, timer })
    this.#reservedBytes += sizeOf(outgoing)
    return this.#enqueue(outgoing)
  }

  #encode(message: Out): OutgoingMessage {
    const { outgoing, joins } = this.#options
    const shared = joins || this.#sealing !== null ? null : outgoing.encodeShared?.(message)
    if (shared === null || shared === undefined)
      return sealed(outgoing.encode(message), this.#sealing)
    return { start: shared.start, bytes: shared.bytes, seal: EMPTY }
  }

  /** Releases a message's reservation. Returns false if it has none. */
  #unreserve(message: OutgoingMessage): boolean {
    const reserved = this.#reserved?.get(message)
    if (reserved === undefined) return false
    this.#reserved?.delete(message)
    this.#reservedBytes -= sizeOf(message)
    clearInterval(reserved.timer)
    reserved.reservation.release()
    return true
  }

  #enqueue(outgoing: OutgoingMessage): boolean {
    this.#queue.push(outgoing)
    this.#queuedBytes += sizeOf(outgoing)
    this.#flushSoon()
    if (this.#queuedBytes >= this.#highWaterBytes) this.#full = true
    return !this.#full
  }

  get #highWaterBytes(): number {
    const { budget, highWaterBytes } = this.#options
    if (budget?.isHalfUsed !== true) return highWaterBytes
    return Math.min(highWaterBytes, SCARCE_HIGH_WATER_BYTES)
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }

  onMessage(callback: (message: In) => void): void {
    this.#onMessage = callback
  }

  onEnd(callback: () => void): void {
    this.#onEnd = callback
  }

  onClose(callback: (error: RpcError | null) => void): void {
    this.#onClose = callback
  }

  pause(): void {
    this.#raw.pause()
  }

  resume(): void {
    this.#raw.resume()
  }

  end(): void {
    if (this.#ending || this.#closed) return
    this.#ending = true
    this.#flushSoon()
  }

  sealWith(sealing: Sealing): void {
    this.#sealing = sealing
  }

  fail(error: RpcError): void {
    if (this.#closed || this.#aborted) return
    this.#aborted = true
    this.#dropQueue()
    process.nextTick(() => this.close(error))
    this.#options.abort(error)
  }

  cancel(): void {
    this.fail(new RpcError(Code.CANCELLED, 'cancelled'))
  }

  /** Called by the transport when the call has ended. Further calls are ignored. */
  close(error: RpcError | null): void {
    if (this.#closed) return
    this.#closed = true
    this.#dropQueue()
    this.#guarded(() => this.#onClose(error))
  }

  /**
   * Called when the server's call is over. Returns true if the client has disconnected, and false
   * if this side has ended the call with a status.
   */
  over(error: RpcError): boolean {
    // If this side has failed the stream, `fail` has already scheduled the `onClose` callback.
    if (this.#closed || this.#aborted) return false
    const gone = !this.#finished
    this.close(gone ? error : null)
    return gone
  }

  #dropQueue(): void {
    this.#ending = true
    this.#left(this.#queue.splice(0))
  }

  /** Frees the memory of messages that were sent or dropped. */
  #left(messages: readonly OutgoingMessage[]): void {
    for (const message of messages) {
      this.#queuedBytes -= sizeOf(message)
      if (!this.#unreserve(message)) this.#options.budget?.releaseMessage(message.bytes)
    }
  }

  /** Flushes on the next tick, so that messages that are written together can be merged. */
  #flushSoon(): void {
    if (this.#flushing) return
    this.#flushing = true
    process.nextTick(() => this.#flush())
  }

  #flush(): void {
    if (this.#closed || this.#queue.length === 0) {
      this.#flushing = false
      if (!this.#ending || this.#closed || this.#aborted || this.#finished) return
      this.#finished = true
      this.#options.finish()
      return
    }
    this.#raw.write(this.#takeNext(), this.#written)
  }

  readonly #written = (): void => {
    this.#left(this.#sending)
    this.#sending = NONE
    if (this.#full && this.#queuedBytes <= this.#highWaterBytes / 2) {
      this.#full = false
      if (!this.#closed && !this.#ending) this.#guarded(this.#onDrain)
    }
    this.#flush()
  }

  /** Dequeues the next messages to send (at least one), and keeps them in `#sending`. */
  #takeNext(): OutgoingMessage[] {
    const joins = this.#options.joins && this.#sealing === null
    const bytesMax = joins ? JOINED_BYTES_MAX : COPIED_BYTES_MAX
    let count = 0
    let bytes = 0
    for (const message of this.#queue) {
      if (count > 0 && bytes + sizeOf(message) > bytesMax) break
      bytes += sizeOf(message)
      count++
    }
    const taken = this.#queue.splice(0, count)
    this.#sending = taken
    if (!joins || count === 1) return taken
    return [{ bytes: concat(taken.map((one) => one.bytes)), seal: EMPTY }]
  }

  #receive(bytes: Buffer): void {
    if (this.#closed || this.#aborted) return
    if (this.#ending && this.#options.endsCall === true) return
    if (this.#sealing?.opens(bytes) === false) {
      this.fail(
        new RpcError(
          Code.UNAUTHENTICATED,
          'a message without the right seal: the two ends have different keys or secrets',
        ),
      )
      return
    }
    let message: In
    try {
      message = this.#options.incoming.decode(bytes)
    } catch (error) {
      const unread = new RpcError(Code.INVALID_ARGUMENT, 'message cannot be decoded')
      this.fail(error instanceof RpcError ? error : unread)
      return
    }
    this.#guarded(() => this.#onMessage(message))
  }

  /** Runs a callback of the stream's user, so that an exception fails only this stream. */
  #guarded(callback: () => void): void {
    const { known } = this.#options
    try {
      callback()
    } catch (error) {
      if (known === undefined) throw error
      this.fail(known(error))
    }
  }
}

function sealed(bytes: Uint8Array, sealing: Sealing | null): OutgoingMessage {
  if (sealing === null) return { bytes, seal: EMPTY }
  if ('sealOf' in sealing) return { bytes, seal: sealing.sealOf(bytes) }
  return { bytes: sealing.seal(bytes), seal: EMPTY }
}

function tooManyUnread(): RpcError {
  return new RpcError(Code.RESOURCE_EXHAUSTED, 'too many responses are waiting to be read')
}
