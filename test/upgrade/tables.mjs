// Rows and jobs in each state pass from a service of the release to one of this build, and back. Meanwhile an instance
// of each build writes rows and works off jobs.
import { deepEqual } from 'node:assert/strict'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { command, runTables, startAll } from '../released/clusters.mjs'
import { restartAll } from './rolling.mjs'

const PAUSE_MS = 20

export async function upgradeTables(cluster, { before, now }) {
  const place = cluster.endpoints.join()
  await startAll(cluster)
  await whileInstancesWork(cluster, [before, now], async () => {
    await runTables(before, 'write', place)
    await restartAll(cluster, now)
    await runTables(now, 'resume', place)

    await command(cluster, now, 'del', '/tables/', '--prefix')
    await runTables(now, 'write', place)
    await restartAll(cluster, before)
    await runTables(before, 'resume', place)
  })
}

/** No write may fail, and each order and its job have to be counted exactly once. */
async function whileInstancesWork(cluster, builds, work) {
  const instances = await Promise.all(builds.map((build) => openInstance(build, cluster.endpoints)))
  const ids = []
  let isStopped = false
  const order = async ({ db }) => {
    while (!isStopped) {
      const id = String(ids.length)
      ids.push(id)
      await db.write(async (tx) => {
        await count(tx, 'ordered')
        tx.orders.add(null, { id })
      })
      await sleep(PAUSE_MS)
    }
  }
  const stop = () => {
    isStopped = true
  }
  try {
    const results = await Promise.allSettled([work().finally(stop), ...instances.map(order)])
    for (const { status, reason } of results) if (status === 'rejected') throw reason
    const [{ db }] = instances
    for (const id of ids)
      await cluster.until(`the end of job ${id}`, async () =>
        (await db.read(({ orders }) => orders.has(id))) ? null : true,
      )
    deepEqual(await db.read(({ counts }) => counts.list()), [
      ['ordered', ids.length],
      ['shipped', ids.length],
    ])
  } finally {
    for (const { db, client } of instances) await db.close().finally(() => client.close())
  }
  console.log(`${ids.length} writes and jobs by instances of both builds`)
}

async function openInstance(build, endpoints) {
  const { EtcdClient } = await import(join(build, 'dist/client/index.js'))
  const { openTables, queue, table } = await import(join(build, 'dist/tables/index.js'))
  const client = new EtcdClient({ endpoints })
  const layout = { counts: table(), orders: queue() }
  const db = openTables(client, layout, { prefix: '/load/' })
  db.work('orders', (_, job) => job.finish((tx) => count(tx, 'shipped')))
  return { db, client }
}

async function count({ counts }, name) {
  counts.set(name, ((await counts.get(name)) ?? 0) + 1)
}
