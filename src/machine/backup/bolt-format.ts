/**
 * The file format of bbolt, in which etcd keeps its data: pages, a B+ tree of them for each bucket,
 * and two meta pages that name the root. All numbers are little-endian.
 */
import { getUint64, setUint64 } from '../../base/bytes.js'

/** Page size of the bbolt files that Quorate writes. */
export const PAGE_BYTES = 4_096
/** Header of a page: id, flags, count, overflow. */
export const PAGE_HEAD_BYTES = 16
/** Size of an element header. A page has all element headers first, then keys and values. */
export const ELEMENT_BYTES = 16

export const PAGE_FLAGS = { BRANCH: 0x01, LEAF: 0x02, META: 0x04, FREELIST: 0x10 } as const
/** Flag of a leaf's element whose value is a bucket. */
export const BUCKET_FLAG = 1
/** A bucket's value begins with its root page and a sequence number. */
export const BUCKET_HEAD_BYTES = 16

const MAGIC = 0xed0cdaed
const VERSION = 2
const META_BYTES = 64
const SUM_AT = 56

export interface Meta {
  readonly pageBytes: number
  /** Root page of the top-level bucket, which contains all other buckets. */
  readonly root: number
  readonly freelist: number
  /** Number of pages. */
  readonly end: number
  readonly transaction: number
}

export interface PageHead {
  readonly id: number
  readonly flags: number
  readonly count: number
  /** Number of further pages that continue this one. */
  readonly overflow: number
}

export function writePageHead(out: Uint8Array, { id, flags, count, overflow }: PageHead): DataView {
  const view = new DataView(out.buffer, out.byteOffset, out.length)
  setUint64(view, 0, id)
  view.setUint16(8, flags, true)
  view.setUint16(10, count, true)
  view.setUint32(12, overflow, true)
  return view
}

export function readPageHead(bytes: Uint8Array): PageHead {
  const view = new DataView(bytes.buffer, bytes.byteOffset, PAGE_HEAD_BYTES)
  return {
    id: getUint64(view, 0),
    flags: view.getUint16(8, true),
    count: view.getUint16(10, true),
    overflow: view.getUint32(12, true),
  }
}

export function writeMeta(id: number, meta: Meta): Uint8Array {
  const out = new Uint8Array(PAGE_BYTES)
  writePageHead(out, { id, flags: PAGE_FLAGS.META, count: 0, overflow: 0 })
  const view = new DataView(out.buffer, PAGE_HEAD_BYTES, META_BYTES)
  view.setUint32(0, MAGIC, true)
  view.setUint32(4, VERSION, true)
  view.setUint32(8, meta.pageBytes, true)
  setUint64(view, 16, meta.root)
  setUint64(view, 32, meta.freelist)
  setUint64(view, 40, meta.end)
  setUint64(view, 48, meta.transaction)
  view.setBigUint64(SUM_AT, sumOf(view), true)
  return out
}

/** Parses the meta page at the start of `bytes`. Returns an error message if it is invalid. */
export function readMeta(bytes: Uint8Array): Meta | string {
  if (bytes.length < PAGE_HEAD_BYTES + META_BYTES) return 'it is too short for a bbolt file'
  const view = new DataView(bytes.buffer, bytes.byteOffset + PAGE_HEAD_BYTES, META_BYTES)
  if (view.getUint32(0, true) !== MAGIC) return 'it is not a bbolt file'
  if (view.getBigUint64(SUM_AT, true) !== sumOf(view)) return 'the checksum of its header is wrong'
  const version = view.getUint32(4, true)
  if (version !== VERSION) return `it is a bbolt file of version ${version}, not ${VERSION}`
  return {
    pageBytes: view.getUint32(8, true),
    root: getUint64(view, 16),
    freelist: getUint64(view, 32),
    end: getUint64(view, 40),
    transaction: getUint64(view, 48),
  }
}

/** FNV-1a of all fields before the checksum. */
function sumOf(meta: DataView): bigint {
  let sum = 0xcbf29ce484222325n
  for (let at = 0; at < SUM_AT; at++)
    sum = BigInt.asUintN(64, (sum ^ BigInt(meta.getUint8(at))) * 0x100000001b3n)
  return sum
}
