/**
 * Encodes a snapshot as frames of kind, length and payload. The end frame has a checksum of
 * everything before it. A reader may receive the bytes in different chunks than the writer
 * produced.
 */
import { concat } from '../base/bytes.js'
import { crc32c } from '../base/crc32c.js'
import { Writer } from '../base/varint.js'
import { demand } from './state-machine.js'

/** Buffer size, enough for most frames. */
const FRAME_BYTES = 72 * 1024
/** Longer frames are rejected. No array is this long, so every written frame can be read. */
const FRAME_BYTES_MAX = 2 ** 40

export const END_FRAME = 0

/**
 * Writes frames in chunks. Each chunk is valid only until the next one is pulled, because they
 * share one buffer.
 */
export class FrameWriter {
  readonly #out = new Writer(FRAME_BYTES)
  readonly #pieceBytesMax: number
  #crc = 0

  /** `pieceBytesMax`: the maximum size of a chunk. */
  constructor(pieceBytesMax: number) {
    this.#pieceBytesMax = pieceBytesMax
  }

  end(): Uint8Array {
    return this.#out.restart().byte(END_FRAME).varint(this.#crc).finish()
  }

  *frame(kind: number, payload: Uint8Array): Iterable<Uint8Array> {
    const pieceBytesMax = this.#pieceBytesMax
    const out = this.#out.restart().byte(kind).varint(payload.length)
    if (payload.length + out.length <= pieceBytesMax) {
      const whole = out.raw(payload).finish()
      this.#crc = crc32c(whole, this.#crc)
      yield whole
      return
    }
    const head = out.finish()
    this.#crc = crc32c(head, this.#crc)
    yield head
    for (let at = 0; at < payload.length; at += pieceBytesMax) {
      const piece = payload.subarray(at, Math.min(at + pieceBytesMax, payload.length))
      this.#crc = crc32c(piece, this.#crc)
      yield piece
    }
  }
}

export interface Frame {
  readonly kind: number
  /** May be a view of the input. */
  readonly payload: Uint8Array
}

export class FrameReader {
  readonly #chunks: Iterator<Uint8Array>
  #chunk: Uint8Array = new Uint8Array(0)
  #at = 0
  #crc = 0

  constructor(chunks: Iterable<Uint8Array>) {
    this.#chunks = chunks[Symbol.iterator]()
  }

  /**
   * Returns null at the end frame, which must be the last. Throws SnapshotError if the bytes are
   * invalid.
   */
  next(): Frame | null {
    const kind = this.#byte()
    const number = this.#varint()
    if (kind === END_FRAME) {
      demand(number === this.#crc, 'checksum of the snapshot does not match')
      demand(!this.#refill(), 'bytes after the end of the snapshot')
      return null
    }
    demand(number <= FRAME_BYTES_MAX, `frame of ${number} bytes`)
    this.#crc = crc32c(new Writer(16).byte(kind).varint(number).finish(), this.#crc)
    const payload = this.#take(number)
    this.#crc = crc32c(payload, this.#crc)
    return { kind, payload }
  }

  #byte(): number {
    demand(this.#refill(), 'the snapshot ends too early')
    return this.#chunk[this.#at++] ?? 0
  }

  #varint(): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < 7; i++) {
      const byte = this.#byte()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
      scale *= 0x80
    }
    demand(false, 'malformed length in the snapshot')
    return 0
  }

  /** Reads `length` bytes. It allocates only for bytes that exist, as the length may be corrupt. */
  #take(length: number): Uint8Array {
    const parts: Uint8Array[] = []
    let left = length
    while (left > 0) {
      demand(this.#refill(), 'the snapshot ends too early')
      const part = this.#chunk.subarray(this.#at, Math.min(this.#at + left, this.#chunk.length))
      this.#at += part.length
      left -= part.length
      parts.push(part)
    }
    const only = parts[0]
    return parts.length === 1 && only !== undefined ? only : concat(parts)
  }

  /** Returns false if there are no more bytes. */
  #refill(): boolean {
    while (this.#at >= this.#chunk.length) {
      const next = this.#chunks.next()
      if (next.done === true) return false
      this.#chunk = next.value
      this.#at = 0
    }
    return true
  }
}
