/**
 * Flags of etcd 3.4 to 3.6 that `serve` does not have. Most are accepted with a warning that says
 * what the node does instead. Flags that would select another cluster (v2 discovery) or start a
 * proxy are refused.
 */
import { usageError } from '../errors.js'
import { readSwitch } from '../switches.js'
import type { RawSetting } from './written.js'

const V2_DISCOVERY = 'there is no v2 API: use --discovery-token or --discovery-srv'
const ASKED = 'discovery requests are retried until the service responds'
const STORE = 'the store is in memory, and on disk as a log and snapshots'
const PROXY = 'there is no proxy'
const COMPARED = 'members compare their states every --corrupt-check-time'
const BOUND = 'the limit is fixed'

/** The etcd flags that are ignored, each with what the node does instead. */
const IGNORED: Readonly<Record<string, string>> = {
  'wal-dir': 'the log is in --data-dir',
  'initial-election-tick-advance': 'the first election is always fast',
  'max-snapshots': 'old snapshots are deleted automatically',
  'max-wals': 'old segments of the log are deleted automatically',
  'backend-batch-interval': STORE,
  'backend-batch-limit': STORE,
  'backend-bbolt-freelist-type': STORE,
  'max-txn-ops': `${BOUND}: 128 operations`,
  'max-request-bytes': `${BOUND}: 1.5 MiB`,
  'grpc-keepalive-min-time': 'client pings are not rate-limited',
  'grpc-keepalive-interval': 'an idle connection is pinged every 30 s',
  'grpc-keepalive-timeout': 'a connection is closed 10 s after an unacknowledged ping',
  'socket-reuse-port': 'ports are not shared',
  'socket-reuse-address': 'ports are not shared',
  'socket-options': 'ports are not shared',
  'strict-reconfig-check': 'a change that would lose the quorum is always refused',
  'pre-vote': 'pre-vote is always on',
  'enable-v2': 'there is no v2 API',
  'v2-deprecation': 'there is no v2 API',
  'enable-grpc-gateway': 'the JSON gateway is always on',
  'enable-pprof': 'use node --prof or --inspect',
  metrics: 'all metrics are always reported',
  logger: 'set the log format with --log-format',
  'log-package-levels': '--log-level applies to all components',
  'disable-log-sampling': 'frequent log lines are rate-limited individually',
  debug: 'set --log-level',
  'enable-distributed-tracing': 'there is no tracing',
  'distributed-tracing-address': 'there is no tracing',
  'distributed-tracing-service-name': 'there is no tracing',
  'distributed-tracing-instance-id': 'there is no tracing',
  'distributed-tracing-sampling-rate': 'there is no tracing',
  'feature-gates': 'there are no feature gates',
  'initial-corrupt-check': 'members always compare their states after a start',
  'compact-hash-check-enabled': COMPARED,
  'compact-hash-check-time': COMPARED,
  'compaction-batch-limit': 'compacted revisions are freed in slices of 1 ms',
  'compaction-sleep-interval': 'compacted revisions are freed in slices of 1 ms',
  'downgrade-check-time': 'there is no earlier version to return to',
  'memory-mlock': 'memory is not locked',
  'bootstrap-defrag-threshold-megabytes': STORE,
  'max-learners': `${BOUND}: one`,
  'lease-checkpoint': "leases expire by the log's time: there is nothing to checkpoint",
  'enable-lease-checkpoint': "leases expire by the log's time: there is nothing to checkpoint",
  'enable-lease-checkpoint-persist':
    "leases expire by the log's time: there is nothing to checkpoint",
  'stop-grpc-service-on-defrag': 'a member serves while it is defragmented',
  'txn-mode-write-with-shared-buffer': STORE,
  'enable-v2v3': 'there is no v2 API',
  'unsafe-no-fsync': 'the log is always synced before a write is acknowledged',
  'raft-read-timeout': 'silent peers are detected after an election timeout',
  'raft-write-timeout': 'silent peers are detected after an election timeout',
  'discovery-proxy': V2_DISCOVERY,
  'discovery-fallback': V2_DISCOVERY,
  'discovery-dial-timeout': ASKED,
  'discovery-request-timeout': ASKED,
  'discovery-keepalive-time': ASKED,
  'discovery-keepalive-timeout': ASKED,
  'discovery-insecure-transport': 'endpoints with https:// or a certificate use TLS',
  'proxy-failure-wait': PROXY,
  'proxy-refresh-interval': PROXY,
  'proxy-dial-timeout': PROXY,
  'proxy-write-timeout': PROXY,
  'proxy-read-timeout': PROXY,
}

/** Prefix of flags that are experimental in some versions of etcd. */
const EXPERIMENTAL = 'experimental-'

/** Other names of `serve`'s flags, in older versions of etcd. */
const RENAMED: Readonly<Record<string, string>> = {
  'log-output': 'log-outputs',
  'experimental-corrupt-check-time': 'corrupt-check-time',
  'experimental-watch-progress-notify-interval': 'watch-progress-notify-interval',
  'experimental-peer-skip-client-san-verification': 'peer-skip-client-san-verification',
  ...Object.fromEntries(
    ['warning-apply-duration', 'warning-unary-request-duration', 'snapshot-catchup-entries'].map(
      (name) => [EXPERIMENTAL + name, name],
    ),
  ),
}

/** The etcd flags that are rejected unless they are off or empty, each with the reason. */
const REFUSED: Readonly<Record<string, string>> = {
  discovery: V2_DISCOVERY,
  'discovery-config':
    'write discovery-token, discovery-endpoints and the others outside of a group',
  proxy: PROXY,
}

/**
 * Former flags of Quorate, each with its replacement. They are listed so that they also fail as
 * environment variables, where an unknown name would be ignored.
 */
const REPLACED: Readonly<Record<string, string>> = {
  'front-door-key-file': 'client-signing-key-file',
}

/** The names of all flags that `serve` ignores, rejects or treats as aliases. */
export const ETCD_FLAGS: readonly string[] = [
  ...Object.keys(IGNORED),
  ...Object.keys(REFUSED),
  ...Object.keys(IGNORED).map((name) => EXPERIMENTAL + name),
  ...Object.keys(RENAMED),
  ...Object.keys(REPLACED),
]

const KNOWN = new Set(ETCD_FLAGS)

export function isEtcdFlag(name: string): boolean {
  return KNOWN.has(name)
}

export function isReplacedFlag(name: string): boolean {
  return Object.hasOwn(REPLACED, name)
}

/** Returns the current name of a flag that may be given by an older name. */
export function currentFlagName(name: string): string {
  return RENAMED[name] ?? name
}

/**
 * Returns the warning for an ignored etcd flag, or null if it is off or empty. Throws CliError for
 * a flag that is rejected.
 */
export function checkEtcdFlag(name: string, { value, from }: RawSetting): string | null {
  if (isReplacedFlag(name)) throw usageError(`${from}: renamed to --${REPLACED[name]}`)
  if (isOff(value) || (name === 'logger' && value === 'zap')) return null
  const refusal = REFUSED[name]
  if (refusal !== undefined) throw usageError(`${from}: not supported: ${refusal}`)
  const plain = name.startsWith(EXPERIMENTAL) ? name.slice(EXPERIMENTAL.length) : name
  return `${from} has no effect: ${IGNORED[plain] ?? ''}`
}

/** Whether a flag's value is false or empty, or is a YAML group with only such values. */
function isOff(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return Object.values(value).every(isOff)
  return value === null || value === undefined || value === '' || readSwitch(value) === false
}
