/** The instances of a service on tables. Each has a clock of its own, and is killed or suspended. */

import { ClientError } from '../../../client/errors.js'
import { EtcdClient } from '../../../client/etcd/client.js'
import { repeatOf, Txn } from '../../../client/etcd/txn.js'
import { connect } from '../../../rpc/channel.js'
import { Database } from '../../../tables/database.js'
import { hasKind } from '../../../tables/errors.js'
import type { Source } from '../../../tables/store.js'
import { localClient } from '../../embedded/local-client.js'
import { attempt, type Cluster } from '../cluster.js'
import type { Member } from '../member.js'
import { SimProcess } from '../runtime.js'
import { type Db, LAYOUT, Service } from './service.js'

const CLOCK_OFFSET_MS_MAX = 1_000

export async function useTables(cluster: Cluster): Promise<void> {
  const service = new Service(cluster)
  const hosts = cluster.members.slice(0, cluster.world.int(0, 2))
  for (const member of hosts) void embed(cluster, service, member)
  const instances = ['c1', 'c2', 'c3']
    .slice(hosts.length)
    .map((machine) => supervise(cluster, service, machine))
  const [processes] = await Promise.all([Promise.all(instances), compact(cluster)])
  const db = open(cluster, cluster.etcd('judge'))
  await service.judge(db)
  await db.close()
  for (const process of processes) kill(cluster, process)
}

/** Runs an instance in each process of the member. */
async function embed(cluster: Cluster, service: Service, member: Member): Promise<void> {
  for (let served: SimProcess | null = null; await cluster.pause(100); ) {
    const { node, process } = member
    if (node === null || process === null || process === served) continue
    served = process
    process.after(0, () => service.serve(open(cluster, localClient(node)), process))
    cluster.mark('embedded')
  }
}

/** Resolves with the process that runs when the faults end. */
async function supervise(cluster: Cluster, service: Service, machine: string): Promise<SimProcess> {
  const { world, plan } = cluster
  let process = start(cluster, service, machine)
  while (await cluster.pause(1_000)) {
    if (plan.faults.includes('suspend') && world.chance(0.1)) process.suspend(world.int(10, 4_000))
    else if (plan.faults.includes('kill') && world.chance(0.1)) {
      world.tell(() => `${machine} is killed`)
      kill(cluster, process)
      process = start(cluster, service, machine)
    }
  }
  return process
}

function start(cluster: Cluster, service: Service, machine: string): SimProcess {
  const offsetMs = cluster.world.int(-CLOCK_OFFSET_MS_MAX, CLOCK_OFFSET_MS_MAX)
  const process = new SimProcess(cluster.runtime, offsetMs)
  const network = cluster.network.of(machine, process)
  const dial = (endpoint: string) => connect(endpoint, {}, { network })
  const options = { ...cluster.clientOptions(machine), dial }
  process.after(0, () => service.serve(open(cluster, new EtcdClient(options)), process))
  return process
}

function kill(cluster: Cluster, process: SimProcess): void {
  process.isAlive = false
  cluster.network.ended(process, 'process')
}

function open(cluster: Cluster, client: EtcdClient): Db {
  const onError = (error: Error): void => {
    cluster.world.tell(() => `tables: ${error.message}`)
    if (hasKind(error, 'Invalid', 'TooLarge')) cluster.runtime.fail(error)
  }
  return new Database(unreliable(cluster, client), LAYOUT, { onError }, () => Date.now())
}

/** A reset seldom hits a commit. So here some lose their answers, and some of those arrive late. */
function unreliable(cluster: Cluster, client: EtcdClient): Source {
  const rate = cluster.plan.faults.length > 0 ? cluster.one(0, 0.1, 0.2) : 0
  return {
    grant: (ttl) => client.grant(ttl),
    watch: (key, options) => client.watch(key, options),
    txn: (options) =>
      new Txn(async (request) => {
        const { compare, success, failure } = request
        const txn = client
          .txn(options)
          .if(...compare)
          .success(...success)
          .failure(...failure)
        const isHit = !cluster.isOver && repeatOf(request) === 'write' && cluster.world.chance(rate)
        if (!isHit) return txn.commit()
        setTimeout(() => attempt(() => txn.commit()), cluster.one(1, 1, 50, 600))
        cluster.mark('answer-lost')
        throw new ClientError('Indeterminate', 'the answer was lost')
      }),
  }
}

/** Up to the newest revision, so that transactions and watches lose theirs. */
async function compact(cluster: Cluster): Promise<void> {
  const client = cluster.etcd('operator')
  while (await cluster.pause(1_000)) {
    const compacted = await attempt(() => client.compact(cluster.history.revision))
    if (!(compacted instanceof Error)) cluster.mark('compacted')
  }
}
