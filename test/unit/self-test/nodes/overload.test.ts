import { describe, expect, it } from 'vitest'
import { present } from '../../../../src/base/assert.js'
import { seededRandom } from '../../../../src/base/random.js'
import { EtcdClient } from '../../../../src/client/etcd/client.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { Overload } from '../../../../src/self-test/nodes/overload/load.js'
import type { OverloadScenario } from '../../../../src/self-test/nodes/overload/scene.js'
import { drawPlan, withOverload } from '../../../../src/self-test/nodes/plan.js'
import { runNodes } from '../../../../src/self-test/nodes/run.js'
import { Uplink } from '../../../../src/self-test/nodes/uplink.js'
import { simulated } from './simulated.js'

type Protocol = 'raft' | 'pbft'

function planOf(protocol: Protocol) {
  const random = seededRandom(1)
  const nodes = protocol === 'raft' ? 3 : 4
  const plan = withOverload(drawPlan(random, { protocol, nodes, faults: [] }), random)
  return { ...plan, syncMs: 1, network: { ...plan.network, latencyMs: 10, bufferBytes: 4 << 20 } }
}

/** Starts a cluster whose members have uplinks of so many Mbit/s. The leader comes first. */
async function started(cluster: Cluster, mbit: number) {
  const { members, network, world } = cluster
  for (const member of members) {
    network.uplinks.set(member.machine, new Uplink(world, 125 * mbit))
    member.memoryBytes = 2 ** 32
    member.start()
  }
  cluster.healedAt = world.now
  const open = async (member: Member) => {
    const client = new EtcdClient({ endpoints: [member.endpoint], dial: cluster.dialFrom('c1') })
    for (let i = 0; i < 4; i++) await cluster.until('a write', () => client.put('key', ''))
    const { communicator, replica } = present(member.node)
    return { id: member.config.name, client, communicator, replica }
  }
  const nodes = await Promise.all(members.map(open))
  nodes.sort((a, b) => Number(b.replica.leads) - Number(a.replica.leads))
  return {
    nodes,
    leader: present(nodes[0]),
    follower: present(nodes[1]),
    terms: () => nodes.map(({ replica }) => replica.term),
    sentBytes: () => [...network.uplinks.values()].reduce((sum, one) => sum + one.sentBytes, 0),
  }
}

describe('on a saturated link', { tags: ['slow'] }, () => {
  const offer = (
    protocol: Protocol,
    scene: Pick<OverloadScenario, 'valueBytes' | 'target' | 'load'> & Partial<OverloadScenario>,
  ) =>
    simulated(planOf(protocol), async (cluster) => {
      const speeds = { uplinkBytesPerMs: 1_250, diskBytesPerMs: 200_000 }
      await new Overload(cluster, new Map(), { ...speeds, ...scene }).run(10_000)
      expect(cluster.history.operations.ok).toBeGreaterThan(0)
    })

  it('Raft keeps its throughput through a follower', () =>
    offer('raft', { valueBytes: 50_000, target: 'follower', load: 4 }))

  it('Raft writes values that outlast the election timeout', () =>
    offer('raft', { valueBytes: 1_400_000, target: 'leader', load: 0.5 }))

  it('PBFT sends each batch once', () =>
    offer('pbft', { valueBytes: 150_000, target: 'all', load: 2 }))

  it('PBFT keeps its primary with large values on slow disks', () => {
    const speeds = { uplinkBytesPerMs: 2_500, diskBytesPerMs: 2_000 }
    return offer('pbft', { ...speeds, valueBytes: 500_000, target: 'all', load: 2 })
  })

  it.each([
    ['a follower whose responses come in bursts detects the overload', 'raft', 113100017],
    ['a leader keeps a long link busy beside a slow disk', 'raft', 113100023],
    ['followers shed in time when their smallest windows take seconds', 'raft', 113200085],
    ['followers with such windows admit a burst that fits', 'raft', 113201740],
    ['a leader stays while its followers sync for over an election timeout', 'raft', 118000125],
    ['a large retry without enough time does not block the link', 'raft', 118000144],
    ['a large retry on a stream does not block it either', 'raft', 118000152],
    ['a Raft client keeps its backlog out of its calls', 'raft', 5100058],
    ['a Raft client keeps its backlog out of its stream', 'raft', 5100068],
    ['a Raft client regains its throughput after its first backlog', 'raft', 271090294],
    ['a follower keeps its throughput with values that take seconds', 'raft', 271090148],
    ['a PBFT client keeps its backlog from the backups', 'pbft', 113000025],
    ['backups do not send a busy primary their large requests twice', 'pbft', 118000052],
    ['a broadcast request is not ordered again while it is applied', 'pbft', 118000064],
    ['a backup admits the end of a burst whose first responses were slow', 'pbft', 900087],
  ] as const)('%s', async (_, protocol, seed) => {
    const { failure } = await runNodes({ seed, protocol, forMs: 12_000, faults: ['overload'] })
    expect(failure).toBeNull()
  })

  it('a follower serves a linearizable read whose reply waits for seconds', () =>
    simulated(planOf('raft'), async (cluster) => {
      const { leader, follower } = await started(cluster, 10)
      let isOver = false
      const writers = [1, 2].map(async () => {
        while (!isOver) await leader.client.put('large', new Uint8Array(600_000))
      })
      await cluster.sleep(3_000)
      for (let i = 0; i < 3; i++) expect(await follower.client.get('key')).not.toBeNull()
      isOver = true
      await Promise.all(writers)
    }))

  it('a lease is renewed past a backlog that is longer than its TTL', () =>
    simulated(planOf('raft'), async (cluster) => {
      const { client } = (await started(cluster, 10)).leader
      await client.put('held', '', { lease: (await client.lease(3)).id })
      const write = async () => {
        for (let i = 0; i < 3; i++) await client.put('large', new Uint8Array(50_000))
      }
      await Promise.all(Array.from({ length: 50 }, write))
      expect(await client.get('held')).not.toBeNull()
    }))

  it('a connection stays open while its ping waits behind one value', () =>
    simulated(planOf('raft'), async (cluster) => {
      const { leader, terms, sentBytes } = await started(cluster, 2)
      const before = terms()
      await expect(leader.client.put('large', new Uint8Array(1_400_000))).rejects.toThrow()
      await cluster.sleep(8_000)
      expect((await leader.client.get('large'))?.value.length).toBe(1_400_000)
      expect(terms()).toEqual(before)
      expect(sentBytes()).toBeLessThan(3_000_000)
    }))
})

