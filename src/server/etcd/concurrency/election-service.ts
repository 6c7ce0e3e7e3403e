/** v3electionpb.Election. The create revision of the leader's key identifies its term. */
import type {
  CampaignRequest,
  CampaignResponse,
  LeaderKey,
  LeaderResponse,
  ProclaimResponse,
  ResignResponse,
} from '../../../gen/etcd/api/v3electionpb/v3election.js'
import { etcdElection } from '../../../rpc/etcd-services.js'
import { Code, RpcError } from '../../../rpc/status.js'
import { type CallContext, type Route, streaming, unary } from '../../../rpc/types.js'
import { notServing } from '../errors.js'
import { createdAt, deleteOp, Keyspace, putOp } from './keyspace.js'
import { acquire, type LockParts, prefixOf, withEtcdLockCode } from './lock-order.js'
import { observe } from './observe.js'

export function electionRoutes(parts: LockParts): Route[] {
  return [
    unary(etcdElection.campaign, (request, context) =>
      campaign(parts, request, context).catch((error: unknown) => {
        throw withEtcdLockCode(error)
      }),
    ),
    unary(etcdElection.proclaim, ({ leader, value }, context) =>
      proclaim(parts, leader, value, context).catch((error: unknown) => {
        throw withEtcdLockCode(error)
      }),
    ),
    unary(etcdElection.leader, ({ name }, context) => leader(parts, name, context)),
    unary(etcdElection.resign, ({ leader }, context) => resign(parts, leader, context)),
    streaming(etcdElection.observe, (stream, context) => {
      if (parts.backend.serving()) observe(stream, parts, context)
      else stream.fail(notServing())
    }),
  ]
}

async function campaign(
  parts: LockParts,
  { name, lease, value }: CampaignRequest,
  context: CallContext,
): Promise<CampaignResponse> {
  const { place } = await acquire(parts, context, { name, lease, value })
  const leader = { name, key: place.key, rev: place.rev, lease: place.lease }
  return { header: parts.headers.of(place.written), leader }
}

async function proclaim(
  parts: LockParts,
  leader: LeaderKey | undefined,
  value: Uint8Array,
  context: CallContext,
): Promise<ProclaimResponse> {
  const { key, rev, lease } = named(leader)
  const keys = new Keyspace(parts, context)
  const { succeeded, revision } = await keys.txn(createdAt(key, rev), [putOp(key, value, lease)])
  if (!succeeded) throw new RpcError(Code.UNKNOWN, 'election: not leader')
  return { header: parts.headers.of(revision) }
}

async function leader(
  parts: LockParts,
  name: Uint8Array,
  context: CallContext,
): Promise<LeaderResponse> {
  const { kv, revision } = await new Keyspace(parts, context).first(prefixOf(name))
  if (kv === null) throw new RpcError(Code.UNKNOWN, 'election: no leader')
  return { header: parts.headers.of(revision), kv }
}

/** Deletes the leader's key. Does nothing if that leadership has already ended. */
async function resign(
  parts: LockParts,
  leader: LeaderKey | undefined,
  context: CallContext,
): Promise<ResignResponse> {
  const { key, rev } = named(leader)
  const { revision } = await new Keyspace(parts, context).txn(createdAt(key, rev), [deleteOp(key)])
  return { header: parts.headers.of(revision) }
}

function named(leader: LeaderKey | undefined): LeaderKey {
  if (leader === undefined) throw new RpcError(Code.UNKNOWN, '"leader" field must be provided')
  return leader
}
