/**
 * A reference implementation of the store's version index, with heap objects: a history for each
 * key, and a list of changes. It shares only its interface with the paged implementation. The
 * simulator and the tests compare the two.
 */
import { assert, present } from '../../base/assert.js'
import type { Span } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { Hasher } from '../../machine/hash.js'
import {
  type Bounds,
  type KeyVisitor,
  type Position,
  TOMBSTONE,
  type Version,
  type VersionMetadata,
  type Versions,
  versionOf,
} from '../../machine/kv/version.js'

const ITEM_SEED = 0x51

type Hashed = Version & { readonly a: number; readonly b: number }

export class ReferenceVersions implements Versions {
  /** The versions of each key, oldest first. No list is empty. */
  readonly #histories = new Map<string, Hashed[]>()
  readonly #sorted: string[] = []
  /** All versions, ordered by revision and sub-revision. */
  #log: Hashed[] = []
  #released = -1
  #sum = { a: 0, b: 0 }
  collectable = false

  get existing(): number {
    return this.count({ low: '', high: null })
  }

  get size(): number {
    return this.#log.length
  }

  get bytesHeld(): number {
    return this.#log.reduce((sum, { key, length }) => sum + key.length + length, 0)
  }

  get eventsHeld(): number {
    return this.changesFrom(this.#released)
  }

  get sum(): { readonly a: number; readonly b: number } {
    return this.#sum
  }

  get(key: string, revision: number): Version | null {
    const version = this.#histories.get(key)?.findLast(({ mod }) => mod <= revision)
    return version === undefined || version.deleted ? null : version
  }

  scan({ low, high }: Bounds, revision: number, visit: KeyVisitor, isBackwards = false): void {
    const keys = this.#sorted.filter((key) => key >= low && (high === null || key < high))
    for (const key of isBackwards ? keys.reverse() : keys) {
      const next = this.#histories.get(key)?.find(({ mod }) => mod > revision)
      if (!visit(key, this.get(key, revision), next?.mod ?? Number.POSITIVE_INFINITY)) return
    }
  }

  count(bounds: Bounds): number {
    let count = 0
    this.scan(bounds, Number.POSITIVE_INFINITY, (_, version) => version === null || ++count > 0)
    return count
  }

  changes(from: Position, visit: (version: Version) => boolean, skipped = 0): void {
    for (let at = this.#firstAt(from) + skipped; at < this.#log.length; at++)
      if (!visit(present(this.#log[at]))) return
  }

  changesFrom(revision: number): number {
    return this.#log.length - this.#firstAt({ mod: revision, sub: 0 })
  }

  sumFrom(revision: number): number {
    return this.#log.reduce((sum, { mod, a }) => (mod >= revision ? (sum + a) | 0 : sum), 0)
  }

  attached(lease: string, from: string, keysMax: number): string[] {
    return this.#sorted
      .filter((key) => key >= from && this.#leaseOf(key) === lease)
      .slice(0, keysMax)
  }

  attachedCount(lease: string | null): number {
    const leases = this.#sorted.map((key) => this.#leaseOf(key))
    return leases.filter((one) => (lease === null ? one !== '0' : one === lease)).length
  }

  put(keyBytes: Span, { bytes, from, to }: Span, lease: string, at: Position): void {
    const key = latin1Decode(keyBytes.bytes, keyBytes.from, keyBytes.to)
    const old = this.get(key, at.mod)
    const [create, version] = old === null ? [at.mod, 1] : [old.create, old.version + 1]
    this.#add({ key, ...at, create, version, lease }, new Uint8Array(bytes.subarray(from, to)))
  }

  delete(key: string, at: Position): void {
    assert(this.get(key, at.mod) !== null, 'deletes what is not there')
    this.#add({ key, ...at, ...TOMBSTONE }, null)
  }

  /** Recomputes the hash from scratch, over the versions that survive the compaction. */
  compact(revision: number): void {
    this.#sum = { a: 0, b: 0 }
    for (const version of this.#log) if (!this.#isGarbage(version, revision)) this.#count(version)
  }

  release(revision: number): void {
    this.collectable ||= revision > this.#released
    this.#released = revision
  }

  collect(): number {
    const released = this.#released
    const freed = new Set(
      this.#log.filter((one) => one.mod < released && this.#isGarbage(one, released)),
    )
    this.#log = this.#log.filter((version) => !freed.has(version))
    for (const key of new Set([...freed].map((version) => version.key))) {
      const left = present(this.#histories.get(key)).filter((version) => !freed.has(version))
      if (left.length > 0) this.#histories.set(key, left)
      else if (this.#histories.delete(key)) this.#sorted.splice(this.#sorted.indexOf(key), 1)
    }
    this.collectable = false
    return freed.size
  }

  restore(version: Version): boolean {
    const next = this.#log[this.#firstAt(version)]
    if (next?.mod === version.mod && next.sub === version.sub) return false
    this.#add(version, version.deleted ? null : new Uint8Array(version.value))
    return true
  }

  restored(compactRevision: number): void {
    this.#released = compactRevision
    this.compact(compactRevision)
  }

  #add(
    fields: Position & VersionMetadata & { readonly key: string },
    value: Uint8Array | null,
  ): void {
    const { key, mod, sub, create, version, lease } = fields
    const { a, b } = new Hasher().begin(ITEM_SEED).latin1(key).finish()
    const hasher = new Hasher().begin(ITEM_SEED).pair(a, b).number(mod).number(create)
    hasher.pair(sub, version | 0)
    if (lease !== '0') hasher.latin1(lease)
    if (value !== null) hasher.bytes(value)
    hasher.finish()
    const before = this.get(key, mod - 1)
    // Copy the previous version without its link, so that no version retains all earlier ones.
    const copy = before === null ? null : versionOf(before, before.value)
    const added = { ...versionOf(fields, value, copy), a: hasher.a, b: hasher.b }
    if (!this.#histories.has(key)) {
      this.#histories.set(key, [])
      this.#sorted.splice(this.#sorted.findLastIndex((other) => other < key) + 1, 0, key)
    }
    this.#histories.get(key)?.push(added)
    this.#log.splice(this.#firstAt(added), 0, added)
    this.#count(added)
  }

  #count({ a, b }: Hashed): void {
    this.#sum = { a: (this.#sum.a + a) | 0, b: (this.#sum.b + b) | 0 }
  }

  #isGarbage(version: Hashed, revision: number): boolean {
    if (version.mod > revision) return false
    return version.deleted || this.get(version.key, revision) !== version
  }

  #leaseOf(key: string): string {
    return this.#histories.get(key)?.at(-1)?.lease ?? '0'
  }

  #firstAt({ mod, sub }: Position): number {
    return this.#log.findLastIndex((one) => one.mod < mod || (one.mod === mod && one.sub < sub)) + 1
  }
}
