/**
 * Checks a message's fields before the generated decoder reads them, without recursion. All nodes
 * must reject the same commands, but a decoder that runs out of stack on deep nesting does so at
 * different depths. The scan rejects protobuf groups (no command uses them), lengths beyond the
 * message, and transactions with too many levels or operations. 1.5 MiB can hold 750,000 empty
 * operations, which take seconds to decode.
 */
import { Reader } from '../../base/varint.js'

/** Maximum nesting depth of a Txn, counting the outermost. etcd's limits allow a depth of 128. */
export const TXN_DEPTH_MAX = 48
/**
 * The scan's limit on one list of a Txn. It is far above TXN_OPS_MAX, so that a list that is
 * slightly too long gets its errors in the same order as in etcd.
 */
export const TXN_LIST_MAX = 1_024
/**
 * Maximum number of operations and comparisons in a whole transaction. etcd only limits each list.
 */
export const TXN_PARTS_MAX = 200_000

export type MessageKind = 'flat' | 'txn' | 'op'

export type ScanResult = 'ok' | 'malformed' | 'too-many'

export function scanMessage(bytes: Uint8Array, from: number, shape: MessageKind): ScanResult {
  const work = [{ from, to: bytes.length, shape, depth: 1 }]
  let parts = 0
  /** The length of each list of the current transaction, by field number. */
  const lists = [0, 0, 0, 0]
  for (let next = work.pop(); next !== undefined; next = work.pop()) {
    if (next.shape === 'txn') {
      if (next.depth > TXN_DEPTH_MAX) return 'too-many'
      lists.fill(0)
    }
    const reader = new Reader(bytes, next.from, next.to)
    while (reader.left > 0) {
      const tag = readTag(reader)
      if (!reader.ok) return 'malformed'
      const length = fieldLength(reader, tag & 7)
      if (length < 0 || length > reader.left) return 'malformed'
      if (next.shape === 'txn') {
        const field = tag >>> 3
        const held = (lists[field] ?? 0) + 1
        if (field < lists.length) lists[field] = held
        if (held > TXN_LIST_MAX || ++parts > TXN_PARTS_MAX) return 'too-many'
      }
      const inner = (tag & 7) === 2 ? innerShape(next.shape, tag >>> 3) : 'flat'
      if (inner !== 'flat') {
        const depth = next.depth + (inner === 'txn' ? 1 : 0)
        work.push({ from: reader.at, to: reader.at + length, shape: inner, depth })
      } else if ((tag & 7) === 2 && next.shape !== 'flat') {
        work.push({ from: reader.at, to: reader.at + length, shape: 'flat', depth: next.depth })
      }
      reader.at += length
    }
  }
  return 'ok'
}

/** Returns how many bytes of the field's content follow, or -1 if the field is malformed. */
function fieldLength(reader: Reader, wireType: number): number {
  switch (wireType) {
    case 0:
      return skipVarint(reader) ? 0 : -1
    case 1:
      return 8
    case 2: {
      const length = reader.varint()
      return reader.ok ? length : -1
    }
    case 5:
      return 4
    default:
      return -1
  }
}

function readTag(reader: Reader): number {
  const tag = reader.varint()
  if (tag < 8 || tag > 0xffff_ffff) reader.fail()
  return tag
}

/** Skips up to ten bytes, as the numbers may be negative or have 64 bits. */
function skipVarint(reader: Reader): boolean {
  for (let i = 0; i < 10; i++) {
    if (reader.left === 0) return false
    if (reader.byte() < 0x80) return true
  }
  return false
}

function innerShape(shape: MessageKind, field: number): MessageKind {
  if (shape === 'txn') return field === 2 || field === 3 ? 'op' : 'flat'
  if (shape === 'op') return field === 4 ? 'txn' : 'flat'
  return 'flat'
}
