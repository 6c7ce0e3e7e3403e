/**
 * Encodes replies like etcd's response messages without the generated encoder, which uses bigint
 * for every int64. Headers have the revision only, and a server adds the rest. The length of a
 * reply is computed first, so that one buffer of the right size is filled once. A test compares the
 * result with the generated code.
 */

import { withMargins } from '../../base/margins.js'
import { SMALL_RESPONSE_BYTES_MAX } from '../../base/response-size.js'
import { finish, type Steps } from '../../base/steps.js'
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import { varintLength, writeVarint } from '../../base/varint.js'
import type { KvError } from './errors.js'
import { leaseLength, writeLease } from './lease-id.js'
import type { Version } from './version.js'

export const ANSWER_BYTES_MAX: number = 256 * 1024 * 1024

/** Each item is a version, or several versions that are already encoded as fields. */
type Kvs = readonly (Version | Uint8Array)[]

/** Encodes keys that were only measured, and returns the offset after them. */
type WriteRest = (out: Uint8Array, at: number) => Steps<number>

export type Reply =
  | {
      readonly type: 'Range'
      readonly size: number
      readonly revision: number
      readonly kvs: Kvs
      /** Encodes the keys that follow `kvs`, which were measured but not kept. */
      readonly rest?: WriteRest | undefined
      readonly keysOnly: boolean
      readonly more: boolean
      readonly count: number
    }
  | {
      readonly type: 'Put'
      readonly size: number
      readonly revision: number
      readonly prev: Version | null
    }
  | {
      readonly type: 'DeleteRange'
      readonly size: number
      readonly revision: number
      readonly deleted: number
      readonly prevs: Kvs
    }
  | {
      readonly type: 'Txn'
      readonly size: number
      /** Null gives an empty header, as in etcd's nested transactions. */
      readonly revision: number | null
      readonly succeeded: boolean
      readonly responses: readonly Reply[]
    }
  | { readonly type: 'Compact'; readonly size: number; readonly revision: number }

type Unsized<T> = T extends { size: number } ? Omit<T, 'size'> : never

/**
 * Adds the encoded length to a reply. Frequent replies avoid object spread, which takes a
 * microsecond. `kvsBytes`: the encoded size of the keys and values, if already known.
 */
export function withEncodedSize(reply: Unsized<Reply>, kvsBytes?: number): Reply {
  const header = reply.revision === null ? 2 : headerSize(reply.revision)
  switch (reply.type) {
    case 'Range': {
      const flags = (reply.more ? 2 : 0) + (reply.count > 0 ? 1 + varintLength(reply.count) : 0)
      const kvs = kvsBytes ?? kvsSize(reply.kvs, reply.keysOnly)
      const { revision, rest, keysOnly, more, count } = reply
      const size = header + flags + kvs
      return { type: 'Range', size, revision, kvs: reply.kvs, rest, keysOnly, more, count }
    }
    case 'Put': {
      const prev = reply.prev === null ? 0 : kvsSize([reply.prev], false)
      return { type: 'Put', size: header + prev, revision: reply.revision, prev: reply.prev }
    }
    case 'DeleteRange': {
      const deleted = reply.deleted > 0 ? 1 + varintLength(reply.deleted) : 0
      const { revision, prevs } = reply
      const size = header + deleted + (kvsBytes ?? kvsSize(prevs, false))
      return { type: 'DeleteRange', size, revision, deleted: reply.deleted, prevs }
    }
    case 'Txn': {
      let size = header + (reply.succeeded ? 2 : 0)
      for (const op of reply.responses) size += fieldSize(fieldSize(op.size))
      const { revision, succeeded, responses } = reply
      return { type: 'Txn', size, revision, succeeded, responses }
    }
    case 'Compact':
      return { ...reply, size: header }
  }
}

/** Encodes a result: status 0, then the message. */
export function* encodeReply(reply: Reply): Steps<Uint8Array> {
  const length = 1 + reply.size
  const out = length > SMALL_RESPONSE_BYTES_MAX ? withMargins(length) : new Uint8Array(length)
  yield* write(out, 1, reply)
  return out
}

export function encodePutReply(revision: number): Uint8Array {
  const out = new Uint8Array(1 + headerSize(revision))
  writeHeader(out, 1, revision)
  return out
}

export function encodeError(error: KvError): Uint8Array {
  const text = utf8Encode(error.message)
  const out = new Uint8Array(1 + text.length)
  out[0] = error.code
  out.set(text, 1)
  return out
}

