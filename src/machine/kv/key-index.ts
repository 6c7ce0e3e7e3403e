/**
 * A B-tree of all versions, sorted by key and then oldest first. Each version is one cell, without
 * its value. Ranks count only the newest version of each existing key.
 */
import type { Span } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { Reader, varintLength, writeVarint } from '../../base/varint.js'
import { type Page, SearchProbe } from '../pages/page.js'
import { Cursor, type Tree } from '../pages/tree.js'
import type { Bounds, Position, VersionMetadata } from './version.js'

/**
 * A cell's value starts with these flags. Unless it is a deletion, the hash, create revision,
 * version, value length and lease follow.
 */
const NEWEST = 1
const DELETED = 2
const HASH_AT = 1
const NUMBERS_AT = 9

const LAST = Number.POSITIVE_INFINITY
/** A scan steps over at most this many old versions of a key. Beyond that, a seek is faster. */
const PASSED_MAX = 8

/** A version that is not a deletion. */
export interface Entry extends Position, VersionMetadata {
  readonly length: number
  readonly hashA: number
  readonly hashB: number
}

export class KeyIndex {
  readonly tree: Tree
  readonly #probe = new SearchProbe()
  readonly #cursor: Cursor
  /** The id of the leaf that the cursor was on at the last `pack` call. */
  #packedAt = -1

  constructor(tree: Tree) {
    this.tree = tree
    this.#cursor = new Cursor(tree)
  }

  /** Returns the key as a reader at this revision sees it, or null. */
  get(key: string, revision: number): Entry | null {
    const cursor = this.#cursor.seek(this.#probe.of(key).at(revision + 1))
    return this.#toOlder(cursor) ? entryOf(cursor.leaf, cursor.slot) : null
  }

  count({ low, high }: Bounds): number {
    if (high !== null && low >= high) return 0
    const before = (key: string): number => this.#cursor.seek(this.#probe.of(key).at(0)).rank
    return (high === null ? this.tree.weight : before(high)) - before(low)
  }

  /** Returns the existing key at this zero-based rank. */
  keyAt(rank: number): string {
    const { leaf, slot } = this.#cursor.seekRank(rank)
    return leaf.keyOf(slot)
  }

  /** Call after `Pages.shrink` has moved pages, which invalidates the cursor. */
  resetCursor(): void {
    this.#cursor.reset()
  }

