/** Checks an import's keys for duplicates, and for types that differ from the table's keys. */
import { createHash } from 'node:crypto'
import type { CallOptions, Key } from '../api/api.js'
import type { Inspector } from './inspector.js'

/** A hash table slot holds 96 bits of a key's hash, and the key's line and object number. */
const [HASH_WORDS, SLOT_WORDS] = [3, 5]
const FIRST_SLOTS = 1_024
const LOAD_MAX = 0.75
/** The most keys in one import of plain objects. Detecting their duplicates takes 2.5 GiB. */
const SEEN_KEYS_MAX = 100_000_000

export interface ObjectPosition {
  readonly line: number
  /** The object's number, starting at 1. One line can hold a whole array of objects. */
  readonly object: number
}

/** A hash table outside the heap, whose size does not depend on the length of the keys. */
export class SeenKeys {
  #words = new Uint32Array(FIRST_SLOTS * SLOT_WORDS)
  #size = 0
  readonly #keysMax: number

  constructor(keysMax: number = SEEN_KEYS_MAX) {
    this.#keysMax = keysMax
  }

  /**
   * Records a key. Returns the position in the input at which it occurred before, or null. Throws at
   * the limit, because an unchecked row could overwrite another.
   */
  add(path: string, position: ObjectPosition): ObjectPosition | null {
    const digest = createHash('sha256').update(path, 'latin1').digest()
    const hash = [digest.readUInt32LE(0), digest.readUInt32LE(4), digest.readUInt32LE(8)]
    const at = this.#slotOf(hash)
    const [line = 0, object = 0] = [this.#words[at + HASH_WORDS], this.#words[at + HASH_WORDS + 1]]
    if (line > 0) return { line, object }
    if (this.#size === this.#keysMax)
      throw new Error(
        `only ${this.#keysMax.toLocaleString('en')} keys can be checked for duplicates: split the input by key`,
      )
    this.#words.set([...hash, position.line, position.object], at)
    if (++this.#size * SLOT_WORDS > LOAD_MAX * this.#words.length) this.#grow()
    return null
  }

  /** Returns the offset of the slot that holds this hash, or else of a free slot for it. */
  #slotOf(hash: ArrayLike<number>): number {
    const words = this.#words
    for (let at = (hash[0] ?? 0) * SLOT_WORDS; ; at += SLOT_WORDS) {
      at %= words.length
      const isSame = words[at] === hash[0] && words[at + 1] === hash[1] && words[at + 2] === hash[2]
      if (isSame || words[at + HASH_WORDS] === 0) return at
    }
  }

  #grow(): void {
    const old = this.#words
    this.#words = new Uint32Array(2 * old.length)
    for (let at = 0; at < old.length; at += SLOT_WORDS) {
      const slot = old.subarray(at, at + SLOT_WORDS)
      if (slot[HASH_WORDS] !== 0) this.#words.set(slot, this.#slotOf(slot))
    }
  }
}

/** Each table's first and last key. Numbers sort before strings, so these reveal mixed types. */
export type KeySamples = ReadonlyMap<string, readonly Key[]>

export async function sampleKeys(
  tables: Inspector,
  names: readonly string[],
  options: CallOptions,
): Promise<KeySamples> {
  const samples = new Map<string, Key[]>()
  for (const name of names) {
    const ends = [false, true].map((reverse) =>
      tables.rows(name, { ...options, limit: 1, reverse }),
    )
    const keys = (await Promise.all(ends)).flatMap(({ rows }) => rows.map(({ key }) => key))
    if (keys.length > 0) samples.set(name, keys)
  }
  return samples
}

/** Returns a message if the key's type matches none of the other keys, and otherwise null. */
export function keyMismatchOf(key: Key, others: readonly Key[]): string | null {
  const [other] = others
  if (other === undefined || others.some((one) => isLike(key, one))) return null
  return `the key is ${typeOf(key)}, and the table's key ${JSON.stringify(other).slice(0, 100)} is ${typeOf(other)}`
}

function isLike(a: Key, b: Key): boolean {
  if (typeof a !== 'object' || typeof b !== 'object') return typeof a === typeof b
  return a.every((part, at) => typeof part === typeof (b[at] ?? part))
}

const typeOf = (key: Key): string =>
  typeof key === 'object'
    ? `a tuple of ${key.map((part) => typeof part).join(', ')}`
    : `a ${typeof key}`
