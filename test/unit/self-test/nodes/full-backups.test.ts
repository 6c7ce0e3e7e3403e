/** Clusters whose archive holds only full backups, in simulated time. */
import { describe, expect, it } from 'vitest'
import { utf8Encode } from '../../../../src/base/utf8.js'
import '../../../../src/node/archive/archiver.js'
import type { Archiver } from '../../../../src/node/archive/archiver.js'
import { listArchive } from '../../../../src/node/archive/survey.js'
import {
  BUCKET_URL,
  bucketSnapshot,
  SimBucket,
} from '../../../../src/self-test/nodes/archive/bucket.js'
import { newJournal } from '../../../../src/self-test/nodes/archive/instance.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { simulated } from './simulated.js'

/** Starts the members, and waits for the first backup. With Raft, they run a custom machine. */
async function archiving(cluster: Cluster, backupIntervalMs: number | null = null) {
  const { members, plan } = cluster
  const bucket = new SimBucket(cluster.runtime)
  const location = { type: 'Folder', url: BUCKET_URL } as const
  cluster.healedAt = 0
  if (plan.protocol === 'raft') cluster.newMachine = newJournal
  for (const member of members) {
    member.config = { ...member.config, archive: { location, keepMs: 1e9, backupIntervalMs } }
    member.archiveOf = (process) => bucket.of(process)
    member.start()
  }
  const leader = () => members.find(({ node }) => node?.data.archiver?.status().isSending)
  /** Reads in the leader's process, because each process has its own monotonic clock. */
  const read = <T>(from: (archiver: Archiver) => T) =>
    new Promise<T>((done) =>
      leader()!.process!.after(0, () => done(from(leader()!.node!.data.archiver!))),
    )
  const lag = () => read((archiver) => archiver.status().behindMs)
  const untilCurrent = () =>
    cluster.until('there is no lag', async () => leader() !== undefined && (await lag()) === 0)
  await untilCurrent()
  const client = await cluster.loadedQuorate('c1')
  let writes = 0
  return {
    ...{ bucket, lag, untilCurrent, client },
    leader: () => leader()!,
    problems: () => read((archiver) => archiver.problems().map(({ kind }) => kind)),
    backups: () => [...bucket.objects.keys()].filter((name) => name.startsWith('backups/')).length,
    /** Returns a text that a backup with this write contains. */
    async write(): Promise<string> {
      const text = `${++writes} needs 1`
      await cluster.until('a write', () =>
        plan.protocol === 'raft' ? client.submit(utf8Encode(text)) : client.put(text, ''),
      )
      await cluster.sleep(100)
      return text
    },
    async stop(...stopped: Member[]): Promise<void> {
      for (const member of stopped) member.stop()
      await cluster.until('they stop', () => stopped.every(({ process }) => process === null))
    },
    async newestBackup(): Promise<string> {
      const { lineages } = await listArchive(bucketSnapshot(bucket.objects))
      expect(lineages).toHaveLength(1)
      return Buffer.from(bucket.objects.get(lineages[0]!.head.name)!).toString('latin1')
    },
  }
}

describe.for([
  ['raft', 1],
  ['raft', 3],
  ['pbft', 4],
] as const)('%s with %i members', ([protocol, members]) => {
  const plan = { protocol, members }
  const orders = members === 1 ? ['at once'] : ['at once', 'leader first', 'leader last']

  it.for(orders)('archives the last write if they stop %s', { tags: ['slow'] }, (order) =>
    simulated(plan, async (cluster) => {
      const site = await archiving(cluster)
      let last = await site.write()
      if (order === 'leader first') {
        await site.stop(site.leader())
        await site.untilCurrent()
        last = await site.write()
      }
      if (order === 'leader last') {
        const leader = site.leader()
        await site.stop(...cluster.members.filter((one) => one !== leader))
        // A pending request makes a PBFT primary leave its view.
        void site.client.submit(utf8Encode('0 needs 1')).catch(() => {})
        await cluster.sleep(20_000)
      }
      await site.stop(...cluster.members)
      expect(await site.newestBackup()).toContain(last)
    }),
  )
})

it('counts the lag from the first change, and saves no backup without one', () =>
  simulated({ protocol: 'raft', members: 1 }, async (cluster) => {
    const site = await archiving(cluster)
    await cluster.sleep(10_000)
    expect(await site.lag()).toBe(0)
    await site.write()
    await cluster.sleep(20_000)
    await site.write()
    await cluster.sleep(20_000)
    expect((await site.lag()) / 10_000).toBeCloseTo(4, 0)
    expect([await site.problems(), site.backups()]).toEqual([[], 1])
    await site.stop(...cluster.members)
    cluster.members[0]!.start()
    await site.untilCurrent()
    await site.stop(...cluster.members)
    expect(site.backups()).toBe(2)
  }))

it('reports the lag after a crash, and a problem once the backup is overdue', () =>
  simulated({ protocol: 'raft', members: 1 }, async (cluster) => {
    const site = await archiving(cluster, 60_000)
    const last = await site.write()
    await cluster.sleep(40_000)
    cluster.members[0]!.kill('process')
    cluster.members[0]!.start()
    await cluster.sleep(5_000)
    expect((await site.lag()) / 10_000).toBeCloseTo(4.5, 0)
    site.bucket.latencyMs = 15_000
    await cluster.sleep(35_000)
    expect(await site.problems()).toEqual([])
    await cluster.until('it is overdue', async () =>
      (await site.problems()).includes('archive-behind'),
    )
    site.bucket.latencyMs = 0
    await site.untilCurrent()
    expect(await site.newestBackup()).toContain(last)
  }))

it('does not take an ordered read for a change', { tags: ['slow'] }, () =>
  simulated({ protocol: 'pbft', members: 4 }, async (cluster) => {
    const site = await archiving(cluster, 1_000)
    await site.write()
    await cluster.sleep(3_000)
    const [backups, index] = [site.backups(), site.leader().node!.replica.appliedIndex()]
    await cluster.etcd('c2').range('', { prefix: true })
    await cluster.sleep(2_000)
    expect(site.leader().node!.replica.appliedIndex()).toBeGreaterThan(index)
    expect([await site.lag(), site.backups()]).toEqual([0, backups])
  }),
)

it('saves no backup from a deposed leader after its successor has', { tags: ['slow'] }, () =>
  simulated({ protocol: 'raft', members: 3 }, async (cluster) => {
    const site = await archiving(cluster)
    await site.write()
    const deposed = site.leader()
    cluster.network.off.add(deposed.machine)
    await cluster.until('another leads', () => site.leader() && site.leader() !== deposed)
    const last = await site.write()
    await site.stop(...cluster.members.filter((one) => one !== deposed))
    const backups = site.backups()
    await site.stop(deposed)
    expect(site.backups()).toBe(backups)
    expect(await site.newestBackup()).toContain(last)
  }),
)
