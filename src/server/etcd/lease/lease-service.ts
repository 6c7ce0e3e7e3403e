/** etcdserverpb.Lease. */
import { LeaseGrantRequest, LeaseGrantResponse } from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag } from '../../../machine/kv/commands.js'
import { etcdLease } from '../../../rpc/etcd-services.js'
import { type Route, streaming, unary } from '../../../rpc/types.js'
import type { EtcdBackend } from '../backend.js'
import { type CommandParts, runCommand } from '../commands.js'
import { etcdError, notServing } from '../errors.js'
import type { CallerCredentials } from '../users/identity.js'
import { KeepAlives, serveKeepAlives } from './keep-alives.js'
import { randomLeaseId } from './lease-id.js'

export interface LeaseParts extends CommandParts {
  /**
   * Sends the member's own commands. Keep-alives of many clients share one command, so their
   * permissions are checked before batching.
   */
  readonly ownBackend?: EtcdBackend
  /** Returns a lease's remaining time. Absent without a local store: no keep-alive is delayed. */
  readonly leaseLeftMs?: ((id: string) => number) | undefined
  /** Receives the TTL of each granted lease. */
  readonly times?: { leaseGranted(ttlSeconds: number): void }
}

export function leaseRoutes(parts: LeaseParts): Route[] {
  const { LEASE_GRANT, LEASE_REVOKE, LEASE_TIME_TO_LIVE, LEASE_LEASES } = CommandTag
  const admitKeepAlive = keepAliveAdmission(parts)
  const keepAlives = new KeepAlives(
    parts.ownBackend ?? parts.backend,
    parts.leaseLeftMs ?? (() => 0),
  )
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
      const admit = (id: string): Promise<unknown> | null => admitKeepAlive(context, id)
      if (parts.backend.serving())
        serveKeepAlives(stream, keepAlives, parts.headers, { peer: context.peer, admit })
      else stream.fail(notServing())
    }),
  ]
}

/**
 * Returns the permission check for keep-alives. A restarted member that knows of no users catches
 * up first, since the rest of its log may enable authentication. All keep-alives share that read.
 */
function keepAliveAdmission({
  identity,
  backend,
}: LeaseParts): (call: CallerCredentials, id: string) => Promise<unknown> | null {
  if (identity === undefined) return () => null
  let replay: Promise<void> | null = null
  const catchUp = async (): Promise<void> => {
    const outcome = await backend.read(backend.commandTimeoutMs)
    replay = null
    if (outcome.type !== 'Ready' && outcome.type !== 'Unsupported') throw etcdError(outcome)
  }
  const check = async (call: CallerCredentials, id: string): Promise<void> => {
    if (!identity.enabled) return
    await identity.untilKnown(call)
    await identity.admit(call, { type: 'LeaseKeepAlives', request: { ids: [id] } })
  }
  return (call, id) => {
    if (identity.enabled) return check(call, id)
    if (backend.caughtUp()) return null
    replay ??= catchUp()
    return replay.then(() => check(call, id))
  }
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
