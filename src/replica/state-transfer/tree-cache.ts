/**
 * Keeps the hash trees that were computed while snapshots were written, received or read. To compute one
 * again, a source would have to read its whole file before it could send the first part.
 */
import { EMPTY, fromHex } from '../../base/bytes.js'
import type { Hasher } from '../../base/sha256.js'
import { type Hashing, type PartName, type Tree, TreeHasher } from './tree.js'

/** The current snapshot, one that is being written, and one that is being received. */
const TREES_MAX = 3

export class TreeCache {
  readonly hashing: Hashing
  /** Newest first. */
  #trees: Tree[] = []

  constructor(hashing: Hashing) {
    this.hashing = hashing
  }

  get(digest: PartName): Tree | null {
    return this.#trees.find((tree) => tree.digest === digest) ?? null
  }

  /** Returns a hasher that adds its tree to the cache when it computes the digest. */
  readonly newHasher = (): Hasher => {
    const hasher = new TreeHasher(this.hashing)
    return {
      update: (bytes) => hasher.update(bytes),
      digest: () => {
        const tree = hasher.tree()
        const others = this.#trees.filter(({ digest }) => digest !== tree.digest)
        this.#trees = [tree, ...others].slice(0, TREES_MAX)
        return fromHex(tree.digest) ?? EMPTY
      },
    }
  }
}
