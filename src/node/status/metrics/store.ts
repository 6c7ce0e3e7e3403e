/** Metrics of the store and its watchers: `etcd_mvcc_`, and `etcd_debugging_` as in etcd. */
import type { ArchiveStatus } from '../../../gen/quorate/v1/quorate.js'
import type { Counts } from '../../../machine/kv/counts.js'
import type { WatchStats } from '../../../machine/watch/hub.js'
import type { CallTally } from '../../../rpc/call-tally.js'
import type { MetricRegistrar } from './register.js'

export interface StoreNumbers {
  readonly revision: number
  readonly compactRevision: number
  readonly keys: number
  readonly bytesHeld: number
  readonly bytesInUse: number
  readonly counts: Readonly<Counts>
  readonly auth: { readonly revision: number }
}

const WATCH = 'etcdserverpb.Watch'

export function registerStoreMetrics(
  to: MetricRegistrar,
  store: StoreNumbers,
  quotaBytes: () => number | null,
): void {
  const bytes = () => store.bytesHeld
  to.gauge('etcd_mvcc_db_total_size_in_bytes', 'Keys and values held in memory.', bytes)
  to.gauge('etcd_debugging_mvcc_db_total_size_in_bytes', 'The same.', bytes)
  to.gauge(
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'Size of the keys and values, without the deletions of the compact revision; the quota applies to it.',
    () => store.bytesInUse,
  )
  to.gauge(
    'etcd_server_quota_backend_bytes',
    'Quota of the store in bytes, above which writes are rejected; 0 for none.',
    () => quotaBytes() ?? 0,
  )
  to.gauge('etcd_debugging_mvcc_keys_total', 'Keys that exist.', () => store.keys)
  to.gauge(
    'etcd_debugging_mvcc_current_revision',
    'Revision of the last change.',
    () => store.revision,
  )
  to.gauge(
    'etcd_debugging_mvcc_compact_revision',
    'Revision of the last compaction; -1: none.',
    () => store.compactRevision,
  )
  to.gauge(
    'etcd_debugging_auth_revision',
    'Revision of the users and roles.',
    () => store.auth.revision,
  )
  readOperations(to, () => store.counts)
  readLeases(to, () => store.counts)
}

function readOperations(to: MetricRegistrar, counts: () => Readonly<Counts>): void {
  const both = (name: string, help: string, read: () => number): void => {
    to.counter(`etcd_mvcc_${name}`, help, read)
    to.counter(`etcd_debugging_mvcc_${name}`, help, read)
  }
  both('put_total', 'Puts executed, including those in transactions.', () => counts().puts)
  both('delete_total', 'DeleteRanges executed.', () => counts().deletes)
  both('range_total', 'Ranges executed.', () => counts().ranges)
  both('txn_total', 'Transactions of more than one operation.', () => counts().txns)
  to.gauge(
    'etcd_debugging_mvcc_total_put_size_in_bytes',
    'Bytes of keys and values that were put.',
    () => counts().putBytes,
  )
  to.counter(
    'etcd_debugging_mvcc_db_compaction_keys_total',
    'Changes processed to free compacted versions.',
    () => counts().collected,
  )
}

function readLeases(to: MetricRegistrar, counts: () => Readonly<Counts>): void {
  to.counter('etcd_debugging_lease_granted_total', 'Leases granted.', () => counts().leasesGranted)
  to.counter('etcd_debugging_lease_renewed_total', 'Leases renewed.', () => counts().leasesRenewed)
  to.counter('etcd_debugging_lease_revoked_total', 'Leases revoked.', () => counts().leasesRevoked)
  to.counter(
    'etcd_debugging_server_lease_expired_total',
    'Leases expired.',
    () => counts().leasesExpired,
  )
}

export function registerWatchMetrics(
  to: MetricRegistrar,
  watch: () => WatchStats,
  tally: CallTally,
): void {
  to.gauge('etcd_debugging_mvcc_watcher_total', 'Watches.', () => watch().watchers)
  to.gauge('etcd_debugging_mvcc_watch_stream_total', 'Open watch streams.', () =>
    openStreams(tally),
  )
  to.gauge(
    'etcd_debugging_mvcc_slow_watcher_total',
    'Watches that are catching up, as they start in the past or their stream is full.',
    () => watch().slow,
  )
  to.counter(
    'etcd_debugging_mvcc_events_total',
    'Events sent to watches.',
    () => watch().eventsSent,
  )
  to.gauge(
    'etcd_debugging_mvcc_pending_events_total',
    'Revisions whose events are still to be sent to watches.',
    () => watch().pending,
  )
}

export function registerBackupMetrics(
  to: MetricRegistrar,
  backups: { readonly ageSeconds: number | null },
): void {
  const name = 'quorate_last_backup_age_seconds'
  const help =
    'Time since a backup was last saved from this member. Absent if none was since its start.'
  to.gauges(name, help, [], () => {
    const value = backups.ageSeconds
    return value === null ? [] : [{ labels: {}, value }]
  })
}

/** Registers the archive metrics, which only the uploading member reports. */
export function registerArchiveMetrics(
  to: MetricRegistrar,
  status: () => ArchiveStatus | undefined,
): void {
  const gauge = (name: string, help: string, read: (one: ArchiveStatus) => number) =>
    to.gauges(name, help, [], () => {
      const one = status()
      return one?.isSending === true ? [{ labels: {}, value: read(one) }] : []
    })
  gauge(
    'quorate_archive_behind_seconds',
    'Age of the oldest change that the archive lacks.',
    ({ behindMs }) => behindMs / 1_000,
  )
  gauge('quorate_archive_revision', 'Newest revision in the archive.', ({ revision }) => revision)
  gauge(
    'quorate_archive_backup_timestamp_seconds',
    'Time of the state in the newest backup of the archive, or 0.',
    ({ backupAtMs }) => backupAtMs / 1_000,
  )
}

function openStreams(tally: CallTally): number {
  let open = 0
  for (const { service, started, ended } of tally.all())
    if (service === WATCH) open += started - ended.reduce((sum, count) => sum + (count ?? 0), 0)
  return open
}
