/** A PBFT replica returns while a client keeps writing, in simulated time. */
import { randomBytes } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { newGenesis } from '../../../../src/consensus/genesis.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { Uplink } from '../../../../src/self-test/nodes/uplink.js'
import { simulated } from './simulated.js'

const PLAN = {
  protocol: 'pbft',
  members: 4,
  nameLength: 0,
  load: 'bulk',
  syncMs: 1,
  timing: { electionTimeoutMs: 1_000, heartbeatMs: 100, tickMs: 20 },
  network: { latencyMs: 5, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 },
} as const

const replicaOf = ({ node }: Member) => node!.replica.running!
const indexOf = ({ node }: Member) => node?.replica.running?.machine.appliedIndex ?? 0

/** Starts a cluster in which n4 misses the indices after `from` up to `through`. */
async function withAbsence(cluster: Cluster, from: number, through: number, valueBytes: number) {
  cluster.healedAt = 0
  const [n1, n2, n3, n4] = cluster.members as [Member, Member, Member, Member]
  for (const member of cluster.members) {
    const { config } = member
    const limits = { ...config.limits, keepEntries: config.limits.snapshotEntries / 2 }
    member.config = { ...config, limits, pbft: { ...config.pbft!, genesis: newGenesis() } }
    member.start()
  }
  const isReady = ({ node }: Member) => node?.status.notReady() === null
  await cluster.until('all are ready', () => cluster.members.every(isReady))
  const client = await cluster.loadedQuorate('client')
  let keys = 0
  const write = (bytes: number) => client.put(`key/${keys++}`, randomBytes(bytes))
  while (indexOf(n4) < from) await write(10)
  n4.kill('process')
  while (indexOf(n1) < through) await write(valueBytes)

  /** Restarts n4, and returns where it got its snapshot's parts once it has the others' state. */
  async function catchUp() {
    n4.start()
    const writeAndCompare = async () => {
      const index = indexOf(n3)
      await write(10)
      return isReady(n4) && indexOf(n4) >= index
    }
    await cluster.until('n4 catches up while the client writes', writeAndCompare, 200)
    await cluster.until('n4 is level', () => indexOf(n4) === indexOf(n3))
    expect(replicaOf(n4).machine.fullHash()).toBe(replicaOf(n3).machine.fullHash())
    expect(replicaOf(n4).driver.coreStatus.term).toBe(replicaOf(n3).driver.coreStatus.term)
    return replicaOf(n4).transfer!.counts
  }
  return { peers: [n1, n2, n3], n2, n4, catchUp }
}

describe('after a short absence across a snapshot, a replica', { tags: 'slow' }, () => {
  const plan = { ...PLAN, snapshotEntries: 64 }

  it.each<[string, (cluster: Cluster, source: Member, n4: Member) => void]>([
    ['is correct', () => {}],
    ['stalls', ({ network }, source, n4) => network.cut(source.machine, n4.machine)],
    [
      'trickles',
      ({ network, world }, { machine }) => network.uplinks.set(machine, new Uplink(world, 40)),
    ],
  ])('needs and causes no snapshot if its source of batches %s', (_, impair) =>
    simulated(plan, async (cluster) => {
      const { peers, n2, n4, catchUp } = await withAbsence(cluster, 34, 100, 8_000)
      impair(cluster, n2, n4)
      expect(await catchUp()).toEqual({ fetched: 0, ours: 0, wrong: 0 })
      cluster.network.heal()
      await cluster.sleep(17_000)
      for (const peer of peers) expect(replicaOf(peer).driver.coreStatus.snapshotIndex).toBe(64)
    }),
  )
})

describe('after a long absence, a replica', { tags: 'slow' }, () => {
  it('needs only one transfer although it takes two snapshot intervals', () =>
    simulated({ ...PLAN, snapshotEntries: 32 }, async (cluster) => {
      const { n4, catchUp } = await withAbsence(cluster, 5, 100, 10_000)
      // The state takes 16 s, and an interval 7 s.
      n4.disk.snapshotBytesPerMs = 60
      const { fetched, ours } = await catchUp()
      expect(fetched).toBeGreaterThan(10)
      // A second transfer would reuse parts of the first.
      expect(ours).toBe(0)
    }))

  /** Returns what the faulty source sends instead of a part, and after how long. */
  type Fault = (part: Uint8Array) => { part: Uint8Array; delayMs: number }

  it.each<[string, Fault]>([
    ['sends wrong parts', (part) => ({ part: part.with(1, part[1]! ^ 1), delayMs: 0 })],
    ['stalls after the root', (part) => ({ part, delayMs: part[0] === 0 ? 600_000 : 0 })],
    ['trickles just within its timeout', (part) => ({ part, delayMs: 1_800 })],
  ])('fetches the state although its first source %s', (_, fault) =>
    simulated({ ...PLAN, snapshotEntries: 32 }, async (cluster) => {
      const { peers, catchUp } = await withAbsence(cluster, 5, 70, 40_000)
      let faulty: Member | undefined
      for (const peer of peers) {
        const transfer = replicaOf(peer).transfer!
        const asked = transfer.asked.bind(transfer)
        transfer.asked = (snapshot, name, done) =>
          asked(snapshot, name, (found) => {
            faulty ??= peer
            if (peer !== faulty || found === null) return done(found)
            const { part, delayMs } = fault(found)
            peer.process!.after(delayMs, () => done(part))
          })
      }
      expect((await catchUp()).fetched).toBeGreaterThan(20)
    }),
  )
})
