/** Clients add no copies to a link that is only slow, and still retransmit what is lost. */
import { describe, expect, it } from 'vitest'
import { EtcdClient, op } from '../../../../src/client/index.js'
import { openTables, table } from '../../../../src/tables/index.js'
import { LAN, played, type Scene, sleep, timed } from './client-scene.js'

const SLOW = { tags: 'slow' }
const LONG = { timeoutMs: 60_000 }

const burst = (count: number, call: () => Promise<unknown>) =>
  Promise.all(Array.from({ length: count }, call))

/** Limits the bandwidth of each connection into the leader. */
function throttle(scene: Scene, bytesPerMs: number): void {
  scene.cluster.network.slow.set(scene.leader.machine, bytesPerMs)
  scene.sentBytes = 0
}

describe.each(['unary', 'stream'] as const)('a Raft client with %s commands', SLOW, (transport) => {
  it.each([
    [1, 1_000_000, 300],
    [40, 30_000, 300],
    [400, 900, 100],
  ])('sends %i commands of %i bytes once at %i bytes/ms', (count, bytes, bytesPerMs) =>
    played({}, async (scene) => {
      const client = await scene.client({ transport })
      await client.put('key', '')
      throttle(scene, bytesPerMs)
      const ms = await timed(burst(count, () => client.put('key', new Uint8Array(bytes), LONG)))
      expect(ms).toBeGreaterThan(3_000)
      expect(scene.sentBytes / (count * bytes)).toBeLessThan(1.2)
    }),
  )

  it('pauses longer after each rejection of a large command', () =>
    played({}, async (scene) => {
      const client = await scene.client({ transport })
      await client.put('key', '')
      scene.leader.node!.requests.submit = (_, __, done) =>
        done({ type: 'Overloaded', reason: 'busy' })
      scene.sentBytes = 0
      await expect(client.put('key', new Uint8Array(100_000))).rejects.toMatchObject({
        kind: 'Overloaded',
      })
      expect(scene.sentBytes / 100_000).toBeLessThan(7)
    }))

  it('executes a command once after a later response has filled its session', () =>
    played({ memoryBytes: 2 ** 30 }, async (scene) => {
      const client = await scene.client({ transport })
      await client.put('large', new Uint8Array(1_000_000))
      const { requests } = scene.leader.node!
      const submit = requests.submit.bind(requests)
      let hasFilled = false
      requests.submit = (request, timeoutMs, done, ...rest) => {
        if (request.seq === 2 && !hasFilled) return done({ type: 'Overloaded', reason: 'busy' })
        submit(request, timeoutMs, done, ...rest)
        hasFilled ||= request.seq === 3
      }
      const success = [op.put('filled', ''), ...Array.from({ length: 17 }, () => op.get('large'))]
      await Promise.all([
        client.put('overtaken', ''),
        client.txn({ compare: [], success, failure: [] }),
        client.put('behind', ''),
      ])
      for (const key of ['overtaken', 'filled', 'behind'])
        expect(Number((await client.get(key))?.version)).toBe(1)
    }))

  it('leaves a lost leader within a second despite a backlog', () =>
    played({}, async (scene) => {
      const client = await scene.client({ transport })
      await client.put('key', '')
      scene.leader.kill('power')
      const ms = await timed(burst(60, () => client.put('key', new Uint8Array(10_000))))
      expect(ms).toBeLessThan(1_000)
    }))

  it('leaves an isolated leader as soon with a large command as with a small one', () =>
    played({}, async (scene) => {
      const clients = [await scene.client({ transport }), await scene.client({ transport })]
      for (const client of clients) await client.put('key', '')
      for (const { machine } of scene.cluster.members) {
        scene.cluster.network.cut(machine, scene.leader.machine)
        scene.cluster.network.cut(scene.leader.machine, machine)
      }
      const [small, large] = await Promise.all(
        clients.map((client, i) => timed(client.put('key', new Uint8Array(i * 10_000)))),
      )
      expect(large).toBeLessThan(small! + 100)
    }))
})

describe('a PBFT client', SLOW, () => {
  it.each([
    [1, 1_000_000, 4.1],
    [60, 30_000, 1.2],
  ])('sends %i commands of %i bytes fewer than %f times', (count, bytes, copies) =>
    played({ protocol: 'pbft' }, async (scene) => {
      const client = await scene.client()
      await client.put('key', '')
      throttle(scene, 500)
      await burst(count, () => client.put('key', new Uint8Array(bytes), LONG))
      await sleep(5_000)
      expect(scene.sentBytes / (count * bytes)).toBeLessThan(copies)
    }),
  )

  it('reaches the backups if the primary does not get a large command', () =>
    played({ protocol: 'pbft' }, async (scene) => {
      const client = await scene.client()
      await client.put('key', '')
      scene.cluster.network.cut('client', scene.leader.machine)
      expect(await timed(client.put('key', new Uint8Array(10_000)))).toBeLessThan(700)
    }))

  it.each([140, 600])('orders no reads at a round trip of %i ms', (roundTripMs) =>
    played({ protocol: 'pbft' }, async (scene) => {
      const client = await scene.client()
      for (const { endpoint } of scene.cluster.members) scene.delaysMs.set(endpoint, roundTripMs)
      for (let i = 0; i < 3; i++) await client.get('key')
      await sleep(2_000)
      const { replica } = scene.leader.node!
      const before = replica.appliedIndex()
      for (let i = 0; i < 10; i++) await client.get('key')
      expect(replica.appliedIndex()).toBe(before)
    }),
  )
})

describe('EtcdClient', SLOW, () => {
  const ranges = ({ sent }: Scene) => sent.filter(({ path }) => path.endsWith('/Range'))

  it('does not repeat reads that wait behind other responses', () =>
    played({ network: { ...LAN, bufferBytes: 16_384 } }, async (scene) => {
      const client = new EtcdClient(scene.options())
      await client.put('key', new Uint8Array(10_000))
      scene.cluster.network.slow.set('client', 100)
      expect(await timed(burst(120, () => client.get('key', LONG)))).toBeGreaterThan(3_000)
      expect(ranges(scene).length).toBe(120)
    }))

  it('does not take a distant endpoint for silent beside a near one', () =>
    played({}, async (scene) => {
      const client = new EtcdClient(scene.options())
      scene.delaysMs.set(scene.follower.endpoint, 700)
      await client.get('key')
      await sleep(4_000)
      scene.sent.length = 0
      for (let i = 0; i < 9; i++) await client.get('key')
      expect(ranges(scene).length).toBe(9)
      expect(scene.callsTo(scene.follower, 0)).toBe(3)
    }))
})

it('tables send a large write once over a slow link', SLOW, () =>
  played({}, async (scene) => {
    const options = { ...scene.options(), endpoints: [scene.leader.endpoint] }
    const db = openTables(options, { texts: table<string>() })
    await db.write(({ texts }) => void texts.set('key', ''))
    throttle(scene, 300)
    await db.write(({ texts }) => void texts.set('key', 'x'.repeat(800_000)))
    expect(scene.sentBytes / 800_000).toBeLessThan(1.2)
  }),
)
