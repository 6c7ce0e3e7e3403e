/** Clients with default options leave an endpoint that is silent, and no other, in simulated time. */
import { describe, expect, it } from 'vitest'
import { EtcdClient } from '../../../../src/client/index.js'
import { PROBE } from '../../../../src/client/liveness.js'
import type { Plan } from '../../../../src/self-test/nodes/plan.js'
import { openTables, queue, table } from '../../../../src/tables/index.js'
import { LAN, played, type Scene, sleep, timed } from './client-scene.js'

const LAYOUT = { counters: table<number>(), jobs: queue<number>() }
const SLOW = { tags: 'slow' }

/** Awaits one call after the other, and returns the sum of the times of those that were delayed. */
async function pausedMs(forMs: number, call: () => Promise<unknown>): Promise<number> {
  let sum = 0
  for (const end = performance.now() + forMs; performance.now() < end; await sleep(400)) {
    const ms = await timed(call())
    if (ms > 150) sum += ms
  }
  return sum
}

describe.each([
  ['raft', 'follower', null, 1_000],
  ['raft', 'leader', null, 1_000],
  ['raft', 'leader', 'simple', 1_000],
  ['pbft', 'follower', null, 1_000],
  // The replicas wait for their request timeout.
  ['pbft', 'leader', null, 2_000],
] as const)(
  'over %s, after the loss of a %s (tokens: %s)',
  SLOW,
  (protocol, role, tokens, msMax) => {
    it('callers pause briefly, each write runs once, and the machine gets only probes', () =>
      played({ protocol, tokens }, async (scene) => {
        const lost = scene[role]
        const [unary, reader, stale] = [
          await scene.client(),
          await scene.client(),
          await scene.client(),
        ]
        const stream = await scene.client({ transport: 'stream' })
        const [etcd, plain] = [new EtcdClient(scene.options()), new EtcdClient(scene.options())]
        const db = openTables(scene.options(), LAYOUT)
        const counts = { unary: 0, stream: 0, tables: 0, plain: 0 }
        const failed: unknown[] = []
        const calls = Object.entries({
          get: () => etcd.get('key'),
          query: () => reader.get('key'),
          stale: () => stale.get('key', { consistency: 'stale' }),
          unary: () => unary.put('unary', `${++counts.unary}`),
          stream: () => stream.put('stream', `${++counts.stream}`),
          tables: () => db.write(({ counters }) => void counters.set('n', ++counts.tables)),
          plain: () =>
            plain.put('plain', '').then(
              () => counts.plain++,
              ({ kind }) => failed.push(kind),
            ),
        })
        for (const [, call] of calls) for (const _ of scene.cluster.members) await call()
        lost.kill('power')
        const lostAt = performance.now()
        const pauses = await Promise.all(calls.map(([, call]) => pausedMs(18_000, call)))
        for (const [at, [name]] of calls.entries())
          if (name !== 'plain') expect(pauses[at], name).toBeLessThan(msMax)
        expect([[], ['Indeterminate']]).toContainEqual(failed)
        expect(scene.callsTo(lost, lostAt + 3_000)).toBe(0)
        for (const key of ['unary', 'stream', 'plain'] as const)
          expect((await etcd.get(key))?.version, key).toBe(counts[key])
        const { kvs } = await etcd.range('/tables/counters/', { prefix: true })
        expect(kvs.map(({ version }) => version)).toEqual([counts.tables])
      }))

    it('idle watches and workers are less than 3 s late, and a lease lasts', () =>
      played({ protocol, tokens }, async (scene) => {
        const { members } = scene.cluster
        const spared = {
          ...scene.options(),
          endpoints: [members.findLast((one) => one !== scene[role])!.endpoint],
        }
        const lease = await new EtcdClient(scene.options()).lease(5)
        const watches = await Promise.all(members.map((at) => scene.watch(at)))
        const prefixes = members.map(({ label }) => ({ prefix: `/${label}/` }))
        const jobs = members.map(
          (member, at) =>
            new Promise((ran) =>
              openTables(scene.options(member), LAYOUT, prefixes[at]).work('jobs', ran),
            ),
        )
        await sleep(3_000)
        scene[role].kill('power')
        const control = new EtcdClient(spared)
        const changes = [
          control.put('watched', ''),
          ...prefixes.map((one) =>
            openTables(control, LAYOUT, one).write(({ jobs }) => jobs.add(1)),
          ),
        ]
        const seen = [...changes, ...jobs, ...watches.map((watch) => watch.next())]
        expect(await timed(Promise.all(seen))).toBeLessThan(3_000)
        await sleep(7_000)
        expect(lease.lost.aborted).toBe(false)
      }))
  },
)

