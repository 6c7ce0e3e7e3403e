/**
 * A slotted page of a B+ tree. A four-byte slot for each cell grows from the front, in key order,
 * and the cells grow from the end, without gaps (docs/internals/wal-format.md).
 *
 * Cells are ordered by their key's bytes, then by revision, sub-revision and part.
 */
import type { Span } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'

/** Offsets in a cell's header, which starts with the key's length. The key and value follow it. */
const VALUE_LENGTH = 4
const MOD = 6
const SUB = 14
const PART = 18
export const CELL_HEAD_BYTES = 20
export const SLOT_BYTES = 4

/** The size of an inner cell's value: a child's id, and the total weight below it (tree.ts). */
export const CHILD_BYTES = 8

const PROBE_BYTES = 256

/** A search key, encoded like the beginning of a cell. */
export class SearchProbe {
  bytes: Uint8Array = new Uint8Array(PROBE_BYTES)
  view: DataView = new DataView(this.bytes.buffer)

  /** The key, as a view into this probe. */
  get key(): Span {
    return { bytes: this.bytes, from: CELL_HEAD_BYTES, to: this.length }
  }

  get length(): number {
    return CELL_HEAD_BYTES + this.view.getUint32(0)
  }

  /** Sets the key, which is latin1 if it is a string. Call `at` afterwards. */
  of(key: Span | string): this {
    const length = typeof key === 'string' ? key.length : key.to - key.from
    if (CELL_HEAD_BYTES + length > this.bytes.length) {
      this.bytes = new Uint8Array(CELL_HEAD_BYTES + length)
      this.view = new DataView(this.bytes.buffer)
    }
    const { bytes } = this
    this.view.setUint32(0, length)
    if (typeof key !== 'string') copy(bytes, CELL_HEAD_BYTES, key)
    else for (let i = 0; i < length; i++) bytes[CELL_HEAD_BYTES + i] = key.charCodeAt(i)
    return this
  }

  at(mod: number, sub = 0, part = 0): this {
    this.view.setFloat64(MOD, mod)
    this.view.setUint32(SUB, sub)
    this.view.setUint16(PART, part)
    return this
  }
}

export interface Memory {
  /** The number of the slab, or 0 for memory outside the slabs. */
  readonly number: number
  readonly bytes: Uint8Array
  readonly view: DataView
}

export function memoryOf(size: number): Memory {
  const bytes = new Uint8Array(size)
  return { number: 0, bytes, view: new DataView(bytes.buffer) }
}

const NO_MEMORY = memoryOf(0)

/** The fields of a page's metadata row. Rows are allocated in blocks of 2^PART_BITS rows. */
const SLAB = 0
const BASE = 1
const SIZE = 2
const LEVEL = 3
const COUNT = 4
const CELL_BYTES = 5
const CHANGED_IN = 6
export const ROW_FIELDS = 7
export const PART_BITS = 8

const startOf = (row: number): number => ROW_FIELDS * (row & ((1 << PART_BITS) - 1))

/** Each page has a metadata row, and the next row is for its copy during a checkpoint. */
export const rowOf = (id: number): number => 2 * id
export const copyRowOf = (id: number): number => 2 * id + 1

export function slabIn(part: Int32Array, row: number): number {
  return part[startOf(row) + SLAB] as number
}

export function newDetachedPage(size: number): Page {
  const page = new Page(0, new Int32Array(ROW_FIELDS))
  page.place(memoryOf(size), 0, size)
  return page
}

/**
 * A short-lived handle to a page's metadata row and memory. A page may have several handles. Moving
 * the page through one of them invalidates the others.
 */
export class Page {
  readonly row: number
  /** The page's memory is `bytes[base..base + size)`. */
  bytes: Uint8Array
  view: DataView
  base: number
  size: number
  readonly #part: Int32Array
  readonly #at: number

  constructor(row: number, part: Int32Array, { bytes, view }: Memory = NO_MEMORY) {
    const at = startOf(row)
    this.row = row
    this.bytes = bytes
    this.view = view
    this.base = part[at + BASE] as number
    this.size = part[at + SIZE] as number
    this.#part = part
    this.#at = at
  }

  get id(): number {
    return this.row >> 1
  }

  get slab(): number {
    return this.#part[this.#at + SLAB] as number
  }

  /** 0 for a leaf. */
  get level(): number {
    return this.#part[this.#at + LEVEL] as number
  }

  get count(): number {
    return this.#part[this.#at + COUNT] as number
  }

  get cellBytes(): number {
    return this.#part[this.#at + CELL_BYTES] as number
  }

