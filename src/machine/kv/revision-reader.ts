/**
 * Reads one revision of the local store directly, without a command. It checks no permissions and
 * pins nothing, so the caller must check `isReadable` before each read and each step.
 */
import { assert } from '../../base/assert.js'
import type { Steps } from '../../base/steps.js'
import type { KeyRange, Store } from './store.js'
import type { Version } from './version.js'
import { countAt, walk } from './walk.js'

export class RevisionReader {
  readonly revision: number
  readonly #find: () => Store | null

  /**
   * `revision` defaults to the last committed one, even while a command writes the next. `find`
   * returns null once a snapshot has replaced the store, so that an idle reader does not retain it.
   */
  constructor(find: () => Store | null, revision?: number) {
    this.#find = find
    this.revision = revision ?? this.#store.revision
  }

  /** Returns a reader of this or an earlier revision of the same store. */
  at(revision: number): RevisionReader {
    return new RevisionReader(this.#find, revision)
  }

  /** False once the revision is compacted, or a snapshot has replaced the store. */
  get isReadable(): boolean {
    const store = this.#find()
    return store !== null && this.revision >= store.compactRevision
  }

  get(key: string): Version | null {
    return this.#counted().versions.get(key, this.revision)
  }

  walk(range: KeyRange, visit: (version: Version) => boolean, isBackwards: boolean): Steps<void> {
    return walk(this.#counted(), range, this.revision, visit, isBackwards)
  }

  count(range: KeyRange): Steps<number> {
    return countAt(this.#counted(), range, this.revision)
  }

  get #store(): Store {
    const store = this.#find()
    assert(store !== null, 'reads a store that was replaced')
    return store
  }

  #counted(): Store {
    const store = this.#store
    store.counts.ranges++
    return store
  }
}
