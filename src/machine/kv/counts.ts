/**
 * This node's store counters since startup, for metrics only. They are not part of any hash, result
 * or snapshot.
 */
export class Counts {
  puts = 0
  /** Bytes of the keys and values that were put. */
  putBytes = 0
  ranges = 0
  deletes = 0
  /** Transactions with more than one operation, as etcd counts them. */
  txns = 0
  leasesGranted = 0
  leasesRenewed = 0
  leasesRevoked = 0
  leasesExpired = 0
  /** Events processed by garbage collection. */
  collected = 0
}
