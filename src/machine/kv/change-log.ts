/**
 * A B-tree of all versions, with their keys and values, in revision order. Writes only append to
 * it, so a checkpoint writes each value once. Key and value are split into parts of a quarter page,
 * so a large value fills pages of its own. The tree's ranks count each version once, at its first
 * part.
 */
import { assert } from '../../base/assert.js'
import type { Span } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { Reader, varintLength, writeVarint } from '../../base/varint.js'
import { CELL_HEAD_BYTES, copy, SearchProbe, SLOT_BYTES } from '../pages/page.js'
import { Cursor, type Tree } from '../pages/tree.js'
import type { Position, VersionMetadata } from './version.js'

/** A version's first part starts with `HashSums`, then create, version, lengths and lease. */
const SUMS_BYTES = 12
const PARTS_MAX = 0xffff

/** Prefix sums of hashes over all changes so far, so that hashing a state visits no versions. */
export interface HashSums {
  /** The first 32-bit half of the version hash, summed over all earlier versions. */
  readonly addedA: number
  /** Both hash halves, summed over the versions that a compaction after this change frees. */
  readonly garbageA: number
  readonly garbageB: number
}

export interface Change extends Position, VersionMetadata {
  readonly key: string
  readonly length: number
}

export class ChangeLog {
  readonly tree: Tree
  readonly #probe = new SearchProbe()
  readonly #cursor: Cursor
  readonly #partBytes: number
  /** The cursor of the running `visit`, which lets `copyValue` skip the tree search. */
  #visiting: Cursor | null = null

  constructor(tree: Tree) {
    this.tree = tree
    this.#cursor = new Cursor(tree)
    this.#partBytes = Math.floor(tree.pages.limits.pageBytes / 4) - CELL_HEAD_BYTES - SLOT_BYTES
  }

  /** Call after `Pages.shrink` has moved pages, which invalidates the cursor. */
  resetCursor(): void {
    this.#cursor.reset()
  }

  has(at: Position): boolean {
    return this.#seek(at, 0).isAt(this.#probe)
  }

