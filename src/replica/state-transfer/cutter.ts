/**
 * Content-defined chunking: cuts where the rolling hash of the last bytes has enough zero bits. An
 * insertion or deletion moves no other boundary, so two snapshots of similar states have nearly all
 * chunks in common. Fixed offsets would not achieve this (docs/internals/decisions/0006).
 */
import { nextUint32, seededRandom } from '../../base/random.js'

/**
 * The parameters for chunking a snapshot and building its hash tree. They determine the snapshot's
 * digest, so they must be the same on all replicas.
 */
export interface Cutting {
  readonly chunkBytesMin: number
  readonly chunkBytesMax: number
  /** Beyond the minimum chunk size, a boundary occurs every 2^bits bytes on average. */
  readonly bits: number
  readonly fanOut: number
}

const KIB = 1024

export const CUTTING: Cutting = {
  chunkBytesMin: 16 * KIB,
  chunkBytesMax: 256 * KIB,
  bits: 15,
  fanOut: 256,
}

/** The window of the rolling hash: only this many preceding bytes determine a chunk boundary. */
const WINDOW_BYTES = 32
const GEAR = gear(0x71756f)

/** Returns the Gear hash's table of one random number per byte value. It is part of the format. */
function gear(seed: number): Int32Array {
  const random = seededRandom(seed)
  return Int32Array.from({ length: 256 }, () => nextUint32(random) | 0)
}

export class Cutter {
  readonly #min: number
  readonly #max: number
  /** Selects the rolling hash's high bits, which depend on all bytes of its window. */
  readonly #mask: number
  #hash = 0
  #length = 0

  constructor({ chunkBytesMin, chunkBytesMax, bits }: Cutting) {
    this.#min = chunkBytesMin
    this.#max = chunkBytesMax
    this.#mask = (0xffffffff << (32 - bits)) | 0
  }

  /**
   * Scans `bytes` from `at` as the continuation of the current chunk. Returns the offset at which
   * the chunk ends, or null if it continues beyond `bytes`.
   */
  next(bytes: Uint8Array, at: number): number | null {
    const begin = at - this.#length
    const last = Math.min(bytes.length, begin + this.#max)
    const mask = this.#mask
    let hash = this.#hash
    // Skip the bytes that leave the hash's window before the chunk reaches its minimum size.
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
