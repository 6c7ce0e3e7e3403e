// An instance of a service: `node instance.mjs BUILD OPTIONS`. The options are those of `createNode`, or the `endpoints`
// of a cluster. Its parent calls the functions below.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const load = createRequire(join(process.argv[2], 'package.json'))
const options = JSON.parse(process.argv[3])
const { indexed, openTables, queue, table } = load('quorate/tables')
const store = options.endpoints
  ? new (load('quorate/client').EtcdClient)(options)
  : await load('quorate').createNode(options)
const LAYOUT = {
  people: table(),
  lists: table(),
  elements: table(),
  holds: table(),
  orders: table(),
  mail: queue(),
}
const onError = ({ kind, message }) => console.log(kind, message)
const db = openTables(store, LAYOUT, { onError })
let withIndex = null
let worker = null
let shown = null

const CALLS = {
  /** Lists with an even number are one row. The others have a row for each element. */
  access: (accesses, once) =>
    db.write(
      async ({ lists, elements }) => {
        const results = []
        for (const [action, list, element] of accesses) {
          const rows = list % 2 === 0 ? null : await elements.list({ prefix: [list] })
          const all = rows?.map(([, one]) => one) ?? (await lists.get(list)) ?? []
          results.push([action, list, element ?? all])
          if (element === null) continue
          if (rows === null) lists.set(list, [...all, element])
          else elements.set([list, all.length, element], element)
        }
        return results
      },
      { once },
    ),
  order: (ids, bytes, delayMs = 0) =>
    db.write(({ orders, mail }) => {
      for (const id of ids) {
        orders.set(id, 0)
        mail.add({ id, text: 'x'.repeat(bytes) }, { at: new Date(db.now() + delayMs) })
      }
    }),
  orders: () => db.read(({ orders }) => orders.list()),
  dead: () => db.read(({ mail }) => mail.dead()),
  hold: (id, ttlMs) => db.write(({ holds }) => holds.set(id, true, ttlMs ? { ttlMs } : {})),
  release: (id) => db.write(({ holds }) => holds.delete(id)),
  isHeld: (id) => db.read(async ({ holds }) => (await holds.get(id)) === true),
  work() {
    const deliver = async ({ id }, job) => {
      await sleep(5)
      await job.finish(async ({ orders }) => orders.set(id, (await orders.get(id)) + 1))
    }
    worker = db.work('mail', deliver, { concurrency: 8 })
  },
  rest: () => worker.close(),
  /** Returns what a live query has last yielded of that list. */
  async shown(list) {
    if (shown !== null) return shown
    shown = []
    void (async () => {
      for await (const all of db.watch(({ lists }) => lists.get(list))) shown = all ?? []
    })()
    return shown
  },
  count: async (folder) =>
    (await (store.client ?? store).range(`/tables/${folder}/`, { prefix: true, countOnly: true }))
      .count,
  /** It reads nothing. */
  place: (id, city) => db.write(({ people }) => people.set(id, { city }), { timeoutMs: 60_000 }),
  people: () => db.read(({ people }) => people.list()),
  byCity() {
    withIndex ??= openTables(
      store,
      { people: indexed(table(), { city: { on: ['city'] } }) },
      { onError },
    )
    return withIndex.read(({ people }) => people.by.city.list(), { timeoutMs: 60_000 })
  },
  verify: () => db.verifyIndex('people', 'city'),
  alarms: async () => (await store.client.alarms()).alarms.length,
  finishUpgrade: () => store.finishUpgrade(),
}

process.on('message', async ({ id, name, args }) => {
  try {
    process.send({ id, value: await CALLS[name](...args) })
  } catch ({ kind, message }) {
    process.send({ id, error: { kind, message } })
  }
})
process.on('disconnect', () => process.exit())
console.log('serving')
