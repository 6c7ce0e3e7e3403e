/**
 * The first 512 bytes of a segment: its log's identity, its number and its original length. They
 * suffice to reject a foreign, misplaced, stale or truncated segment
 * (docs/internals/wal-format.md).
 */

import { assert } from '../base/assert.js'
import { getUint64, setUint64 } from '../base/bytes.js'
import { crc32c } from '../base/crc32c.js'
import { utf8Decode, utf8Encode } from '../base/utf8.js'

export const FORMAT_VERSION = 2
export const SEGMENT_HEADER_BYTES = 512
const SEGMENT_MAGIC = 0x4c57_5251 // "QRWL"
const HASH_AT = 24
const CAPACITY_AT = 56
const TEXTS_AT = 64
/** The maximum length of an identity string, whose length prefix is one byte. */
const TEXT_BYTES_MAX = 255
const SUM_AT = SEGMENT_HEADER_BYTES - 4

/** The node that owns a log. Other nodes' segments are rejected. At most 441 bytes of UTF-8. */
export interface Identity {
  readonly clusterId: string
  readonly nodeId: string
  /** The unique id of the data directory. */
  readonly uid: string
}

export interface SegmentHeader {
  readonly version: number
  readonly number: number
  readonly identity: Identity
  /** SHA-256 of the previous segment, up to `previousEnd`. Zeros for the first segment. */
  readonly previousHash: Uint8Array
  /** The length of the previous segment's used part. */
  readonly previousEnd: number
  /** The preallocated length, synced before the file got its name. A shorter file is truncated. */
  readonly capacity: number
}

/**
 * Returns the salt for the checksum of every record header. The uid is random and secret, so that a
 * client cannot store a value that would pass for a record.
 */
export function saltOf(identity: Identity): number {
  return crc32c(utf8Encode(`${identity.clusterId}\0${identity.nodeId}\0${identity.uid}`))
}

export function writeSegmentHeader(header: SegmentHeader): Uint8Array {
  const out = new Uint8Array(SEGMENT_HEADER_BYTES)
  const view = new DataView(out.buffer)
  view.setUint32(0, SEGMENT_MAGIC, true)
  view.setUint32(4, header.version, true)
  setUint64(view, 8, header.number)
  setUint64(view, 16, header.previousEnd)
  out.set(header.previousHash, HASH_AT)
  setUint64(view, CAPACITY_AT, header.capacity)
  let at = TEXTS_AT
  const { clusterId, nodeId, uid } = header.identity
  for (const text of [clusterId, nodeId, uid]) {
    const bytes = utf8Encode(text)
    const fits = bytes.length <= TEXT_BYTES_MAX && at + 1 + bytes.length <= SUM_AT
    assert(fits, 'an identity is too long for the header of a segment')
    out[at] = bytes.length
    out.set(bytes, at + 1)
    at += 1 + bytes.length
  }
  view.setUint32(SUM_AT, crc32c(out, 0, 0, SUM_AT), true)
  return out
}

export type ReadSegmentHeader =
  | { readonly type: 'ok'; readonly header: SegmentHeader }
  | { readonly type: 'newer' | 'older'; readonly version: number }
  | { readonly type: 'bad' }

/**
 * Parses a header. Later formats keep the magic, version and checksum at the same offsets, so that
 * they are recognized as newer and not as corrupt.
 */
export function readSegmentHeader(segment: Uint8Array): ReadSegmentHeader {
  if (segment.length < SEGMENT_HEADER_BYTES) return { type: 'bad' }
  const view = new DataView(segment.buffer, segment.byteOffset)
  if (view.getUint32(0, true) !== SEGMENT_MAGIC) return { type: 'bad' }
  if (crc32c(segment, 0, 0, SUM_AT) !== view.getUint32(SUM_AT, true)) return { type: 'bad' }
  const version = view.getUint32(4, true)
  if (version > FORMAT_VERSION) return { type: 'newer', version }
  if (version < FORMAT_VERSION) return { type: 'older', version }
  const texts: string[] = []
  let at = TEXTS_AT
  for (let i = 0; i < 3; i++) {
    const length = segment[at] ?? 0
    texts.push(utf8Decode(segment.subarray(at + 1, at + 1 + length)))
    at += 1 + length
  }
  const [clusterId = '', nodeId = '', uid = ''] = texts
  return {
    type: 'ok',
    header: {
      version,
      number: getUint64(view, 8),
      identity: { clusterId, nodeId, uid },
      previousHash: new Uint8Array(segment.subarray(HASH_AT, HASH_AT + 32)),
      previousEnd: getUint64(view, 16),
      capacity: getUint64(view, CAPACITY_AT),
    },
  }
}
