/** The configuration of a gateway. The caller has already validated it. */

import type { TlsOptions } from '../../client/tls.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import type { ClusterKeys } from '../../crypto/cluster-file.js'
import type { Address, HttpCallers, TlsConfig } from '../config.js'

export interface GatewayConfig {
  readonly listen: Address
  readonly tls?: TlsConfig
  /** For connections to replicas with TLS. */
  readonly replicaTls?: TlsOptions
  /** The replicas and their keys. */
  readonly cluster: ClusterKeys
  /** `host:port`, or `https://host:port`, of all replicas. */
  readonly endpoints: readonly string[]
  /** Signs the gateway's requests as a client. */
  readonly signer: Signer
  readonly http: HttpCallers
  /** Timeout for requests that have no deadline. */
  readonly commandTimeoutMs: number
  /** Timeout for opening a connection. */
  readonly dialTimeoutMs: number
  /** How often changes are requested while someone watches. */
  readonly watchMs: number
}
