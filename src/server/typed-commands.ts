/**
 * SubmitCommand without a session: `put`, `get`, `delete` and `raw`.
 *
 * A store command becomes a call of the port's own etcd API, with the caller's metadata. So
 * permissions, quota and audit are handled in one place. Over PBFT, a node or gateway therefore
 * signs nothing that the caller could not have had signed through etcd's API.
 */
import { isUtf8 } from 'node:buffer'
import { EMPTY } from '../base/bytes.js'
import {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
} from '../gen/etcd/api/etcdserverpb/rpc.js'
import type {
  GetResult,
  SubmitCommandRequest,
  SubmitCommandResponse,
} from '../gen/quorate/v1/quorate.js'
import { CommandTag, encodeCommand } from '../machine/kv/commands.js'
import { KV_ERRORS } from '../machine/kv/errors.js'
import { etcdAuth, etcdKv, etcdLease, etcdMaintenance } from '../rpc/etcd-services.js'
import { quorate } from '../rpc/services.js'
import { Code, NOT_EXECUTED, RpcError, TIMED_OUT, VerbatimError } from '../rpc/status.js'
import { type CallContext, type Route, type UnaryHandler, unary } from '../rpc/types.js'
import { invalid } from './errors.js'
import { noLeader } from './etcd/streams.js'

export interface TypedParts {
  readonly commandBytesMax: number
  /** Throws RpcError if the command has to be sent elsewhere. */
  readonly admit?: UnaryHandler<SubmitCommandRequest, unknown>
  /** Returns the rejection that names the leader, or null unless another node is known to lead. */
  readonly redirect?: () => RpcError | null
  /** Runs a `raw` command on a custom state machine. Absent for the key-value store. */
  readonly runRaw?: UnaryHandler<Uint8Array, Uint8Array>
}

/**
 * The commands whose payload is an unchanged etcd request. Commands with a password are excluded:
 * they carry its hash, which the handler would drop, leaving the user with an empty password.
 */
const METHODS: Readonly<Record<number, { readonly path: string }>> = {
  [CommandTag.PUT]: etcdKv.put,
  [CommandTag.DELETE_RANGE]: etcdKv.deleteRange,
  [CommandTag.TXN]: etcdKv.txn,
  [CommandTag.COMPACT]: etcdKv.compact,
  [CommandTag.RANGE]: etcdKv.range,
  [CommandTag.LEASE_GRANT]: etcdLease.leaseGrant,
  [CommandTag.LEASE_REVOKE]: etcdLease.leaseRevoke,
  [CommandTag.LEASE_TIME_TO_LIVE]: etcdLease.leaseTimeToLive,
  [CommandTag.LEASE_LEASES]: etcdLease.leaseLeases,
  [CommandTag.ALARM]: etcdMaintenance.alarm,
  [CommandTag.AUTH_ENABLE]: etcdAuth.authEnable,
  [CommandTag.AUTH_DISABLE]: etcdAuth.authDisable,
  [CommandTag.AUTH_STATUS]: etcdAuth.authStatus,
  [CommandTag.USER_GET]: etcdAuth.userGet,
  [CommandTag.USER_LIST]: etcdAuth.userList,
  [CommandTag.USER_DELETE]: etcdAuth.userDelete,
  [CommandTag.USER_GRANT_ROLE]: etcdAuth.userGrantRole,
  [CommandTag.USER_REVOKE_ROLE]: etcdAuth.userRevokeRole,
  [CommandTag.ROLE_ADD]: etcdAuth.roleAdd,
  [CommandTag.ROLE_GET]: etcdAuth.roleGet,
  [CommandTag.ROLE_LIST]: etcdAuth.roleList,
  [CommandTag.ROLE_DELETE]: etcdAuth.roleDelete,
  [CommandTag.ROLE_GRANT_PERMISSION]: etcdAuth.roleGrantPermission,
  [CommandTag.ROLE_REVOKE_PERMISSION]: etcdAuth.roleRevokePermission,
}

const FIELDS = ['put', 'get', 'delete', 'raw', 'command'] as const

/**
 * Wraps a port's SubmitCommand route to handle put, get, delete and raw. Only commands with a
 * session reach the original handler.
 */
export function withTypedCommands(routes: readonly Route[], parts: TypedParts): Route[] {
  return routes.map((route) => {
    if (route.kind !== 'unary' || route.method.path !== quorate.submitCommand.path) return route
    return unary<SubmitCommandRequest, unknown>(quorate.submitCommand, (request, context) => {
      const typed = request.put ?? request.get ?? request.delete ?? request.raw
      if (typed === undefined && request.command !== undefined)
        return route.handler(request, context)
      return run({ ...parts, routes }, request, context).catch((error: unknown) => {
        throw error instanceof RpcError ? reworded(error) : error
      })
    })
  })
}

