/** Clients behind one address, and on slow uplinks, in simulated time. */
import { describe, expect, it } from 'vitest'
import { Client, EtcdClient, op } from '../../../../src/client/index.js'
import { connect } from '../../../../src/rpc/channel.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { Uplink } from '../../../../src/self-test/nodes/uplink.js'
import { openTables, table } from '../../../../src/tables/index.js'
import { played, type Scene, sleep, timed } from './client-scene.js'

const SLOW = { tags: 'slow' }
const LAYOUT = { texts: table<string>() }

/** A TCP balancer. New connections go to `target`, and old ones stay open. */
function balancer({ cluster }: Scene, target: Member) {
  const { dial } = cluster.networkOf('client')
  const state = { target, connections: 0 }
  const network = {
    dial: (_: unknown, onOpen: () => void) => {
      state.connections++
      return dial({ authority: state.target.endpoint, tls: null }, onOpen)
    },
  }
  const options = { endpoints: ['service:1'], dial: (to: string) => connect(to, {}, { network }) }
  return Object.assign(state, { options })
}

function isolate({ cluster }: Scene, { machine }: Member): void {
  for (const other of cluster.members) {
    cluster.network.cut(machine, other.machine)
    cluster.network.cut(other.machine, machine)
  }
}

async function untilItWorks(call: () => Promise<unknown>): Promise<void> {
  for (let failures = 0; failures < 5; failures++)
    if ((await call().catch(() => 'failed')) !== 'failed') return
}

describe('a client behind one address', SLOW, () => {
  it.each(['cut off', 'without power'])('works within 5 s if its member is %s', (fault) =>
    played({}, async (scene) => {
      const service = balancer(scene, scene.follower)
      const [writer, reader] = [new EtcdClient(service.options), new EtcdClient(service.options)]
      // The members' own addresses lead to the balancer too.
      const unary = new Client(service.options)
      const stream = new Client({ ...service.options, transport: 'stream' })
      const db = openTables(service.options, LAYOUT)
      const calls = Object.entries({
        put: () => writer.put('key', '', { timeoutMs: 3_000 }),
        get: () => reader.get('key'),
        unary: () => unary.put('key', ''),
        stream: () => stream.put('key', ''),
        tables: () => db.write(({ texts }) => void texts.set('key', `${performance.now()}`)),
      })
      for (const [, call] of calls) await call()
      if (fault === 'cut off') isolate(scene, scene.follower)
      else scene.follower.kill('power')
      await sleep(2_000)
      service.target = scene.leader
      const times = await Promise.all(calls.map(([, call]) => timed(untilItWorks(call))))
      for (const [at, [name]] of calls.entries()) expect(times[at], name).toBeLessThan(5_000)
      for (const [, call] of calls) await call()
    }),
  )

  it('works within 5 s if it has redialled before the balancer drops its member', () =>
    played({}, async (scene) => {
      const service = balancer(scene, scene.follower)
      const client = new EtcdClient(service.options)
      const lease = await client.lease(15)
      scene.follower.kill('power')
      while (service.connections === 1) await client.get('key', { timeoutMs: 500 }).catch(() => {})
      service.target = scene.leader
      expect(await timed(untilItWorks(() => client.get('key')))).toBeLessThan(5_000)
      await sleep(15_000)
      expect(lease.lost.aborted).toBe(false)
    }))

  it('keeps its watch and its lock if its member is cut off', () =>
    played({}, async (scene) => {
      const service = balancer(scene, scene.follower)
      const watch = new EtcdClient(service.options).watch('key')
      const lock = await new EtcdClient(service.options).lock('job')
      await watch.created
      isolate(scene, scene.follower)
      await sleep(1_000)
      service.target = scene.leader
      await new EtcdClient(service.options).put('key', '')
      expect(await timed(watch.next())).toBeLessThan(5_000)
      await sleep(15_000)
      expect(lock.lost.aborted).toBe(false)
    }))

  it('leaves a member that still delivers events, but cannot send to the others', () =>
    played({}, async (scene) => {
      const { follower, leader } = scene
      const services = [balancer(scene, follower), balancer(scene, follower)] as const
      const [holder, writer] = services.map(({ options }) => new EtcdClient(options))
      await Promise.all([holder!, writer!].map((client) => client.watch('prices').created))
      const lock = await holder!.lock('job', { ttl: 15 })
      const other = new EtcdClient({ ...scene.options(), endpoints: [leader.endpoint] })
      const prices = setInterval(() => other.put('prices', '').catch(() => {}), 300)
      const { communicator, members } = follower.node!
      communicator.setPartition(members.list.map(({ id }) => id))
      for (const service of services) service.target = leader
      expect(await timed(untilItWorks(() => writer!.put('key', '')))).toBeLessThan(11_000)
      await sleep(20_000)
      clearInterval(prices)
      expect(lock.lost.aborted).toBe(false)
    }))

  it('keeps its connection through an election, and redials slowly in an outage', () =>
    played({}, async (scene) => {
      const service = balancer(scene, scene.follower)
      const client = new EtcdClient(service.options)
      const readFor = async (ms: number) => {
        for (const end = performance.now() + ms; performance.now() < end; await sleep(1))
          await client.get('key').catch(() => {})
      }
      await client.get('key')
      scene.leader.kill('process')
      await readFor(1_000)
      expect(service.connections).toBe(1)
      isolate(scene, scene.follower)
      await readFor(30_000)
      expect(service.connections).toBeGreaterThan(5)
      expect(service.connections).toBeLessThan(15)
    }))
})

