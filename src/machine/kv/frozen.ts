/**
 * The store at one revision, which can be read for minutes while the live store changes. Versions
 * are not copied: they are kept from garbage collection until `close`. They are returned in
 * revision order.
 */

import type { AuthState } from '../auth/records.js'
import type { LeaseRecord } from './leases.js'
import { mergeSorted } from './sorting.js'
import type { Store } from './store.js'
import type { Position, Version } from './version.js'

export interface FrozenLease {
  /** The id as an unsigned number, so that it sorts like the id's bytes. */
  readonly id: bigint
  /** The granted TTL (s). */
  readonly ttl: number
}

export class FrozenStore {
  readonly revision: number
  /** -1 if the store was never compacted. */
  readonly compactRevision: number
  readonly users: AuthState
  readonly #store: Store
  /** Whether the garbage from before the compact revision is gone. */
  #isCollected = false
  readonly #records: LeaseRecord[]
  readonly #leases: FrozenLease[][] = []
  #open = true

  constructor(store: Store) {
    this.#store = store
    this.revision = store.revision
    this.compactRevision = store.compactRevision
    this.users = store.auth.capture()
    this.#records = store.leases.capture()
    store.pin(store.compactRevision)
  }

  /**
   * Does one step of preparation, and returns whether there is more. Call it until it returns false
   * before using `versions` and `leases`.
   */
  gather(): boolean {
    const store = this.#store
    const { snapshotChunkKeys } = store.limits
    if (store.compactRevision === this.compactRevision && !store.isHeldBack) {
      if (store.collect(snapshotChunkKeys)) return true
      this.#isCollected = true
    }
    const some = this.#records.splice(-snapshotChunkKeys)
    if (some.length === 0) return false
    const leases = some.map(({ id, ttl }) => ({ id: BigInt.asUintN(64, BigInt(id)), ttl }))
    this.#leases.push(leases.sort(byId))
    return true
  }

  /** Yields all versions that are not compacted, including deletions, in revision order. */
  *versions(): Generator<Version> {
    const { versions, limits } = this.#store
    for (let from: Position = { mod: 0, sub: 0 }; ;) {
      const some: Version[] = []
      versions.changes(
        from,
        (one) => one.mod <= this.revision && some.push(one) < limits.blockEvents,
      )
      const last = some.at(-1)
      if (last === undefined) return
      // Filter the whole block now, since garbage may be collected while the caller is busy.
      yield* some.filter((version) => !this.#isGarbage(version))
      from = { mod: last.mod, sub: last.sub + 1 }
    }
  }

  leases(): Generator<FrozenLease> {
    return mergeSorted(this.#leases, byId)
  }

  /** Opens the closed view again. Returns false if its versions may have been collected. */
  reopen(): boolean {
    if (!this.#open && this.#store.oldestKept <= this.compactRevision) {
      this.#store.pin(this.compactRevision)
      this.#open = true
    }
    return this.#open
  }

  close(): void {
    if (this.#open) this.#store.unpin(this.compactRevision)
    this.#open = false
  }

  #isGarbage({ key, mod, sub }: Version): boolean {
    if (this.#isCollected || mod >= this.compactRevision) return false
    const seen = this.#store.versions.get(key, this.compactRevision)
    return seen?.mod !== mod || seen.sub !== sub
  }
}

function byId(a: FrozenLease, b: FrozenLease): number {
  return a.id < b.id ? -1 : 1
}
