/** The options of the etcd client, and their defaults. */
import { TIMER_MS_MAX } from '../../base/timers.js'
import { dialWith } from '../dial.js'
import type { Dial } from '../options.js'
import { clientTls, type TlsOptions } from '../tls.js'
import type { User } from './login.js'

/** The options of `EtcdClient`. All times are in ms. */
export interface EtcdClientOptions {
  /**
   * Members of one cluster, tried one after the other: `host:port`, `http://host:port` or
   * `https://host:port`.
   */
  readonly endpoints: readonly string[]
  /**
   * How often to refresh the endpoints from the members' client URLs. The first refresh is
   * immediate. Default: the client keeps the given endpoints.
   */
  readonly syncEndpointsMs?: number
  /** A prefix, such as `'billing/'`, added to each key sent and removed from each key returned. */
  readonly keyPrefix?: string | Uint8Array
  /** Certificates and keys. If given, endpoints that do not begin with `http://` use TLS. */
  readonly tls?: TlsOptions
  /** The timeout for connecting. Default 2,000. */
  readonly dialTimeoutMs?: number
  /** The timeout of a call, for all its attempts together. Default 5,000. */
  readonly requestTimeoutMs?: number
  /**
   * After this time without a byte of the response, a request that is safe to retry is also sent to
   * another member. The first response wins. Default 1,500.
   */
  readonly attemptTimeoutMs?: number
  /** The maximum number of concurrent calls. Further calls fail as Overloaded. Default 4,096. */
  readonly inflightMax?: number
  /** Credentials for automatic login. Ignored while authentication is disabled. */
  readonly user?: User
  /** For tests: replaces the function that opens connections. */
  readonly dial?: Dial
}

export interface EtcdSettings {
  readonly dialTimeoutMs: number
  readonly requestTimeoutMs: number
  readonly attemptTimeoutMs: number
  readonly inflightMax: number
  /** Whether endpoints without a scheme use TLS. */
  readonly secure: boolean
  readonly dial: Dial
  readonly user: User | null
}

/** Applies the defaults to the options. Throws ClientError (InvalidRequest). */
export function etcdSettings(options: EtcdClientOptions): EtcdSettings {
  return {
    dialTimeoutMs: options.dialTimeoutMs ?? 2_000,
    // Cap the timeouts, so that Infinity works with `setTimeout`.
    requestTimeoutMs: Math.min(TIMER_MS_MAX, options.requestTimeoutMs ?? 5_000),
    attemptTimeoutMs: Math.min(TIMER_MS_MAX, options.attemptTimeoutMs ?? 1_500),
    inflightMax: options.inflightMax ?? 4_096,
    secure: options.tls !== undefined,
    user: options.user ?? null,
    dial: options.dial ?? dialWith(options.tls === undefined ? null : clientTls(options.tls)),
  }
}
