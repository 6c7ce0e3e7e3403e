/**
 * A counted B+ tree. Each leaf cell has a weight of 0 or 1, and an inner page stores the total
 * weight below each child. So the cells between two keys are counted without visiting them.
 *
 * Invariants:
 * 1. The key of a cell in an inner page is at most that of every cell below it, and greater than
 *    those below the cell before. So two neighbours are joined by appending one to the other.
 * 2. A page is only removed by joining it to its left neighbour, which preserves invariant 1.
 * 3. Except for the root, a leaf has at least one cell, and an inner page at least two.
 */
import { assert, present } from '../../base/assert.js'
import type { Span } from '../../base/bytes.js'
import { CHILD_BYTES, newDetachedPage, type Page, SearchProbe, SLOT_BYTES } from './page.js'
import type { Pages } from './pages.js'

/** Sibling pages are merged if together they fill at most this fraction of a page. */
const JOINED_SHARE_MAX = 0.9

/** The leaf of a cursor that has not been used. */
const NOWHERE = newDetachedPage(0)

export interface Tree {
  readonly pages: Pages
  root: number
  /** The total weight of all cells. */
  weight: number
  /** The bytes of all leaf cells, including their slots. */
  bytes: number
  /** How full a leaf is left when cells are added at the end of the tree. */
  readonly fill: number
}

export function newTree(pages: Pages, fill: number): Tree {
  return { pages, root: pages.add(0).id, weight: 0, bytes: 0, fill }
}

/** A position in a tree. It is valid until another cursor writes, or `Pages.shrink` moves pages. */
export class Cursor {
  /** The current leaf and slot. After `seek`, the slot may be one past the leaf's last cell. */
  leaf: Page = NOWHERE
  slot = 0
  readonly #tree: Tree
  /** The inner pages from the root to the leaf, and the child taken in each. */
  readonly #path: Page[] = []
  readonly #slots: number[] = []
  #depth = 0
  /** The value of `pages.shrinks` at the last `seekEnd`, or -1 if the cursor has left that leaf. */
  #atEndAfter = -1

  constructor(tree: Tree) {
    this.#tree = tree
  }

  /** Moves to the probe's cell, or to where it would be inserted. */
  seek(probe: SearchProbe): this {
    let page = this.#root()
    while (page.level > 0) page = this.#descend(page, page.search(probe))
    this.leaf = page
    this.slot = page.search(probe)
    return this
  }

  /** Like `seek`, but faster if the probe sorts last. Only for the tree's sole writer. */
  seekFromEnd(probe: SearchProbe): this {
    const { leaf } = this.#atEndAfter === this.#tree.pages.shrinks ? this : this.seekEnd()
    this.slot = leaf.count
    return this.slot > 0 && leaf.compare(this.slot - 1, probe) < 0 ? this : this.seek(probe)
  }

  seekEnd(): this {
    let page = this.#root()
    while (page.level > 0) page = this.#descend(page, page.count - 1)
    this.leaf = page
    this.slot = page.count
    this.#atEndAfter = this.#tree.pages.shrinks
    return this
  }