describe('a silent endpoint', () => {
  it(
    'keeps its connection and its Put, and gets calls again once it has answered',
    { tags: 'slow' },
    () =>
      played({}, async (scene) => {
        const client = new EtcdClient(scene.options())
        for (const _ of scene.cluster.members) await client.get('key')
        scene.follower.process!.suspend(4_000)
        const put = client.put('key', '')
        await sleep(600)
        const since = performance.now()
        await pausedMs(2_000, () => client.get('key'))
        expect(scene.callsTo(scene.follower, since)).toBe(0)
        await put
        await pausedMs(2_000, () => client.get('key'))
        expect(scene.callsTo(scene.follower, since)).toBeGreaterThan(0)
        expect(scene.closedConnections).toBe(0)
      }),
  )

  it(
    'never gets a Put that has waited for its connection, and has gone elsewhere',
    { tags: 'slow' },
    () =>
      played({}, async (scene) => {
        scene.follower.process!.suspend(1_500)
        const client = new EtcdClient(scene.options())
        expect(await timed(client.put('key', ''))).toBeLessThan(1_000)
        await sleep(3_000)
        expect((await client.get('key'))?.version).toBe(1)
      }),
  )

  it(
    'delays a new lock, campaign or lease by less than a second, unless the lease has a given id',
    { tags: 'slow' },
    () =>
      played({}, async (scene) => {
        const connected = async () => {
          const client = new EtcdClient(scene.options())
          for (const _ of scene.cluster.members) await client.get('key')
          return client
        }
        const [a, b, c, d] = await Promise.all([connected(), connected(), connected(), connected()])
        scene.follower.kill('power')
        const begun = [a.lock('a'), b.election('b').campaign(''), c.lease(10)]
        expect(await timed(Promise.all(begun))).toBeLessThan(1_000)
        await expect(d.lease(10, { id: '7' })).rejects.toMatchObject({ kind: 'Indeterminate' })
      }),
  )

  it('delays the renewal of a lease by less than a second', () =>
    played({}, async (scene) => {
      const client = new EtcdClient(scene.options())
      for (const _ of [1, 2]) await client.get('key')
      await client.lease(9)
      scene.follower.kill('power')
      await sleep(4_000)
      const renewals = scene.sent.filter(({ path }) => path.endsWith('KeepAlive'))
      expect(renewals.map(({ endpoint }) => endpoint === scene.follower.endpoint)).toEqual([
        true,
        false,
      ])
    }))

  it('is noticed by calls that time out before the probe', { tags: 'slow' }, () =>
    played({}, async (scene) => {
      const client = new EtcdClient({ ...scene.options(), requestTimeoutMs: 100 })
      for (const _ of scene.cluster.members) await client.get('key')
      scene.follower.kill('power')
      await expect(client.get('key')).rejects.toMatchObject({ kind: 'Unavailable' })
      await pausedMs(13_000, () => client.get('key'))
    }),
  )

  it('is asked if all others refuse connections', () =>
    played({}, async (scene) => {
      const client = new EtcdClient(scene.options())
      scene.follower.process!.suspend(2_000)
      await client.get('key')
      for (const member of scene.cluster.members)
        if (member !== scene.follower) member.kill('process')
      const since = performance.now()
      await client.get('key', { serializable: true })
      expect(scene.callsTo(scene.follower, since)).toBeGreaterThan(0)
    }))
})

describe('no connection is closed, no watch moved and no call failed', SLOW, () => {
  const sound = (plan: Partial<Plan>, script: (scene: Scene) => Promise<unknown>) =>
    played(plan, async (scene) => {
      await scene.watch()
      await script(scene)
      expect([scene.closedConnections, scene.movedWatches]).toEqual([0, 0])
    })

  it.each([
    [0.05, 0.4],
    [0, 150],
    [0.05, 150],
  ])('with a loss of %f and a round trip of %f ms', (loss, roundTripMs) =>
    sound({ network: { ...LAN, latencyMs: roundTripMs / 2 } }, async (scene) => {
      const { network, world } = scene.cluster
      network.carries = (...ends) => !ends.includes('client') || !world.chance(loss)
      const client = new EtcdClient(scene.options())
      await pausedMs(40_000, () => client.put('key', ''))
    }),
  )

  it('during a large slow read, which is sent once', () =>
    sound({}, async (scene) => {
      const client = new EtcdClient(scene.options())
      await client.put('key', new Uint8Array(1_000_000))
      scene.cluster.network.slow.set('client', 50)
      scene.sent.length = 0
      expect(await timed(client.get('key', { timeoutMs: 60_000 }))).toBeGreaterThan(15_000)
      expect(scene.sent.filter(({ path }) => path.endsWith('/Range'))).toHaveLength(1)
    }))

  it('during a large slow command, which is sent once', () =>
    sound({}, async (scene) => {
      const client = await scene.client({ ...scene.options(scene.leader) })
      await client.put('key', '')
      for (const { machine } of scene.cluster.members) scene.cluster.network.slow.set(machine, 300)
      scene.sent.length = 0
      expect(await timed(client.put('key', new Uint8Array(180_000)))).toBeGreaterThan(600)
      expect(scene.sent.filter(({ path }) => path !== PROBE.path)).toHaveLength(1)
    }))

  it('while a command waits for a paused majority, and is sent once', () =>
    sound({}, async (scene) => {
      const client = await scene.client()
      await client.put('key', '')
      const { endpoint } = scene.sent.at(-1)!
      for (const one of scene.cluster.members)
        if (one.endpoint !== endpoint) one.process!.suspend(750)
      scene.sent.length = 0
      expect(await timed(client.put('key', ''))).toBeGreaterThan(700)
      expect(scene.sent.filter(({ path }) => path !== PROBE.path)).toHaveLength(1)
    }))

  it('while no endpoint answers', () =>
    sound({}, async ({ cluster }) => {
      for (const { process } of cluster.members) process!.suspend(4_000)
      await sleep(6_000)
    }))

  it('while the program stalls', () =>
    sound({ network: { ...LAN, latencyMs: 20 } }, async ({ cluster }) => {
      for (const runsMs of [1, 5, 30, 1_005, 1, 1]) {
        cluster.runtime.outside.suspend(6_000)
        await sleep(6_000 + runsMs)
      }
    }))
})
