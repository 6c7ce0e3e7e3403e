/** Encodes the key-value store's commands and queries, and decodes their results. */

import { types } from 'node:util'
import { EMPTY } from '../base/bytes.js'
import {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../machine/kv/commands.js'
import { Code, toCode } from '../rpc/status.js'
import { chunkLength, writeChunk } from '../rpc/wire.js'
import { invalid, oneOf, requireInteger, requireLeaseId } from './arguments.js'
import { ClientError } from './errors.js'
import { markAsKeyValue } from './key-value-mark.js'
import { rejection } from './verdict.js'

/** A key or value. A string is encoded as UTF-8. */
export type Bytes = string | Uint8Array

const encoder = new TextEncoder()

/** Throws ClientError (InvalidRequest) for other types. `what` names the argument in the error. */
export function toBytes(text: Bytes, what = 'a value'): Uint8Array {
  if (typeof text === 'string') return encoder.encode(text)
  // Not `instanceof`: under Jest, Node's arrays belong to a different realm than the test's.
  if (types.isUint8Array(text)) return text
  const advice = what === 'a value' && text != null ? ': encode it, as with JSON.stringify' : ''
  throw invalid(what, 'a string or a Uint8Array', text, advice)
}

/**
 * Returns the end of the range [prefix, end) with all keys that start with `prefix`. A single zero
 * byte means no end.
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix[i] ?? 0
    if (byte === 0xff) continue
    // Copy with `new Uint8Array`, because a Buffer's `slice` returns a view.
    const end = new Uint8Array(prefix.subarray(0, i + 1))
    end[i] = byte + 1
    return end
  }
  return Uint8Array.of(0)
}

/** The options of a put. */
export interface PutOptions {
  /** The id of the lease to attach the key to, in decimal, or `0` for none. */
  readonly lease?: string
  /** Return the key as it was before the put, in the response's `prevKv`. */
  readonly prevKv?: boolean
  /** Keep the current value. Fails if the key does not exist. */
  readonly ignoreValue?: boolean
  /** Keep the current lease. */
  readonly ignoreLease?: boolean
}

/** The direction of a range's order. `none` is ascending, as in etcd. */
export type SortOrder = 'none' | 'ascend' | 'descend'
/** The field by which a range is sorted. `create` and `mod` are the revisions of a key. */
export type SortTarget = 'key' | 'version' | 'create' | 'mod' | 'value'

const SORT_ORDERS: { readonly [K in SortOrder]: RangeRequest['sortOrder'] } = {
  none: 0,
  ascend: 1,
  descend: 2,
}
const SORT_TARGETS: { readonly [K in SortTarget]: RangeRequest['sortTarget'] } = {
  key: 0,
  version: 1,
  create: 2,
  mod: 3,
  value: 4,
}

/**
 * Which keys a read returns, and in which order. Without `prefix` or `rangeEnd` it reads one key.
 */
export interface RangeOptions {
  /** The exclusive end of the range. If absent, only the key itself is read. */
  readonly rangeEnd?: Bytes
  /** Read every key that starts with this key. */
  readonly prefix?: boolean
  /** The maximum number of keys; `more` is set if the range has others. Default, or 0: no limit. */
  readonly limit?: number
  /** Reads the store as it was at this revision, unless that is compacted. Default: the newest. */
  readonly revision?: number
  /** Returns the keys with empty values. */
  readonly keysOnly?: boolean
  /** Returns only `count`, the number of keys in the range. */
  readonly countOnly?: boolean
  /** The direction in which `sortTarget` is sorted, before `limit` applies. Default: ascending. */
  readonly sortOrder?: SortOrder
  /** Sort by this field; ascending by default. */
  readonly sortTarget?: SortTarget
  /** Leaves out keys whose last change was before this revision. */
  readonly minModRevision?: number
  /** Leaves out keys whose last change was after this revision. */
  readonly maxModRevision?: number
  /** Leaves out keys that were created before this revision. */
  readonly minCreateRevision?: number
  /** Leaves out keys that were created after this revision. */
  readonly maxCreateRevision?: number
}

/** The options of a deletion. Without `prefix` or `rangeEnd` it deletes one key. */
export interface DeleteOptions {
  /** Deletes the keys from this key up to this end, which is excluded. */
  readonly rangeEnd?: Bytes
  /** Deletes every key that starts with this key. */
  readonly prefix?: boolean
  /** Return the deleted keys with their values, in the response's `prevKvs`. */
  readonly prevKv?: boolean
}

export function putRequest(key: Bytes, value: Bytes, options: PutOptions = {}): PutRequest {
  return {
    key: toBytes(key, 'a key'),
    value: toBytes(value),
    lease: requireLeaseId(options.lease ?? '0'),
    prevKv: options.prevKv ?? false,
    ignoreValue: options.ignoreValue ?? false,
    ignoreLease: options.ignoreLease ?? false,
  }
}

export function rangeRequest(key: Bytes, options: RangeOptions = {}): RangeRequest {
  const keys = span(key, options)
  // Do not spread `keys`: Node 20 creates new hidden classes for objects that begin with a spread.
  return {
    key: keys.key,
    rangeEnd: keys.rangeEnd,
    limit: requireInteger('limit', options.limit ?? 0),
    revision: requireInteger('revision', options.revision ?? 0),
    sortOrder: oneOf('sortOrder', SORT_ORDERS, options.sortOrder ?? 'none'),
    sortTarget: oneOf('sortTarget', SORT_TARGETS, options.sortTarget ?? 'key'),
    serializable: false,
    keysOnly: options.keysOnly ?? false,
    countOnly: options.countOnly ?? false,
    minModRevision: requireInteger('minModRevision', options.minModRevision ?? 0),
    maxModRevision: requireInteger('maxModRevision', options.maxModRevision ?? 0),
    minCreateRevision: requireInteger('minCreateRevision', options.minCreateRevision ?? 0),
    maxCreateRevision: requireInteger('maxCreateRevision', options.maxCreateRevision ?? 0),
  }
}

export function deleteRequest(key: Bytes, options: DeleteOptions = {}): DeleteRangeRequest {
  const keys = span(key, options)
  return { key: keys.key, rangeEnd: keys.rangeEnd, prevKv: options.prevKv ?? false }
}

/** Validates the shape of a transaction. Throws ClientError (InvalidRequest). */
export function checkTxn(request: TxnRequest): void {
  const { compare, success, failure } = request ?? {}
  if (![compare, success, failure].every(Array.isArray))
    throw invalid('a transaction', 'three lists: { compare, success, failure }', request)
  for (const one of compare)
    if (!types.isUint8Array(one?.key)) throw invalid('a comparison', 'made with `compare`', one)
  for (const one of [...success, ...failure]) {
    if (!('request' in Object(one))) throw invalid('an operation', 'made with `op`', one)
    if (one.request?.$case === 'requestTxn') checkTxn(one.request.value)
  }
}

function span(key: Bytes, options: { readonly rangeEnd?: Bytes; readonly prefix?: boolean }) {
  const bytes = toBytes(key, 'a key')
  if (typeof options.prefix === 'string')
    throw invalid('prefix', 'true or false', options.prefix, ': pass the prefix as the key')
  if (options.prefix === true) {
    // The empty prefix means all keys, which etcd writes as a zero byte.
    if (bytes.length === 0) return { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }
    return { key: bytes, rangeEnd: prefixEnd(bytes) }
  }
  const { rangeEnd } = options
  return { key: bytes, rangeEnd: rangeEnd === undefined ? EMPTY : toBytes(rangeEnd, 'rangeEnd') }
}

export function encodePut(request: PutRequest): Uint8Array {
  return markAsKeyValue(
    encodePlainPut(request) ?? encodeCommand(CommandTag.PUT, PutRequest.encode(request).finish()),
  )
}

export function encodeDelete(request: DeleteRangeRequest): Uint8Array {
  return markAsKeyValue(
    encodeCommand(CommandTag.DELETE_RANGE, DeleteRangeRequest.encode(request).finish()),
  )
}

export function encodeTxn(request: TxnRequest): Uint8Array {
  return markAsKeyValue(encodeCommand(CommandTag.TXN, TxnRequest.encode(request).finish()))
}

export function encodeRange(request: RangeRequest): Uint8Array {
  return markAsKeyValue(encodeCommand(CommandTag.RANGE, RangeRequest.encode(request).finish()))
}

export const decodePut = (result: Uint8Array): PutResponse => decode(result, PutResponse)
export const decodeDelete = (result: Uint8Array): DeleteRangeResponse =>
  decode(result, DeleteRangeResponse)
export const decodeTxn = (result: Uint8Array): TxnResponse => decode(result, TxnResponse)
export const decodeRange = (result: Uint8Array): RangeResponse => decode(result, RangeResponse)

/** Decodes a result of the store: a status byte, followed by the response or an error text. */
function decode<T>(result: Uint8Array, type: { decode(bytes: Uint8Array): T }): T {
  const code = result[0]
  const body = result.subarray(1)
  if (code === Code.OK) {
    try {
      return type.decode(body)
    } catch {
      throw new ClientError('InvalidRequest', 'the response is not from the key-value store')
    }
  }
  if (code === undefined)
    throw new ClientError('InvalidRequest', 'the response is not from the key-value store')
  const known = toCode(code)
  const message = Buffer.from(body).toString()
  if (known === Code.RESOURCE_EXHAUSTED) throw new ClientError('Overloaded', message, known)
  throw rejection(known, message)
}

/**
 * Encodes a Put with only a key and a value; returns null for any other. It takes a tenth of the
 * time of the generated encoder, with the same result.
 */
export function encodePlainPut(request: PutRequest): Uint8Array | null {
  const { key, value, lease, prevKv, ignoreValue, ignoreLease } = request
  if (lease !== '0' || prevKv || ignoreValue || ignoreLease) return null
  const sized = ({ length }: Uint8Array) => (length === 0 ? 0 : chunkLength(length))
  const out = new Uint8Array(1 + sized(key) + sized(value))
  out[0] = CommandTag.PUT
  const at = key.length === 0 ? 1 : writeChunk(out, 1, 1, key)
  if (value.length > 0) writeChunk(out, at, 2, value)
  return out
}
