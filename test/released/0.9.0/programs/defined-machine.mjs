// `defineMachine`: typed calls, each kind of error, ranges, a remote caller, and a deploy.
import { createNode } from 'quorate'
import { Client } from 'quorate/client'
import { defineMachine, MachineError, stateMap } from 'quorate/machine'

const state = { items: stateMap() }
const commands = {
  stock: ({ items }, sku, left, since) => items.set(sku, { left, since }),
  sell({ items }, sku, count) {
    const item = items.get(sku)
    if (item.left < count) throw Object.assign(new Error('sold out'), { code: 'SOLD_OUT' })
    items.set(sku, { ...item, left: item.left - count })
    return item.left - count
  },
}
const queries = { list: ({ items }, range) => items.entries(range) }
const first = defineMachine({ name: 'shop', state, commands, queries })
const discontinue = { since: 2, run: ({ items }, sku) => items.delete(sku) }
const second = defineMachine({
  name: 'shop',
  version: 2,
  state,
  commands: { ...commands, discontinue },
  queries,
})

const report = (error) => console.log(error instanceof MachineError, error.reason, error.code)
const endpoint = `127.0.0.1:${process.env.PORT}`
const options = { dataDir: 'data', listenClient: endpoint }

const before = await createNode({ ...options, machine: first.create() })
const { stock, sell } = first.connect(before)
for (const sku of ['tea/green', 'tea/black', 'coffee']) await stock(sku, 5, new Date(0))
console.log(await sell('tea/green', 2))
await sell('tea/green', 4).catch(report)
await sell('milk', 1).catch(report)
await stock('milk', Number.NaN, null).catch(report)
await second.connect(before).discontinue('coffee').catch(report)
await before.close()

const after = await createNode({ ...options, machine: second.create() })
while (after.status().machineVersion !== 2) await new Promise((done) => setTimeout(done, 10))
const client = new Client({ endpoints: [endpoint] })
console.log(await second.connect(client).discontinue('coffee'))
for (const [sku, { left, since }] of await second.connect(client).list({ prefix: 'tea/' }))
  console.log(sku, left, since.toISOString())
client.close()
await after.close()
