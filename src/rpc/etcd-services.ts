/** The methods of etcd's API that this server supports, for servers and clients. */
import {
  AuthDefinition,
  ClusterDefinition,
  KVDefinition,
  LeaseDefinition,
  MaintenanceDefinition,
  WatchDefinition,
} from '../gen/etcd/api/etcdserverpb/rpc.js'
import { ElectionDefinition } from '../gen/etcd/api/v3electionpb/v3election.js'
import { LockDefinition } from '../gen/etcd/api/v3lockpb/v3lock.js'
import { methodsOf } from './methods.js'
import type { Codec, UnaryMethod } from './types.js'

/** Leaves messages encoded; the handler reads the fields that it needs. */
export const asEncoded: Codec<Uint8Array> = {
  encode: (bytes) => bytes,
  decode: (bytes) => bytes,
}

function encoded(method: UnaryMethod<unknown, unknown>): UnaryMethod<Uint8Array, Uint8Array> {
  return { ...method, request: asEncoded, response: asEncoded }
}

const kv = methodsOf(KVDefinition)
export const etcdKv = {
  ...kv,
  range: encoded(kv.range),
  put: encoded(kv.put),
  deleteRange: encoded(kv.deleteRange),
  txn: encoded(kv.txn),
  compact: encoded(kv.compact),
  rangeStream: { ...kv.rangeStream, response: asEncoded, isEndless: false },
} as const

const lease = methodsOf(LeaseDefinition)
export const etcdLease = {
  ...lease,
  leaseGrant: encoded(lease.leaseGrant),
  leaseRevoke: encoded(lease.leaseRevoke),
  leaseTimeToLive: encoded(lease.leaseTimeToLive),
  leaseLeases: encoded(lease.leaseLeases),
} as const

const lock = methodsOf(LockDefinition)
export const etcdLock = { ...lock, lock: { ...lock.lock, isEndless: true } } as const

const election = methodsOf(ElectionDefinition)
export const etcdElection = {
  ...election,
  campaign: { ...election.campaign, isEndless: true },
} as const

const maintenance = methodsOf(MaintenanceDefinition)
export const etcdMaintenance = {
  ...maintenance,
  alarm: encoded(maintenance.alarm),
  snapshot: { ...maintenance.snapshot, isEndless: false },
} as const

export const etcdWatch = methodsOf(WatchDefinition)
export const etcdCluster = methodsOf(ClusterDefinition)
export const etcdAuth = methodsOf(AuthDefinition)
