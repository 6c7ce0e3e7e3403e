/**
 * Tracks which parts of a snapshot are missing, starting from its digest. A received tree node is
 * replaced by its children, until only chunks are left, in content order. Parts that the digest
 * does not cover are rejected.
 */
import type { Hasher } from '../../base/sha256.js'
import type { Cutting } from './cutter.js'
import {
  CHUNK_LEVEL,
  decodeNode,
  type Hashing,
  nameOf,
  type PartName,
  type PartRef,
} from './tree.js'

/** The snapshot to fetch, as a checkpoint certificate describes it. */
export interface Target {
  readonly digest: PartName
  /** The size of the snapshot's content. */
  readonly bytes: number
}

interface Wanted extends PartRef {
  /** The part's level in the hash tree. Null for the root, whose level is unknown. */
  readonly level: number | null
}

export class FetchPlan {
  readonly #newHasher: () => Hasher
  readonly #cutting: Cutting
  readonly #window: number
  /** The parts that are not yet written, in reverse order, so the next part is the last element. */
  readonly #wanted: Wanted[]
  /** The chunks that have arrived but are not yet written, by their hashes. */
  readonly #held = new Map<PartName, Uint8Array>()

  /** `window`: how many of the next parts may be received out of order. */
  constructor(target: Target, { newHasher, cutting }: Hashing, window: number) {
    this.#newHasher = newHasher
    this.#cutting = cutting
    this.#window = window
    this.#wanted = [{ name: target.digest, bytes: target.bytes, level: null }]
  }

  get isDone(): boolean {
    return this.#wanted.length === 0
  }

  /** Returns which of the next `window` parts have not arrived, in content order. */
  missing(): readonly PartName[] {
    const near = this.#wanted.slice(-this.#window).reverse()
    return [...new Set(near.map(({ name }) => name))].filter((name) => !this.#held.has(name))
  }

  /** Accepts a received part. Returns false if its hash, level or size is wrong. */
  take(name: PartName, part: Uint8Array): boolean {
    if (nameOf(part, this.#newHasher) !== name) return false
    const at = this.#wanted.findLastIndex((wanted) => wanted.name === name)
    const wanted = this.#wanted[at]
    // Accept a duplicate response for a part that is no longer needed.
    if (wanted === undefined) return true
    return part[0] === CHUNK_LEVEL ? this.#hold(wanted, part) : this.#open(at, wanted, part)
  }

  /** Returns the next bytes of the content, if they have arrived. */
  next(): Uint8Array | null {
    const wanted = this.#wanted.at(-1)
    const content = wanted === undefined ? undefined : this.#held.get(wanted.name)
    if (wanted === undefined || content === undefined) return null
    this.#wanted.pop()
    const near = this.#wanted.slice(-this.#window)
    if (!near.some(({ name }) => name === wanted.name)) this.#held.delete(wanted.name)
    return content
  }

  #hold(wanted: Wanted, part: Uint8Array): boolean {
    if (wanted.level !== CHUNK_LEVEL || part.length - 1 !== wanted.bytes) return false
    this.#held.set(wanted.name, part.subarray(1))
    return true
  }

  #open(at: number, wanted: Wanted, part: Uint8Array): boolean {
    const node = decodeNode(part, this.#cutting)
    if (node === null || (wanted.level ?? node.level) !== node.level) return false
    let bytes = 0
    for (const one of node.parts) {
      if (one.bytes === 0) return false
      bytes += one.bytes
    }
    if (bytes !== wanted.bytes) return false
    const level = node.level - 1
    const { chunkBytesMax } = this.#cutting
    if (level === CHUNK_LEVEL && node.parts.some((one) => one.bytes > chunkBytesMax)) return false
    const under = node.parts.map((one) => ({ ...one, level })).reverse()
    this.#wanted.splice(at, 1, ...under)
    return true
  }
}
