/** The TypeScript client. */
export { type ErrorKind, isQuorateError, type QuorateError } from '../base/error-kind.js'
export type { KeyValue } from '../gen/etcd/api/mvccpb/kv.js'
export type { TargetFaults } from '../gen/quorate/v1/faults.js'
export type { DiagnoseResponse, Problem, StatusResponse } from '../gen/quorate/v1/quorate.js'
export { type CallTimeout, Client, type ReadOptions } from './client.js'
export { Connections, type ConnectionsOptions } from './connections.js'
export type { ClientEvents } from './diagnostics.js'
export { ClientError, type ClientErrorKind, CompactedError } from './errors.js'
export { EtcdClient, type SerializableOption } from './etcd/client.js'
export { Election, Leadership } from './etcd/election.js'
export { Lease, type LeaseOptions } from './etcd/lease.js'
export { type HoldOptions, Lock } from './etcd/lock.js'
export type { EtcdClientOptions } from './etcd/options.js'
export { type Comparator, type CompareSpan, compare, op, Txn } from './etcd/txn.js'
export { Watch, type WatchBatch, type WatchEvent, type WatchOptions } from './etcd/watch.js'
export {
  type Bytes,
  type DeleteOptions,
  type PutOptions,
  prefixEnd,
  type RangeOptions,
  type SortOrder,
  type SortTarget,
} from './kv.js'
export type { ClientOptions } from './options.js'
export type { PbftTrust } from './pbft/connect-cluster.js'
export type { Trust } from './pbft/trust.js'
export { type PbftTrustFiles, readPbftTrust } from './pbft/trust-files.js'
export type { TlsOptions } from './tls.js'
