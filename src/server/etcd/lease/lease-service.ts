/** etcdserverpb.Lease. */
import { LeaseGrantRequest, LeaseGrantResponse } from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag } from '../../../machine/kv/commands.js'
import { etcdLease } from '../../../rpc/etcd-services.js'
import { type Route, streaming, unary } from '../../../rpc/types.js'
import type { EtcdBackend } from '../backend.js'
import { type CommandParts, runCommand } from '../commands.js'
import { notServing } from '../errors.js'
import { KeepAlives, serveKeepAlives } from './keep-alives.js'
import { randomLeaseId } from './lease-id.js'

export interface LeaseParts extends CommandParts {
  /**
   * Sends the member's own commands. Keep-alives of many clients share one command, so their
   * permissions are checked before batching.
   */
  readonly ownBackend?: EtcdBackend
  /** Receives the TTL of each granted lease. */
  readonly times?: { leaseGranted(ttlSeconds: number): void }
}

export function leaseRoutes(parts: LeaseParts): Route[] {
  const { LEASE_GRANT, LEASE_REVOKE, LEASE_TIME_TO_LIVE, LEASE_LEASES } = CommandTag
  const { identity } = parts
  const keepAlives = new KeepAlives(parts.ownBackend ?? parts.backend, setImmediate)
  return [
    unary(etcdLease.leaseGrant, async (request, context) => {
      const response = await runCommand(parts, LEASE_GRANT, withId(request), context)
      parts.times?.leaseGranted(Number(LeaseGrantResponse.decode(response).TTL))
      return response
    }),
    unary(etcdLease.leaseRevoke, (request, context) =>
      runCommand(parts, LEASE_REVOKE, request, context),
    ),
    unary(etcdLease.leaseTimeToLive, (request, context) =>
      runCommand(parts, LEASE_TIME_TO_LIVE, request, context),
    ),
    unary(etcdLease.leaseLeases, (request, context) =>
      runCommand(parts, LEASE_LEASES, request, context),
    ),
    streaming(etcdLease.leaseKeepAlive, (stream, context) => {
      const admit = (id: string): Promise<unknown> | null =>
        identity?.enabled === true
          ? identity.admit(context, { type: 'LeaseKeepAlives', request: { ids: [id] } })
          : null
      if (parts.backend.serving()) serveKeepAlives(stream, keepAlives, parts.headers, admit)
      else stream.fail(notServing())
    }),
  ]
}

/** Adds a random lease id to a LeaseGrant request if the client has not chosen one. */
function withId(request: Uint8Array): Uint8Array {
  let decoded: LeaseGrantRequest
  try {
    decoded = LeaseGrantRequest.decode(request)
  } catch {
    // Pass a malformed request on. It is rejected when it is run as a command.
    return request
  }
  if (decoded.ID !== '0') return request
  return LeaseGrantRequest.encode({ ...decoded, ID: randomLeaseId() }).finish()
}
