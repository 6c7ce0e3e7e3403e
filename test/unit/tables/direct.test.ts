/** Tables on a node of their own process or directory, whose store may be behind its cluster. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ClientError } from '../../../src/client/errors.js'
import { encodeTxn } from '../../../src/client/kv.js'
import {
  CompactionRequest,
  LeaseGrantRequest,
  type TxnRequest,
} from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import type { RevisionReader } from '../../../src/machine/kv/revision-reader.js'
import type { KeyRange } from '../../../src/machine/kv/store.js'
import { BatchReader } from '../../../src/node/shared/batch-reader.js'
import { indexed, queue, type Tx, table, type View } from '../../../src/tables/index.js'
import type { HolderStore } from '../../../src/tables/store/holder-store.js'
import { OWN_STORE, type OwnStore } from '../../../src/tables/store/own-store.js'
import { Store } from '../../../src/tables/store/store.js'
import { nextTurn } from '../../../src/tables/store/waiting.js'
import { deferred, isCommit, pass, SharedStore, settle, stopTime } from './support.js'

const layout = { rows: table<number | string>(), jobs: queue<number>() }
const PROCESSES = ['own', 'second'] as const
const ofA = ({ rows }: View<typeof layout>) => rows.get('a')

/** It applies the log when it confirms a read, and when a request of its own is answered. */
class Follower extends SharedStore implements OwnStore {
  readonly [OWN_STORE]: OwnStore | null
  holderStore: HolderStore | null
  readonly machine = new KvMachine()
  isOpen = true
  isCurrent = false
  hasLeader = true
  isJoining = false
  confirmations = 0
  reader: RevisionReader | null = null
  mayRead = (_range: KeyRange) => true
  readonly #log: Uint8Array[] = []
  #index = 0

  constructor(process: (typeof PROCESSES)[number]) {
    super()
    this[OWN_STORE] = process === 'own' ? this : null
    this.holderStore = process === 'own' ? null : new BatchReader(this, () => this.isJoining)
  }

