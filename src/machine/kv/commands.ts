/**
 * Decodes a command into etcd's request message: one tag byte, then the message as the client
 * encoded it.
 */
import {
  AlarmRequest,
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseLeasesRequest,
  LeaseRevokeRequest,
  LeaseTimeToLiveRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { ChangesRequest, CommandTag, LeaseKeepAlives } from '../../gen/quorate/kv/v1/kv.js'
import { type AuthRequest, decodeAuth } from '../auth/requests.js'
import { KV_ERRORS, type KvError } from './errors.js'
import { scanMessage } from './wire-scan.js'

export { CommandTag }

/** Maximum size of a command, etcd's default limit for a request. */
export const COMMAND_BYTES_MAX = 1.5 * 1024 * 1024

const LAST_TAG = CommandTag.ROLE_REVOKE_PERMISSION

export type Command =
  | { readonly type: 'Put'; readonly request: PutRequest }
  | { readonly type: 'DeleteRange'; readonly request: DeleteRangeRequest }
  | { readonly type: 'Txn'; readonly request: TxnRequest }
  | { readonly type: 'Compact'; readonly request: CompactionRequest }
  | { readonly type: 'Range'; readonly request: RangeRequest }
  | { readonly type: 'LeaseGrant'; readonly request: LeaseGrantRequest }
  | { readonly type: 'LeaseRevoke'; readonly request: LeaseRevokeRequest }
  | { readonly type: 'LeaseKeepAlives'; readonly request: LeaseKeepAlives }
  | { readonly type: 'LeaseTimeToLive'; readonly request: LeaseTimeToLiveRequest }
  | { readonly type: 'LeaseLeases'; readonly request: LeaseLeasesRequest }
  | { readonly type: 'Alarm'; readonly request: AlarmRequest }
  | { readonly type: 'Changes'; readonly request: ChangesRequest }
  | { readonly type: 'Auth'; readonly request: AuthRequest }
  | { readonly type: 'Refused'; readonly error: KvError }

/**
 * Decodes a command. The message's byte fields are views of `bytes`. A caller prefix must be
 * removed first (auth/caller.ts), or the command is rejected as unknown.
 */
export function decodeCommand(bytes: Uint8Array): Command {
  if (bytes.length > COMMAND_BYTES_MAX) return refused(KV_ERRORS.requestTooLarge)
  const tag = bytes[0]
  if (tag === undefined || tag < CommandTag.PUT || tag > LAST_TAG || tag === CommandTag.AS)
    return refused(KV_ERRORS.unknownCommand)
  const scan = scanMessage(bytes, 1, tag === CommandTag.TXN ? 'txn' : 'flat')
  if (scan === 'too-many') return refused(KV_ERRORS.tooManyOps)
  if (scan === 'malformed') return refused(KV_ERRORS.malformed)
  try {
    return decodeMessage(tag, bytes.subarray(1))
  } catch {
    // The generated decoder throws if a field is incomplete.
    return refused(KV_ERRORS.malformed)
  }
}

function decodeMessage(tag: number, message: Uint8Array): Command {
  switch (tag) {
    case CommandTag.PUT:
      return { type: 'Put', request: PutRequest.decode(message) }
    case CommandTag.DELETE_RANGE:
      return { type: 'DeleteRange', request: DeleteRangeRequest.decode(message) }
    case CommandTag.TXN:
      return { type: 'Txn', request: TxnRequest.decode(message) }
    case CommandTag.COMPACT:
      return { type: 'Compact', request: CompactionRequest.decode(message) }
    case CommandTag.LEASE_GRANT:
      return { type: 'LeaseGrant', request: LeaseGrantRequest.decode(message) }
    case CommandTag.LEASE_REVOKE:
      return { type: 'LeaseRevoke', request: LeaseRevokeRequest.decode(message) }
    case CommandTag.LEASE_KEEP_ALIVE:
      return { type: 'LeaseKeepAlives', request: LeaseKeepAlives.decode(message) }
    case CommandTag.LEASE_TIME_TO_LIVE:
      return { type: 'LeaseTimeToLive', request: LeaseTimeToLiveRequest.decode(message) }
    case CommandTag.LEASE_LEASES:
      return { type: 'LeaseLeases', request: LeaseLeasesRequest.decode(message) }
    case CommandTag.ALARM:
      return { type: 'Alarm', request: AlarmRequest.decode(message) }
    case CommandTag.CHANGES:
      return { type: 'Changes', request: ChangesRequest.decode(message) }
    case CommandTag.RANGE:
      return { type: 'Range', request: RangeRequest.decode(message) }
    default: {
      const request = decodeAuth(tag, message)
      return request === null ? refused(KV_ERRORS.unknownCommand) : { type: 'Auth', request }
    }
  }
}

function refused(error: KvError): Command {
  return { type: 'Refused', error }
}

export function encodeCommand(tag: CommandTag, message: Uint8Array): Uint8Array {
  const out = new Uint8Array(1 + message.length)
  out[0] = tag
  out.set(message, 1)
  return out
}
