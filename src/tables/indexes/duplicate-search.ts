/**
 * Finds the rows that would violate a unique index, even if the index does not exist yet. A large
 * table's values would not fit into the heap, so the first pass keeps an 8-byte hash of each. A
 * second pass finds the rows whose hashes collide.
 */
import { createHash } from 'node:crypto'
import type { RewriteReport } from '../api/rewrite-api.js'
import type { IndexDefinition } from '../format/catalog.js'
import { indexEntryIfValid, indexedValuesOf } from '../format/entries.js'
import { tableAndKeyOf } from '../format/paths.js'
import { parseStoredValue } from '../format/values.js'

type Pairs = RewriteReport['first']['duplicates']

export class DuplicateSearch {
  readonly #indexes: readonly IndexDefinition[]
  #hashes = new BigUint64Array(64)
  #length = 0

  constructor(indexes: readonly IndexDefinition[]) {
    this.#indexes = indexes.filter(({ unique }) => unique)
  }

  add(path: string, text: string | undefined): void {
    for (const { hash } of this.#hashesOf(path, text)) {
      if (this.#length === this.#hashes.length) {
        const larger = new BigUint64Array(2 * this.#length)
        larger.set(this.#hashes)
        this.#hashes = larger
      }
      this.#hashes[this.#length++] = hash
    }
  }

  /** Returns the duplicates. `again` must yield the same rows a second time, and is read lazily. */
  async finish(
    again: AsyncIterable<readonly { path: string; text?: string }[]>,
    pairsMax: number,
  ): Promise<{ count: number; pairs: Pairs }> {
    const sorted = this.#hashes.subarray(0, this.#length).sort()
    /** The first row found for each repeated hash, or null until one is found. */
    const holders = new Map<bigint, string | null>()
    let count = 0
    sorted.forEach((hash, at) => {
      if (hash === sorted[at - 1] && count++ < pairsMax) holders.set(hash, null)
    })
    const pairs: Pairs = []
    for await (const rows of count === 0 ? [] : again)
      for (const { path, text } of rows)
        for (const { hash, index } of this.#hashesOf(path, text)) {
          const other = holders.get(hash)
          if (other === null) holders.set(hash, path)
          if (other)
            pairs.push({ key: tableAndKeyOf(path).key, otherKey: tableAndKeyOf(other).key, index })
          if (pairs.length === Math.min(count, pairsMax)) return { count, pairs }
        }
    return { count, pairs }
  }

  #hashesOf(path: string, text: string | undefined): { hash: bigint; index: string }[] {
    return this.#indexes.flatMap((index) => {
      const entry = indexEntryIfValid(index, path, parseStoredValue(text))
      if (entry === undefined) return []
      const digest = createHash('sha256').update(indexedValuesOf(index, entry)).digest()
      return { hash: digest.readBigUInt64BE(), index: index.name }
    })
  }
}
