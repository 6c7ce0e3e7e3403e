/** Tables on a node of their own process, whose store may be behind its cluster. */
import { describe, expect, it } from 'vitest'
import { encodeTxn } from '../../../src/client/kv.js'
import {
  CompactionRequest,
  LeaseGrantRequest,
  type TxnRequest,
} from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { queue, type Tx, table, type View } from '../../../src/tables/index.js'
import { OWN_STORE, type OwnStore } from '../../../src/tables/store/own-store.js'
import { nextTurn } from '../../../src/tables/store/waiting.js'
import { isCommit, SharedStore, settle } from './support.js'

const layout = { rows: table<number | string>(), jobs: queue<number>() }
const ofA = ({ rows }: View<typeof layout>) => rows.get('a')

/** It applies the log when it confirms a read, and when a request of its own is answered. */
class Follower extends SharedStore implements OwnStore {
  readonly [OWN_STORE] = this
  readonly machine = new KvMachine()
  isOpen = true
  isCurrent = false
  isLed = true
  confirmations = 0
  readonly #log: Uint8Array[] = []
  #index = 0

  applied() {
    return this.isOpen ? this.machine.reader() : null
  }

  async confirm(): Promise<boolean> {
    this.confirmations++
    await nextTurn()
    this.catchUp()
    return true
  }

