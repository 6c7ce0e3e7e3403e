/**
 * Stores the versions in pages outside the JavaScript heap, in three B-trees: by key, by revision,
 * and by lease.
 */
import { assert } from '../../base/assert.js'
import { EMPTY, type Span, spanOf } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import type { Reader, Writer } from '../../base/varint.js'
import { Hasher } from '../hash.js'
import type { StoredPages } from '../pages/files.js'
import { SearchProbe } from '../pages/page.js'
import { Pages } from '../pages/pages.js'
import { Cursor, newTree, type Tree } from '../pages/tree.js'
import { type Change, ChangeLog } from './change-log.js'
import { type Entry, KeyIndex } from './key-index.js'
import type { KvLimits } from './limits.js'
import {
  type Bounds,
  type KeyVisitor,
  type Position,
  TOMBSTONE,
  type Version,
  type VersionMetadata,
  type Versions,
} from './version.js'

const ITEM_SEED = 0x51
const NO_VALUE = spanOf(EMPTY)
/** Page fill factors. Key pages that are filled in order keep space for later versions. */
const FILLS = { keys: 0.85, changes: 1, leases: 1 }
/** From this sub-revision on, deletions count as a bulk deletion, and their pages are merged. */
const PACKED_FROM = 128

/** What a checkpoint keeps besides the pages. */
interface Head {
  /** Hash sums: `added` covers all versions ever added, `garbage` the replaced and deleted. */
  addedA: number
  addedB: number
  garbageA: number
  garbageB: number
  /** The values of `garbageA` and `garbageB` as of the compact revision. */
  givenUpA: number
  givenUpB: number
  compactRevision: number
  /** Garbage may be collected up to this revision. */
  released: number
  /** Position of the next change whose garbage is collected. */
  nextMod: number
  nextSub: number
}

const SUMS = ['addedA', 'addedB', 'garbageA', 'garbageB', 'givenUpA', 'givenUpB'] as const
const REVISIONS = ['compactRevision', 'released', 'nextMod', 'nextSub'] as const

