/** The maintenance of PBFT replicas without client keys, in simulated time. */
import { describe, expect, it } from 'vitest'
import { toHex } from '../../../../src/base/bytes.js'
import { featuresUpTo, SUPPORTED_FEATURES } from '../../../../src/consensus/features.js'
import { newGenesis } from '../../../../src/consensus/genesis.js'
import { VOTED_ALARM } from '../../../../src/machine/kv/alarms.js'
import { DEFAULT_LIMITS, type NodeLimits, type PbftKeys } from '../../../../src/node/config.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import { Journal } from '../../../../src/self-test/nodes/journal.js'
import { abandonMember } from '../../../../src/self-test/nodes/operator.js'
import { ReplicaOperator } from '../../../../src/self-test/nodes/replica-operator.js'
import { signerOf } from '../../../support/keys.js'
import { b, command, put } from '../../machine/helpers.js'
import { simulated } from './simulated.js'

const PLAN = {
  protocol: 'pbft',
  members: 4,
  nameLength: 0,
  load: 'votes',
  snapshotEntries: 10_000,
  timing: { electionTimeoutMs: 1_000, heartbeatMs: 500, tickMs: 100 },
  network: { latencyMs: 1, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 },
} as const
const QUOTA = { quotaBytes: 10_000 }
const LARGE = new Uint8Array(QUOTA.quotaBytes)

/** `limits`: of the first replicas. The others have none. */
async function started(
  cluster: Cluster,
  limits: Partial<NodeLimits>[] = [],
  keys: Partial<PbftKeys> = { client: null, genesis: newGenesis() },
) {
  cluster.healedAt = 0
  cluster.members.forEach((member, at) => {
    const { config } = member
    const pbft = { ...config.pbft!, ...keys }
    member.config = { ...config, pbft, limits: { ...config.limits, ...limits[at] } }
    member.start()
  })
  const isReady = () => cluster.members.every(({ node }) => node?.status.notReady() === null)
  await cluster.until('all are ready', isReady)
  const nodes = cluster.members.map(({ node }) => node!)
  const kv = nodes[0]!.replica.kv!
  const warnings = () => nodes[0]!.status.report().warnings.join('\n')
  const alarms = (count: number) =>
    cluster.until(`${count} alarms`, () => kv.alarms.length === count)
  return { nodes, kv, warnings, alarms, client: await cluster.loadedQuorate('client') }
}