/** Encodes a rare message with the generated encoder. */
export function encodeMessage<T>(
  type: { encode(message: T): { finish(): Uint8Array } },
  message: T,
): Uint8Array {
  const bytes = type.encode(message).finish()
  const out = new Uint8Array(1 + bytes.length)
  out.set(bytes, 1)
  return out
}

/** Adds a repeated field, which must be the last one, to an encoded result. */
export function* appendRepeatedField<T>(
  result: Uint8Array,
  tag: number,
  items: readonly T[],
  item: { sizeOf(one: T): number; write(out: Uint8Array, at: number, one: T): void },
): Steps<Uint8Array> {
  if (items.length === 0) return result
  let size = result.length
  for (const [i, one] of items.entries()) {
    if (i % STEP_KVS === STEP_KVS - 1) yield
    size += fieldSize(item.sizeOf(one))
  }
  const out = new Uint8Array(size)
  out.set(result)
  let at = result.length
  for (const [i, one] of items.entries()) {
    if (i % STEP_KVS === STEP_KVS - 1) yield
    const length = item.sizeOf(one)
    out[at] = tag
    at = writeVarint(out, at + 1, length)
    item.write(out, at, one)
    at += length
  }
  return out
}

export type Result =
  /** `message` is a view of etcd's response message. */
  | { readonly ok: true; readonly message: Uint8Array }
  | { readonly ok: false; readonly error: KvError }

/** Returns null if the bytes are not a result. */
export function decodeResult(bytes: Uint8Array): Result | null {
  const code = bytes[0]
  if (code === undefined || code > 16) return null
  const body = bytes.subarray(1)
  if (code === 0) return { ok: true, message: body }
  return { ok: false, error: { code, message: utf8Decode(body) } }
}

/** The keys encoded per step. After startup, each may need a disk read. */
const STEP_KVS = 20
const STEP_BYTES = 1024 * 1024
/** A batch of STEP_KVS versions above this size stays as objects, which then take less memory. */
export const PACKED_BYTES_MAX: number = STEP_KVS * 512

/** Tags of the lists of keys in a RangeResponse and in a DeleteRangeResponse. */
const KVS_TAG = 0x12
export const PREVS_TAG = 0x1a

/**
 * The key-value pairs of a reply. Small pairs are encoded as they are added, since millions of
 * objects would fill the heap.
 */
export class KvList {
  readonly items: (Version | Uint8Array)[] = []
  count = 0
  /** The encoded size of the keys. */
  bytes = 0
  readonly #keysOnly: boolean
  readonly #tag: number
  #bytesBefore = 0

  constructor(keysOnly: boolean, tag: number = KVS_TAG) {
    this.#keysOnly = keysOnly
    this.#tag = tag
  }

