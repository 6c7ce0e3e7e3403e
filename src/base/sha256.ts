/** SHA-256 (FIPS 180-4) in plain JavaScript. Servers use a native one where speed matters. */

export interface Hasher {
  update(bytes: Uint8Array): void
  /** Returns the hash. The hasher cannot be used afterwards. */
  digest(): Uint8Array
}

export const BLOCK_BYTES = 64
const K = constants(64, 1 / 3)
const INITIAL = constants(8, 1 / 2)
/** Memory for the block that is being compressed, and for the state in `finish`. */
const SCHEDULE = new Int32Array(64)
const ENDING = new Int32Array(8)

/** Returns the first 32 fractional bits of the roots of the first primes. */
function constants(count: number, power: number): Int32Array {
  const out = new Int32Array(count)
  let found = 0
  for (let n = 2; found < count; n++) {
    let prime = true
    for (let d = 2; d * d <= n; d++) if (n % d === 0) prime = false
    if (prime) out[found++] = Math.floor((n ** power % 1) * 0x1_0000_0000)
  }
  return out
}

export class Sha256 implements Hasher {
  readonly #state = INITIAL.slice()
  readonly #block = new Uint8Array(BLOCK_BYTES)
  #filled = 0
  #length = 0

  update(bytes: Uint8Array): void {
    this.#length += bytes.length
    let at = 0
    if (this.#filled > 0) {
      const taken = Math.min(BLOCK_BYTES - this.#filled, bytes.length)
      this.#block.set(bytes.subarray(0, taken), this.#filled)
      this.#filled += taken
      at = taken
      if (this.#filled < BLOCK_BYTES) return
      addBlock(this.#state, this.#block, 0)
      this.#filled = 0
    }
    for (; at + BLOCK_BYTES <= bytes.length; at += BLOCK_BYTES) addBlock(this.#state, bytes, at)
    this.#block.set(bytes.subarray(at), 0)
    this.#filled = bytes.length - at
  }

  digest(): Uint8Array {
    const rest = this.#block.subarray(0, this.#filled)
    finish(this.#state, this.#length - this.#filled, rest)
    return endingBytes()
  }
}

/** Returns the state after a first block, for many hashes that begin with it. */
export function hashStateAfter(block: Uint8Array): Int32Array {
  const state = INITIAL.slice()
  addBlock(state, block, 0)
  return state
}

/** Returns the HMAC of a message shorter than a block, from the precomputed key states. */
export function hmacFromStates(
  inner: Int32Array,
  outer: Int32Array,
  bytes: Uint8Array,
): Uint8Array {
  finish(inner, BLOCK_BYTES, bytes)
  for (let i = 0; i < 8; i++) {
    SCHEDULE[i] = ENDING[i] as number
    SCHEDULE[8 + i] = 0
    ENDING[i] = outer[i] as number
  }
  SCHEDULE[8] = 0x80 << 24
  SCHEDULE[15] = 8 * (BLOCK_BYTES + 32)
  compress(ENDING)
  return endingBytes()
}

/** Finishes a hash from `state` and a final partial block. The result is left in ENDING. */
function finish(state: Int32Array, bytesBefore: number, rest: Uint8Array): void {
  const w = SCHEDULE
  for (let i = 0; i < 8; i++) ENDING[i] = state[i] as number
  const words = rest.length >> 2
  for (let i = 0; i < words; i++) w[i] = wordAt(rest, 4 * i)
  let last = 0x80 << (24 - 8 * (rest.length & 3))
  for (let i = 4 * words; i < rest.length; i++) last |= (rest[i] as number) << (24 - 8 * (i & 3))
  w[words] = last
  for (let i = words + 1; i < 16; i++) w[i] = 0
  if (rest.length >= BLOCK_BYTES - 8) {
    compress(ENDING)
    w.fill(0, 0, 16)
  }
  const bits = 8 * (bytesBefore + rest.length)
  w[14] = bits / 0x1_0000_0000
  w[15] = bits
  compress(ENDING)
}

function endingBytes(): Uint8Array {
  const out = new Uint8Array(32)
  for (let i = 0; i < 32; i += 4) {
    const word = ENDING[i >> 2] as number
    out[i] = word >>> 24
    out[i + 1] = word >>> 16
    out[i + 2] = word >>> 8
    out[i + 3] = word
  }
  return out
}

function wordAt(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at] as number) << 24) |
    ((bytes[at + 1] as number) << 16) |
    ((bytes[at + 2] as number) << 8) |
    (bytes[at + 3] as number)
  )
}

function addBlock(state: Int32Array, bytes: Uint8Array, at: number): void {
  for (let i = 0; i < 16; i++) SCHEDULE[i] = wordAt(bytes, at + 4 * i)
  compress(state)
}

/** Adds the first 16 words of SCHEDULE to the state. */
function compress(state: Int32Array): void {
  const w = SCHEDULE
  for (let i = 16; i < 64; i++) {
    const a = w[i - 15] as number
    const b = w[i - 2] as number
    const s0 = rotate(a, 7) ^ rotate(a, 18) ^ (a >>> 3)
    const s1 = rotate(b, 17) ^ rotate(b, 19) ^ (b >>> 10)
    w[i] = ((w[i - 16] as number) + s0 + (w[i - 7] as number) + s1) | 0
  }
  let a = state[0] as number
  let b = state[1] as number
  let c = state[2] as number
  let d = state[3] as number
  let e = state[4] as number
  let f = state[5] as number
  let g = state[6] as number
  let h = state[7] as number
  for (let i = 0; i < 64; i++) {
    const s1 = rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)
    const choice = (e & f) ^ (~e & g)
    const t1 = (h + s1 + choice + (K[i] as number) + (w[i] as number)) | 0
    const s0 = rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)
    const t2 = (s0 + ((a & b) ^ (a & c) ^ (b & c))) | 0
    h = g
    g = f
    f = e
    e = (d + t1) | 0
    d = c
    c = b
    b = a
    a = (t1 + t2) | 0
  }
  state[0] = (state[0] as number) + a
  state[1] = (state[1] as number) + b
  state[2] = (state[2] as number) + c
  state[3] = (state[3] as number) + d
  state[4] = (state[4] as number) + e
  state[5] = (state[5] as number) + f
  state[6] = (state[6] as number) + g
  state[7] = (state[7] as number) + h
}

function rotate(x: number, n: number): number {
  return (x >>> n) | (x << (32 - n))
}