  /** Moves to the weighted cell with this rank, or past the last cell. */
  seekRank(rank: number): this {
    if (rank >= this.#tree.weight) return this.seekEnd()
    let left = rank
    for (let page = this.#root(); ;) {
      let slot = 0
      for (; left >= page.weightOf(slot); slot++) left -= page.weightOf(slot)
      if (page.level === 0) {
        this.leaf = page
        this.slot = slot
        return this
      }
      page = this.#descend(page, slot)
    }
  }

  /** The total weight of the cells before this position. */
  get rank(): number {
    let rank = this.leaf.weightBefore(this.slot)
    for (let i = 0; i < this.#depth; i++) rank += this.#pageAt(i).weightBefore(this.#slotAt(i))
    return rank
  }

  /** Moves to the first cell at or after this position. Returns false if there is none. */
  here(): boolean {
    while (this.slot >= this.leaf.count) {
      if (!this.#toNeighbour(1)) return false
      this.slot = 0
    }
    return true
  }

  next(): boolean {
    this.slot++
    return this.here()
  }

  previous(): boolean {
    while (this.slot === 0) {
      if (!this.#toNeighbour(-1)) return false
      this.slot = this.leaf.count
    }
    this.slot--
    return true
  }

  /** True if the cursor is at the probe's cell. Call it right after `seek`. */
  isAt(probe: SearchProbe): boolean {
    return this.slot < this.leaf.count && this.leaf.compare(this.slot, probe) === 0
  }

  /** Changes the cell's weight by 1 or -1. */
  addWeight(by: number): void {
    const tree = this.#tree
    tree.pages.change(this.leaf).addWeight(this.slot, by)
    for (let i = 0; i < this.#depth; i++)
      tree.pages.change(this.#pageAt(i)).addWeight(this.#slotAt(i), by)
    tree.weight += by
  }

  /** Returns the offset of the cell's value in the leaf, where it may be changed. */
  changeValue(): number {
    return this.#tree.pages.change(this.leaf).valueAt(this.slot)
  }

  /**
   * Inserts a cell of weight 0 at the position that `seek` found, and stays on it. Returns the
   * offset of its value in the leaf.
   */
  insert(probe: SearchProbe, valueBytes: number): number {
    const { pages } = this.#tree
    const head = { bytes: probe.bytes, from: 0, to: probe.length }
    const bytes = SLOT_BYTES + head.to + valueBytes
    while (this.#isFull(this.leaf, bytes)) {
      const isAtEnd = this.#atEndAfter >= 0 && this.slot === this.leaf.count
      this.#split(this.#depth, head)
      if (isAtEnd) this.seekEnd()
      else this.seek(probe)
    }
    pages.resize(pages.change(this.leaf), this.leaf.usedBytes + bytes)
    this.#tree.bytes += bytes
    return this.leaf.insert(this.slot, head, valueBytes)
  }

  /** Removes `count` cells of the leaf, from this one backwards. Seek again afterwards. */
  remove(count = 1): void {
    const tree = this.#tree
    const { pages } = tree
    for (let left = count; left > 0; left--, this.slot--) {
      if (this.leaf.weightOf(this.slot) === 1) this.addWeight(-1)
      tree.bytes -= SLOT_BYTES + this.leaf.endOf(this.slot) - this.leaf.cellAt(this.slot)
      this.#removeFrom(this.leaf, this.slot)
    }
    for (let depth = this.#depth; depth > 0; depth--) {
      const page = this.#pageAt(depth)
      if (2 * page.usedBytes > pages.limits.pageBytes && !hasTooFew(page)) break
      const parent = this.#pageAt(depth - 1)
      const slot = this.#slotAt(depth - 1)
      if (!this.#join(parent, slot - 1) && !this.#join(parent, slot)) break
    }
    for (let root = this.#root(); root.level > 0 && root.count === 1; root = this.#root()) {
      tree.root = root.childOf(0)
      pages.free(root)
    }
  }

  /**
   * Packs the two leaves before the cursor's leaf, by moving cells from the second into the first.
   * Inserting cells in order throughout a tree would otherwise leave its pages half empty. Seek
   * again afterwards.
   */
  packBehind(): void {
    const slot = this.#depth === 0 ? 0 : this.#slotAt(this.#depth - 1) - 1
    if (slot < 1) return
    const parent = this.#pageAt(this.#depth - 1)
    const { pages } = this.#tree
    const left = pages.get(parent.childOf(slot - 1))
    const right = pages.get(parent.childOf(slot))
    let count = 0
    for (let bytes = left.usedBytes; count < right.count; count++) {
      bytes += SLOT_BYTES + right.endOf(count) - right.cellAt(count)
      if (bytes > pages.limits.pageBytes) break
    }
    if (count === 0) return
    if (count === right.count) return void this.#join(parent, slot - 1, 1)
    const longer = lengthOf(right.headOf(count)) - lengthOf(parent.headOf(slot))
    if (parent.usedBytes + longer > parent.size) return
    const old = pages.copyOf(pages.change(right))
    pages.change(left).append(old, 0, count)
    right.empty(0)
    right.append(old, count, old.count)
    pages.resize(right, right.usedBytes)
    pages.change(parent).addWeight(slot - 1, old.weightBefore(count))
    parent.remove(slot)
    this.#link(parent, slot, right.headOf(0), right)
  }

  /** Drops the cursor's page references, which would keep their slabs from being freed. */
  reset(): void {
    this.leaf = NOWHERE
    this.#path.length = 0
    this.#atEndAfter = -1
  }

  #root(): Page {
    this.#depth = 0
    this.#atEndAfter = -1
    return this.#tree.pages.get(this.#tree.root)
  }

  #descend(page: Page, slot: number): Page {
    this.#path[this.#depth] = page
    this.#slots[this.#depth++] = slot
    return this.#tree.pages.get(page.childOf(slot))
  }

  #pageAt(depth: number): Page {
    return depth === this.#depth ? this.leaf : present(this.#path[depth])
  }

  #slotAt(depth: number): number {
    return depth === this.#depth ? this.slot : present(this.#slots[depth])
  }

  /** Returns the deepest level at which the path has a sibling on this side, or -1. */
  #turnTo(side: 1 | -1): number {
    let depth = this.#depth - 1
    while (depth >= 0 && this.#slotAt(depth) === (side < 0 ? 0 : this.#pageAt(depth).count - 1))
      depth--
    return depth
  }

  #toNeighbour(side: 1 | -1): boolean {
    const depth = this.#turnTo(side)
    if (depth < 0) return false
    const parent = this.#pageAt(depth)
    const slot = this.#slotAt(depth) + side
    this.#depth = depth
    this.#atEndAfter = -1
    let page = this.#descend(parent, slot)
    while (page.level > 0) page = this.#descend(page, side > 0 ? 0 : page.count - 1)
    this.leaf = page
    return true
  }

  /** Whether the page must split. A page with too few cells (very long keys) grows instead. */
  #isFull({ usedBytes, count, level }: Page, bytes: number): boolean {
    if (usedBytes + bytes <= this.#tree.pages.limits.pageBytes) return false
    return count >= 2 * cellsMin(level)
  }

  /**
   * Splits the page at this depth. If its parent is full, splits the parent instead, and at the
   * root adds a new root. `inserted` is the header and key of the cell that needs the space.
   */
  #split(depth: number, inserted: Span): void {
    const tree = this.#tree
    const { pages } = tree
    const page = this.#pageAt(depth)
    if (depth === 0) {
      const root = pages.add(page.level + 1)
      const lowest = new SearchProbe()
      this.#link(root, 0, { bytes: lowest.bytes, from: 0, to: lowest.length }, page)
      tree.root = root.id
      return
    }
    const stay = this.#cellsThatStay(page)
    const head = stay < page.count ? page.headOf(stay) : inserted
    const parent = this.#pageAt(depth - 1)
    if (this.#isFull(parent, SLOT_BYTES + head.to - head.from + CHILD_BYTES))
      return this.#split(depth - 1, inserted)
    const right = pages.add(page.level)
    if (stay < page.count) this.#move(page, stay, right)
    const slot = this.#slotAt(depth - 1)
    pages.change(parent).addWeight(slot, -right.weightBefore(right.count))
    this.#link(parent, slot + 1, right.count > 0 ? right.headOf(0) : inserted, right)
  }

  /** A split keeps half of the bytes, or `fill` of them when appending at the tree's end. */
  #cellsThatStay(page: Page): number {
    const isAtEnd = this.slot === this.leaf.count && this.#turnTo(1) < 0
    const share = isAtEnd ? this.#tree.fill : 0.5
    if (share === 1 && page.level === 0) return page.count
    let stay = 0
    for (let bytes = 0; bytes < share * page.cellBytes; stay++)
      bytes += page.endOf(stay) - page.cellAt(stay)
    const least = cellsMin(page.level)
    return Math.max(least, Math.min(page.count - least, stay))
  }

  /** Moves the cells from a slot on into an empty page. */
  #move(page: Page, from: number, right: Page): void {
    const { pages } = this.#tree
    const old = pages.copyOf(pages.change(page))
    page.empty(page.level)
    page.append(old, 0, from)
    pages.resize(page, page.usedBytes)
    pages.resize(right, old.usedBytes - page.usedBytes)
    right.append(old, from, old.count)
  }

