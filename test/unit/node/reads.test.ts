/** Queries and ordered reads on a real store, whose slices the test runs one by one. */
import { setImmediate as nextLoop } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import type { Request } from '../../../src/consensus/contract.js'
import { featureSet } from '../../../src/consensus/features.js'
import { RangeResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { encodeOk, NO_ANSWER } from '../../../src/machine/answers.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { MACHINE_LIMITS } from '../../../src/machine/limits.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { OrderedReads } from '../../../src/node/requests/ordered-reads.js'
import { Reads } from '../../../src/node/requests/reads.js'
import { MachineQueue } from '../../../src/replica/machine-queue.js'
import { Code } from '../../../src/rpc/status.js'
import { WorkQueue } from '../../../src/rpc/work-queue.js'
import { TestCaller } from '../../support/caller.js'
import { simulatedSurroundings } from '../../support/surroundings.js'
import { command, op, range, speak, txn } from '../machine/helpers.js'

const MIB = 1024 * 1024
const LONG = command.range(
  range({ key: 'k', rangeEnd: 'l', limit: 1, sortOrder: 2, sortTarget: 3 }),
)
const SHORT = command.range(range({ key: 'k', rangeEnd: 'l', limit: 50 }))
const LARGE = command.range(range({ key: 'v', rangeEnd: 'w' }))
const PAGE = command.range(range({ key: 'v0' }))

function rig({
  features = featureSet(['concurrentReads']),
  entryAnswerBytesMax = MIB,
  waitersMax = 99,
} = {}) {
  const kv = new KvMachine({ ...KV_LIMITS, stepKeys: 1 })
  const store = speak(kv)
  for (let i = 0; i < 400; i++) store.put({ key: `k${i}` })
  for (let i = 0; i < 6; i++) store.put({ key: `v${i}`, value: 'x'.repeat(100_000) })
  const machine = new SessionMachine(kv, { ...MACHINE_LIMITS, entryAnswerBytesMax }, features)
  const { around, world } = simulatedSurroundings()
  const slice = () => {
    let left = 50
    return () => --left <= 0
  }
  const clock = { ...around.clock, slice }
  const running = { queue: new MachineQueue(machine, {} as never, { ...around, clock }) }
  const queue = new WorkQueue({
    width: 1,
    waitersMax,
    responseBytesMax: MIB,
    heldBytesMax: 2 * MIB,
  })
  const reads = new Reads({ machine, running, why: '', hasStopped: false } as never, queue)
  const ended: string[] = []
  const ask = (name: string, query: Uint8Array, caller = new TestCaller()) =>
    Promise.resolve(reads.query(query, {}, caller)).then(
      (result) => ended.push(name) && RangeResponse.decode(result.subarray(1)),
      ({ code }) => ended.push(`${name}: ${code}`) && null,
    )
  const until = async (isDone: () => boolean) => {
    for (let left = 1_000; !isDone(); left--) {
      if (left === 0) throw new Error('it has not happened')
      world.step()
      await nextLoop()
    }
  }
  return { kv, store, machine, clock, queue, reads, ended, ask, until }
}

describe('a query', () => {
  it('does not wait for long ones if it is short', async () => {
    const { queue, ended, ask, until } = rig()
    for (const name of 'abc') void ask(name, LONG)
    await until(() => queue.waiting === 2)
    void ask('short', SHORT)
    await until(() => ended.length === 4)
    expect(ended).toEqual(['short', 'a', 'b', 'c'])
  })

  it('holds no revision while it waits, restarts at a later one, and is counted once', async () => {
    const { kv, store, queue, ended, ask, until } = rig()
    const { revision, counts } = kv
    const { ranges } = counts
    const all = [ask('a', LONG), ask('b', LONG)]
    await until(() => queue.waiting === 1)
    expect(kv.pins).toBe(1)
    store.put({ key: 'k-new' })
    await until(() => ended.length === 2)
    expect(await Promise.all(all)).toMatchObject([
      { header: { revision }, count: 400 },
      { header: { revision: revision + 1 }, count: 401 },
    ])
    expect([kv.pins, counts.ranges]).toEqual([0, ranges + 2])
  })

  it('stops when its caller leaves, whether it runs or waits', async () => {
    const { kv, queue, ended, ask, until } = rig()
    const [running, waiting] = [new TestCaller(), new TestCaller()]
    void ask('running', LONG, running)
    void ask('waiting', LONG, waiting)
    await until(() => queue.waiting === 1)
    waiting.cancel()
    running.leftMs = 0
    await until(() => ended.length === 2)
    expect(ended.toSorted()).toEqual([
      `running: ${Code.DEADLINE_EXCEEDED}`,
      `waiting: ${Code.CANCELLED}`,
    ])
    expect([kv.pins, queue.counts.abandoned]).toEqual([0, 2])
    void ask('next', LONG)
    await until(() => ended.includes('next'))
  })

  it('waits for memory before it builds a large response, and delays no page that fits', async () => {
    const { kv, queue, ended, ask, until } = rig()
    const unread = new TestCaller()
    void ask('first', LARGE, unread)
    void ask('second', LARGE)
    await until(() => queue.waiting === 1 && ended.length === 1)
    expect(kv.pins).toBe(0)
    void ask('page', PAGE)
    void ask('long', LONG)
    await until(() => ended.length === 3)
    expect(ended).toEqual(['first', 'page', 'long'])
    unread.reservation!.release()
    await until(() => ended.includes('second'))
  })
})

describe('an ordered read', () => {
  function replica(options?: Parameters<typeof rig>[0]) {
    const parts = rig(options)
    const { machine, reads, queue, clock } = parts
    const client = { listens: true, replies: new Map<number, Uint8Array>() }
    const replies = {
      keyOf: ({ seq }: Request) => String(seq),
      hasListener: () => client.listens,
      reply: ({ seq }: Request, answer: Uint8Array) => void client.replies.set(seq, answer),
    }
    const ordered = new OrderedReads({
      machine,
      replies,
      reads,
      queue,
      clock,
      listenerTimeoutMs: 5_000,
    })
    machine.executeRead = ordered.execute
    const apply = (...requests: Request[]) =>
      machine.applyEntry({ index: machine.appliedIndex + 1, time: 0, requests })
    return { ...parts, client, ordered, apply }
  }
  const auth = new Uint8Array(96).fill(1)
  const read = (seq: number, query = LONG): Request => ({
    session: 1,
    seq,
    ackedThrough: 0,
    command: query,
    readOnly: true,
    auth,
  })

  it('runs beside apply, and keeps the revision of its position while it waits', async () => {
    const { kv, store, queue, client, apply, until } = replica()
    const wanted = encodeOk(kv.query(LONG))
    expect(apply(read(1), read(2))).toEqual([EMPTY, EMPTY])
    await until(() => queue.waiting === 1)
    store.del({ key: 'k', rangeEnd: 'l' })
    store.compact(kv.revision)
    while (kv.collect(100)) {}
    await until(() => client.replies.size === 2)
    expect([...client.replies.values(), kv.pins]).toEqual([wanted, wanted, 0])
  })

  it('is executed once for all copies that are ordered meanwhile', () => {
    const { kv, apply } = replica()
    apply(read(1), read(1))
    expect(kv.pins).toBe(1)
  })

  it('is skipped if nobody waits for it, which changes no state', async () => {
    const [awaited, skipped] = [replica(), replica()]
    skipped.client.listens = false
    for (const { apply } of [awaited, skipped]) apply(read(1))
    expect([awaited.kv.pins, skipped.kv.pins]).toEqual([1, 0])
    expect(skipped.machine.fullHash()).toBe(awaited.machine.fullHash())
    awaited.client.listens = false
    await awaited.until(() => awaited.kv.pins === 0)
    expect(awaited.client.replies.size).toBe(0)
  })

  it('gets no reply if too many wait already', async () => {
    const { kv, queue, client, apply, until } = replica({ waitersMax: 2 })
    apply(...[1, 2, 3, 4, 5].map((seq) => read(seq)))
    await until(() => kv.pins === 0)
    expect([client.replies.size, queue.counts.rejected]).toEqual([3, 2])
  })

  it('holds only its request while it waits, so that many can wait', async () => {
    const { kv, queue, client, apply, until } = replica()
    apply(...Array.from({ length: 20 }, (_, seq) => read(seq)))
    await until(() => kv.pins === 0)
    expect([client.replies.size, queue.counts.rejected]).toEqual([20, 0])
  })

  it.each(['range', 'transaction'])(
    'returns an old revision that was compacted while its %s waited',
    async (kind) => {
      const { kv, store, queue, client, apply, until } = replica()
      const old = range({ key: 'k', rangeEnd: 'l', revision: kv.revision - 50 })
      const query =
        kind === 'range' ? command.range(old) : command.txn(txn({ success: [op.range(old)] }))
      const wanted = encodeOk(kv.query(query))
      apply(read(1), read(2, query))
      await until(() => queue.waiting === 1)
      store.del({ key: 'k', rangeEnd: 'l' })
      store.compact(kv.revision)
      while (kv.collect(100)) {}
      await until(() => client.replies.size === 2)
      expect([client.replies.get(2), kv.pins]).toEqual([wanted, 0])
    },
  )

  it('answers a caller of this replica, and stops when that caller leaves', async () => {
    const { kv, client, ordered, apply, until } = replica()
    client.listens = false
    const outcomes: string[] = []
    const callers = [new TestCaller(), new TestCaller()]
    for (const [seq, requester] of callers.entries()) {
      const done = ({ type }: { type: string }) => void outcomes.push(`${seq} ${type}`)
      const applied = ordered.submitted(read(seq), { deadline: 1_000, requester, done })
      applied({ type: 'Answer', bytes: apply(read(seq))[0]! })
    }
    callers[0]!.cancel()
    await until(() => outcomes.length === 2)
    expect([outcomes, kv.pins]).toEqual([['0 Overloaded', '1 Answer'], 0])
  })

  it('times out for one caller, and leaves no timer that holds the response of another', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const { ordered, apply, until } = replica()
    const outcomes: string[] = []
    const done = ({ type }: { type: string }) => void outcomes.push(type)
    const callbacks = [1_000, Number.POSITIVE_INFINITY].map((deadline) =>
      ordered.submitted(read(1), { deadline, requester: new TestCaller(), done }),
    )
    const [bytes] = apply(read(1))
    for (const applied of callbacks) applied({ type: 'Answer', bytes: bytes! })
    vi.advanceTimersByTime(1_000)
    expect(outcomes).toEqual(['Indeterminate'])
    await until(() => outcomes.length === 2)
    expect([outcomes[1], vi.getTimerCount()]).toEqual(['Answer', 0])
  })

  it('is never answered with Overloaded because of the other reads of its entry', () => {
    const get = command.range(range({ key: 'k1' }))
    const { kv, apply } = replica({ entryAnswerBytesMax: 1 })
    const [first, second] = apply(read(1, get), read(2, get))
    expect(first).toEqual(encodeOk(kv.query(get)))
    expect(second).toBe(NO_ANSWER)
  })

  it('runs inside its entry until the cluster has enabled the feature', () => {
    const { kv, apply } = replica({ features: featureSet([]) })
    expect(apply(read(1))).toEqual([encodeOk(kv.query(LONG))])
  })
})
