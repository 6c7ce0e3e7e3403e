/** The `--tables` workload. Each service instance has its own clock, and is killed or suspended. */
import type { EtcdClient } from '../../../client/etcd/client.js'
import { Database } from '../../../tables/database.js'
import { attempt, type Cluster } from '../cluster.js'
import type { SimProcess } from '../runtime.js'
import { CronWorkload } from './crons.js'
import { IndexWorkload } from './indexes.js'
import { type Db, LAYOUT, TablesService } from './service.js'
import { shareDataDirectory } from './shared.js'
import {
  embedInMember,
  kill,
  optionsOf,
  type StartInstance,
  startClientProcess,
  withLostResponses,
} from './sources.js'

const CLOCK_OFFSET_MS_MAX = 1_000

export async function useTables(cluster: Cluster): Promise<void> {
  const service = new TablesService(cluster)
  const crons = new CronWorkload(cluster)
  const indexes = new IndexWorkload(cluster)
  const hosts = cluster.members.slice(0, cluster.world.int(0, 2))
  const serve: StartInstance = (client, process) => {
    service.serve(open(cluster, client), process)
    void crons.serve(client)
    void indexes.serve(client)
  }
  for (const member of hosts)
    if (member === hosts[0] && cluster.world.chance(0.6))
      void shareDataDirectory(cluster, member, service)
    else void embedInMember(cluster, member, serve, () => cluster.pause(100))
  const instances = ['c1', 'c2', 'c3']
    .slice(hosts.length)
    .map((machine) => supervise(cluster, machine, serve))
  const [processes] = await Promise.all([
    Promise.all(instances),
    compact(cluster),
    indexes.operate(),
  ])
  const db = open(cluster, cluster.etcd('judge'))
  await Promise.all([
    service.judge(db).then(() => db.close()),
    crons.judge(cluster.etcd('judge')),
    indexes.judge(cluster.etcd('judge')),
  ])
  for (const process of processes) kill(cluster, process)
}

/** Runs, kills and suspends an instance. Resolves with its process when the faults end. */
async function supervise(
  cluster: Cluster,
  machine: string,
  serve: StartInstance,
): Promise<SimProcess> {
  const { world, plan } = cluster
  let process = startClientProcess(cluster, machine, CLOCK_OFFSET_MS_MAX, serve)
  while (await cluster.pause(1_000)) {
    if (plan.faults.includes('suspend') && world.chance(0.1)) process.suspend(world.int(10, 4_000))
    else if (plan.faults.includes('kill') && world.chance(0.1)) {
      world.tell(() => `${machine} is killed`)
      kill(cluster, process)
      process = startClientProcess(cluster, machine, CLOCK_OFFSET_MS_MAX, serve)
    }
  }
  return process
}

function open(cluster: Cluster, client: EtcdClient): Db {
  return new Database(withLostResponses(cluster, client), LAYOUT, optionsOf(cluster), () =>
    Date.now(),
  )
}

/** Keeps compacting the whole history, so that transactions and watches lose their revisions. */
async function compact(cluster: Cluster): Promise<void> {
  const client = cluster.etcd('operator')
  while (await cluster.pause(1_000)) {
    const compacted = await attempt(() => client.compact(cluster.history.revision))
    if (!(compacted instanceof Error)) cluster.mark('compacted')
  }
}
