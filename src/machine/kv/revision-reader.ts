/**
 * Reads one revision of a store without a command, for the process that has it. It checks no rights
 * and pins nothing, so its caller asks `isReadable` before each read and each step.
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
   * Takes the last whole revision, also while a command writes the next. `find` returns null once a
   * snapshot has replaced the store, whose memory an idle reader must not keep.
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
