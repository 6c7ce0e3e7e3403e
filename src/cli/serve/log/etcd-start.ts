/** The lines that etcd logs about its flags and its ports when it starts. Scripts wait for them. */
import { goDuration } from '../../../base/go-duration.js'
import type { Log } from '../../../base/log.js'
import { VERSION } from '../../../base/version.js'
import type { NodeConfig } from '../../../node/config.js'
import { hostPort } from '../../../node/host/addresses.js'
import { ETCD_VERSION } from '../../../server/etcd/version.js'

const DEPRECATED = /^(experimental-.+|snapshot-count|max-snapshots)$/
const KEPT = { note: 'this concerns etcd; Quorate still accepts the flag' }

/** Logs etcd's startup lines. `flags` are the names of all flags that were given. */
export function logStart(log: Log, config: NodeConfig, flags: readonly string[]): void {
  for (const flag of flags) {
    if (DEPRECATED.test(flag))
      log.warn(KEPT, `--${flag} is deprecated in 3.6 and will be decommissioned in 3.7.`)
    if (flag === 'v2-deprecation')
      log.warn(
        KEPT,
        '--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.',
      )
    if (flag.endsWith('bootstrap-defrag-threshold-megabytes'))
      log.info({ reason: 'a member defragments itself' }, 'Skipping defragmentation')
  }
  const { name, dataDir, timing, limits } = config
  log.info(
    {
      ...{ etcdVersion: ETCD_VERSION, quorateVersion: VERSION, name, dataDir },
      heartbeatInterval: goDuration(timing.heartbeatMs),
      electionTimeout: goDuration(timing.electionTimeoutMs),
      snapshotCount: limits.snapshotEntries,
      snapshotCatchupEntries: limits.keepEntries,
      initialClusterToken: config.clusterToken,
      'v2-deprecation': 'write-only',
    },
    'starting an etcd server',
  )
}

export function logServing(log: Log, { listenClients }: NodeConfig): void {
  for (const one of listenClients) {
    const how = one.secure === true ? 'securely' : 'insecurely; this is strongly discouraged!'
    log.info({ address: hostPort(one) }, `serving client traffic ${how}`)
  }
}