  #link(parent: Page, slot: number, head: Span, child: Page): void {
    const bytes = SLOT_BYTES + head.to - head.from + CHILD_BYTES
    this.#tree.pages.resize(parent, parent.usedBytes + bytes)
    const at = parent.insert(slot, head, CHILD_BYTES)
    parent.view.setUint32(at, child.id)
    parent.view.setUint32(at + 4, child.weightBefore(child.count))
  }

  /** Merges the children at `slot` and `slot + 1` if they are small enough. */
  #join(parent: Page, slot: number, shareMax = JOINED_SHARE_MAX): boolean {
    if (slot < 0 || slot + 1 >= parent.count) return false
    const { pages } = this.#tree
    const left = pages.get(parent.childOf(slot))
    const right = pages.get(parent.childOf(slot + 1))
    const bytes = left.usedBytes + right.usedBytes
    const isNeeded = hasTooFew(left) || hasTooFew(right)
    if (!isNeeded && bytes > shareMax * pages.limits.pageBytes) return false
    assert(left.level === right.level, 'neighbours of different levels')
    pages.resize(pages.change(left), bytes)
    if (left.count === 0) left.fill(right.level, right.slots, right.cells)
    else left.append(right, 0, right.count)
    pages.free(right)
    pages.change(parent).addWeight(slot, parent.weightOf(slot + 1))
    this.#removeFrom(parent, slot + 1)
    return true
  }

  #removeFrom(page: Page, slot: number): void {
    const { pages } = this.#tree
    pages.change(page).remove(slot)
    pages.resize(page, page.usedBytes)
  }
}

function lengthOf({ from, to }: Span): number {
  return to - from
}

function cellsMin(level: number): number {
  return level === 0 ? 1 : 2
}

function hasTooFew({ count, level }: Page): boolean {
  return count < cellsMin(level)
}