export class PagedVersions implements Versions {
  readonly pages: Pages
  readonly #limits: KvLimits
  readonly #head: Head = {
    ...{ addedA: 0, addedB: 0, garbageA: 0, garbageB: 0, givenUpA: 0, givenUpB: 0 },
    ...{ compactRevision: -1, released: -1, nextMod: 0, nextSub: 0 },
  }
  readonly #keys: KeyIndex
  readonly #changes: ChangeLog
  /** The index by lease, with one cell `LEASE:KEY` for each attached key. */
  readonly #leases: Tree
  readonly #probe = new SearchProbe()
  readonly #hasher = new Hasher()
  /** A slab for copies of small values, since a separate buffer takes three times as long. */
  #slab = EMPTY
  #slabAt = 0
  /** The value of `pages.shrinks` when the cursors were last reset. */
  #shrinks = 0

  /** With `from`, restores a checkpoint from its header. The caller then reads the page table. */
  constructor(limits: KvLimits, from?: { head: Reader; stored: StoredPages }) {
    this.#limits = limits
    const pageBytes = from?.head.varint() ?? limits.pageBytes
    const pages = new Pages({ ...limits, pageBytes }, from?.stored)
    const treeOf = (fill: number): Tree =>
      from === undefined
        ? newTree(pages, fill)
        : {
            pages,
            fill,
            root: from.head.varint(),
            weight: from.head.varint(),
            bytes: from.head.varint(),
          }
    this.pages = pages
    this.#keys = new KeyIndex(treeOf(FILLS.keys))
    this.#changes = new ChangeLog(treeOf(FILLS.changes))
    this.#leases = treeOf(FILLS.leases)
    if (from === undefined) return
    for (const name of SUMS) this.#head[name] = from.head.varint() | 0
    for (const name of REVISIONS) this.#head[name] = from.head.varint() - 1
  }

  /** Writes the header that the constructor reads. Call it just before a checkpoint begins. */
  writeHead(out: Writer): Writer {
    // Dirty one page, so that no checkpoint has an empty file.
    this.pages.change(this.pages.get(this.#leases.root))
    out.varint(this.pages.limits.pageBytes)
    for (const { root, weight, bytes } of [this.#keys.tree, this.#changes.tree, this.#leases])
      out.varint(root).varint(weight).varint(bytes)
    for (const name of SUMS) out.varint(this.#head[name] >>> 0)
    for (const name of REVISIONS) out.varint(this.#head[name] + 1)
    return out
  }

  get existing(): number {
    return this.#keys.tree.weight
  }

  get size(): number {
    return this.#changes.tree.weight
  }

  get bytesHeld(): number {
    return this.#keys.tree.bytes + this.#changes.tree.bytes + this.#leases.bytes
  }

  get eventsHeld(): number {
    const { nextMod: mod, nextSub: sub, released } = this.#head
    return (
      this.size - this.#changes.rankOf(mod < released ? { mod, sub } : { mod: released, sub: 0 })
    )
  }

  get sum(): { readonly a: number; readonly b: number } {
    const { addedA, addedB, givenUpA, givenUpB } = this.#head
    return { a: (addedA - givenUpA) | 0, b: (addedB - givenUpB) | 0 }
  }

  get collectable(): boolean {
    const { pages } = this
    return (
      this.#head.nextMod <= this.#head.released || pages.isSparse || pages.shrinks !== this.#shrinks
    )
  }

  get(key: string, revision: number): Version | null {
    const entry = this.#keys.get(key, revision)
    return entry === null ? null : new PagedVersion(this, key, entry)
  }

  scan(bounds: Bounds, revision: number, visit: KeyVisitor, isBackwards = false): void {
    const visitEntry = (key: string, entry: Entry | null, changedAt: number): boolean =>
      visit(key, entry === null ? null : new PagedVersion(this, key, entry), changedAt)
    this.#keys.scan(bounds, revision, visitEntry, isBackwards)
  }

  count(bounds: Bounds): number {
    return this.#keys.count(bounds)
  }

  keyAt(rank: number): string {
    return this.#keys.keyAt(rank)
  }

  changes(from: Position, visit: (version: Version) => boolean, skipped = 0): void {
    this.#changes.visit(from, skipped, (one) => visit(new PagedVersion(this, one.key, one)))
  }

  changesFrom(revision: number): number {
    return this.size - this.#changes.rankOf({ mod: revision, sub: 0 })
  }

  sumFrom(revision: number): number {
    const { addedA } = this.#head
    return (addedA - (this.#changes.sumsFrom(revision)?.addedA ?? addedA)) | 0
  }

  liveSumAt(revision: number): number {
    const later = this.#changes.sumsFrom(revision + 1)
    const last = later === null ? this.#head : this.#changes.lastSums(0, revision)
    return ((later ?? this.#head).addedA - (last?.garbageA ?? 0)) | 0
  }

  attached(lease: string, from: string, keysMax: number): string[] {
    const prefix = `${lease}:`
    const cursor = this.#seekLease(prefix + from)
    const keys: string[] = []
    for (; keys.length < keysMax && cursor.here(); cursor.slot++) {
      const name = cursor.leaf.keyOf(cursor.slot)
      if (!name.startsWith(prefix)) break
      keys.push(name.slice(prefix.length))
    }
    return keys
  }

  attachedCount(lease: string | null): number {
    if (lease === null || this.#leases.weight === 0) return this.#leases.weight
    return this.#seekLease(`${lease};`).rank - this.#seekLease(`${lease}:`).rank
  }

  put(key: Span, value: Span, lease: string, at: Position): void {
    const replaced = this.#keys.replace(key, at)
    const { old } = replaced
    const create = old === null ? at.mod : old.create
    this.#add(replaced, at, { create, version: old === null ? 1 : old.version + 1, lease }, value)
  }

  delete(key: string, at: Position): void {
    const replaced = this.#keys.replace(key, at)
    assert(replaced.old !== null, 'deletes what is not there')
    this.#add(replaced, at, TOMBSTONE, null)
    if (at.sub >= PACKED_FROM) this.#keys.pack()
  }

  compact(revision: number): void {
    const head = this.#head
    // Search from the last compaction only: older surviving versions have outdated sums.
    const sums = this.#changes.lastSums(head.compactRevision, revision)
    head.compactRevision = revision
    if (sums === null) return
    head.givenUpA = sums.garbageA
    head.givenUpB = sums.garbageB
  }

  release(revision: number): void {
    const head = this.#head
    if (revision <= head.released) return
    // Revisit the previously released revision, whose changes were kept for watches until now.
    if (head.nextMod >= head.released) this.#collectFrom(head.released, 0)
    head.released = revision
  }

  collect(eventsMax: number): number {
    const { nextMod: mod, nextSub: sub, released } = this.#head
    const due: Change[] = []
    if (mod <= released)
      this.#changes.visit(
        { mod, sub },
        0,
        (one) => one.mod <= released && due.push(one) < eventsMax,
      )
    let passed = 0
    // Count each page cell of a large value as one unit of work.
    for (let work = 0; passed < due.length && work < eventsMax; passed++) {
      const change = due[passed] as Change
      work += Math.max(1, this.#free(change))
      this.#collectFrom(change.mod, change.sub + 1)
    }
    if (passed === due.length && passed < eventsMax) this.#collectFrom(released + 1, 0)
    this.pages.shrink()
    if (this.#shrinks !== this.pages.shrinks) {
      this.#shrinks = this.pages.shrinks
      this.#keys.resetCursor()
      this.#changes.resetCursor()
    }
    return passed
  }

  restore(version: Version): boolean {
    if (this.#changes.has(version)) return false
    const value = version.deleted ? null : spanOf(version.value)
    this.#add(this.#keys.replace(version.key, version), version, version, value)
    return true
  }

  restored(compactRevision: number): void {
    this.#head.compactRevision = compactRevision
    this.#head.released = compactRevision
    this.#collectFrom(compactRevision, 0)
    this.compact(compactRevision)
  }

  /** Copies the value of one of this store's versions into `out`. */
  copyValue(version: Change, out: Uint8Array, at: number): void {
    this.#changes.copyValue(version, out, at)
  }

  /** Returns a copy of the version's value. */
  fetchValue(version: Change): Uint8Array {
    const { length } = version
    let out: Uint8Array
    if (length > this.#limits.sharedValueBytesMax) out = new Uint8Array(length)
    else {
      if (this.#slabAt + length > this.#slab.length) {
        this.#slab = new Uint8Array(Math.max(length, this.#limits.slabBytes))
        this.#slabAt = 0
      }
      out = this.#slab.subarray(this.#slabAt, this.#slabAt + length)
      this.#slabAt += length
    }
    this.copyValue(version, out, 0)
    return out
  }

  /** `value` is null for a deletion. */
  #add(
    { key, old }: { readonly key: Span; readonly old: Entry | null },
    { mod, sub }: Position,
    { create, version, lease }: VersionMetadata,
    value: Span | null,
  ): void {
    const hasher = this.#hasher
    const { a, b } = hasher.begin(ITEM_SEED).bytes(key.bytes, key.from, key.to).finish()
    hasher
      .begin(ITEM_SEED)
      .pair(a, b)
      .number(mod)
      .number(create)
      .pair(sub, version | 0)
    if (lease !== '0') hasher.latin1(lease)
    if (value !== null) hasher.bytes(value.bytes, value.from, value.to)
    const { a: hashA, b: hashB } = hasher.finish()
    const length = value === null ? 0 : value.to - value.from
    const entry = { mod, sub, create, version, length, lease, hashA, hashB }
    const head = this.#head
    // Add the replaced version to the garbage sums. A deletion is itself garbage from the start.
    head.garbageA = (head.garbageA + (old?.hashA ?? 0) + (value === null ? hashA : 0)) | 0
    head.garbageB = (head.garbageB + (old?.hashB ?? 0) + (value === null ? hashB : 0)) | 0
    this.#changes.add(entry, key, value ?? NO_VALUE, head)
    head.addedA = (head.addedA + hashA) | 0
    head.addedB = (head.addedB + hashB) | 0
    this.#keys.add(value === null ? null : entry)
    const held = old?.lease ?? '0'
    if (held !== lease) this.#move(latin1Decode(key.bytes, key.from, key.to), held, lease)
  }

  /** Moves a key from one lease to another. The id '0' means no lease. */
  #move(key: string, from: string, to: string): void {
    if (from !== '0') {
      const cursor = this.#seekLease(`${from}:${key}`)
      assert(cursor.isAt(this.#probe), 'detaches a key that is not attached')
      cursor.remove()
    }
    if (to === '0') return
    const cursor = this.#seekLease(`${to}:${key}`)
    cursor.insert(this.#probe, 0)
    cursor.addWeight(1)
  }

  #seekLease(name: string): Cursor {
    return new Cursor(this.#leases).seek(this.#probe.of(name).at(0))
  }

  #collectFrom(mod: number, sub: number): void {
    this.#head.nextMod = Math.max(0, mod)
    this.#head.nextSub = sub
  }

  /**
   * Frees the version that this change replaced and, if the change is a deletion, the change too.
   * Changes are freed in order, so no older version remains. Returns the number of cells freed.
   */
  #free({ key, mod, sub, version }: Change): number {
    const removeBefore = (at: Position): number => {
      const removed = this.#keys.removeBefore(key, at, this.#head.released)
      return removed === null ? 0 : this.#changes.remove(removed)
    }
    if (version === 1) return 0
    const parts = removeBefore({ mod, sub })
    if (version !== TOMBSTONE.version) return parts
    const own = removeBefore({ mod, sub: sub + 1 })
    // The tombstone is kept for watches, so merge the half-empty pages of a bulk deletion.
    if (mod === this.#head.released && sub >= PACKED_FROM) this.#keys.pack()
    return parts + own
  }
}

class PagedVersion implements Version {
  readonly key: string
  readonly mod: number
  readonly sub: number
  readonly create: number
  readonly version: number
  readonly lease: string
  readonly length: number
  readonly #owner: PagedVersions
  #value: Uint8Array | null = null
  #before: Version | null | undefined

  constructor(owner: PagedVersions, key: string, fields: Omit<Change, 'key'>) {
    this.key = key
    this.mod = fields.mod
    this.sub = fields.sub
    this.create = fields.create
    this.version = fields.version
    this.lease = fields.lease
    this.length = fields.length
    this.#owner = owner
  }

  get deleted(): boolean {
    return this.version === TOMBSTONE.version
  }

  get value(): Uint8Array {
    this.#value ??= this.length === 0 ? EMPTY : this.#owner.fetchValue(this)
    return this.#value
  }

  get before(): Version | null {
    if (this.#before === undefined) this.#before = this.#owner.get(this.key, this.mod - 1)
    return this.#before
  }

  copyValue(out: Uint8Array, at: number): void {
    if (this.#value === null) this.#owner.copyValue(this, out, at)
    else out.set(this.#value, at)
  }
}
