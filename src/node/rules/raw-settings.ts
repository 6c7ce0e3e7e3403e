/** The settings of `serve` and `createNode` in one common form, before defaults and checks. */
import type { ProtocolName } from '../../consensus/protocols.js'
import { NodeError, USAGE } from '../../replica/errors.js'
import type { ArchiveOptions } from '../archive/options.js'
import type {
  HttpCallers,
  NodeConfig,
  NodeLimits,
  SlowWork,
  Timing,
  UsersConfig,
} from '../config.js'
import type { PbftFiles } from '../protocols/key-files.js'

/** A field that is undefined counts as not given. */
export type AllOptional<T> = { readonly [K in keyof T]?: T[K] | undefined }

type Placed = 'name' | 'dataDir' | 'listenPeers' | 'listenClients' | 'listenMetrics'

export interface RawSettings
  extends Pick<NodeConfig, Placed | 'initialCluster' | 'tls' | 'peerTls'>,
    AllOptional<Optional> {}

interface Optional
  extends Pick<
    NodeConfig,
    | 'advertiseClients'
    | 'clusterToken'
    | 'firstStart'
    | 'stateCheckMs'
    | 'backupMaxAgeMs'
    | 'enableFaultInjection'
    | 'dashboard'
    | 'leaderPriority'
    | 'holdsMachineVersion'
    | 'acceptsReplayedState'
  > {
  readonly protocol: ProtocolName
  readonly pbft: AllOptional<PbftFiles>
  readonly clusterSecretFile: string
  readonly peerAuth: 'required' | 'optional'
  /** Accepts ports that other machines can use without authentication. */
  readonly insecure: boolean
  /** The addresses that this node announces to its peers, besides its entry in `initialCluster`. */
  readonly advertisePeers: NodeConfig['listenPeers']
  readonly clusterState: 'new' | 'existing'
  /** The join token. It is read only for a join, so its file may be deleted afterwards. */
  readonly joinToken: { readonly from: string; read(): string }
  readonly forceNewCluster: boolean
  readonly autoJoin: boolean
  readonly bootstrap: boolean
  readonly restoreFrom: string
  readonly restoreBumpRevision: number
  readonly restoreAt: string | number | Date
  readonly restoreRevision: number
  readonly restoreBranch: string
  readonly archive: AllOptional<ArchiveOptions>
  readonly timing: AllOptional<Timing>
  readonly limits: AllOptional<NodeLimits>
  readonly users: AllOptional<UsersConfig>
  readonly slow: AllOptional<SlowWork>
  readonly http: AllOptional<HttpCallers>
}

/**
 * Whether the settings come from `serve` or `createNode`, and where warnings go. Errors name flags,
 * which `createNode` replaces by option names.
 */
export interface SettingsSource {
  /** True for `createNode`, false for `serve`. */
  readonly isProgram: boolean
  warn(text: string): void
}

export function invalidSetting(text: string): NodeError {
  return new NodeError(USAGE, text)
}

export function withDefaults<T extends object>(defaults: T, given: AllOptional<T> | undefined): T {
  const set = Object.entries(given ?? {}).filter(([, value]) => value !== undefined)
  return { ...defaults, ...Object.fromEntries(set) }
}