  applied() {
    if (this.reader?.revision !== this.machine.revision || !this.reader.isReadable)
      this.reader = this.machine.reader()
    return this.isOpen ? this.reader : null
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
async function behind(process: (typeof PROCESSES)[number]) {
  const node = new Follower(process)
  const db = node.open(layout)
  await db.write(({ rows }) => rows.set('a', 1))
  await db.write(({ rows }) => rows.set('b', 1))
  await settle()
  await node.set('rows/a', '{"row":2}')
  Object.assign(node, { requests: 0, commits: 0, confirmations: 0 })
  return { node, db }
}

describe.each(PROCESSES)('a read in the %s process', (process) => {
  it('sees all that is committed, by one confirmation for many and no request', async () => {
    const { node, db } = await behind(process)
    expect(await Promise.all([1, 2, 3].map(() => db.read(ofA)))).toEqual([2, 2, 2])
    expect(node).toMatchObject({ requests: 0, confirmations: 1 })
  })

  it('asks nobody if it may be stale, or if the node is current', async () => {
    const { node, db } = await behind(process)
    expect(await db.read(ofA, { consistency: 'stale' })).toBe(1)
    node.catchUp()
    node.isCurrent = true
    expect(await db.read(ofA)).toBe(2)
    expect(node).toMatchObject({ requests: 0, confirmations: 0 })
  })

  it.each([
    ['has no leader', (node: Follower) => Object.assign(node, { hasLeader: false })],
    ['is closed', (node: Follower) => Object.assign(node, { isOpen: false })],
    ['gets no answer', (node: Follower) => Object.assign(node, { confirm: async () => false })],
  ])('takes a request if the node %s', async (_, change) => {
    const { node, db } = await behind(process)
    change(node)
    expect(await db.read(ofA)).toBe(2)
    expect(node.requests).toBe(1)
  })

  it.each<[string, (view: View<typeof layout>) => Promise<unknown>]>([
    ['row', ofA],
    ['list', ({ rows }) => rows.list()],
    ['count', ({ rows }) => rows.count()],
  ])('leaves a %s without rights to a request', async (_, query) => {
    const { node, db } = await behind(process)
    node.mayRead = ({ key }) => !key.startsWith('/tables/rows/')
    await db.read(query)
    expect(node.requests).toBe(1)
  })

  it('asks for no confirmation without any rights', async () => {
    const { node, db } = await behind(process)
    node.mayRead = () => false
    await db.read(ofA)
    expect(node).toMatchObject({ requests: 1, confirmations: 0 })
  })

  it('takes a lower revision for a restore only if it is confirmed', async () => {
    const { node, db } = await behind(process)
    const old = node.applied()
    await db.read(ofA)
    node.applied = () => old
    const restores = vi.spyOn(Store.prototype, 'noteRestore')
    onTestFinished(() => restores.mockRestore())
    await db.read(ofA, { consistency: 'stale' })
    expect(restores).not.toHaveBeenCalled()
    await db.read(ofA)
    expect(restores).toHaveBeenCalledOnce()
  })

  it.each(['confirmation', 'request'])(
    'keeps the revision of a late %s that comes first',
    async (first) => {
      stopTime()
      const { node, db } = await behind(process)
      const [confirmation, request] = [deferred<boolean>(), deferred()]
      node.catchUp()
      node.confirm = () => confirmation.promise
      await node.set('rows/a', '{"row":3}')
      node.onRequest = (execute) => request.promise.then(execute)
      const found = db.read(
        async ({ rows }) => {
          const a = await rows.get('a')
          confirmation.resolve(true)
          request.resolve()
          await rows.count()
          return [a, (await rows.list())[0]?.[1]]
        },
        { timeoutMs: 1_000 },
      )
      await pass(800)
      expect(node.requests).toBe(2)
      if (first === 'request') request.resolve()
      else confirmation.resolve(true)
      expect(await found).toEqual(first === 'request' ? [3, 3] : [2, 2])
    },
  )

  it('refuses a newer format', async () => {
    const { node, db } = await behind(process)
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
    const { node, db } = await behind(process)
    const found = await db.read(async ({ rows }) => {
      const first = await rows.get('a')
      for (const path of ['rows/a', 'rows/b', 'rows/c']) void node.set(path, '{"row":3}')
      node.catchUp()
      change(node)
      return [first, await rows.get('b'), await rows.list(), await rows.count()]
    })
    expect(found).toEqual([2, 1, Object.entries({ a: 2, b: 1 }), 2])
    // The holder takes a new reader for each batch.
    const isLost = process === 'own' ? what !== 'goes on' : what === 'is compacted'
    expect(node.requests > 3).toBe(isLost)
  })

  it('finds what a request finds, in long lists and large rows', { tags: 'slow' }, async () => {
    const { node, db } = await behind(process)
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
    const { db } = await behind(process)
    let hasTurned = false
    setImmediate(() => {
      hasTurned = true
    })
    for (let reads = 0; reads < 1e6 && !hasTurned; reads++)
      await db.read(ofA, { consistency: 'stale' })
    expect(hasTurned).toBe(true)
  })
})

describe.each(PROCESSES)('a write in the %s process', (process) => {
  it('needs no confirmation if its commit compares what it read', async () => {
    const { node, db } = await behind(process)
    await db.write(async ({ rows }) => rows.set('b', Number(await rows.get('b')) + 1))
    expect(node).toMatchObject({ requests: 1, commits: 1, confirmations: 0 })
  })

  it('runs again if it has read an old row', async () => {
    const { node, db } = await behind(process)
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
    const { node, db } = await behind(process)
    expect(await db.write(change).catch((thrown) => thrown)).toBe(2)
    expect(node.commits).toBe(0)
  })

  it('is confirmed once if that brings nothing new', async () => {
    const { node, db } = await behind(process)
    node.catchUp()
    let runs = 0
    await db.write((tx) => ofA(tx).then(() => runs++))
    expect([runs, node.confirmations]).toEqual([process === 'own' ? 1 : 2, 1])
  })

  it('does not return what it has read before it learned of lost rights', async () => {
    const { node, db } = await behind(process)
    node.catchUp()
    node.confirm = async () => {
      Object.assign(node, { reader: null, mayRead: () => false })
      return true
    }
    node.onRequest = () => Promise.reject(new ClientError('NotPermitted', 'permission denied'))
    await expect(db.write(ofA)).rejects.toThrow('permission denied')
  })

  it('does not list a row that another tool has deleted before', async () => {
    const { node, db } = await behind(process)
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
    const { node, db } = await behind(process)
    node.catchUp()
    await node.set('rows/a0', '{"row":1}')
    expect(await db.clear('rows')).toBe(3)
  })

  it('sends no commit on an old store while there is no leader', async () => {
    const { node, db } = await behind(process)
    node.hasLeader = false
    await db.write(async ({ rows }) => rows.set('a', Number(await rows.get('a')) + 1))
    expect(node).toMatchObject({ requests: 2, commits: 1 })
  })
})

it.each(PROCESSES)(
  'runs a live query of the %s process again without a confirmation',
  async (process) => {
    const { node, db } = await behind(process)
    const results = db.watch(ofA)
    expect((await results.next()).value).toBe(2)
    await settle()
    node.confirmations = 0
    await db.write(({ rows }) => rows.set('a', 3))
    expect([(await results.next()).value, node.confirmations]).toEqual([3, 0])
    await node.set('rows/a', '{"row":4}')
    expect([(await results.next()).value, node.confirmations]).toEqual([4, 1])
  },
)

describe('the holder leaves a read to a request', () => {
  it('while its member joins', async () => {
    const { node, db } = await behind('second')
    node.isJoining = true
    expect([await db.read(ofA, { consistency: 'stale' }), node.requests]).toEqual([2, 1])
  })

  it('if it lacks the revision that the former holder has served', async () => {
    const { node, db } = await behind('second')
    const found = await db.read(async ({ rows }) => {
      const a = await rows.get('a')
      node.holderStore = new Follower('second').holderStore
      return [a, await rows.get('b')]
    })
    expect([found, node.requests]).toEqual([[2, 1], 1])
  })

  it('if the answer is large', async () => {
    const { node, db } = await behind('second')
    const keys = [...'wxyz']
    for (const key of keys) await node.set(`rows/${key}`, `{"row":"${key.repeat(800_000)}"}`)
    node.requests = 0
    expect((await db.read(({ rows }) => rows.list({ gte: 'w' }))).map(([key]) => key)).toEqual(keys)
    await db.read(({ rows }) => Promise.all(keys.map((key) => rows.get(key))))
    expect(node.requests).toBe(2)
  })
})

describe('a query of an index', () => {
  async function withIndex() {
    const node = new Follower('own')
    const db = node.open({ rows: indexed(table<{ v: number }>(), { v: { on: ['v'] } }) })
    const list = () => {
      node.catchUp()
      return db.read(({ rows }) => rows.by.v.list(), { consistency: 'stale' })
    }
    await db
      .read(({ rows }) => rows.by.v.list())
      .then(settle)
      .then(list)
    return { node, db, list }
  }

  it('reads two ranges for a query', async () => {
    const { node, list } = await withIndex()
    const { ranges } = node.machine.counts
    await list()
    // The list of indexes, and the entries.
    expect(node.machine.counts.ranges - ranges).toBe(2)
  })

  it('is not affected by what a program does to its list of indexes', async () => {
    const { db, list } = await withIndex()
    for (const index of await db.indexes()) Object.assign(index, { on: ['other'] })
    expect(await list()).toEqual([])
  })
})

it('shares a request among the stale reads of a client', async () => {
  const store = new SharedStore()
  const db = store.open(layout)
  await db.write(({ rows }) => rows.set('a', 1)).then(settle)
  store.requests = 0
  const all = await Promise.all([1, 2, 3].map(() => db.read(ofA, { consistency: 'stale' })))
  expect([all, store.requests]).toEqual([[1, 1, 1], 1])
})