  add(change: Omit<Change, 'key'>, key: Span, value: Span, sums: HashSums): void {
    const { create, version, length } = change
    const keyBytes = key.to - key.from
    const lease = change.lease === '0' ? '' : change.lease
    const numberBytes =
      varintLength(create) + varintLength(version) + varintLength(keyBytes) + varintLength(length)
    const total = keyBytes + length
    assert(total <= PARTS_MAX * this.#partBytes, 'a value is too long for its pages')
    const seek = (part: number): Cursor =>
      this.#cursor.seekFromEnd(this.#probe.at(change.mod, change.sub, part))
    const cursor = seek(0)
    const headBytes = SUMS_BYTES + numberBytes + 1 + lease.length
    let at = cursor.insert(this.#probe, headBytes + Math.min(total, this.#partBytes))
    const { bytes, view } = cursor.leaf
    view.setInt32(at, sums.addedA)
    view.setInt32(at + 4, sums.garbageA)
    view.setInt32(at + 8, sums.garbageB)
    at = writeVarint(bytes, at + SUMS_BYTES, create)
    at = writeVarint(bytes, at, version)
    at = writeVarint(bytes, at, keyBytes)
    at = writeVarint(bytes, at, length)
    bytes[at++] = lease.length
    for (let i = 0; i < lease.length; i++) bytes[at++] = lease.charCodeAt(i)
    cursor.addWeight(1)
    const source = total > this.#partBytes ? plain(value) : value
    for (let part = 0, from = 0; from < total; part++, from += this.#partBytes) {
      const to = Math.min(total, from + this.#partBytes)
      if (part > 0) at = seek(part).insert(this.#probe, to - from)
      const out = cursor.leaf.bytes
      if (from < keyBytes) copy(out, at, within(key, from, to))
      const valueFrom = Math.max(from, keyBytes)
      copy(out, at + valueFrom - from, within(source, valueFrom - keyBytes, to - keyBytes))
    }
  }

  /**
   * Removes a version, and returns how many parts it had. It starts at the last part and goes leaf
   * by leaf, so that rebalancing does not move parts that are about to be removed.
   */
  remove({ mod, sub }: Position): number {
    for (let parts = 0; ;) {
      const cursor = this.#seek({ mod, sub: sub + 1 }, 0)
      if (!cursor.previous()) return parts
      const { leaf, slot } = cursor
      if (leaf.modOf(slot) !== mod || leaf.subOf(slot) !== sub) return parts
      const left = leaf.partOf(slot) + 1
      const count = Math.min(left, slot + 1)
      cursor.remove(count)
      parts += count
      if (count === left) return parts
    }
  }

  /** Returns the number of versions before a position. */
  rankOf(at: Position): number {
    return this.#seek(at, 0).rank
  }

  /** Visits the versions from a position on, without the first `skipped` ones. */
  visit(from: Position, skipped: number, visit: (change: Change) => boolean): void {
    const cursor = new Cursor(this.tree).seek(this.#probe.at(from.mod, from.sub))
    if (skipped > 0) cursor.seekRank(cursor.rank + skipped)
    this.#visiting = cursor
    try {
      while (cursor.here()) {
        const change = this.#changeAt(cursor)
        if (!visit(change)) return
        if (change.key.length + change.length <= this.#partBytes) cursor.slot++
        else cursor.seek(this.#probe.at(change.mod, change.sub + 1))
      }
    } finally {
      this.#visiting = null
    }
  }

  /** Returns the hash sums stored with the first change at or after `revision`, or null. */
  sumsFrom(revision: number): HashSums | null {
    const cursor = this.#seek({ mod: revision, sub: 0 }, 0)
    return cursor.here() ? sumsAt(cursor) : null
  }

  /** Returns the hash sums stored with the last change in this revision range, or null. */
  lastSums(from: number, through: number): HashSums | null {
    const cursor = this.#seek({ mod: through + 1, sub: 0 }, 0)
    if (!cursor.previous() || cursor.leaf.modOf(cursor.slot) < from) return null
    const last = { mod: cursor.leaf.modOf(cursor.slot), sub: cursor.leaf.subOf(cursor.slot) }
    return sumsAt(this.#seek(last, 0))
  }

  copyValue(change: Change, out: Uint8Array, at: number): void {
    const total = change.key.length + change.length
    const cursor = this.#visiting
    if (total <= this.#partBytes && cursor?.isAt(this.#probe.at(change.mod, change.sub, 0))) {
      const to = cursor.leaf.endOf(cursor.slot)
      copy(out, at, { bytes: cursor.leaf.bytes, from: to - change.length, to })
    } else this.#copy(change, { from: change.key.length, to: total, total }, out, at)
  }

  /** Copies bytes [from, to) of a version's key and value, which have `total` bytes together. */
  #copy(
    of: Position,
    { from, to, total }: { readonly from: number; readonly to: number; readonly total: number },
    out: Uint8Array,
    at: number,
  ): void {
    if (from === to) return
    const partBytes = this.#partBytes
    const part = Math.floor(from / partBytes)
    const cursor = this.#seek(of, part)
    assert(cursor.isAt(this.#probe), 'reads a version that was collected')
    for (let begin = part * partBytes; begin < to; begin += partBytes) {
      if (begin > from) cursor.next()
      const end = cursor.leaf.endOf(cursor.slot)
      const own = {
        bytes: cursor.leaf.bytes,
        from: end - Math.min(partBytes, total - begin),
        to: end,
      }
      copy(out, at + Math.max(0, begin - from), within(own, Math.max(0, from - begin), to - begin))
    }
  }

  #changeAt({ leaf, slot }: Cursor): Change {
    const { bytes } = leaf
    const mod = leaf.modOf(slot)
    const sub = leaf.subOf(slot)
    const first = readChangeHeader(bytes, leaf.valueAt(slot), leaf.endOf(slot))
    const { create, version, keyBytes, length, lease, keyAt } = first
    if (keyBytes <= this.#partBytes) {
      const key = latin1Decode(bytes, keyAt, keyAt + keyBytes)
      return { key, mod, sub, create, version, lease, length }
    }
    const long = new Uint8Array(keyBytes)
    this.#copy({ mod, sub }, { from: 0, to: keyBytes, total: keyBytes + length }, long, 0)
    return { key: latin1Decode(long), mod, sub, create, version, lease, length }
  }

  #seek({ mod, sub }: Position, part: number): Cursor {
    return this.#cursor.seek(this.#probe.at(mod, sub, part))
  }
}

/** Decodes the metadata that precedes the key in the first cell of a change. */
export function readChangeHeader(
  bytes: Uint8Array,
  from: number,
  to: number,
): VersionMetadata & Readonly<Record<'keyAt' | 'keyBytes' | 'length', number>> {
  const numbers = new Reader(bytes, from + SUMS_BYTES, to)
  const create = numbers.varint()
  const version = numbers.varint()
  const keyBytes = numbers.varint()
  const length = numbers.varint()
  const leaseBytes = numbers.byte()
  const keyAt = numbers.at + leaseBytes
  const lease = leaseBytes === 0 ? '0' : latin1Decode(bytes, numbers.at, keyAt)
  return { create, version, keyBytes, length, lease, keyAt }
}

/** Returns the subspan [begin, end), clamped to the end of the span. */
function within({ bytes, from, to }: Span, begin: number, end: number): Span {
  return { bytes, from: from + begin, to: Math.min(to, from + end) }
}

/** Rewraps a span as a plain Uint8Array, whose `subarray` is much faster than a Buffer's. */
function plain({ bytes, from, to }: Span): Span {
  return { bytes: new Uint8Array(bytes.buffer, bytes.byteOffset, to), from, to }
}

function sumsAt({ leaf, slot }: Cursor): HashSums {
  const at = leaf.valueAt(slot)
  const { view } = leaf
  return {
    addedA: view.getInt32(at),
    garbageA: view.getInt32(at + 4),
    garbageB: view.getInt32(at + 8),
  }
}
