/**
 * A byte writer for the `Reader` of base/varint.ts. It is faster than `Writer` for small numbers,
 * of which the recorder writes about a dozen per input.
 */
import { assert } from '../../base/assert.js'
import { utf8Encode } from '../../base/utf8.js'

const VARINT_BYTES_MAX = 8
/** The smallest number that does not fit in the first four bytes of a varint. */
const LOW = 2 ** 28

export class Output {
  #bytes: Uint8Array
  /** The number of bytes written. Set it to 0 to reuse the buffer. */
  length = 0

  constructor(capacity = 4_096) {
    this.#bytes = new Uint8Array(capacity)
  }

  byte(value: number): this {
    if (this.length >= this.#bytes.length) this.#grow(1)
    this.#bytes[this.length++] = value
    return this
  }

  varint(value: number): this {
    let rest = value | 0
    if (rest !== value || rest < 0) return this.#large(value)
    if (this.length + VARINT_BYTES_MAX > this.#bytes.length) this.#grow(VARINT_BYTES_MAX)
    const bytes = this.#bytes
    let at = this.length
    for (; rest >= 0x80; rest >>= 7) bytes[at++] = rest | 0x80
    bytes[at] = rest
    this.length = at + 1
    return this
  }

  raw(bytes: Uint8Array): this {
    if (this.length + bytes.length > this.#bytes.length) this.#grow(bytes.length)
    this.#bytes.set(bytes, this.length)
    this.length += bytes.length
    return this
  }

  chunk(bytes: Uint8Array): this {
    return this.varint(bytes.length).raw(bytes)
  }

  text(text: string): this {
    for (let i = 0; i < text.length; i++)
      if (text.charCodeAt(i) >= 0x80) return this.chunk(utf8Encode(text))
    this.varint(text.length)
    for (let i = 0; i < text.length; i++) this.byte(text.charCodeAt(i))
    return this
  }

  /** Returns a copy of the first `length` bytes. */
  copy(length = this.length): Uint8Array {
    return this.#bytes.slice(0, length)
  }

  #large(value: number): this {
    assert(Number.isSafeInteger(value) && value >= 0, 'varint out of range')
    const high = Math.floor(value / LOW)
    const low = (value - high * LOW) | 0
    for (let shift = 0; shift < 28; shift += 7) this.byte((low >> shift) | 0x80)
    return this.varint(high)
  }

  #grow(more: number): void {
    const bytes = new Uint8Array(2 * (this.length + more))
    bytes.set(this.#bytes.subarray(0, this.length))
    this.#bytes = bytes
  }
}
