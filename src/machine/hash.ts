/**
 * A fast 64-bit hash in two 32-bit lanes, which are summed to hash a state. States that differ by
 * accident collide with probability 2^-64. It is not cryptographic: whoever chooses the data can
 * construct a collision. Where nodes may be faulty, a cryptographic digest is needed too.
 */

const C1 = 0x239b961b
const C2 = 0xab0e9789
/** From this input length on, it is faster to create a DataView and read whole words. */
const VIEW_BYTES_MIN = 128

export class Hasher {
  /** The two int32 halves (lanes) of the hash, valid after `finish`. */
  a = 0
  b = 0
  #words = 0

  begin(seed: number): this {
    this.a = seed | 0
    this.b = ~seed | 0
    this.#words = 0
    return this
  }

  /** Adds a safe integer. */
  number(value: number): this {
    this.#mix(value | 0, Math.floor(value / 0x1_0000_0000) | 0)
    return this
  }

  /** Adds two int32, such as the lanes of another hash. */
  pair(low: number, high: number): this {
    this.#mix(low, high)
    return this
  }

  /** Adds the content and the length. */
  bytes(bytes: Uint8Array, from = 0, to = bytes.length): this {
    let i = to - ((to - from) & 7)
    if (i - from >= VIEW_BYTES_MIN)
      this.#mixAll(new DataView(bytes.buffer, bytes.byteOffset + from, i - from))
    else for (let at = from; at < i; at += 8) this.#mix(wordAt(bytes, at), wordAt(bytes, at + 4))
    let low = 0
    let high = 0
    for (let shift = 0; i < to; i++, shift += 8) {
      if (shift < 32) low |= (bytes[i] as number) << shift
      else high |= (bytes[i] as number) << (shift - 32)
    }
    this.#mix(low, high)
    return this.number(to - from)
  }

  /** Adds a string of code units 0 to 255 as bytes. */
  latin1(text: string): this {
    let i = 0
    let low = 0
    let high = 0
    for (; i < text.length; i++) {
      const shift = (i & 7) << 3
      const byte = text.charCodeAt(i)
      if (shift < 32) low |= byte << shift
      else high |= byte << (shift - 32)
      if (shift === 56) {
        this.#mix(low, high)
        low = 0
        high = 0
      }
    }
    this.#mix(low, high)
    return this.number(text.length)
  }

  finish(): this {
    let a = this.a ^ this.#words
    let b = this.b ^ this.#words
    a = (a + b) | 0
    b = (b + a) | 0
    a = avalanche(a)
    b = avalanche(b)
    a = (a + b) | 0
    this.a = a
    this.b = (b + a) | 0
    return this
  }

  /** Returns the lanes as 16 hex digits. */
  hex(): string {
    return hex32(this.a) + hex32(this.b)
  }

  /** Does `#mix` for every eight bytes. It is inlined by hand, so that it is always fast. */
  #mixAll(view: DataView): void {
    const { imul } = Math
    const c1 = C1 | 0
    const c2 = C2 | 0
    const end = view.byteLength | 0
    let a = this.a | 0
    let b = this.b | 0
    for (let i = 0; i < end; i = (i + 8) | 0) {
      const low = imul(view.getInt32(i, true), c1)
      const high = imul(view.getInt32((i + 4) | 0, true), c2)
      a ^= imul((low << 15) | (low >>> 17), c2)
      a = (imul((((a << 19) | (a >>> 13)) + b) | 0, 5) + 0x561ccd1b) | 0
      b ^= imul((high << 16) | (high >>> 16), c1)
      b = (imul((((b << 17) | (b >>> 15)) + a) | 0, 5) + 0x0bcaa747) | 0
    }
    this.a = a
    this.b = b
    this.#words += end >> 2
  }

  #mix(low: number, high: number): void {
    let a = this.a ^ scrambleA(low)
    a = (a << 19) | (a >>> 13)
    a = (Math.imul((a + this.b) | 0, 5) + 0x561ccd1b) | 0
    let b = this.b ^ scrambleB(high)
    b = (b << 17) | (b >>> 15)
    this.a = a
    this.b = (Math.imul((b + a) | 0, 5) + 0x0bcaa747) | 0
    this.#words += 2
  }
}

function wordAt(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  )
}

function scrambleA(word: number): number {
  const k = Math.imul(word, C1)
  return Math.imul((k << 15) | (k >>> 17), C2)
}

function scrambleB(word: number): number {
  const k = Math.imul(word, C2)
  return Math.imul((k << 16) | (k >>> 16), C1)
}

function avalanche(word: number): number {
  let h = word
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b)
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35)
  return h ^ (h >>> 16)
}

function hex32(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0')
}
