// A defined machine, embedded with any build. The recorded logs replay its commands, so do not change them.
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { embed, retry } from './journal.mjs'

/** Keys whose order in UTF-16 differs from that in UTF-8, and values of each JSON type. */
const ODD_ITEMS = [
  ['', null],
  ['\uffff', [true, -1.5, 'é', { at: new Date(0) }]],
  ['🍵', { ['__proto__']: 'kept', nested: [[], {}] }],
  ['larger than a chunk', 'large'.repeat(20_000)],
]

function defineShop({ defineMachine, stateMap }) {
  return defineMachine({
    name: 'shop',
    version: 2,
    state: { items: stateMap(), sales: stateMap(), empty: stateMap() },
    commands: {
      stock: ({ items }, sku, left, details) => items.set(sku, { left, details }),
      sell({ items, sales, context }, sku, count, at) {
        const item = items.get(sku)
        sales.set(String(sales.size).padStart(4, '0'), { sku, at, by: context.principal ?? null })
        // This must undo the sale above, also in a replay.
        if (item.left < count) throw new Error('sold out')
        items.set(sku, { ...item, left: item.left - count })
        return item.left - count
      },
      discontinue: { since: 2, run: ({ items }, sku) => items.delete(sku) },
    },
    queries: {
      all: ({ items, sales, empty }) => [items, sales, empty].map((map) => map.entries()),
    },
  })
}

/** Runs all members of a local cluster within this process. */
export async function embedShop(build, cluster) {
  const { createNode } = await import(join(build, 'dist/index.js'))
  const shop = defineShop(await import(join(build, 'dist/define/index.js')))
  const starts = cluster.names.map((name) => embed(createNode, cluster, name, shop.create()))
  return { shop, nodes: await Promise.all(starts) }
}

/** Makes each kind of change both before the first snapshot and after the last one. */
export async function fillShop(shop, nodes, sales) {
  while (nodes.some((node) => node.status().machineVersion !== 2)) await sleep(10)
  const changeAll = async (prefix) => {
    for (const [sku, details] of [...ODD_ITEMS, ['old', null]])
      await call(shop, nodes, 'stock', prefix + sku, 0, details)
    await sell(shop, nodes, `${prefix}old`, 1).catch((error) => {
      if (error.reason !== 'rejected') throw error
    })
    await call(shop, nodes, 'discontinue', `${prefix}old`)
  }
  await changeAll('')
  await call(shop, nodes, 'stock', 'tea', 100, null)
  for (let i = 0; i < sales; i++) await sell(shop, nodes, 'tea', 1)
  await changeAll('later ')
}

export function sell(shop, nodes, sku, count) {
  return call(shop, nodes, 'sell', sku, count, new Date('2027-01-01T12:00:00Z'))
}

/** Returns the state as text that tells a date from a string. */
export async function readShop(shop, node) {
  const all = await retry(() => shop.connect(node).all())
  return inspect(all, {
    depth: null,
    maxArrayLength: null,
    maxStringLength: null,
    breakLength: Infinity,
  })
}

/** Tries the nodes in turn: over Raft only the leader accepts a command. */
function call(shop, nodes, name, ...args) {
  let turn = 0
  return retry(() => shop.connect(nodes[turn++ % nodes.length])[name](...args))
}
