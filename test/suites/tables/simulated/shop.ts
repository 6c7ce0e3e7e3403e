/** A shop: it sells from a stock, charges a card by a job, and confirms by mail. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { queue, type SeedOptions, simulateTables, type Tables, table } from 'quorate/tables'
import { retried } from './support.ts'

export const MISTAKES = [
  'checks the stock before the write',
  'retries without once',
  'mails after the commit',
  'draws a new idempotency key in each attempt',
] as const
type Mistake = (typeof MISTAKES)[number]

const STOCK = { lamp: 2, chair: 3, desk: 50 }
const layout = {
  stock: table<number>(),
  orders: table<{ buyer: string; item: string }>(),
  charges: queue<string>(),
  mail: queue<string>(),
}

/** A provider of payments or mail, which ignores a request whose key it knows. */
class Provider {
  readonly done = new Map<string, string>()

  async send(order: string, key: string): Promise<void> {
    await sleep(20)
    this.done.set(key, order)
    await sleep(20)
  }

  count(order: string): number {
    return [...this.done.values()].filter((one) => one === order).length
  }
}

function start(db: Tables<typeof layout>, cards: Provider, mailer: Provider, mistake?: Mistake) {
  db.work('mail', (order, job) => mailer.send(order, job.id))
  db.work('charges', (order, job) => {
    const isNew = mistake === 'draws a new idempotency key in each attempt'
    return cards.send(order, isNew ? crypto.randomUUID() : job.id)
  })
  return {
    async buy(buyer: string, item: string, request: string): Promise<string | null> {
      const checksEarly = mistake === 'checks the stock before the write'
      if (checksEarly && (await db.read(({ stock }) => stock.get(item))) === 0) return null
      const order = await db.write(
        async ({ stock, orders, charges, mail }) => {
          const left = (await stock.get(item)) ?? 0
          if (!checksEarly && left === 0) return null
          const id = crypto.randomUUID()
          stock.set(item, left - 1)
          orders.set(id, { buyer, item })
          charges.add(id)
          if (mistake !== 'mails after the commit') mail.add(id)
          return id
        },
        mistake === 'retries without once' ? {} : { once: request },
      )
      if (order !== null && mistake === 'mails after the commit') await mailer.send(order, order)
      return order
    },
  }
}

export const simulate = (options: SeedOptions, mistake?: Mistake) =>
  simulateTables(layout, {
    ...options,
    outside: () => ({ cards: new Provider(), mailer: new Provider() }),
    setup: (db) =>
      db.write(({ stock }) => {
        for (const [item, count] of Object.entries(STOCK)) stock.set(item, count)
      }),
    instance: (db, { outside }) => start(db, outside.cards, outside.mailer, mistake),
    async client(shop, { name, draw }) {
      const [item, request] = [draw.pick(Object.keys(STOCK)), crypto.randomUUID()]
      const buy = () => shop.buy(name, item, request)
      // Some buyers give up after an error.
      await (draw.chance(0.7) ? retried(buy) : buy())
    },
    async always({ stock }) {
      for (const [item, left] of await stock.list()) assert.ok(left >= 0, `${item} is oversold`)
    },
    async atEnd(db, { cards, mailer }) {
      const all = await db.read(({ orders }) => orders.list())
      for (const [id, { buyer }] of all) {
        const own = all.filter(([, order]) => order.buyer === buyer)
        assert.ok(own.length === 1, `${buyer} has ${own.length} orders`)
        assert.ok(cards.count(id) === 1, `order ${id} was charged ${cards.count(id)} times`)
        assert.ok(mailer.count(id) === 1, `order ${id} has ${mailer.count(id)} mails`)
      }
    },
  })