  catchUp(): void {
    for (const command of this.#log.splice(0)) this.apply(command)
  }

  apply(command: Uint8Array): void {
    this.machine.apply(command, { index: ++this.#index, time: 0 })
  }

  override execute(request: TxnRequest) {
    this.#log.push(encodeTxn(request))
    if (isCommit(request)) this.catchUp()
    return super.execute(request)
  }

  override grant(seconds: number, ID: string) {
    const request = LeaseGrantRequest.encode({ ID, TTL: `${seconds}` }).finish()
    this.#log.push(encodeCommand(CommandTag.LEASE_GRANT, request))
    return super.grant(seconds, ID)
  }
}

/** Its store has a=1, and the cluster a=2. */
async function behind() {
  const node = new Follower()
  const db = node.open(layout)
  await db.write(({ rows }) => rows.set('a', 1))
  await db.write(({ rows }) => rows.set('b', 1))
  await settle()
  await node.set('rows/a', '{"row":2}')
  Object.assign(node, { requests: 0, commits: 0, confirmations: 0 })
  return { node, db }
}

describe('a read', () => {
  it('sees all that is committed, by one confirmation for many and no request', async () => {
    const { node, db } = await behind()
    expect(await Promise.all([1, 2, 3].map(() => db.read(ofA)))).toEqual([2, 2, 2])
    expect(node).toMatchObject({ requests: 0, confirmations: 1 })
  })

  it('asks nobody if it may be stale, or if the node is current', async () => {
    const { node, db } = await behind()
    expect(await db.read(ofA, { consistency: 'stale' })).toBe(1)
    node.catchUp()
    node.isCurrent = true
    expect(await db.read(ofA)).toBe(2)
    expect(node).toMatchObject({ requests: 0, confirmations: 0 })
  })

  it.each([
    ['has no leader', (node: Follower) => Object.assign(node, { isLed: false })],
    ['is closed', (node: Follower) => Object.assign(node, { isOpen: false })],
    ['gets no answer', (node: Follower) => Object.assign(node, { confirm: async () => false })],
  ])('takes a request if the node %s', async (_, change) => {
    const { node, db } = await behind()
    change(node)
    expect(await db.read(ofA)).toBe(2)
    expect(node.requests).toBe(1)
  })

  it('refuses a newer format', async () => {
    const { node, db } = await behind()
    await node.set('~format', '3')
    await expect(db.read(ofA)).rejects.toMatchObject({ kind: 'Refused' })
  })

  it.each<[string, (node: Follower) => void]>([
    ['goes on', () => {}],
    [
      'is compacted',
      (node) => {
        const request = { revision: node.machine.revision, physical: false }
        node.apply(encodeCommand(CommandTag.COMPACT, CompactionRequest.encode(request).finish()))
        while (node.machine.collect(1_000));
      },
    ],
    [
      'installs a snapshot',
      ({ machine }) => machine.restore(Array.from(machine.snapshot(), (chunk) => chunk.slice())),
    ],
  ])('keeps its revision while the store %s', async (what, change) => {
    const { node, db } = await behind()
    const found = await db.read(async ({ rows }) => {
      const first = await rows.get('a')
      for (const path of ['rows/a', 'rows/b', 'rows/c']) void node.set(path, '{"row":3}')
      node.catchUp()
      change(node)
      return [first, await rows.get('b'), await rows.list(), await rows.count()]
    })
    expect(found).toEqual([2, 1, Object.entries({ a: 2, b: 1 }), 2])
    expect(node.requests > 3).toBe(what !== 'goes on')
  })

  it('finds what a request finds, in long lists and large rows', async () => {
    const { node, db } = await behind()
    await db.write(({ rows }) => {
      for (let n = 0; n < 5_200; n++) rows.set(`ü${n}`, n % 1_000 === 0 ? '€'.repeat(20_000) : n)
    })
    await db.clear('rows', { prefix: 'ü20' })
    const query = ({ rows }: View<typeof layout>) =>
      Promise.all([
        rows.list(),
        rows.list({ reverse: true, lt: 'ü21', limit: 30 }),
        rows.count({ prefix: 'ü2' }),
        Promise.all(Array.from({ length: 1_100 }, (_, n) => rows.get(`ü${n}`))),
      ])
    node.requests = 0
    const direct = await db.read(query)
    expect(node.requests).toBe(0)
    node.isOpen = false
    expect(JSON.stringify(direct)).toBe(JSON.stringify(await db.read(query)))
  })

  it('lets the event loop turn, however often it is repeated', async () => {
    const { db } = await behind()
    let hasTurned = false
    setImmediate(() => {
      hasTurned = true
    })
    for (let reads = 0; reads < 1e6 && !hasTurned; reads++)
      await db.read(ofA, { consistency: 'stale' })
    expect(hasTurned).toBe(true)
  })
})

describe('a write', () => {
  it('needs no confirmation if its commit compares what it read', async () => {
    const { node, db } = await behind()
    await db.write(async ({ rows }) => rows.set('b', Number(await rows.get('b')) + 1))
    expect(node).toMatchObject({ requests: 1, commits: 1, confirmations: 0 })
  })

  it('runs again if it has read an old row', async () => {
    const { node, db } = await behind()
    await db.write(async ({ rows }) => rows.set('a', Number(await rows.get('a')) + 1))
    expect(await node.dump('rows/a')).toEqual({ 'rows/a': '{"row":3}' })
  })

  it.each<[string, (tx: Tx<typeof layout>) => Promise<unknown>]>([
    ['writes nothing', ({ rows }) => rows.get('a')],
    ['throws', ({ rows }) => rows.get('a').then((a) => Promise.reject(a))],
    [
      'is too large because of an old row',
      async ({ rows }) => {
        const a = await rows.get('a')
        if (a === 1) for (const key of 'xy') rows.set(key, '€'.repeat(300_000))
        return a
      },
    ],
  ])('sees all that is committed if it %s', async (_, change) => {
    const { node, db } = await behind()
    expect(await db.write(change).catch((thrown) => thrown)).toBe(2)
    expect(node.commits).toBe(0)
  })

  it('runs once if the confirmation brings nothing new', async () => {
    const { node, db } = await behind()
    node.catchUp()
    let runs = 0
    await db.write((tx) => ofA(tx).then(() => runs++))
    expect([runs, node.confirmations]).toEqual([1, 1])
  })

  it('does not list a row that another tool has deleted before', async () => {
    const { node, db } = await behind()
    node.catchUp()
    await node.set('rows/b', undefined)
    const keys = await db.write(async ({ rows }) => {
      const all = await rows.list()
      rows.set('a', all.length)
      return all.map(([key]) => key)
    })
    expect(keys).toEqual(['a'])
  })

  it('clears the rows that were committed before', async () => {
    const { node, db } = await behind()
    node.catchUp()
    await node.set('rows/a0', '{"row":1}')
    expect(await db.clear('rows')).toBe(3)
  })

  it('sends no commit on an old store while there is no leader', async () => {
    const { node, db } = await behind()
    node.isLed = false
    await db.write(async ({ rows }) => rows.set('a', Number(await rows.get('a')) + 1))
    expect(node).toMatchObject({ requests: 2, commits: 1 })
  })
})

it('runs a live query again without a confirmation, once its node has the change', async () => {
  const { node, db } = await behind()
  const results = db.watch(ofA)
  expect((await results.next()).value).toBe(2)
  await settle()
  node.confirmations = 0
  await db.write(({ rows }) => rows.set('a', 3))
  expect([(await results.next()).value, node.confirmations]).toEqual([3, 0])
  await node.set('rows/a', '{"row":4}')
  expect([(await results.next()).value, node.confirmations]).toEqual([4, 1])
})

it('shares a request among the stale reads of a client', async () => {
  const store = new SharedStore()
  const db = store.open(layout)
  await db.write(({ rows }) => rows.set('a', 1)).then(settle)
  store.requests = 0
  const all = await Promise.all([1, 2, 3].map(() => db.read(ofA, { consistency: 'stale' })))
  expect([all, store.requests]).toEqual([[1, 1, 1], 1])
})
