/** A header block of several frames: HEADERS, then CONTINUATION (RFC 9113, 6.10). */
import { Errors, Http2Error } from './errors.js'

/**
 * Maximum size of an encoded header block. Each of its frames adds a fixed amount, which limits
 * empty frames.
 */
const BLOCK_BYTES_MAX = 64 * 1024
const BLOCK_FRAME_BYTES = 64

export class PartialBlock {
  readonly stream: number
  /** The flags of the HEADERS frame. */
  readonly flags: number
  readonly #parts: Buffer[] = []
  #bytes = 0

  constructor(stream: number, flags: number) {
    this.stream = stream
    this.flags = flags
  }

  /** Throws Http2Error if the block is too large. */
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
