/**
 * Caches the hash trees that were computed while snapshots were written, received or read. Without
 * its tree, a replica would have to read a whole snapshot before it could send the first part.
 */
import { EMPTY, fromHex } from '../../base/bytes.js'
import type { Hasher } from '../../base/sha256.js'
import { type Hashing, type PartName, type Tree, TreeHasher } from './tree.js'

/** The cache size: the current snapshot, one being written, and one being received. */
const TREES_MAX = 3

export class TreeCache {
  readonly hashing: Hashing
  /** The cached hash trees, newest first. */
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
