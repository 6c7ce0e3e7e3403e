/** A header block of several frames: HEADERS, then CONTINUATION (RFC 9113, 6.10). */
import { Errors, Http2Error } from './errors.js'

/**
 * Maximum size of an encoded header block. Each frame counts BLOCK_FRAME_BYTES extra, which limits
 * the number of empty frames.
 */
const BLOCK_BYTES_MAX = 64 * 1024
const BLOCK_FRAME_BYTES = 64

export class PartialBlock {
  readonly stream: number
  readonly flags: number
  readonly #parts: Buffer[] = []
  #bytes = 0

  constructor(stream: number, flags: number) {
    this.stream = stream
    this.flags = flags
  }

  /** Appends a frame's payload. Throws Http2Error if the block becomes too large. */
  add(part: Buffer): void {
    this.#bytes += part.length + BLOCK_FRAME_BYTES
    if (this.#bytes > BLOCK_BYTES_MAX)
      throw new Http2Error(Errors.ENHANCE_YOUR_CALM, 'a header block is too large')
    this.#parts.push(Buffer.from(part))
  }

  get whole(): Buffer {
    return Buffer.concat(this.#parts)
  }
}
