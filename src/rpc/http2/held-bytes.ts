/**
 * Buffers data for a paused stream. Small frames are merged, as separate buffers would take more
 * memory. Large amounts are kept in blocks, since copying a whole window would block the event
 * loop.
 */

const BLOCK_BYTES = 64 * 1024
const NO_BYTES = Buffer.alloc(0)

export class HeldBytes {
  length = 0
  readonly #full: Buffer[] = []
  #last = NO_BYTES
  #filled = 0

  add(bytes: Buffer): void {
    for (let at = 0; at < bytes.length;) {
      if (this.#filled === this.#last.length) this.#grow(bytes.length - at)
      const count = bytes.copy(this.#last, this.#filled, at)
      this.#filled += count
      at += count
    }
    this.length += bytes.length
  }

  /** Removes the oldest block. */
  take(): Buffer {
    const block = this.#full.shift() ?? this.#takeLast()
    this.length -= block.length
    return block
  }

  #takeLast(): Buffer {
    const block = this.#last.subarray(0, this.#filled)
    this.#last = NO_BYTES
    this.#filled = 0
    return block
  }

  /** Grows the buffer. The first block doubles up to the full size; later ones start at it. */
  #grow(wanted: number): void {
    if (this.#filled === BLOCK_BYTES) this.#full.push(this.#takeLast())
    const doubled = Math.max(this.#filled + wanted, 2 * this.#filled)
    const size = this.#full.length > 0 ? BLOCK_BYTES : Math.min(doubled, BLOCK_BYTES)
    const larger = Buffer.allocUnsafeSlow(size)
    this.#last.copy(larger)
    this.#last = larger
  }
}
