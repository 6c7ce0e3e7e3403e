// Rows and jobs in each state pass from a service of the release to one of this build, and back. Meanwhile an instance
// of each build writes rows and works off jobs.
import { deepEqual } from 'node:assert/strict'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { command, runTables, startAll } from '../../released/clusters.mjs'
import { restartAll } from './rolling.mjs'

const PAUSE_MS = 20

export async function upgradeTables(cluster, { before, now }) {
  const place = cluster.endpoints.join()
  await startAll(cluster)
  await shareJobsWithDates(cluster, [before, now])
  await rewriteBeside(cluster, [before, now])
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
export async function whileInstancesWork(cluster, builds, work) {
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

/** Each build makes one attempt of each job, in both orders. */
async function shareJobsWithDates(cluster, builds) {
  const at = new Date(0)
  const cases = {
    coerced: [z.coerce.date(), { at }],
    drawn: [z.date().default(at), {}],
    converted: [z.union([z.date(), z.number().transform((ms) => new Date(ms))]), { at: 0 }],
  }
  const id = z.string().default(() => crypto.randomUUID())
  const layoutOf = ({ queue }) =>
    Object.fromEntries(
      Object.entries(cases).map(([name, [at]]) => [name, queue(z.object({ id, at }))]),
    )
  const options = { prefix: '/dates/', onError() {} }
  const both = await Promise.all(
    builds.map((build) => open(build, cluster.endpoints, layoutOf, options)),
  )
  for (const [name, [, data]] of Object.entries(cases))
    for (const order of [both, both.toReversed()]) {
      const job = await both[1].db.write((tx) => tx[name].add(data))
      const seen = []
      for (const { db } of order) {
        await db.write((tx) => tx[name].retry(job))
        const worker = db.work(name, (one) => Promise.reject(seen.push(one)), { attempts: 1 })
        await cluster.until(`the end of ${name}`, async () =>
          (await db.read((view) => view[name].has(job))) ? null : true,
        )
        await worker.close()
      }
      deepEqual(seen, Array(2).fill({ id: seen[0]?.id, at }))
    }
  for (const { db, client } of both) await db.close().finally(() => client.close())
}

/** An instance of the release updates rows while this build rewrites the table for a new index. */
async function rewriteBeside({ endpoints }, [before, now]) {
  const [Old, options] = [z.object({ n: z.number() }), { prefix: '/rewrite/' }]
  const keys = Array.from({ length: 200 }, (_, n) => String(n + 100))
  const old = await open(before, endpoints, ({ table }) => ({ rows: table(Old) }), options)
  await old.db.write(({ rows }) => keys.map((key) => rows.set(key, { n: 0 })))
  const [Next, indexes] = [
    Old.extend({ plan: z.string().default('free') }),
    { plan: { on: ['plan', 'n'] } },
  ]
  const next = await open(
    now,
    endpoints,
    ({ table }) => ({ rows: table(Next, { indexes }) }),
    options,
  )
  const updated = keys.filter((key) => key % 10 === 0)
  const updateAll = async () => {
    for (const key of updated) await old.db.write(({ rows }) => rows.update(key, { n: 1 }))
  }
  await Promise.all([next.db.rewrite('rows'), updateAll()])
  const counts = await next.db.read(({ rows }) =>
    Promise.all([0, 1].map((n) => rows.by.plan.count({ equals: ['free', n] }))),
  )
  deepEqual(counts, [keys.length - updated.length, updated.length])
  for (const { db, client } of [old, next]) await db.close().finally(() => client.close())
}

async function open(build, endpoints, layoutOf, options) {
  const { EtcdClient } = await import(join(build, 'dist/client/index.js'))
  const tables = await import(join(build, 'dist/tables/index.js'))
  const client = new EtcdClient({ endpoints })
  return { db: tables.openTables(client, layoutOf(tables), options), client }
}

async function openInstance(build, endpoints) {
  const layoutOf = ({ queue, table }) => ({ counts: table(), orders: queue() })
  const { db, client } = await open(build, endpoints, layoutOf, { prefix: '/load/' })
  db.work('orders', (_, job) => job.finish((tx) => count(tx, 'shipped')))
  return { db, client }
}

async function count({ counts }, name) {
  counts.set(name, ((await counts.get(name)) ?? 0) + 1)
}