describe('after a silent loss', { tags: ['slow'] }, () => {
  it.each(['raft', 'pbft'] as const)('%s forwards a request again', (protocol) =>
    simulated(planOf(protocol), async (cluster) => {
      const { leader, follower, terms } = await started(cluster, 100)
      const [before, beganAt] = [terms(), cluster.world.now]
      follower.communicator.setPartition([leader.id], 300)
      await follower.client.put('key', new Uint8Array(20_000))
      // A PBFT backup first allows one timeout for the transfer of a large request.
      expect(cluster.world.now - beganAt).toBeLessThan(protocol === 'raft' ? 1_200 : 1_700)
      expect(terms()).toEqual(before)
    }),
  )

  it.each([
    ['heals', true],
    ['lasts', false],
  ])('a PBFT backup gets each missed batch once if the partition %s', (_, heals) =>
    simulated(planOf('pbft'), async (cluster) => {
      const { nodes, leader, follower, sentBytes } = await started(cluster, 20)
      const before = sentBytes()
      for (const { communicator } of heals ? nodes : [leader])
        communicator.setPartition([follower.id])
      if (heals) follower.communicator.setPartition(nodes.map(({ id }) => id))
      for (let i = 0; i < 30; i++) await leader.client.put('key', new Uint8Array(100_000))
      if (heals) for (const { communicator } of nodes) communicator.setPartition([])
      await cluster.sleep(2_500)
      const applied = nodes.map(({ replica }) => replica.running?.machine.appliedIndex)
      expect(new Set(applied).size).toBe(1)
      expect((sentBytes() - before) / (3 * 30 * 100_000)).toBeLessThan(1.15)
    }),
  )
})

it(
  'a PBFT replica that is alone in its view seldom repeats its VIEW-CHANGE',
  { tags: ['slow'] },
  () =>
    simulated(planOf('pbft'), async (cluster) => {
      const { nodes, leader, terms, sentBytes } = await started(cluster, 100)
      const alone = present(nodes.at(-1))
      for (let i = 0; i < 60; i++) await leader.client.put('key', '')
      // The others follow it the first time, and then not for a whole tenure.
      for (let i = 0; i < 2; i++) {
        alone.communicator.setPartition(
          nodes.map(({ id }) => id),
          2_500,
        )
        await alone.client.put('key', '')
        await cluster.sleep(10_000)
      }
      const before = sentBytes()
      await cluster.sleep(16_000)
      expect(new Set(terms()).size).toBe(2)
      expect((sentBytes() - before) / 16).toBeLessThan(20_000)
    }),
)