  /** Merges sparse leaves before the cursor. Call it at each step of an ordered bulk deletion. */
  pack(): void {
    const { id } = this.#cursor.leaf
    if (id !== this.#packedAt) this.#cursor.packBehind()
    this.#packedAt = id
  }

  /** Visits the keys in the bounds as of `revision`. See `Versions.scan`. */
  scan(
    { low, high }: Bounds,
    revision: number,
    visit: (key: string, entry: Entry | null, changedAt: number) => boolean,
    isBackwards: boolean,
  ): void {
    const cursor = new Cursor(this.tree)
    const from = isBackwards ? high : low
    if (from === null) cursor.seekEnd()
    else cursor.seek(this.#probe.of(from).at(0))
    let isThere = isBackwards ? cursor.previous() : cursor.here()
    for (; isThere; isThere = isBackwards ? cursor.previous() : cursor.next()) {
      if (!this.#toNewest(cursor, isBackwards)) return
      const { leaf, slot } = cursor
      const key = leaf.keyOf(slot)
      if (key < low || (high !== null && key >= high)) return
      const goesOn =
        leaf.modOf(slot) <= revision
          ? visit(key, entryOf(leaf, slot), LAST)
          : visit(key, this.get(key, revision), this.#nextChange(key, revision))
      if (!goesOn) return
    }
  }

  /**
   * Begins a new version of a key, which `add` must complete. Returns the key's bytes, which are
   * valid until that call, and the replaced version if the key exists.
   */
  replace(key: Span | string, { mod, sub }: Position): { key: Span; old: Entry | null } {
    const probe = this.#probe.of(key).at(mod, sub)
    const cursor = this.#cursor.seek(probe)
    const { leaf, slot } = cursor
    let old: Entry | null = null
    if (this.#toOlder(cursor)) {
      old = entryOf(cursor.leaf, cursor.slot)
      cursor.leaf.bytes[cursor.changeValue()] = old === null ? DELETED : 0
      if (old !== null) cursor.addWeight(-1)
    }
    if (cursor.leaf === leaf) cursor.slot = slot
    else cursor.seek(probe)
    return { key: probe.key, old }
  }

  /** Inserts the version that `replace` began. A null entry is a deletion. */
  add(entry: Entry | null): void {
    const cursor = this.#cursor
    if (entry === null) {
      const at = cursor.insert(this.#probe, 1)
      cursor.leaf.bytes[at] = NEWEST | DELETED
      return
    }
    const { create, version, length } = entry
    const lease = entry.lease === '0' ? '' : entry.lease
    const numberBytes = varintLength(create) + varintLength(version) + varintLength(length)
    let at = cursor.insert(this.#probe, NUMBERS_AT + numberBytes + lease.length)
    const { bytes, view } = cursor.leaf
    bytes[at] = NEWEST
    view.setInt32(at + HASH_AT, entry.hashA)
    view.setInt32(at + HASH_AT + 4, entry.hashB)
    at = writeVarint(bytes, at + NUMBERS_AT, create)
    at = writeVarint(bytes, at, version)
    at = writeVarint(bytes, at, length)
    for (let i = 0; i < lease.length; i++) bytes[at + i] = lease.charCodeAt(i)
    cursor.addWeight(1)
  }

  /** Removes the key's previous version if it is older than `revision`. Returns its position. */
  removeBefore(key: string, { mod, sub }: Position, revision: number): Position | null {
    const cursor = this.#cursor.seek(this.#probe.of(key).at(mod, sub))
    if (!this.#toOlder(cursor)) return null
    const older = { mod: cursor.leaf.modOf(cursor.slot), sub: cursor.leaf.subOf(cursor.slot) }
    if (older.mod >= revision) return null
    cursor.remove()
    return older
  }

  /** Moves to the previous cell, and returns whether that is a version of the searched key. */
  #toOlder(cursor: Cursor): boolean {
    return cursor.previous() && cursor.leaf.hasKey(cursor.slot, this.#probe)
  }

  /** Returns the revision of the key's first change after `revision`. Such a change must exist. */
  #nextChange(key: string, revision: number): number {
    const cursor = this.#cursor.seek(this.#probe.of(key).at(revision + 1))
    cursor.here()
    return cursor.leaf.modOf(cursor.slot)
  }

  /** Advances to the next cell that is the newest of its key. Returns false if there is none. */
  #toNewest(cursor: Cursor, isBackwards: boolean): boolean {
    for (let passed = 0; !isNewest(cursor.leaf, cursor.slot); passed++) {
      if (passed === PASSED_MAX) {
        cursor.seek(this.#probe.of(cursor.leaf.keyOf(cursor.slot)).at(isBackwards ? 0 : LAST))
        return cursor.previous()
      }
      if (!(isBackwards ? cursor.previous() : cursor.next())) return false
    }
    return true
  }
}

function isNewest(leaf: Page, slot: number): boolean {
  return (leaf.view.getUint8(leaf.valueAt(slot)) & NEWEST) !== 0
}

/** Returns null for a deletion. */
export function entryOf(leaf: Page, slot: number): Entry | null {
  const { bytes, view } = leaf
  const at = leaf.valueAt(slot)
  if ((view.getUint8(at) & DELETED) !== 0) return null
  const numbers = new Reader(bytes, at + NUMBERS_AT, leaf.endOf(slot))
  return {
    mod: leaf.modOf(slot),
    sub: leaf.subOf(slot),
    create: numbers.varint(),
    version: numbers.varint(),
    length: numbers.varint(),
    lease: numbers.left === 0 ? '0' : latin1Decode(bytes, numbers.at, numbers.end),
    hashA: view.getInt32(at + HASH_AT),
    hashB: view.getInt32(at + HASH_AT + 4),
  }
}
