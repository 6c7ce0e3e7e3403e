import { assert } from './assert.js'
import { setBytes, writeHex } from './bytes.js'
import { utf8Encode } from './utf8.js'

/**
 * Unsigned LEB128 for numbers up to 2^53-1, as in protobuf. Bitwise operators are limited to 32
 * bits, so larger values need divisions.
 */

export function varintLength(value: number): number {
  let length = 1
  while (value >= 0x80) {
    value = Math.floor(value / 0x80)
    length++
  }
  return length
}

/** Writes a number at `at` and returns the offset after it. */
export function writeVarint(out: Uint8Array, at: number, value: number): number {
  assert(Number.isSafeInteger(value) && value >= 0, 'varint out of range')
  while (value > 0x7fffffff) {
    out[at++] = (value % 0x80) | 0x80
    value = Math.floor(value / 0x80)
  }
  while (value >= 0x80) {
    out[at++] = (value & 0x7f) | 0x80
    value >>>= 7
  }
  out[at++] = value
  return at
}

/** Reads untrusted bytes. Reads never throw; check `ok` afterwards. */
export class Reader {
  readonly bytes: Uint8Array
  at: number
  readonly end: number
  /**
   * False once a read went beyond the end or found a number above 2^53-1. All later reads return
   * zero.
   */
  ok = true

  constructor(bytes: Uint8Array, at = 0, end = bytes.length) {
    this.bytes = bytes
    this.at = at
    this.end = end
  }

  get left(): number {
    return this.end - this.at
  }

  varint(): number {
    let value = 0
    let scale = 1
    for (let i = 0; i < 8; i++) {
      if (this.at >= this.end) return this.fail()
      const byte = this.bytes[this.at++] ?? 0
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value <= Number.MAX_SAFE_INTEGER ? value : this.fail()
      scale *= 0x80
    }
    return this.fail()
  }

  byte(): number {
    if (this.at >= this.end) return this.fail()
    return this.bytes[this.at++] ?? 0
  }

  /** Returns a view of the next `length` bytes, without copying them. */
  take(length: number): Uint8Array {
    if (!this.ok || length > this.left) {
      this.fail()
      return new Uint8Array(0)
    }
    const view = this.bytes.subarray(this.at, this.at + length)
    this.at += length
    return view
  }

  /** Returns a copy, which does not keep the source buffer alive. */
  copy(length: number): Uint8Array {
    if (!this.ok || length > this.left) {
      this.fail()
      return new Uint8Array(0)
    }
    // Avoid `slice`, which returns a view if the bytes are a Buffer.
    const own = new Uint8Array(length)
    for (let i = 0; i < length; i++) own[i] = this.bytes[this.at++] ?? 0
    return own
  }

  /** Reads a length as a varint, and returns a view of as many bytes. */
  chunk(): Uint8Array {
    return this.take(this.varint())
  }

  fail(): 0 {
    this.ok = false
    this.at = this.end
    return 0
  }
}

/** Small writers share buffers of this size, since allocating costs more than a small write. */
const SLAB_BYTES = 8_192
const SLAB_SHARE_MAX = 1_024
const slab = { bytes: new Uint8Array(0), used: 0 }

/** Writes bytes into a growing buffer. `finish` returns exactly the written ones. */
export class Writer {
  #bytes: Uint8Array
  /** The offset at which the written bytes begin. There is space up to `#end`. */
  #from = 0
  #at = 0
  #end: number

  constructor(capacity = 256) {
    this.#end = capacity
    if (capacity > SLAB_SHARE_MAX) {
      this.#bytes = new Uint8Array(capacity)
      return
    }
    if (slab.used + capacity > slab.bytes.length) {
      slab.bytes = new Uint8Array(SLAB_BYTES)
      slab.used = 0
    }
    this.#bytes = slab.bytes
    this.#from = slab.used
    this.#at = slab.used
    slab.used += capacity
    this.#end = slab.used
  }

  get length(): number {
    return this.#at - this.#from
  }

  byte(value: number): this {
    this.#reserve(1)
    this.#bytes[this.#at++] = value
    return this
  }

  varint(value: number): this {
    this.#reserve(8)
    this.#at = writeVarint(this.#bytes, this.#at, value)
    return this
  }

  /** Writes the bytes without a length prefix. */
  raw(bytes: Uint8Array): this {
    this.#reserve(bytes.length)
    setBytes(this.#bytes, this.#at, bytes)
    this.#at += bytes.length
    return this
  }

  /** Writes the length as a varint, then the bytes. */
  chunk(bytes: Uint8Array): this {
    return this.varint(bytes.length).raw(bytes)
  }

  /** Writes the `length` bytes that the text encodes as hex, or zeros if it does not. */
  hex(text: string, length: number): this {
    this.#reserve(length)
    const from = this.#at
    this.#at += length
    if (text.length !== 2 * length || !writeHex(this.#bytes, from, text))
      this.#bytes.fill(0, from, this.#at)
    return this
  }

  /** Writes the length of the text in UTF-8 as a varint, then its bytes. */
  text(text: string): this {
    const { length } = text
    if (length >= 0x80) return this.chunk(utf8Encode(text))
    this.#reserve(1 + length)
    const bytes = this.#bytes
    const at = this.#at + 1
    for (let i = 0; i < length; i++) {
      const code = text.charCodeAt(i)
      if (code >= 0x80) return this.chunk(utf8Encode(text))
      bytes[at + i] = code
    }
    bytes[this.#at] = length
    this.#at = at + length
    return this
  }

  /**
   * Returns the bytes. Nothing can be written afterwards, as the rest of the buffer is used by the
   * next writer.
   */
  finish(): Uint8Array {
    if (this.#bytes === slab.bytes && this.#end === slab.used) {
      slab.used = this.#at
      this.#end = this.#at
    }
    return this.#bytes.subarray(this.#from, this.#at)
  }

  /** Resets the writer. Further writes overwrite the array that `finish` returned. */
  restart(): this {
    this.#at = this.#from
    return this
  }

  #reserve(length: number): void {
    if (this.#at + length <= this.#end) return
    const written = this.#bytes.subarray(this.#from, this.#at)
    this.#end = Math.max(written.length + length, 2 * (this.#end - this.#from))
    this.#bytes = new Uint8Array(this.#end)
    this.#bytes.set(written)
    this.#at = written.length
    this.#from = 0
  }
}
