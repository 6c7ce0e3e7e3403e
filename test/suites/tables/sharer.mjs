// One of the processes that share a directory: `node sharer.mjs NAME OPTIONS TIMEOUT_MS MODULE`.
// It writes until SIGTERM, runs jobs and follows a live query.
// A line of its output is a write that was acknowledged, a job, or a result of the query.
import { setTimeout as sleep } from 'node:timers/promises'

const [name, options, timeoutMs, module] = process.argv.slice(2)
const { openTables, queue, table } = await import(module)
const within = { timeoutMs: Number(timeoutMs) }
const layout = { counts: table(), orders: table(), mail: queue() }
const onError = (error) => console.log(`reported ${error.kind}: ${error.message}`)
const db = openTables(JSON.parse(options), layout, { onError })
let isStopping = false
process.once('SIGTERM', () => {
  isStopping = true
})
process.on('disconnect', () => process.exit(1)).channel.unref()

const add = async (rows, key) => rows.set(key, ((await rows.get(key)) ?? 0) + 1)
let jobs = 0
async function deliver(id, job) {
  await job.finish(({ orders }) => add(orders, id))
  console.log(`ran ${++jobs}`)
}
db.work('mail', deliver, { concurrency: 4, claimMs: Number(timeoutMs) })
const followed = follow()

// No `once`: only the tables' own receipts keep a write from being applied twice.
for (let count = 1; !isStopping; count++) {
  await db.write(async ({ counts, orders, mail }) => {
    await Promise.all([add(counts, name), add(counts, 'all')])
    if (count % 4 > 0) return
    orders.set(`${name} ${count}`, 0)
    mail.add(`${name} ${count}`)
  }, within)
  console.log(`wrote ${count}`)
  if ((await db.read(({ counts }) => counts.get(name), within)) !== count)
    throw new Error(`lost ${count}`)
  await sleep(20)
}
await db.close()
await followed

async function follow() {
  for await (const all of db.watch(({ counts }) => counts.get('all')))
    console.log(`saw ${all ?? 0}`)
}
