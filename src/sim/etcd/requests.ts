/** The key-value requests of simulated clients, in a form that responses can be checked against. */

import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import {
  CompactionRequest,
  type Compare,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  LeaseTimeToLiveRequest,
  PutRequest,
  RangeRequest,
  RangeResponse,
  type RequestOp,
  type ResponseHeader,
  TxnRequest,
  TxnResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { LeaseKeepAlives } from '../../gen/quorate/kv/v1/kv.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import { moveOf, resultsOf } from './move.js'

/** Deletes `key` and puts a new value at `to`, in one transaction (move.ts). */
export interface Move {
  readonly f: 'move'
  readonly key: string
  readonly to: string
  readonly value: string
}

export type KvOperation =
  | Move
  | { readonly f: 'put'; readonly key: string; readonly value: string; readonly lease: string }
  | { readonly f: 'get'; readonly key: string }
  | { readonly f: 'list' }
  | { readonly f: 'delete'; readonly key: string }
  /** Puts `value` if the key's last revision is `mod`, and reads it otherwise. */
  | {
      readonly f: 'swap'
      readonly key: string
      readonly mod: number
      readonly value: string
      readonly lease?: string
    }
  | { readonly f: 'grant'; readonly id: string; readonly ttl: number }
  | { readonly f: 'revoke' | 'keep-alive' | 'time-to-live'; readonly id: string }
  | { readonly f: 'compact'; readonly revision: number }

/** The part of a response that can be checked against the history. */
export interface KvResult {
  readonly revision: number
  /** What was read: `key=value@mod` for each key, or a result per step of a `move`. Else null. */
  readonly read: readonly string[] | null
  /** Whether the request changed the store, according to the response. */
  readonly wrote: boolean
}

const EMPTY = new Uint8Array(0)
const MOD = 2

export function encodeOperation(operation: KvOperation): {
  type: 'command' | 'query'
  bytes: Uint8Array
} {
  const command = (tag: CommandTag, message: { finish(): Uint8Array }) =>
    ({ type: 'command', bytes: encodeCommand(tag, message.finish()) }) as const
  switch (operation.f) {
    case 'put':
      return command(
        CommandTag.PUT,
        PutRequest.encode(putOf(operation.key, operation.value, operation.lease)),
      )
    case 'get':
    case 'list': {
      const request = operation.f === 'get' ? rangeOf(operation.key, '') : rangeOf('\0', '\0')
      const bytes = encodeCommand(CommandTag.RANGE, RangeRequest.encode(request).finish())
      return { type: 'query', bytes }
    }
    case 'delete': {
      const request = { key: latin1Encode(operation.key), rangeEnd: EMPTY, prevKv: false }
      return command(CommandTag.DELETE_RANGE, DeleteRangeRequest.encode(request))
    }
    case 'swap':
      return command(CommandTag.TXN, TxnRequest.encode(swapOf(operation)))
    case 'move':
      return command(CommandTag.TXN, TxnRequest.encode(moveOf(operation)))
    case 'grant': {
      const request = { ID: operation.id, TTL: String(operation.ttl) }
      return command(CommandTag.LEASE_GRANT, LeaseGrantRequest.encode(request))
    }
    case 'revoke':
      return command(CommandTag.LEASE_REVOKE, LeaseRevokeRequest.encode({ ID: operation.id }))
    case 'keep-alive':
      return command(CommandTag.LEASE_KEEP_ALIVE, LeaseKeepAlives.encode({ ids: [operation.id] }))
    case 'time-to-live': {
      const request = { ID: operation.id, keys: true }
      return command(CommandTag.LEASE_TIME_TO_LIVE, LeaseTimeToLiveRequest.encode(request))
    }
    case 'compact': {
      const request = { revision: operation.revision, physical: false }
      return command(CommandTag.COMPACT, CompactionRequest.encode(request))
    }
  }
}

/** Decodes a response. Returns null if the request was rejected and so changed nothing. */
export function decodeAnswer(operation: KvOperation, result: Uint8Array): KvResult | null {
  if (result[0] !== 0) return null
  const bytes = result.subarray(1)
  switch (operation.f) {
    case 'put':
      return { revision: revisionOf(TxnResponse.decode(bytes)), read: null, wrote: true }
    case 'get':
    case 'list':
      return decodeRange(bytes)
    case 'delete': {
      const response = DeleteRangeResponse.decode(bytes)
      return { revision: revisionOf(response), read: null, wrote: response.deleted > 0 }
    }
    case 'swap': {
      const { succeeded, header, responses } = TxnResponse.decode(bytes)
      const first = responses[0]?.response
      if (succeeded || first?.$case !== 'responseRange')
        return { revision: revisionOf({ header }), read: null, wrote: succeeded }
      return { ...readOf(first.value), revision: revisionOf({ header }) }
    }
    case 'move': {
      const { header, responses } = TxnResponse.decode(bytes)
      return { revision: revisionOf({ header }), read: resultsOf(responses), wrote: true }
    }
    default:
      // Decode only the header, which is the first field of every response type.
      return { revision: revisionOf(TxnResponse.decode(bytes)), read: null, wrote: false }
  }
}

export function decodeRange(response: Uint8Array): KvResult {
  return readOf(RangeResponse.decode(response))
}

export function decodeRangeTxn(bytes: Uint8Array): KvResult | null {
  const { header, responses } = TxnResponse.decode(bytes)
  const first = responses[0]?.response
  if (first?.$case !== 'responseRange') return null
  return { ...readOf(first.value), revision: revisionOf({ header }) }
}

function readOf(response: RangeResponse): KvResult {
  const read = response.kvs.map(
    (kv) => `${latin1Decode(kv.key)}=${latin1Decode(kv.value)}@${kv.modRevision}`,
  )
  return { revision: revisionOf(response), read, wrote: false }
}

function revisionOf({ header }: { readonly header?: ResponseHeader | undefined }): number {
  return header?.revision ?? 0
}

function swapOf({
  key,
  mod,
  value,
  lease = '0',
}: KvOperation & { readonly f: 'swap' }): TxnRequest {
  const compare: Compare = {
    result: 0,
    target: MOD,
    key: latin1Encode(key),
    targetUnion: { $case: 'modRevision', value: mod },
    rangeEnd: EMPTY,
  }
  const success: RequestOp = { request: { $case: 'requestPut', value: putOf(key, value, lease) } }
  const failure: RequestOp = { request: { $case: 'requestRange', value: rangeOf(key, '') } }
  return { compare: [compare], success: [success], failure: [failure] }
}

export function putOf(key: string, value: string, lease: string): PutRequest {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false }
  return { key: latin1Encode(key), value: latin1Encode(value), lease, ...flags }
}

export function rangeOf(key: string, end: string): RangeRequest {
  return { ...RangeRequest.decode(EMPTY), key: latin1Encode(key), rangeEnd: latin1Encode(end) }
}
