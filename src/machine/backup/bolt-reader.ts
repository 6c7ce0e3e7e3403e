/**
 * Reads bbolt files as etcd writes them, with any page size, free pages, and small buckets inside
 * their parent's page. All offsets, counts and orders are checked, so that a damaged file is
 * rejected and cannot cause an endless loop.
 */
import { compareBytes, EMPTY, getUint64 } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import {
  BUCKET_FLAG,
  BUCKET_HEAD_BYTES,
  ELEMENT_BYTES,
  type Meta,
  PAGE_FLAGS,
  PAGE_HEAD_BYTES,
  readMeta,
  readPageHead,
} from './bolt-format.js'

export class BackupError extends Error {
  override readonly name = 'BackupError'
}

export interface BackupFile {
  readonly bytes: number
  /** Returns fewer bytes only at the end of the file. The next call may reuse their memory. */
  read(at: number, length: number): Uint8Array
}

/** The range of OS page sizes on the platforms that etcd supports. */
const PAGE_BYTES_MIN = 1_024
const PAGE_BYTES_MAX = 64 * 1_024
/** Maximum size of a page with its overflow pages. It far exceeds etcd's largest request. */
const RUN_BYTES_MAX = 256 * 1_024 * 1_024

const { BRANCH, LEAF } = PAGE_FLAGS

export interface BoltEntry {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

interface Element extends BoltEntry {
  readonly isBucket: boolean
}

export class BoltReader {
  readonly #file: BackupFile
  readonly #meta: Meta
  readonly #buckets = new Map<string, Uint8Array>()

  /** Throws BackupError if the file is not a bbolt file, or is incomplete. */
  constructor(file: BackupFile) {
    this.#file = file
    this.#meta = newestMeta(file)
    const { pageBytes, end, root } = this.#meta
    demand(
      end * pageBytes <= file.bytes,
      `it is truncated: it has ${file.bytes} bytes of ${end * pageBytes}`,
    )
    for (const leaf of this.#leaves(root))
      for (const { key, value, isBucket } of leaf) {
        demand(isBucket && value.length >= BUCKET_HEAD_BYTES, 'a key outside of all buckets')
        this.#buckets.set(latin1Decode(key), new Uint8Array(value))
      }
  }

  /** Length of all pages, free ones included. */
  get bytes(): number {
    return this.#meta.end * this.#meta.pageBytes
  }

  /** Names of the buckets, in order. */
  get names(): readonly string[] {
    return [...this.#buckets.keys()]
  }

  /** Yields the entries in the order of their keys, or nothing if there is no such bucket. */
  *entries(name: string): Generator<BoltEntry> {
    const bucket = this.#buckets.get(name)
    if (bucket === undefined) return
    const root = getUint64(viewOf(bucket), 0)
    // A root of 0 means an inline bucket, whose only page follows its header.
    const leaves =
      root === 0 ? [elementsOf(bucket.subarray(BUCKET_HEAD_BYTES), 0)] : this.#leaves(root)
    let before: Uint8Array = EMPTY
    for (const leaf of leaves)
      for (const element of leaf) {
        const { key, isBucket } = element
        if (isBucket) throw new BackupError(`a bucket within the bucket ${name}`)
        if (compareBytes(before, key) >= 0)
          throw new BackupError(`keys of the bucket ${name} are out of order`)
        before = key
        yield element
      }
  }

  /** Yields the elements of each leaf of a tree. */
  *#leaves(root: number): Generator<readonly Element[]> {
    const pages = [root]
    let left = this.#meta.end
    for (let page = pages.pop(); page !== undefined; page = pages.pop()) {
      demand(left-- > 0, 'its pages form a cycle')
      const bytes = this.#page(page)
      if ((readPageHead(bytes).flags & LEAF) !== 0) yield elementsOf(bytes, page)
      else pages.push(...childrenOf(bytes, page).reverse())
    }
  }

  /** Returns a copy of the page with its overflow. */
  #page(id: number): Uint8Array {
    const { pageBytes, end } = this.#meta
    demand(id > 1 && id < end, `there is no page ${id}`)
    const first = this.#read(id * pageBytes, pageBytes)
    const head = readPageHead(first)
    demand(head.id === id, `page ${id} has another number`)
    const length = (head.overflow + 1) * pageBytes
    demand(id + head.overflow < end && length <= RUN_BYTES_MAX, `page ${id} is too long`)
    const bytes = head.overflow === 0 ? first : this.#read(id * pageBytes, length)
    demand((head.flags & (BRANCH | LEAF)) !== 0, `page ${id} holds no keys`)
    return new Uint8Array(bytes)
  }

  #read(at: number, length: number): Uint8Array {
    const bytes = this.#file.read(at, length)
    demand(bytes.length === length, `it ends at byte ${at + bytes.length}`)
    return bytes
  }
}

/** Returns the newer one of the intact meta pages. */
function newestMeta(file: BackupFile): Meta {
  demand(file.bytes > 0, 'it is empty')
  const first = readMeta(file.read(0, PAGE_BYTES_MIN))
  const metas = typeof first === 'string' ? [] : [first]
  // If the first meta page is corrupted, the page size is unknown, so try every size.
  const sizes: number[] = []
  for (let size = PAGE_BYTES_MIN; size <= PAGE_BYTES_MAX; size *= 2) sizes.push(size)
  for (const size of typeof first === 'string' ? sizes : [first.pageBytes]) {
    const second = readMeta(file.read(size, PAGE_BYTES_MIN))
    if (typeof second !== 'string' && second.pageBytes === size) metas.push(second)
  }
  const [newest] = metas.sort((a, b) => b.transaction - a.transaction)
  if (newest === undefined) throw new BackupError(String(first))
  demand(sizes.includes(newest.pageBytes), `its pages have ${newest.pageBytes} bytes`)
  return newest
}

function elementsOf(page: Uint8Array, id: number): Element[] {
  const view = viewOf(page)
  const { count, flags } = headOf(page, id)
  demand((flags & LEAF) !== 0, `page ${id} holds no keys`)
  const elements: Element[] = []
  for (let i = 0; i < count; i++) {
    const at = PAGE_HEAD_BYTES + ELEMENT_BYTES * i
    const from = at + view.getUint32(at + 4, true)
    const keyEnd = from + view.getUint32(at + 8, true)
    const end = keyEnd + view.getUint32(at + 12, true)
    if (end > page.length) throw new BackupError(`a key of page ${id} lies outside of it`)
    const isBucket = (view.getUint32(at, true) & BUCKET_FLAG) !== 0
    elements.push({ key: page.subarray(from, keyEnd), value: page.subarray(keyEnd, end), isBucket })
  }
  return elements
}

function childrenOf(page: Uint8Array, id: number): number[] {
  const view = viewOf(page)
  return Array.from({ length: headOf(page, id).count }, (_, i) =>
    getUint64(view, PAGE_HEAD_BYTES + ELEMENT_BYTES * i + 8),
  )
}

/** Reads the page header, and checks that all element headers lie within the page. */
function headOf(page: Uint8Array, id: number): { count: number; flags: number } {
  demand(page.length >= PAGE_HEAD_BYTES, `page ${id} is truncated`)
  const head = readPageHead(page)
  const end = PAGE_HEAD_BYTES + ELEMENT_BYTES * head.count
  demand(end <= page.length, `page ${id} has more keys than it can hold`)
  return head
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Not for checks of each key, where formatting the problem would cost more than the check. */
function demand(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new BackupError(problem)
}