async function run(
  parts: TypedParts & { readonly routes: readonly Route[] },
  request: SubmitCommandRequest,
  context: CallContext,
): Promise<SubmitCommandResponse> {
  const { routes, commandBytesMax, admit, redirect, runRaw } = parts
  const command = commandOf(request)
  if (command.length > commandBytesMax)
    throw invalid(
      `request is too large: the command has ${command.length} bytes, and the limit is ${commandBytesMax}`,
    )
  await admit?.(request, context)
  try {
    const result = await (runRaw?.(command, context) ?? callEtcd(routes, command, context))
    return { answer: EMPTY, ...resultOf(request, result) }
  } catch (error) {
    // This node may have lost its leadership while the command waited.
    throw (mayRedirect(request, error) ? redirect?.() : null) ?? error
  }
}

/**
 * Whether a command has failed for lack of a leader, and certainly has no effect. A redirect
 * invites the caller to send it again, so a write with an unknown outcome must not get one.
 */
function mayRedirect({ get }: SubmitCommandRequest, error: unknown): boolean {
  if (!(error instanceof RpcError)) return false
  const { code, message, trailers } = error
  if (message === TIMED_OUT) return get !== undefined || trailers[NOT_EXECUTED] !== undefined
  const lacksLeader = code === Code.FAILED_PRECONDITION || message === noLeader().message
  return lacksLeader && trailers[NOT_EXECUTED] !== undefined
}

/** Builds the command in a new buffer, so that the log does not retain a connection's buffer. */
function commandOf(request: SubmitCommandRequest): Uint8Array {
  const given = FIELDS.filter((field) => request[field] !== undefined)
  if (given.length === 0) throw invalid(`command is not provided: set one of ${FIELDS.join(', ')}`)
  if (given.length > 1)
    throw invalid(`a request has one command, but this one has ${given.join(' and ')}`)
  const { put, get, raw } = request
  if (raw?.length === 0) throw invalid('raw is empty')
  if (raw !== undefined) return new Uint8Array(raw)
  const key = Buffer.from((put ?? get ?? request.delete)?.key ?? '')
  if (put !== undefined) {
    const value = Buffer.from(put.value)
    const message = PutRequest.encode({ ...PutRequest.decode(EMPTY), key, value })
    return encodeCommand(CommandTag.PUT, message.finish())
  }
  if (get !== undefined) {
    const message = RangeRequest.encode({ ...RangeRequest.decode(EMPTY), key })
    return encodeCommand(CommandTag.RANGE, message.finish())
  }
  const message = DeleteRangeRequest.encode({ key, rangeEnd: EMPTY, prevKv: false })
  return encodeCommand(CommandTag.DELETE_RANGE, message.finish())
}

/** Runs a store command through the port's etcd API, and returns the encoded response. */
async function callEtcd(
  routes: readonly Route[],
  command: Uint8Array,
  context: CallContext,
): Promise<Uint8Array> {
  const [tag = 0] = command
  const path = METHODS[tag]?.path
  const route = routes.find(({ method }) => method.path === path)
  if (route?.kind !== 'unary') {
    const [name] = Object.entries(CommandTag).find(([, one]) => one === tag && tag > 0) ?? []
    throw invalid(
      name === undefined
        ? `raw begins with the byte ${tag}, which is not a command of the key-value store`
        : `raw cannot have the command ${name}: use etcd's API for users, keep-alives and watches`,
    )
  }
  let request: unknown
  try {
    request = route.method.request.decode(command.subarray(1))
  } catch {
    throw invalid(KV_ERRORS.malformed.message)
  }
  return route.method.response.encode(await route.handler(request, context))
}

function resultOf(
  request: SubmitCommandRequest,
  result: Uint8Array,
): Omit<SubmitCommandResponse, 'answer'> {
  if (request.raw !== undefined) return { raw: result }
  if (request.get !== undefined) return { get: getResultOf(RangeResponse.decode(result)) }
  if (request.put !== undefined)
    return { put: { revision: PutResponse.decode(result).header?.revision ?? 0 } }
  const { header, deleted } = DeleteRangeResponse.decode(result)
  return { delete: { revision: header?.revision ?? 0, deleted: deleted > 0 } }
}

function getResultOf({ header, kvs: [pair] }: RangeResponse): GetResult {
  const revision = header?.revision ?? 0
  if (pair === undefined) return { revision, found: false }
  return isUtf8(pair.value)
    ? { revision, found: true, value: Buffer.from(pair.value).toString() }
    : { revision, found: true, valueBytes: pair.value }
}

/**
 * Changes etcd's timeout error from UNAVAILABLE to UNKNOWN. Its outcome is unknown, and gRPC
 * clients commonly retry after UNAVAILABLE.
 */
function reworded({ code, message, trailers }: RpcError): RpcError {
  return message === TIMED_OUT && trailers[NOT_EXECUTED] === undefined
    ? new RpcError(Code.UNKNOWN, 'outcome unknown: no quorum has confirmed the command in time')
    : new VerbatimError(code, message, trailers)
}
