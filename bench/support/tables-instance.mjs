// One process of bench/tables.mjs. Each message names a command, whose result is the answer.
import { randomInt } from 'node:crypto'
import { EtcdClient, op } from '../../dist/client/index.js'
import { createNode } from '../../dist/index.js'
import { openTables, queue, table } from '../../dist/tables/index.js'

const PATIENT = { timeoutMs: 120_000 }
/** Each has three keys, and a Txn has 128 operations. */
const FILLED_AT_ONCE = 40
const rowOf = (n) => ({ n, email: 'someone@example.org' })
const together = (length, work) => Promise.all(Array.from({ length }, work))
let client
let db
/** Increments a counter, and returns its former value. */
let increment

const COMMANDS = {
  async open({ node, endpoints, isStm }) {
    if (isStm) increment = await withStm(endpoints)
    else {
      client = node ? (await createNode(node)).client : new EtcdClient({ endpoints })
      db = openTables(client, { counters: table(), jobs: queue() })
      increment = withTables
    }
    return increment('first')
  },

  async increment({ keys, ms, callers }) {
    const end = performance.now() + ms
    let count = 0
    await together(callers, async () => {
      for (; performance.now() < end; count++)
        await increment(keys > 1 ? `${randomInt(keys)}` : 'hot')
    })
    return count
  },

  counter: () => increment('hot'),

  /** Writes the stored format directly, which takes a fraction of the time. */
  async fill(keys) {
    const putsOf = (n) => {
      const due = new Date(n).toISOString()
      // As with UUIDs, the order of the ids is not that of the times.
      const id = (n * 7_919) % keys
      return [
        op.put(`/tables/counters/${n}`, JSON.stringify({ row: rowOf(0) })),
        op.put(`/tables/jobs/${id}`, JSON.stringify({ due, data: rowOf(n) })),
        op.put(`/tables/jobs~due/${due}/jobs/${id}`, ''),
      ]
    }
    let next = 0
    await together(8, async () => {
      while (next < keys) {
        const puts = Array.from({ length: FILLED_AT_ONCE }, () => putsOf(next++)).flat()
        await client
          .txn(PATIENT)
          .success(...puts)
          .commit()
      }
    })
    return keys
  },

  async work({ jobs, callers }) {
    let count = 0
    await new Promise((resolve) => {
      const handler = () => ++count === jobs && resolve(worker.close())
      const worker = db.work('jobs', handler, { concurrency: callers })
    })
    return count
  },
}
process.on('message', async ([name, argument]) => process.send(await COMMANDS[name](argument)))
process.on('disconnect', () => process.exit())

function withTables(key) {
  return db.write(async ({ counters }) => {
    const n = (await counters.get(key))?.n ?? 0
    counters.set(key, rowOf(n + 1))
    return n
  }, PATIENT)
}

/** With its default isolation, and as many retries as it needs. */
async function withStm(hosts) {
  const { Etcd3 } = await import('etcd3')
  const etcd = new Etcd3({ hosts })
  return (key) =>
    etcd.stm({ retries: Number.POSITIVE_INFINITY }).transact(async (tx) => {
      const n = (await tx.get(key).json())?.n ?? 0
      await tx.put(key).value(JSON.stringify(rowOf(n + 1)))
      return n
    })
}
