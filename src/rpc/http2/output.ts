/**
 * The output of a connection. Each stream with something to send gets one frame in turn, so that a
 * large response does not delay the others. Header blocks are encoded when they are written, so
 * that the peer's HPACK table changes in the same order as ours.
 */
import { setBytes } from '../../base/bytes.js'
import { widen } from './flow-control.js'
import { Flag, FrameType, HEAD_BYTES, PAYLOAD_BYTES_MAX, writeHead } from './frames.js'
import { Encoder } from './hpack.js'
import type { Block, Stream } from './stream.js'

export const OUTPUT_BYTES: number = 256 * 1024
export const BLOCK_BYTES_MAX: number = 32 * 1024
/** The most that a stream writes in one round: headers, one DATA frame and trailers. */
const STEP_BYTES_MAX = 2 * BLOCK_BYTES_MAX + 2 * PAYLOAD_BYTES_MAX

export class Output {
  readonly encoder: Encoder = new Encoder()
  readonly #onSentAll: (stream: Stream) => void
  #sendable = 65_535
  #first: Stream | null = null
  #last: Stream | null = null
  /** Streams with DATA that wait for the connection's window. */
  readonly #starved = new Set<Stream>()
  /**
   * The first queued control frame. It is kept apart from the array of further ones, because there
   * rarely is a second, and refilling an empty array allocates.
   */
  #control: Buffer | null = null
  readonly #moreControl: Buffer[] = []
  #controlBytes = 0
  dataBytes = 0

  constructor(onSentAll: (stream: Stream) => void) {
    this.#onSentAll = onSentAll
  }

  /** The total size of the queued control frames, which are exempt from flow control. */
  get controlBytes(): number {
    return this.#controlBytes
  }

  control(frame: Buffer): void {
    if (this.#control === null) this.#control = frame
    else this.#moreControl.push(frame)
    this.#controlBytes += frame.length
  }

  enqueue(stream: Stream): void {
    if (stream.isQueued || (this.#starved.size > 0 && this.#starved.has(stream))) return
    stream.isQueued = true
    stream.next = null
    if (this.#last === null) this.#first = stream
    else this.#last.next = stream
    this.#last = stream
  }

  /** Raises the connection's window. Returns whether a stream was waiting. Throws Http2Error. */
  widen(increment: number): boolean {
    this.#sendable = widen(this.#sendable, increment)
    if (this.#starved.size === 0) return false
    const starved = [...this.#starved]
    this.#starved.clear()
    for (const stream of starved) this.enqueue(stream)
    return true
  }

  forget(stream: Stream): void {
    if (this.#starved.size > 0) this.#starved.delete(stream)
  }

  /** Writes what can be sent now, up to the size of the buffer. Returns the length. */
  fill(out: Buffer): number {
    let at = 0
    for (;;) {
      if (out.length - at < STEP_BYTES_MAX) return at
      const frame = this.#control
      if (frame !== null) {
        this.#controlBytes -= frame.length
        this.#control = this.#moreControl.shift() ?? null
        setBytes(out, at, frame)
        at += frame.length
        continue
      }
      const stream = this.#first
      if (stream === null) return at
      this.#first = stream.next
      if (this.#first === null) this.#last = null
      stream.isQueued = false
      if (!stream.isClosed && !stream.isLocalDone) at = this.#write(stream, out, at)
    }
  }

  #write(stream: Stream, out: Buffer, from: number): number {
    let at = from
    if (stream.headers !== null) {
      const isAll = stream.isEnding && stream.data === null && stream.trailers === null
      at = this.#writeBlock(stream, stream.headers, { out, from, isLast: isAll })
      stream.headers = null
      if (isAll) return this.#ended(stream, at)
    }
    if (stream.data !== null) {
      const next = this.#writeData(stream, out, at)
      // Stop if the stream has more data to send later, is done, or was closed.
      if (stream.data !== null || stream.isClosed || stream.isLocalDone) return next
      at = next
    }
    if (!stream.isEnding) return at
    if (stream.trailers !== null)
      at = this.#writeBlock(stream, stream.trailers, { out, from: at, isLast: true })
    else at = writeHead(out, at, 0, FrameType.DATA, Flag.END_STREAM, stream.id)
    return this.#ended(stream, at)
  }

  #writeData(stream: Stream, out: Buffer, from: number): number {
    const left = stream.unsentBytes
    const length = Math.min(left, stream.sendable, this.#sendable, PAYLOAD_BYTES_MAX)
    if (length <= 0 && left > 0) {
      // Wait for the connection's window. If it is the stream's own window that is closed, a
      // WINDOW_UPDATE for the stream enqueues it again.
      if (stream.sendable > 0) this.#starved.add(stream)
      return from
    }
    const isLast = length === left && stream.isEnding && stream.trailers === null
    const at = writeHead(out, from, length, FrameType.DATA, isLast ? Flag.END_STREAM : 0, stream.id)
    takeData(stream, out, at, at + length)
    stream.sendable -= length
    this.#sendable -= length
    this.dataBytes += length
    stream.sentThrough = this.dataBytes
    if (stream.data !== null) this.enqueue(stream)
    stream.user?.onSent(length)
    return isLast ? this.#ended(stream, at + length) : at + length
  }

  #ended(stream: Stream, at: number): number {
    stream.isLocalDone = true
    this.#onSentAll(stream)
    return at
  }

  /** Writes one HEADERS frame, followed by CONTINUATION frames if the block is longer. */
  #writeBlock(
    { id }: Stream,
    { common, own }: Block,
    {
      out,
      from,
      isLast,
    }: { readonly out: Buffer; readonly from: number; readonly isLast: boolean },
  ): number {
    const flags = isLast ? Flag.END_STREAM : 0
    const start = from + HEAD_BYTES
    const end = this.encoder.encode(out, start, common, own)
    if (end - start <= PAYLOAD_BYTES_MAX) {
      writeHead(out, from, end - start, FrameType.HEADERS, flags | Flag.END_HEADERS, id)
      return end
    }
    const block = Buffer.from(out.subarray(start, end))
    let at = from
    for (let sent = 0; sent < block.length; sent += PAYLOAD_BYTES_MAX) {
      const piece = block.subarray(sent, sent + PAYLOAD_BYTES_MAX)
      const type = sent === 0 ? FrameType.HEADERS : FrameType.CONTINUATION
      const isEnd = sent + piece.length === block.length
      const own = (sent === 0 ? flags : 0) | (isEnd ? Flag.END_HEADERS : 0)
      at = writeHead(out, at, piece.length, type, own, id)
      at += piece.copy(out, at)
    }
    return at
  }
}

/** Moves the stream's next bytes into `out`, from as many of its buffers as it takes. */
function takeData(stream: Stream, out: Buffer, from: number, to: number): void {
  for (let at = from; stream.data !== null;) {
    const { data, sent } = stream
    const length = Math.min(data.length - sent, to - at)
    if (length === data.length) setBytes(out, at, data)
    else if (length > 0) out.set(data.subarray(sent, sent + length), at)
    at += length
    stream.sent += length
    if (stream.sent < data.length) return
    stream.data = stream.rest?.shift() ?? null
    if (stream.rest?.length === 0) stream.rest = null
    stream.sent = 0
  }
}
