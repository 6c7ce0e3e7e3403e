/** A local cluster under measurement, whose nodes run with the settings of `quorate dev`. */
import { messageOf } from '../../base/error-code.js'
import type { ClientOptions } from '../../client/options.js'
import { replyKeyring } from '../../client/pbft/connect-cluster.js'
import type { StatusResponse } from '../../gen/quorate/v1/quorate.js'
import { EXEC_ARGV, TUNABLES } from '../dev/child.js'
import { MAIN } from '../entry.js'
import { CliError, EXIT } from '../errors.js'
import { LocalCluster } from '../local/cluster.js'

export type BenchProtocol = 'raft' | 'pbft'

export const READY_MS_MAX = 40_000

/**
 * A cluster to benchmark. bench/pairs.mjs loads this class from other checkouts: keep it stable.
 */
export class BenchCluster {
  readonly protocol: BenchProtocol
  readonly endpoints: readonly string[]
  /** The options for clients of this cluster. With PBFT they include the replicas' keys. */
  readonly clientOptions: ClientOptions
  readonly #cluster: LocalCluster

  private constructor(cluster: LocalCluster) {
    const { protocol, endpoints, trust } = cluster
    this.#cluster = cluster
    this.protocol = protocol
    this.endpoints = endpoints
    // The clients share a keyring and verify each signature once, as clients on one machine could.
    this.clientOptions =
      trust === null
        ? { endpoints }
        : { endpoints, pbft: { cluster: trust, keyring: replyKeyring(trust) } }
  }

  static async start(
    protocol: BenchProtocol,
    parentDir: string | null,
    program = MAIN,
  ): Promise<BenchCluster> {
    const cluster = await LocalCluster.start({
      protocol,
      parentDir,
      program,
      secret: true,
      flags: ['--enable-fault-injection'],
      execArgv: EXEC_ARGV,
      env: 'GLIBC_TUNABLES' in process.env ? {} : TUNABLES,
      waitMsMax: READY_MS_MAX,
    }).catch((error: unknown) => {
      throw new CliError(
        EXIT.unavailable,
        `the cluster under test did not start: ${messageOf(error)}`,
      )
    })
    return new BenchCluster(cluster)
  }

  /** Returns the status of every node. Throws CliError if one has failed. */
  async status(): Promise<StatusResponse[]> {
    const { client, failures } = this.#cluster
    if (failures.length > 0)
      throw new CliError(
        EXIT.generic,
        `a node failed under the load, so the measurement is invalid: ${failures[0]}`,
      )
    return await Promise.all(this.endpoints.map((endpoint) => client.status(endpoint)))
  }

  /** The store's revision, confirmed by a quorum. */
  async revision(): Promise<number> {
    const { header } = await this.#cluster.client.range('a', {
      countOnly: true,
      timeoutMs: READY_MS_MAX,
    })
    return header?.revision ?? 0
  }

  stop(): Promise<void> {
    return this.#cluster.close()
  }
}