  /** The number of checkpoints that had begun when the page was last changed. */
  get changedIn(): number {
    return this.#part[this.#at + CHANGED_IN] as number
  }

  set changedIn(checkpoints: number) {
    this.#part[this.#at + CHANGED_IN] = checkpoints
  }

  get usedBytes(): number {
    return SLOT_BYTES * this.count + this.cellBytes
  }

  get slots(): Span {
    return { bytes: this.bytes, from: this.base, to: this.base + SLOT_BYTES * this.count }
  }

  get cells(): Span {
    const to = this.base + this.size
    return { bytes: this.bytes, from: to - this.cellBytes, to }
  }

  /** Points the page at other memory, without copying its content. */
  place({ number, bytes, view }: Memory, base: number, size: number): void {
    this.bytes = bytes
    this.view = view
    this.base = base
    this.size = size
    this.#part[this.#at + SLAB] = number
    this.#part[this.#at + BASE] = base
    this.#part[this.#at + SIZE] = size
  }

  release(): void {
    this.place(NO_MEMORY, 0, 0)
  }

  empty(level: number): void {
    this.#part[this.#at + LEVEL] = level
    this.#setCells(0, 0)
  }

  /** Replaces the page's content, which must fit into its memory. */
  fill(level: number, slots: Span, cells: Span): void {
    this.empty(level)
    this.#setCells((slots.to - slots.from) / SLOT_BYTES, cells.to - cells.from)
    copy(this.bytes, this.base, slots)
    copy(this.bytes, this.base + this.size - this.cellBytes, cells)
  }

  /** Returns a cell's offset. A slot stores 2 * (distance from page end) + the cell's weight. */
  cellAt(slot: number): number {
    return this.base + this.size - (this.view.getInt32(this.base + SLOT_BYTES * slot) >> 1)
  }

  weightOf(slot: number): number {
    if (this.level > 0) return this.view.getUint32(this.valueAt(slot) + 4)
    return this.view.getInt32(this.base + SLOT_BYTES * slot) & 1
  }

  addWeight(slot: number, by: number): void {
    const at = this.level > 0 ? this.valueAt(slot) + 4 : this.base + SLOT_BYTES * slot
    this.view.setInt32(at, this.view.getInt32(at) + by)
  }

  weightBefore(slot: number): number {
    let weight = 0
    for (let i = 0; i < slot; i++) weight += this.weightOf(i)
    return weight
  }

  childOf(slot: number): number {
    return this.view.getUint32(this.valueAt(slot))
  }

  /** Returns the key in latin1. */
  keyOf(slot: number): string {
    return latin1Decode(this.bytes, this.cellAt(slot) + CELL_HEAD_BYTES, this.valueAt(slot))
  }

  modOf(slot: number): number {
    return this.view.getFloat64(this.cellAt(slot) + MOD)
  }

  subOf(slot: number): number {
    return this.view.getUint32(this.cellAt(slot) + SUB)
  }

  partOf(slot: number): number {
    return this.view.getUint16(this.cellAt(slot) + PART)
  }

  /** Returns a cell's header and key, in the same form as a probe. */
  headOf(slot: number): Span {
    return { bytes: this.bytes, from: this.cellAt(slot), to: this.valueAt(slot) }
  }

  valueAt(slot: number): number {
    const at = this.cellAt(slot)
    return at + CELL_HEAD_BYTES + this.view.getUint32(at)
  }

  endOf(slot: number): number {
    return this.valueAt(slot) + this.view.getUint16(this.cellAt(slot) + VALUE_LENGTH)
  }

  hasKey(slot: number, probe: SearchProbe): boolean {
    const at = this.cellAt(slot)
    const length = this.view.getInt32(at)
    return length === probe.view.getInt32(0) && sharedBytes(this.view, at, probe.view, 0) === length
  }

  /** Returns a negative number if the cell is before the probe, and 0 if it is the same. */
  compare(slot: number, probe: SearchProbe): number {
    const at = this.cellAt(slot)
    const shared = sharedBytes(this.view, at, probe.view, 0)
    return order(this.view, at, probe.view, shared)
  }

