/**
 * Content-defined chunking: cuts where the rolling hash of the last bytes has enough zero bits. An
 * insertion or deletion moves no other boundary, so two snapshots of similar states have nearly all
 * chunks in common. Fixed offsets would not achieve this (docs/internals/decisions/0006).
 */
import { nextUint32, seededRandom } from '../../base/random.js'

/**
 * How content is divided, and the number of parts under one node. It determines the digest, so it
 * is the same on all replicas.
 */
export interface Cutting {
  readonly chunkBytesMin: number
  readonly chunkBytesMax: number
  /** After the minimum there is a boundary every 2^bits bytes on average. */
  readonly bits: number
  /** Parts under one node of the tree. */
  readonly fanOut: number
}

const KIB = 1024

export const CUTTING: Cutting = {
  chunkBytesMin: 16 * KIB,
  chunkBytesMax: 256 * KIB,
  bits: 15,
  fanOut: 256,
}

/** Number of bytes that determine a boundary. The hash has shifted out earlier ones. */
const WINDOW_BYTES = 32
const GEAR = gear(0x71756f)

/** Returns a random number for each byte value. Like the seed they are part of the format. */
function gear(seed: number): Int32Array {
  const random = seededRandom(seed)
  return Int32Array.from({ length: 256 }, () => nextUint32(random) | 0)
}

export class Cutter {
  readonly #min: number
  readonly #max: number
  /** Selects the high bits, which depend on all bytes of the window. */
  readonly #mask: number
  #hash = 0
  /** Length of the current chunk. */
  #length = 0

  constructor({ chunkBytesMin, chunkBytesMax, bits }: Cutting) {
    this.#min = chunkBytesMin
    this.#max = chunkBytesMax
    this.#mask = (0xffffffff << (32 - bits)) | 0
  }

  /**
   * Returns where the chunk ends within `bytes`, which continue it from `at` on, or null if it does
   * not end there.
   */
  next(bytes: Uint8Array, at: number): number | null {
    const begin = at - this.#length
    const last = Math.min(bytes.length, begin + this.#max)
    const mask = this.#mask
    let hash = this.#hash
    // Bytes far below the minimum have no influence.
    let i = Math.max(at, begin + this.#min - WINDOW_BYTES)
    for (const free = Math.min(last, begin + this.#min); i < free; i++)
      hash = ((hash << 1) + (GEAR[bytes[i] as number] as number)) | 0
    for (; i < last; i++) {
      hash = ((hash << 1) + (GEAR[bytes[i] as number] as number)) | 0
      if ((hash & mask) === 0) return this.#cut(i + 1)
    }
    if (last === begin + this.#max) return this.#cut(last)
    this.#hash = hash
    this.#length = bytes.length - begin
    return null
  }

  #cut(end: number): number {
    this.#hash = 0
    this.#length = 0
    return end
  }
}