describe('watches that begin together', SLOW, () => {
  it('all report a write that follows them on a distant connection', () =>
    played({}, async (scene) => {
      const { endpoint } = scene.leader
      scene.delaysMs.set(endpoint, 50)
      const client = new EtcdClient({ ...scene.options(), endpoints: [endpoint] })
      await client.get('key')
      const watches = [client.watch('key'), client.watch('key')]
      await client.put('key', 'first')
      await Promise.all(watches.map(({ created }) => created))
      await client.put('key', 'second')
      for (const watch of watches) expect((await watch.next()).value?.events[0]?.kv.version).toBe(1)
    }))
})

describe('an idle watch', SLOW, () => {
  it.each(['raft', 'pbft'] as const)('survives a compaction and a restart over %s', (protocol) =>
    played({ protocol }, async (scene) => {
      const watch = await scene.watch()
      const client = new EtcdClient(scene.options(scene.leader))
      for (const _ of [1, 2]) await client.put('other', '')
      const { header } = await client.put('other', '')
      await sleep(6_000)
      await client.compact(header!.revision)
      scene.follower.kill('process')
      await sleep(500)
      await client.put('watched', '')
      expect((await watch.next()).value?.events).toHaveLength(1)
    }),
  )
})

describe('tables without a caller', SLOW, () => {
  it('keep their client while their watch fails over', () =>
    played({}, async (scene) => {
      const db = openTables(scene.options(), LAYOUT)
      await db.write(({ texts }) => void texts.set('key', '', { ttlMs: 60_000 }))
      await sleep(3_000)
      const watches = () => scene.sent.filter(({ path }) => path.endsWith('/Watch'))
      const [{ endpoint } = { endpoint: '' }] = watches()
      for (const stream of scene.cluster.network.streams)
        if (stream.remote === endpoint) stream.reset()
      scene.sent.length = 0
      await sleep(1_000)
      expect([scene.closedConnections, watches().length > 0]).toEqual([1, true])
    }))
})

describe('at 0.5 Mbit/s', SLOW, () => {
  function slowDown({ cluster: { network, world, members } }: Scene): void {
    for (const { machine } of members) network.uplinks.set(machine, new Uplink(world, 100_000))
    network.uplinks.set('client', new Uplink(world, 62))
  }

  it('a put of 1.4 MB outlasts the timeout of a ping', () =>
    played({}, async (scene) => {
      const client = new EtcdClient(scene.options())
      slowDown(scene)
      const put = client.put('key', new Uint8Array(1_400_000), { timeoutMs: 70_000 })
      expect(await timed(put)).toBeGreaterThan(20_000)
    }))

  it('a stream receives a long response once, although reads cause a redial', () =>
    played({}, async (scene) => {
      const endpoints = [scene.leader.endpoint]
      const client = await scene.client({ endpoints, transport: 'stream' })
      await client.put('large', new Uint8Array(500_000))
      scene.cluster.network.slow.set('client', 62)
      const request = { compare: [], success: [op.put('key', ''), op.get('large')], failure: [] }
      const response = client.txn(request, { timeoutMs: 10_000 })
      await sleep(500)
      await Promise.all([client.get('key', { timeoutMs: 9_000 }), response])
    }))

  it('tables send a write of 300 KB once', () =>
    played({}, async (scene) => {
      const db = openTables(scene.options(), LAYOUT)
      const write = (text: string) =>
        db.write(({ texts }) => void texts.set('key', text), { timeoutMs: 10_000 })
      for (const text of 'abcd') await write(text)
      slowDown(scene)
      scene.sentBytes = 0
      expect(await timed(write('x'.repeat(300_000)))).toBeGreaterThan(4_000)
      expect(scene.sentBytes).toBeLessThan(320_000)
    }))
})