  /** Returns the first slot at or after the probe, or in an inner page the child to descend to. */
  search(probe: SearchProbe): number {
    const inner = this.level > 0 ? 1 : 0
    let low = inner
    let high = this.count
    const { view } = this
    // Keys have long common prefixes, so skip the bytes that both bounds share with the probe.
    let sharedBelow = 0
    let sharedAbove = 0
    while (low < high) {
      const middle = (low + high) >> 1
      const at = this.cellAt(middle)
      const shared = sharedBytes(view, at, probe.view, Math.min(sharedBelow, sharedAbove))
      if (order(view, at, probe.view, shared) < inner) {
        low = middle + 1
        sharedBelow = shared
      } else {
        high = middle
        sharedAbove = shared
      }
    }
    return low - inner
  }

  /** Inserts a cell of weight 0, which must fit. Returns the offset at which to write its value. */
  insert(slot: number, head: Span, valueBytes: number): number {
    const at = this.#open(slot, head.to - head.from + valueBytes, 0)
    copy(this.bytes, at, head)
    this.view.setUint16(at + VALUE_LENGTH, valueBytes)
    return at + head.to - head.from
  }

  /** Adds cells of another page at the end. They must fit. */
  append(other: Page, from: number, to: number): void {
    for (let slot = from; slot < to; slot++) {
      const cell = { bytes: other.bytes, from: other.cellAt(slot), to: other.endOf(slot) }
      const weight = this.level > 0 ? 0 : other.weightOf(slot)
      copy(this.bytes, this.#open(this.count, cell.to - cell.from, weight), cell)
    }
  }

  remove(slot: number): void {
    const { bytes, view, base } = this
    const at = this.cellAt(slot)
    const length = this.endOf(slot) - at
    const first = base + this.size - this.cellBytes
    const removed = view.getInt32(base + SLOT_BYTES * slot)
    const slotsEnd = base + SLOT_BYTES * (this.count - 1)
    bytes.copyWithin(first + length, first, at)
    bytes.copyWithin(
      base + SLOT_BYTES * slot,
      base + SLOT_BYTES * (slot + 1),
      slotsEnd + SLOT_BYTES,
    )
    this.#setCells(this.count - 1, this.cellBytes - length)
    for (let i = base; i < slotsEnd; i += SLOT_BYTES) {
      const other = view.getInt32(i)
      if (other > removed) view.setInt32(i, other - 2 * length)
    }
  }

  #open(slot: number, length: number, weight: number): number {
    const { base, count } = this
    const at = base + SLOT_BYTES * slot
    if (slot < count) this.bytes.copyWithin(at + SLOT_BYTES, at, base + SLOT_BYTES * count)
    const cellBytes = this.cellBytes + length
    this.#setCells(count + 1, cellBytes)
    this.view.setInt32(at, 2 * cellBytes + weight)
    return base + this.size - cellBytes
  }

  #setCells(count: number, bytes: number): void {
    this.#part[this.#at + COUNT] = count
    this.#part[this.#at + CELL_BYTES] = bytes
  }
}

/** Returns the length of the common key prefix of a cell and a probe, at least `known`. */
function sharedBytes(view: DataView, at: number, probe: DataView, known: number): number {
  const end = CELL_HEAD_BYTES + Math.min(view.getInt32(at), probe.getInt32(0))
  let i = CELL_HEAD_BYTES + known
  for (; i + 4 <= end; i += 4) {
    const difference = view.getInt32(at + i) ^ probe.getInt32(i)
    if (difference !== 0) return i - CELL_HEAD_BYTES + (Math.clz32(difference) >> 3)
  }
  while (i < end && view.getUint8(at + i) === probe.getUint8(i)) i++
  return i - CELL_HEAD_BYTES
}

function order(view: DataView, at: number, probe: DataView, shared: number): number {
  const length = view.getInt32(at)
  const probeLength = probe.getInt32(0)
  const next = CELL_HEAD_BYTES + shared
  if (shared < length && shared < probeLength)
    return view.getUint8(at + next) - probe.getUint8(next)
  if (length !== probeLength) return length - probeLength
  const mod = view.getFloat64(at + MOD)
  const probeMod = probe.getFloat64(MOD)
  if (mod !== probeMod) return mod < probeMod ? -1 : 1
  const sub = view.getUint32(at + SUB)
  const probeSub = probe.getUint32(SUB)
  if (sub !== probeSub) return sub < probeSub ? -1 : 1
  return view.getUint16(at + PART) - probe.getUint16(PART)
}

/** Shorter spans are copied byte by byte, which is faster than making a view of them. */
const VIEW_BYTES_MIN = 56

export function copy(out: Uint8Array, at: number, { bytes, from, to }: Span): void {
  if (to - from >= VIEW_BYTES_MIN) out.set(bytes.subarray(from, to), at)
  else for (let i = from; i < to; i++) out[at + i - from] = bytes[i] as number
}
