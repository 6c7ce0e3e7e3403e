import { getEventListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import { anySignal } from '../../../src/client/abort.js'
import { Client, EtcdClient } from '../../../src/client/index.js'
import { clientsOf, closing, etcdClients, KINDS, PATIENT } from './both.js'
import { FakeCluster } from './fake-cluster.js'
import { freezable } from './freezable.js'

const reason = new Error('given up')

describe.each(KINDS)('a signal over %s', (kind) => {
  it('that is aborted already sends nothing', async () => {
    const client = (await clientsOf(kind))()
    await expect(client.put('k', 'v', { signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
    expect(await client.get('k')).toBe(null)
  })

  it('has one listener for many calls, and none afterwards', async () => {
    const client = (await clientsOf(kind))()
    const { signal } = new AbortController()
    const calls = Array.from({ length: 20 }, () => client.put('k', 'v', { signal }))
    expect(getEventListeners(signal, 'abort')).toHaveLength(1)
    await Promise.all(calls)
    expect(getEventListeners(signal, 'abort')).toHaveLength(0)
  })
})

it.each(['raft', 'pbft'] as const)(
  'a queued command that is aborted is never sent over %s',
  async (kind) => {
    const client = (await clientsOf(kind))({ inflightMax: 1 })
    await client.put('session', 'open')
    const stop = new AbortController()
    const calls = ['sent', 'queued'].map((key) => client.put(key, 'v', { signal: stop.signal }))
    stop.abort(reason)
    await Promise.all(calls.map((call) => expect(call).rejects.toBe(reason)))
    await client.put('later', 'v')
    expect(await client.get('queued')).toBe(null)
  },
)

it('an aborted command without an answer makes way for the next one', async () => {
  const cluster = closing(await FakeCluster.start(1))
  const client = closing(new Client({ endpoints: cluster.endpoints, ...PATIENT, inflightMax: 1 }))
  await client.put('session', 'open')
  const { script } = cluster.node('n1')
  script.push('ignore')
  const stop = new AbortController()
  const lost = client.put('lost', 'v', { signal: stop.signal })
  await expect.poll(() => script).toEqual([])
  stop.abort(reason)
  await expect(lost).rejects.toBe(reason)
  expect(await client.get('lost')).toBe(null)
})

it('a signal ends each kind of call to a member that does not answer', async () => {
  const door = closing(await freezable((await etcdClients())().endpoints[0]!))
  const { endpoint } = door
  const etcd = closing(new EtcdClient({ endpoints: [endpoint], ...PATIENT }))
  const raft = closing(new Client({ endpoints: [endpoint], ...PATIENT }))
  const pbft = closing(new Client({ endpoints: [endpoint], ...PATIENT, pbft: {} }))
  const lease = await etcd.lease(600)
  const lock = await etcd.lock('l', { ttl: 600 })
  const election = etcd.election('e')
  const leadership = await election.campaign('v', { ttl: 600 })
  door.isFrozen = true
  const stop = new AbortController()
  const options = { signal: stop.signal }
  const calls = [
    ...[etcd, raft, pbft].flatMap((client) => [
      client.put('k', 'v', options),
      client.get('k', options),
      client.status(endpoint, options),
    ]),
    raft.get('k', { consistency: 'stale', ...options }),
    raft.transferLeadership('n2', options),
    etcd.txn(options).commit(),
    etcd.rangeStream('k', options).next(),
    etcd.snapshot(endpoint, options).next(),
    etcd.lease(5, options),
    etcd.tryLock('m', options),
    etcd.memberList(options),
    etcd.userAdd('ann', null, options),
    etcd.disarm(undefined, options),
    lease.keepAliveOnce(options),
    lease.revoke(options),
    lock.release(options),
    election.leader(options),
    leadership.proclaim('w', options),
    leadership.resign(options),
  ]
  const observed = election.observe(options).next()
  await new Promise(setImmediate)
  stop.abort(reason)
  await Promise.all(calls.map((call) => expect(call).rejects.toBe(reason)))
  expect((await observed).done).toBe(true)
})

it('a lock is released even with a signal that is aborted already', async () => {
  const client = (await etcdClients())()
  const lock = await client.lock('l', { ttl: 600 })
  await expect(lock.release({ signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
  await expect.poll(() => client.get(lock.key)).toBe(null)
})

describe('a combined signal', () => {
  const combined = () => {
    const sources = [new AbortController(), new AbortController()] as const
    const listeners = () => sources.flatMap(({ signal }) => getEventListeners(signal, 'abort'))
    return { sources, listeners, ...anySignal(sources[0].signal, sources[1].signal) }
  }

  it.each([0, 1] as const)('aborts with source %i, and then leaves the other', (at) => {
    const { sources, signal, listeners } = combined()
    sources[at].abort(reason)
    expect([signal.reason, listeners()]).toEqual([reason, []])
  })

  it('is aborted at once if a source already is', () => {
    const [open, aborted] = [new AbortController().signal, AbortSignal.abort(reason)]
    expect(anySignal(open, aborted).signal.reason).toBe(reason)
    expect(anySignal(aborted, open).signal.reason).toBe(reason)
  })

  it('leaves its sources when it is detached', () => {
    const { sources, signal, listeners, detach } = combined()
    detach()
    expect(listeners()).toEqual([])
    sources[0].abort()
    expect(signal.aborted).toBe(false)
  })
})
