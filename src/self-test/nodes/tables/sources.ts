/** Starts the processes of service instances, and connects them to the cluster. */
import { ClientError } from '../../../client/errors.js'
import { EtcdClient } from '../../../client/etcd/client.js'
import { retryClassOf, Txn } from '../../../client/etcd/txn.js'
import { localClient } from '../../../node/embedded/local-client.js'
import { connect } from '../../../rpc/channel.js'
import { hasKind } from '../../../tables/api/errors.js'
import type { TablesOptions } from '../../../tables/index.js'
import { OWN_STORE } from '../../../tables/store/own-store.js'
import type { Source } from '../../../tables/store/store.js'
import { attempt, type Cluster } from '../cluster.js'
import type { Member } from '../member.js'
import { SimProcess } from '../runtime.js'

/** Starts the application's work on a client. Runs in the instance's process. */
export type StartInstance = (client: EtcdClient, process: SimProcess) => void

/** Starts a process with its own clock offset, and calls `serve` in it with a client. */
export function startClientProcess(
  cluster: Cluster,
  machine: string,
  clockOffsetMsMax: number,
  serve: StartInstance,
): SimProcess {
  const offsetMs = cluster.world.int(-clockOffsetMsMax, clockOffsetMsMax)
  const process = new SimProcess(cluster.runtime, offsetMs)
  const network = cluster.network.of(machine, process)
  const dial = (endpoint: string) => connect(endpoint, {}, { network })
  const options = { ...cluster.clientOptions(machine), dial }
  process.after(0, () => serve(new EtcdClient(options), process))
  return process
}

/** Calls `serve` in each new process of the member, until `goesOn` resolves with false. */
export async function embedInMember(
  cluster: Cluster,
  member: Member,
  serve: StartInstance,
  goesOn: () => Promise<boolean>,
): Promise<void> {
  for (let served: SimProcess | null = null; await goesOn();) {
    const { node, process } = member
    if (node === null || process === null || process === served) continue
    served = process
    process.after(0, () => serve(localClient(node), process))
    cluster.mark('embedded')
  }
}

export function kill(cluster: Cluster, process: SimProcess): void {
  process.isAlive = false
  cluster.network.ended(process, 'process')
}

export function optionsOf(cluster: Cluster): TablesOptions {
  const onError = (error: Error): void => {
    cluster.world.tell(() => `tables: ${error.message}`)
    if (hasKind(error, 'Invalid', 'TooLarge')) cluster.runtime.fail(error)
  }
  return { onError }
}

/** Strips an error's stack. A dead job would store it, and it varies with paths and `--trace`. */
export function rethrowWithoutStack(error: unknown): never {
  if (error instanceof Error) error.stack = ''
  throw error
}

/**
 * Wraps a client so that some commits lose their responses, and may also be delayed. Connection
 * resets alone rarely hit a commit. `travel` delays each Txn and each response.
 */
export function withLostResponses(
  cluster: Cluster,
  client: EtcdClient,
  travel?: () => Promise<void>,
): Source {
  const rate = cluster.plan.faults.length > 0 ? cluster.one(0, 0.1, 0.2) : 0
  const source: Source = client
  return {
    [OWN_STORE]: travel === undefined ? source[OWN_STORE] : null,
    grant: (...args) => client.grant(...args),
    watch: (key, options) => client.watch(key, options),
    txn: (options) =>
      new Txn(async (request) => {
        const { compare, success, failure } = request
        const txn = client
          .txn(options)
          .if(...compare)
          .success(...success)
          .failure(...failure)
        const isHit =
          !cluster.isOver && retryClassOf(request) === 'write' && cluster.world.chance(rate)
        if (travel !== undefined) await travel()
        if (!isHit) return txn.commit().finally(travel)
        setTimeout(() => attempt(() => txn.commit()), cluster.one(1, 1, 50, 600))
        cluster.mark('answer-lost')
        throw new ClientError('Indeterminate', 'the answer was lost')
      }),
  }
}