  /** Adds a key. Returns false once the list exceeds the maximum response size. */
  add(version: Version): boolean {
    this.items.push(version)
    this.bytes += fieldSize(kvSize(version, this.#keysOnly))
    if (++this.count % STEP_KVS === 0) this.#pack()
    return this.bytes <= ANSWER_BYTES_MAX
  }

  /** Counts the version and its size without storing it. Do not call `add` afterwards. */
  measure(version: Version): boolean {
    this.count++
    this.bytes += fieldSize(kvSize(version, this.#keysOnly))
    return this.bytes <= ANSWER_BYTES_MAX
  }

  encode(): Uint8Array {
    const out = new Uint8Array(this.bytes)
    finish(writeKvs(out, 0, this.items, { keysOnly: this.#keysOnly, tag: this.#tag }))
    return out
  }

  #pack(): void {
    const bytes = this.bytes - this.#bytesBefore
    this.#bytesBefore = this.bytes
    if (bytes > PACKED_BYTES_MAX) return
    const out = new Uint8Array(bytes)
    const last = this.items.splice(-STEP_KVS)
    finish(writeKvs(out, 0, last, { keysOnly: this.#keysOnly, tag: this.#tag }))
    this.items.push(out)
  }
}

const OP_FIELD = { Range: 1, Put: 2, DeleteRange: 3, Txn: 4, Compact: 0 } as const

/** Returns the offset after the reply. */
function* write(out: Uint8Array, from: number, reply: Reply): Steps<number> {
  let at = writeHeader(out, from, reply.revision)
  switch (reply.type) {
    case 'Range':
      at = yield* writeRangeKvs(out, at, reply.kvs, reply.keysOnly)
      if (reply.rest !== undefined) at = yield* reply.rest(out, at)
      if (reply.more) {
        out[at++] = 0x18
        out[at++] = 1
      }
      return writeCount(out, at, 0x20, reply.count)
    case 'Put': {
      const kvs = reply.prev === null ? [] : [reply.prev]
      return yield* writeKvs(out, at, kvs, { keysOnly: false, tag: KVS_TAG })
    }
    case 'DeleteRange':
      at = writeCount(out, at, 0x10, reply.deleted)
      return yield* writeKvs(out, at, reply.prevs, { keysOnly: false, tag: PREVS_TAG })
    case 'Txn':
      if (reply.succeeded) {
        out[at++] = 0x10
        out[at++] = 1
      }
      for (const op of reply.responses) {
        out[at++] = 0x1a
        at = writeVarint(out, at, fieldSize(op.size))
        out[at++] = (OP_FIELD[op.type] << 3) | 2
        at = writeVarint(out, at, op.size)
        const isBare = op.type === 'Put' && op.prev === null
        at = isBare ? writeHeader(out, at, op.revision) : yield* write(out, at, op)
      }
      return at
    case 'Compact':
      return at
  }
}

/** Returns the size of a field: one byte for the tag, the length, and the content. */
function fieldSize(size: number): number {
  return 1 + varintLength(size) + size
}

function headerSize(revision: number): number {
  return 2 + 1 + varintLength(revision)
}

function writeHeader(out: Uint8Array, from: number, revision: number | null): number {
  let at = from
  out[at++] = 0x0a
  if (revision === null) {
    out[at++] = 0
    return at
  }
  out[at++] = 1 + varintLength(revision)
  out[at++] = 0x18
  return writeVarint(out, at, revision)
}

function writeCount(out: Uint8Array, at: number, tag: number, count: number): number {
  if (count === 0) return at
  out[at] = tag
  return writeVarint(out, at + 1, count)
}

/** Returns the encoded size of these versions as `prev_kvs`, including tags and lengths. */
export function prevsSize(kvs: readonly Version[]): number {
  return kvsSize(kvs, false)
}

function kvsSize(kvs: Kvs, keysOnly: boolean): number {
  let size = 0
  for (const kv of kvs)
    size += kv instanceof Uint8Array ? kv.length : fieldSize(kvSize(kv, keysOnly))
  return size
}

/** Returns the size of a KeyValue message, without its tag and length prefix. */
export function kvSize(kv: Version, keysOnly: boolean): number {
  const value = keysOnly ? 0 : kv.length
  return (
    fieldSize(kv.key.length) +
    1 +
    varintLength(kv.create) +
    1 +
    varintLength(kv.mod) +
    1 +
    varintLength(kv.version) +
    (value === 0 ? 0 : fieldSize(value)) +
    (kv.lease === '0' ? 0 : 1 + leaseLength(kv.lease))
  )
}

/** Encodes keys of a RangeResponse. Returns the offset after them. */
export function writeRangeKvs(
  out: Uint8Array,
  at: number,
  kvs: Kvs,
  keysOnly: boolean,
): Steps<number> {
  return writeKvs(out, at, kvs, { keysOnly, tag: KVS_TAG })
}

function* writeKvs(
  out: Uint8Array,
  from: number,
  kvs: Kvs,
  { keysOnly, tag }: { readonly keysOnly: boolean; readonly tag: number },
): Steps<number> {
  let at = from
  let left = STEP_KVS
  /** Values may be large, so also yield once the output passes this offset. */
  let end = from + STEP_BYTES
  for (const kv of kvs) {
    if (left-- === 0 || at > end) {
      yield
      left = STEP_KVS
      end = at + STEP_BYTES
    }
    if (kv instanceof Uint8Array) {
      out.set(kv, at)
      at += kv.length
      continue
    }
    out[at++] = tag
    at = writeVarint(out, at, kvSize(kv, keysOnly))
    at = writeKv(out, at, kv, keysOnly)
  }
  return at
}

/** Encodes a KeyValue message, and returns the offset after it. */
export function writeKv(out: Uint8Array, from: number, kv: Version, keysOnly: boolean): number {
  const { key } = kv
  out[from] = 0x0a
  let at = writeVarint(out, from + 1, key.length)
  for (let i = 0; i < key.length; i++) out[at++] = key.charCodeAt(i)
  out[at++] = 0x10
  at = writeVarint(out, at, kv.create)
  out[at++] = 0x18
  at = writeVarint(out, at, kv.mod)
  out[at++] = 0x20
  at = writeVarint(out, at, kv.version)
  if (!keysOnly && kv.length > 0) {
    out[at++] = 0x2a
    at = writeVarint(out, at, kv.length)
    kv.copyValue(out, at)
    at += kv.length
  }
  if (kv.lease !== '0') {
    out[at++] = 0x30
    at = writeLease(out, at, kv.lease)
  }
  return at
}
