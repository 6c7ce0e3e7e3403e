/**
 * Writes a bbolt file as a stream. The meta pages come first and need the root's page number, so
 * each bucket is measured before it is written. Only a number and a key per page stay in memory.
 */
import { assert, present } from '../../base/assert.js'
import { setUint64 } from '../../base/bytes.js'
import { latin1Encode } from '../../base/latin1.js'
import {
  BUCKET_FLAG,
  BUCKET_HEAD_BYTES,
  ELEMENT_BYTES,
  PAGE_BYTES,
  PAGE_FLAGS,
  PAGE_HEAD_BYTES,
  writeMeta,
  writePageHead,
} from './bolt-format.js'

/** The entries of one bucket. `items` must return the same entries each time. */
export interface BucketContent<T> {
  readonly name: string
  readonly keyBytesMax: number
  /** Iterates over the entries in byte order of their keys. */
  items(): Iterator<T>
  keyBytes(item: T): number
  valueBytes(item: T): number
  writeKey(item: T, out: Uint8Array, at: number): void
  writeValue(item: T, out: Uint8Array, at: number): void
}

/** Maximum size of one chunk of the output stream. */
export const OUTPUT_CHUNK_BYTES: number = 32 * 1_024
/** The number of items that one step of `measure` handles. */
const MEASURED_AT_ONCE = 1_024
const META_PAGES = 2
const FREELIST = 2

/** A bucket that is written into a file: first measured, then written. */
export interface Bucket {
  readonly name: string
  /** The number of pages in the whole bucket. Valid after `measure`. */
  readonly pages: number
  /** The number of pages of the bucket's root, which comes last. */
  readonly top: number
  measure(): Generator<null, void>
  /** `from`: the page of the file at which the bucket begins. */
  write(from: number): Generator<Uint8Array, void>
}

/**
 * Yields null after each step of measuring the buckets, then the file's length, then its content in
 * chunks.
 */
export function* writeBolt(
  buckets: readonly Bucket[],
): Generator<Uint8Array | number | null, undefined> {
  const sorted = [...buckets].sort((a, b) => (a.name < b.name ? -1 : 1))
  for (const bucket of sorted) yield* bucket.measure()
  let root = FREELIST + 1
  const roots: Root[] = []
  for (const { name, pages, top } of sorted) {
    root += pages
    roots.push({ name, page: root - top })
  }
  const end = root + 1
  yield end * PAGE_BYTES
  const meta = { pageBytes: PAGE_BYTES, root, freelist: FREELIST, end }
  for (let id = 0; id < META_PAGES; id++) yield writeMeta(id, { ...meta, transaction: 2 - id })
  yield freelist()
  let from = FREELIST + 1
  for (const bucket of sorted) {
    yield* bucket.write(from)
    from += bucket.pages
  }
  yield rootPage(root, roots)
}

interface Root {
  readonly name: string
  readonly page: number
}

/** A page and the first key in it. */
interface Child {
  readonly key: Uint8Array
  readonly page: number
}

/**
 * Lays out a bucket as a B+ tree. Each leaf gets as many items as fit, and an item that is longer
 * than a page gets its own leaf.
 */
export class BucketWriter<T> implements Bucket {
  readonly #content: BucketContent<T>
  /** Number of items in each leaf. */
  readonly #leaves: number[] = []
  /** The page count of each level above the leaves. Empty if there is only one leaf. */
  readonly #levels: number[] = []
  pages = 0
  top = 0

  constructor(content: BucketContent<T>) {
    this.#content = content
  }

  get name(): string {
    return this.#content.name
  }

  *measure(): Generator<null, void> {
    let count = 0
    let size = PAGE_HEAD_BYTES
    let looked = 0
    const endLeaf = (): void => {
      this.#leaves.push(count)
      this.top = Math.ceil(size / PAGE_BYTES)
      this.pages += this.top
      count = 0
      size = PAGE_HEAD_BYTES
    }
    const items = this.#content.items()
    for (let next = items.next(); next.done !== true; next = items.next()) {
      const bytes = this.#bytesOf(next.value)
      if (count > 0 && size + bytes > PAGE_BYTES) endLeaf()
      count++
      size += bytes
      if (++looked % MEASURED_AT_ONCE === 0) yield null
    }
    endLeaf()
    const element = ELEMENT_BYTES + this.#content.keyBytesMax
    const fanOut = Math.floor((PAGE_BYTES - PAGE_HEAD_BYTES) / element)
    assert(fanOut > 1, 'the keys of a bucket are too long')
    for (let below = this.#leaves.length; below > 1;) {
      below = Math.ceil(below / fanOut)
      this.#levels.push(below)
      this.pages += below
      this.top = 1
    }
  }

