/** The options of `Client`, and their defaults. */
import type { Channel } from '../rpc/types.js'
import type { Connections } from './connections.js'
import type { User } from './etcd/login.js'
import type { PbftTrust } from './pbft/connect-cluster.js'
import type { TlsOptions } from './tls.js'

/** The options of `Client`. All times are in ms. */
export interface ClientOptions {
  /** `host:port`, `http://host:port` or `https://host:port`. */
  readonly endpoints: readonly string[]
  /**
   * How often to refresh the endpoints from the members' client URLs. The first refresh is
   * immediate. Default: the client keeps the given endpoints. Ignored with `pbft`, which always
   * follows the membership changes that the replicas have signed.
   */
  readonly syncEndpointsMs?: number
  /** A prefix, such as `'billing/'`, added to each key sent and removed from each key returned. */
  readonly keyPrefix?: string | Uint8Array
  /** Certificates and keys. Not used with `connections`, which have their own. */
  readonly tls?: TlsOptions
  /**
   * Raft: credentials for automatic login. Ignored while authentication is disabled. Setting this
   * forces `transport` to `unary`.
   */
  readonly user?: User
  /** Time to wait for a connection. Default 2,000. */
  readonly dialTimeoutMs?: number
  /** The timeout of an operation, for all its attempts together. Default 5,000. */
  readonly commandTimeoutMs?: number
  /**
   * After this time without a response, another node is asked as well. Further attempts follow
   * after twice and four times as long. Default 1,500.
   */
  readonly attemptTimeoutMs?: number
  /**
   * `unary` sends each command as a separate call, `stream` sends many in one message on a stream.
   * Default `unary`.
   */
  readonly transport?: 'unary' | 'stream'
  /** The maximum number of concurrent operations. Further operations wait. Default 512. */
  readonly inflightMax?: number
  /** The maximum number of waiting operations. Further ones fail as Overloaded. Default 16,384. */
  readonly queuedMax?: number
  /**
   * Fail as soon as every endpoint has refused the connection, or if there are too few endpoints
   * for PBFT, instead of retrying until the timeout.
   */
  readonly failFast?: boolean
  /** For PBFT clusters: accepts only results that f+1 replicas agree on. */
  readonly pbft?: PbftTrust
  /** PBFT: time for the primary to reply, before the request goes to all replicas. Default 500. */
  readonly primaryMs?: number
  /** Connections shared with other clients. Default: the client opens its own. */
  readonly connections?: Connections
  /** For tests: replaces the function that opens connections. */
  readonly dial?: Dial
}

/** Opens the connection to an endpoint. Quorate's own tests replace it. */
export type Dial = (endpoint: string) => Channel

export const HINTED_ENDPOINTS_MAX = 16

export interface Settings {
  readonly dialTimeoutMs: number
  readonly commandTimeoutMs: number
  readonly attemptTimeoutMs: number
  readonly transport: 'unary' | 'stream'
  readonly inflightMax: number
  readonly queuedMax: number
  readonly failFast: boolean
  readonly primaryMs: number
}

export function settingsOf(options: ClientOptions): Settings {
  return {
    dialTimeoutMs: options.dialTimeoutMs ?? 2_000,
    commandTimeoutMs: options.commandTimeoutMs ?? 5_000,
    attemptTimeoutMs: options.attemptTimeoutMs ?? 1_500,
    transport: options.user === undefined ? (options.transport ?? 'unary') : 'unary',
    // The default stays below the 1,024 unacknowledged results that the cluster keeps per session.
    inflightMax: options.inflightMax ?? 512,
    queuedMax: options.queuedMax ?? 16_384,
    failFast: options.failFast ?? false,
    // The default is half of the time that the replicas allow a primary for a request.
    primaryMs: options.primaryMs ?? 500,
  }
}
