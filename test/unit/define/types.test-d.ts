/** The types of `defineMachine`. Nothing here runs: `npm run check` compiles it. */
import { expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import type { Client } from '../../../src/client/index.js'
import {
  defineMachine,
  type KeyRange,
  type ReadonlyStateMap,
  type StateMap,
  stateMap,
} from '../../../src/define/index.js'
import type { EmbeddedNode, StateMachine } from '../../../src/index.js'

declare const node: EmbeddedNode
declare const remote: Client

interface Item {
  left: number
  tags: string[]
  since?: Date
}
type Tree = { name: string; children: Tree[] } | Tree[]

const leftOf = (items: StateMap<Item>, sku: string) => items.get(sku)?.left ?? 0

const shop = defineMachine({
  name: 'shop',
  version: 2,
  state: { items: stateMap<Item>(), trees: stateMap<Tree>(), any: stateMap<unknown>() },
  commands: {
    stock: ({ items }, sku: string, item: Item) => items.set(sku, item),
    sell({ items, context }, sku: string, count = 1) {
      expectTypeOf(context.time).toEqualTypeOf<number>()
      const item = items.get(sku)
      if (item === undefined) throw new Error('unknown')
      // @ts-expect-error a stored value cannot be changed in place
      item.left--
      // @ts-expect-error nor can a part of it
      item.tags.push('sold')
      // @ts-expect-error a field is missing
      items.set(sku, { left: 1 })
      items.set(sku, { ...item, left: item.left - count })
      return leftOf(items, sku)
    },
    plant: ({ trees, any }, tree: Tree) => {
      trees.set('a', tree)
      any.set('a', trees.get('a'))
    },
    refund: { since: 2, run: ({ items }, sku: string) => items.delete(sku) },
    reserve: {
      args: z.tuple([
        z.string(),
        z.object({ count: z.number().default(1) }),
        z.string().optional(),
      ]),
      run: (_, sku: string, { count }: { count: number }, _note?: string) => ({ sku, count }),
    },
  },
  queries: {
    item: ({ items }, sku: string) => items.get(sku),
    tree: ({ trees }) => trees.get('a'),
    since: ({ items }, sku: string) => items.get(sku)?.since,
    skus: {
      args: z.tuple([z.string()]),
      run: ({ items }, prefix: string) => items.keys({ prefix }),
    },
    // @ts-expect-error a query cannot write
    clear: ({ items }) => items.delete('tea'),
  },
  advance: ({ items, context }) => items.delete(String(context.time)),
  nextDeadline: ({ items }) => items.get('tea')?.left,
})

test('a client has the arguments and results of the definition', () => {
  const client = shop.connect(node)
  expectTypeOf(shop.connect(remote, { consistency: 'stale' })).toEqualTypeOf(client)
  expectTypeOf(client.stock).toEqualTypeOf<(sku: string, item: Item) => Promise<void>>()
  expectTypeOf(client.sell('tea')).toEqualTypeOf<Promise<number>>()
  expectTypeOf(client.refund).toEqualTypeOf<(sku: string) => Promise<boolean>>()
  expectTypeOf(client.reserve('tea', {})).toEqualTypeOf<Promise<{ sku: string; count: number }>>()
  expectTypeOf(client.since('tea')).toEqualTypeOf<Promise<Date | undefined>>()
  expectTypeOf(client.skus('t')).toEqualTypeOf<Promise<string[]>>()
  // @ts-expect-error a wrong type
  client.sell(1)
  // @ts-expect-error a wrong type for a schema
  client.skus(1)
  // @ts-expect-error a missing argument
  client.stock('tea')
  // @ts-expect-error an unknown function
  client.steal('tea')
  // @ts-expect-error a wrong type in a simulation
  shop.operation('sell', 1)
})

test('a caller can use a stored value as its declared type', async () => {
  const client = shop.connect(node)
  expectTypeOf(await client.item('tea')).toExtend<Item | undefined>()
  await client.plant((await client.tree()) ?? [])
})

test('an instance is a state machine whose maps can be read', () => {
  expectTypeOf(shop.create()).toExtend<StateMachine>()
  expectTypeOf(shop.create().state.items.get('tea')?.left).toEqualTypeOf<number | undefined>()
})

test('queries are optional', () => {
  const bare = defineMachine({ name: 'a', state: {}, commands: { ping: () => 1 } })
  expectTypeOf<keyof ReturnType<typeof bare.connect>>().toEqualTypeOf<'ping'>()
})

test('a schema must match its function', () => {
  defineMachine({
    name: 'a',
    state: {},
    // @ts-expect-error the schema returns a number
    commands: { greet: { args: z.tuple([z.number()]), run: (_, name: string) => name } },
  })
})

test('only a query can list in reverse', () => {
  const count = (items: ReadonlyStateMap<number>) => items.size
  defineMachine({
    name: 'a',
    state: { items: stateMap<number>() },
    commands: {
      first: ({ items }) => items.keys({ limit: count(items) }),
      // @ts-expect-error a command cannot
      last: ({ items }) => items.keys({ reverse: true }),
      // @ts-expect-error nor can it pass on a range that may have the option
      list: ({ items }, range: KeyRange) => items.entries(range),
    },
    queries: { highest: ({ items }) => items.values({ reverse: true }) },
    // @ts-expect-error nor can advance
    advance: ({ items }) => items.entries({ reverse: true }),
    // @ts-expect-error nor can nextDeadline
    nextDeadline: ({ items }) => items.values({ reverse: true, limit: count(items) })[0],
  })
})