  *write(from: number): Generator<Uint8Array, void> {
    const items = this.#content.items()
    let children: Child[] = []
    let id = from
    let blob = new Blob()
    for (const count of this.#leaves) {
      const own = Array.from({ length: count }, (): T => items.next().value)
      const size = own.reduce((sum, item) => sum + this.#bytesOf(item), PAGE_HEAD_BYTES)
      const pages = Math.ceil(size / PAGE_BYTES)
      if (!blob.has(pages)) {
        yield* blob.pieces()
        blob = new Blob(pages)
      }
      const key = this.#writeLeaf(blob.take(pages), id, own)
      if (this.#levels.length > 0) children.push({ key, page: id })
      id += pages
    }
    yield* blob.pieces()
    for (const pages of this.#levels) {
      const parents: Child[] = []
      // Distribute the children evenly, because bbolt expects no branch with a single child.
      for (let i = 0; i < pages; i++) {
        const first = Math.floor((i * children.length) / pages)
        const own = children.slice(first, Math.floor(((i + 1) * children.length) / pages))
        parents.push({ key: present(own[0]).key, page: id })
        yield writeBranch(id++, own)
      }
      children = parents
    }
    assert(id === from + this.pages, 'a bucket has changed since it was measured')
  }

  #bytesOf(item: T): number {
    return ELEMENT_BYTES + this.#content.keyBytes(item) + this.#content.valueBytes(item)
  }

  /** Writes one leaf page, and returns its first key. */
  #writeLeaf(out: Uint8Array, id: number, items: readonly T[]): Uint8Array {
    const content = this.#content
    const count = items.length
    const overflow = out.length / PAGE_BYTES - 1
    const view = writePageHead(out, { id, flags: PAGE_FLAGS.LEAF, count, overflow })
    const first = PAGE_HEAD_BYTES + ELEMENT_BYTES * count
    let firstKeyEnd = first
    let at = first
    for (const [i, item] of items.entries()) {
      const element = PAGE_HEAD_BYTES + ELEMENT_BYTES * i
      const keyBytes = content.keyBytes(item)
      const valueBytes = content.valueBytes(item)
      // The offset counts from the element itself.
      view.setUint32(element + 4, at - element, true)
      view.setUint32(element + 8, keyBytes, true)
      view.setUint32(element + 12, valueBytes, true)
      content.writeKey(item, out, at)
      content.writeValue(item, out, at + keyBytes)
      if (i === 0) firstKeyEnd = at + keyBytes
      at += keyBytes + valueBytes
    }
    return out.slice(first, firstKeyEnd)
  }
}

/** A buffer of consecutive pages that are yielded together. */
class Blob {
  readonly #bytes: Uint8Array
  #used = 0

  constructor(pages = 1) {
    this.#bytes = new Uint8Array(Math.max(OUTPUT_CHUNK_BYTES, pages * PAGE_BYTES))
  }

  has(pages: number): boolean {
    return this.#used + pages * PAGE_BYTES <= this.#bytes.length
  }

  take(pages: number): Uint8Array {
    const from = this.#used
    this.#used += pages * PAGE_BYTES
    return this.#bytes.subarray(from, this.#used)
  }

  *pieces(): Generator<Uint8Array, undefined> {
    for (let at = 0; at < this.#used; at += OUTPUT_CHUNK_BYTES)
      yield this.#bytes.subarray(at, Math.min(at + OUTPUT_CHUNK_BYTES, this.#used))
  }
}

function writeBranch(id: number, children: readonly Child[]): Uint8Array {
  const out = new Uint8Array(PAGE_BYTES)
  const count = children.length
  const view = writePageHead(out, { id, flags: PAGE_FLAGS.BRANCH, count, overflow: 0 })
  let at = PAGE_HEAD_BYTES + ELEMENT_BYTES * count
  for (const [i, { key, page }] of children.entries()) {
    const element = PAGE_HEAD_BYTES + ELEMENT_BYTES * i
    view.setUint32(element, at - element, true)
    view.setUint32(element + 4, key.length, true)
    setUint64(view, element + 8, page)
    out.set(key, at)
    at += key.length
  }
  return out
}

/** Returns the list of free pages, which is empty. */
function freelist(): Uint8Array {
  const out = new Uint8Array(PAGE_BYTES)
  writePageHead(out, { id: FREELIST, flags: PAGE_FLAGS.FREELIST, count: 0, overflow: 0 })
  return out
}

/** Returns the page with the buckets' names and roots. */
function rootPage(id: number, roots: readonly Root[]): Uint8Array {
  const out = new Uint8Array(PAGE_BYTES)
  const count = roots.length
  const view = writePageHead(out, { id, flags: PAGE_FLAGS.LEAF, count, overflow: 0 })
  let at = PAGE_HEAD_BYTES + ELEMENT_BYTES * count
  for (const [i, { name, page }] of roots.entries()) {
    const element = PAGE_HEAD_BYTES + ELEMENT_BYTES * i
    view.setUint32(element, BUCKET_FLAG, true)
    view.setUint32(element + 4, at - element, true)
    view.setUint32(element + 8, name.length, true)
    view.setUint32(element + 12, BUCKET_HEAD_BYTES, true)
    out.set(latin1Encode(name), at)
    setUint64(view, at + name.length, page)
    at += name.length + BUCKET_HEAD_BYTES
  }
  return out
}
