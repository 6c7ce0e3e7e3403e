/** Validates the auto-join settings of `serve` and `createNode`. */
import { NodeError, USAGE } from '../../replica/errors.js'
import type { NodeConfig } from '../config.js'

interface Given {
  readonly autoJoin?: boolean | undefined
  readonly bootstrap?: boolean | undefined
}

/** Validates the auto-join settings, and adds them to the configuration. Throws NodeError. */
export function withAutoJoin(config: NodeConfig, { autoJoin, bootstrap }: Given): NodeConfig {
  if (autoJoin !== true) {
    if (bootstrap === true) throw new NodeError(USAGE, '--bootstrap: it needs --auto-join')
    return config
  }
  if (config.protocol !== 'raft')
    throw new NodeError(USAGE, '--auto-join: only for Raft; PBFT replicas sign for each new one')
  if (config.peerAuth.secret === null && !verifiesPeers(config))
    throw new NodeError(
      USAGE,
      '--auto-join: anybody could become a member; add --cluster-secret-file, or TLS between the members with --peer-trusted-ca-file',
    )
  const own = { peers: config.initialCluster, bootstraps: bootstrap === true }
  return { ...config, autoJoin: own, firstStart: 'all', joins: config.joinToken !== undefined }
}

function verifiesPeers({ peerTls, initialCluster }: NodeConfig): boolean {
  if (peerTls?.clientAuth !== true || peerTls.skipVerify) return false
  return initialCluster.every(({ address }) => address.secure === true)
}