describe('replicas without client keys', { tags: 'slow' }, () => {
  it('go on beside one that is out of space, which says so', () =>
    simulated(PLAN, async (cluster) => {
      const { client, kv, warnings } = await started(cluster, [QUOTA])
      await client.put('key', LARGE)
      await cluster.until('n1 warns', () => warnings().includes('n1 is out of space'))
      await client.put('key', LARGE)
      expect(kv.alarms).toEqual([])
    }))

  it('refuse writes before their next tick', () =>
    simulated(PLAN, async (cluster) => {
      const { client } = await started(cluster, [QUOTA, QUOTA])
      const fill = async () => {
        for (let i = 0; i < 3; i++) await client.put('key', LARGE)
      }
      await expect(fill()).rejects.toThrow('space exceeded')
    }))

  it('raise no alarm for history while its compaction is slow', () =>
    simulated(PLAN, async (cluster) => {
      const limits = { ...QUOTA, compactWhenFull: true }
      const { client, kv } = await started(cluster, [limits, limits, limits, limits])
      for (let i = 0; i < 4; i++) await client.put('key', LARGE.subarray(0, LARGE.length / 4))
      for (const { process } of cluster.members.slice(2)) process!.suspend(3_000)
      await cluster.sleep(2_900)
      expect(kv.compactRevision).toBe(-1)
      await cluster.until('the history is compacted', () => kv.compactRevision > 0)
      await cluster.sleep(3_000)
      expect(kv.alarms).toEqual([])
    }))

  it('end an alarm that rests on a replaced key', () =>
    simulated(PLAN, async (cluster) => {
      const { client, alarms } = await started(cluster, [QUOTA, {}, {}, QUOTA])
      await client.put('key', LARGE)
      await alarms(1)
      abandonMember(cluster, cluster.members[3]!)
      await new ReplicaOperator(cluster).orderKey(client, 4)
      await alarms(0)
    }))

  it('withdraw a vote of an earlier start that is ordered late', () =>
    simulated(PLAN, async (cluster) => {
      const { nodes, alarms } = await started(cluster)
      await cluster.sleep(2_000)
      for (const node of nodes.slice(0, 2)) await node.requests.votes.askForAlarm(true)
      await alarms(1)
      await alarms(0)
    }))

  it('raise the alarm while the disks of f+1 backups are full', () =>
    simulated(PLAN, async (cluster) => {
      const { alarms, warnings } = await started(cluster)
      const disks = cluster.members.slice(2).map(({ disk }) => disk)
      for (const disk of disks) disk.capacityBytes = DEFAULT_LIMITS.diskReserveBytes
      await alarms(1)
      expect(warnings()).toContain('the disk of n3 is full')
      disks[0]!.capacityBytes = null
      await alarms(0)
    }))

  it('expire a lease, compact, and shrink their files in an idle cluster', () =>
    simulated({ ...PLAN, snapshotEntries: 32 }, async (cluster) => {
      const limits = { autoCompaction: { mode: 'periodic', ms: 2_000 } } as const
      const { client, nodes, kv } = await started(cluster, [{}, limits, limits])
      await client.submit(command.grant('7', 5))
      const value = new Uint8Array(1_100_000)
      for (const key of 'abcd') await client.submit(command.put(put({ key, value, lease: '7' })))
      expect(kv.keys).toBe(4)
      const isSmall = () => cluster.members.every(({ disk }) => disk.bytesIn('wal') < value.length)
      await cluster.until('the logs are small', isSmall)
      for (const { replica } of nodes) expect(replica.kv!.space.snapshotAsked).not.toBeNull()
    }))

  it("raise the version of a program's machine", () =>
    simulated(PLAN, async (cluster) => {
      cluster.newMachine = () =>
        new Journal({ name: 'j', version: 2 }, { advanced() {}, applied() {} })
      const { client } = await started(cluster)
      expect(Buffer.from(await client.submit(b('1 needs 1'))).toString()).toMatch(/got 2$/)
    }))

  it('warn, and enforce no quota, until the upgrade is finished', () =>
    simulated(PLAN, async (cluster) => {
      const { client, alarms, warnings } = await started(cluster, [QUOTA, QUOTA], { client: null })
      expect(warnings()).toMatch(/no client key.*quorate upgrade finish/)
      for (const key of 'abc') await client.put(key, LARGE)
      await client.enable([...SUPPORTED_FEATURES])
      await alarms(1)
      expect(warnings()).not.toContain('upgrade')
    }))
})

it('a replica with a client key clears its alarm from before the votes', { tags: 'slow' }, () =>
  simulated(PLAN, async (cluster) => {
    // Authentication keeps the replicas from enabling the votes automatically.
    const root = signerOf(7)
    const features = [...featuresUpTo('0.5.0'), 'genesis']
    const keys = { client: root, genesis: { features, root: toHex(root.publicKey) } }
    const { nodes, kv, alarms, warnings } = await started(cluster, [QUOTA], keys)
    const client = await cluster.loadedQuorate('root', undefined, root)
    await client.put('key', LARGE)
    await alarms(1)
    expect(kv.alarms).not.toEqual([VOTED_ALARM])
    expect(warnings()).toMatch(/rules of an earlier release/)
    await client.enable([...SUPPORTED_FEATURES])
    await client.del('key')
    await client.submit(command.compact(3))
    await alarms(0)
    expect(nodes[0]!.requests.votes.areEnabled).toBe(true)
  }),
)
