/**
 * Finds the newest version of each key in the readable pages of a checkpoint. Every version is in
 * two trees. The revision tree has its value. The key tree has no values, but shows which values
 * are lost.
 */
import { concat } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import type { Reader } from '../../base/varint.js'
import { readChangeHeader } from '../kv/change-log.js'
import { ABOVE_ALL_KEYS, type Interval, union } from '../kv/intervals.js'
import { entryOf } from '../kv/key-index.js'
import {
  type Position,
  TOMBSTONE,
  type Version,
  type VersionMetadata,
  versionOf,
} from '../kv/version.js'
import { isIntact, readPage } from '../pages/checkpoint.js'
import type { StoredPages, TrackedPageFile } from '../pages/files.js'
import { PageLocations } from '../pages/locations.js'
import { newDetachedPage, type Page } from '../pages/page.js'

export type PageSource = Pick<StoredPages, 'files' | 'readNow'>

type Found = Position & VersionMetadata & Pick<Version, 'key'>

export class SalvagedPages {
  unreadablePages = 0
  /** Key ranges in which keys or newer versions may be lost. Set once `versions` has finished. */
  unknown: Interval[] = []
  readonly #source: PageSource
  readonly #files: readonly TrackedPageFile[]
  readonly #locations = new PageLocations()
  readonly #keysRoot: number
  readonly #versionCount: number
  #ids = 0

  /** `head` is the checkpoint's header, as written by `PagedVersions.writeHead`. */
  constructor(source: PageSource, head: Reader) {
    this.#source = source
    this.#files = source.files.map((file, i) => ({ serial: i + 1, file, liveBytes: 0, number: i }))
    const [, keysRoot = 0, , , , versionCount = 0] = Array.from({ length: 6 }, () => head.varint())
    this.#keysRoot = keysRoot
    this.#versionCount = versionCount
  }

  readTable(reader: Reader): void {
    while (reader.left > 0) this.#locations.read(reader, this.#ids++, this.#files)
  }

  /** Yields the existing keys. Those whose value cannot be read have `lostValue`. */
  *versions(lostValue: Uint8Array): Generator<Version> {
    const newest = new Map<string, Found>()
    const note = (found: Found): void => {
      const known = newest.get(found.key)
      if (known === undefined || order(known, found) < 0) newest.set(found.key, found)
    }
    const { leaves, positions } = this.#survey(note)
    for (const { found } of this.#changes(leaves)) {
      note(found)
      positions.add(found)
    }
    if (positions.size < this.#versionCount)
      this.unknown = union([...this.#holes(this.#keysRoot, '', ABOVE_ALL_KEYS)])
    for (const { found, value } of this.#changes(leaves)) {
      const known = newest.get(found.key)
      if (known === undefined || order(known, found) !== 0 || value === null) continue
      newest.delete(found.key)
      if (found.version !== TOMBSTONE.version) yield versionOf(found, value)
    }
    for (const found of newest.values())
      if (found.version !== TOMBSTONE.version) yield versionOf(found, lostValue)
  }

  /**
   * Passes each version in the key tree to `note`, and returns the leaves of the revision tree in
   * order. A leaf's cells show which tree it belongs to, so no inner page is needed.
   */
  #survey(note: (found: Found) => void): { leaves: number[]; positions: Positions } {
    const leaves: (Position & { readonly part: number; readonly id: number })[] = []
    const positions = new Positions()
    for (const id of this.#locations.idsRead()) {
      const page = this.#read(id)
      if (page === null) this.unreadablePages++
      // Skip all but the leaves with versions. Cells of the lease tree have revision 0.
      if (page === null || page.level > 0 || page.count === 0 || page.modOf(0) === 0) continue
      if (page.keyOf(0) === '') {
        leaves.push({ id, ...positionOf(page, 0), part: page.partOf(0) })
        continue
      }
      for (let slot = 0; slot < page.count; slot++) {
        const { create, version, lease } = entryOf(page, slot) ?? TOMBSTONE
        const { mod, sub } = positionOf(page, slot)
        note({ key: page.keyOf(slot), mod, sub, create, version, lease })
        positions.add({ mod, sub })
      }
    }
    leaves.sort((a, b) => order(a, b) || a.part - b.part)
    return { leaves: leaves.map(({ id }) => id), positions }
  }

  /** Yields the changes whose key is readable. `value` is null if any part of it is unreadable. */
  *#changes(leaves: readonly number[]): Generator<{ found: Found; value: Uint8Array | null }> {
    for (const { at, parts } of this.#parts(leaves)) {
      const bytes = concat(parts)
      const { keyAt, keyBytes, length, create, version, lease } = readChangeHeader(
        bytes,
        0,
        bytes.length,
      )
      const valueAt = keyAt + keyBytes
      if (bytes.length < valueAt) continue
      const key = latin1Decode(bytes, keyAt, valueAt)
      const value = bytes.length === valueAt + length ? bytes.subarray(valueAt) : null
      yield { found: { key, mod: at.mod, sub: at.sub, create, version, lease }, value }
    }
  }

  /** Yields the parts of each change, up to the first one that is missing. */
  *#parts(leaves: readonly number[]): Generator<{ at: Position; parts: Uint8Array[] }> {
    let open: { at: Position; parts: Uint8Array[] } | null = null
    for (const id of leaves) {
      const page = this.#read(id)
      for (let slot = 0; page !== null && slot < page.count; slot++) {
        const [at, part] = [positionOf(page, slot), page.partOf(slot)]
        if (part === 0) {
          if (open !== null) yield open
          open = { at, parts: [] }
        }
        if (open !== null && order(open.at, at) === 0 && open.parts.length === part)
          open.parts.push(page.bytes.subarray(page.valueAt(slot), page.endOf(slot)))
      }
    }
    if (open !== null) yield open
  }

  /** Yields the key ranges of the unreadable pages below this page of the key tree. */
  *#holes(id: number, low: string, high: string): Generator<Interval> {
    const page = this.#read(id)
    if (page === null) return yield { low, high }
    for (let slot = 0; page.level > 0 && slot < page.count; slot++) {
      // The versions of one key may span two neighbouring pages.
      const end = slot + 1 < page.count ? `${page.keyOf(slot + 1)}\0` : high
      yield* this.#holes(page.childOf(slot), slot === 0 ? low : page.keyOf(slot), end)
    }
  }

  #read(id: number): Page | null {
    const location = this.#locations.of(id)
    if (location?.file.file == null) return null
    const bytes = this.#source.readNow(location.file.file, location.at, location.bytes)
    if (bytes === null || !isIntact(location, bytes)) return null
    const page = newDetachedPage(bytes.length)
    readPage(page, bytes)
    return page
  }
}

/** A set of (revision, sub-revision) pairs. It is sharded, as a Set holds only a few million. */
class Positions {
  size = 0
  readonly #sets = new Map<number, Set<number>>()

  add({ mod, sub }: Position): void {
    const [part, low] = [Math.floor(mod / 1_024), mod % 1_024]
    const set = this.#sets.get(part) ?? new Set()
    this.size -= set.size
    this.#sets.set(part, set.add(1_024 * sub + low))
    this.size += set.size
  }
}

function positionOf(page: Page, slot: number): Position {
  return { mod: page.modOf(slot), sub: page.subOf(slot) }
}

function order(a: Position, b: Position): number {
  return a.mod - b.mod || a.sub - b.sub
}
