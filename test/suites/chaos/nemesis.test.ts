/** Clusters of real processes under random faults, and the check of their clients' history. */
import { expect, it, onTestFinished } from 'vitest'
import { OPERATIONS_MIN, SEED, SHARES } from './support/budget.js'
import { gatewayOf, startEtcdLoad } from './support/etcd-client.js'
import { Nemesis } from './support/nemesis.js'
import { chaosRun } from './support/run.js'
import { judgeEtcdClient } from './support/verdict.js'

let completed = 0

/** Runs etcd's Go client during the faults, and checks what it has observed. Returns its counts. */
async function withEtcdClient(cluster, faults) {
  const names = cluster.protocol === 'pbft' ? ['n1', 'n2'] : []
  const gateways = await Promise.all(names.map((name) => gatewayOf(cluster, name)))
  for (const gateway of gateways) onTestFinished(gateway.close)
  const load = startEtcdLoad(cluster.root, {
    endpoints: (gateways.length > 0 ? gateways : cluster.nodes).map(({ endpoint }) => endpoint),
    callers: 6,
    watches: 3,
    deadlineMs: { min: 2, max: 3_000 },
    pauseMs: 40,
    seed: SEED,
  })
  onTestFinished(load.kill)
  await faults()
  await load.finish()
  const problems = await judgeEtcdClient(cluster.root, load.observed)
  if (problems.length > 0) throw new Error(problems.join('\n'))
  const writes = load.observed.operations.filter(({ f }) => f !== 'read')
  const [ok, unknown] = ['ok', 'info'].map(
    (type) => writes.filter((one) => one.type === type).length,
  )
  expect(ok, "acknowledged writes of etcd's client").toBeGreaterThan(0)
  expect(unknown, "writes of etcd's client without a response").toBeGreaterThan(0)
  return `etcd's client: ${ok} writes acknowledged and ${unknown} of unknown outcome`
}

for (const { name, protocol, nodes, forMs } of SHARES)
  it(
    name,
    async () => {
      const counts: string[] = []
      const report = await chaosRun({
        name,
        protocol,
        nodes,
        seed: SEED,
        nemesis: async ({ cluster }) => {
          const nemesis = new Nemesis(cluster, { seed: SEED + nodes, forMs })
          counts.push(await withEtcdClient(cluster, () => nemesis.run()))
          counts.push(...[...nemesis.counts].sort().map(([kind, count]) => `${kind} ${count}`))
          counts.push(`recovered within ${Math.max(...nemesis.recoveries)} ms`)
        },
      })
      completed += report.completed
      console.log(
        `${name}: ${report.completed} operations completed, ${report.unknown} of unknown outcome; ${counts.join(', ')}`,
      )
    },
    forMs + 400_000,
  )

if (OPERATIONS_MIN > 0)
  it('the clients completed enough operations for the check to be meaningful', () => {
    expect(completed).toBeGreaterThanOrEqual(OPERATIONS_MIN)
  })
