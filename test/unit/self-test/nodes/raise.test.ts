/** The revision raise in whole nodes, in simulated time. */
import { describe, expect, it } from 'vitest'
import '../../../../src/node/archive/archiver.js'
import { EtcdClient } from '../../../../src/client/etcd/client.js'
import { listArchive } from '../../../../src/node/archive/survey.js'
import type { ArchiveConfig } from '../../../../src/node/config.js'
import { locationOf } from '../../../../src/node/rules/location.js'
import { MODES } from '../../../../src/self-test/modes.js'
import {
  BUCKET_URL,
  bucketSnapshot,
  SimBucket,
} from '../../../../src/self-test/nodes/archive/bucket.js'
import {
  ArchivingInstance,
  newJournal,
  type RestoreSettings,
  restoreIn,
  writeNumbersIn,
} from '../../../../src/self-test/nodes/archive/instance.js'
import { backupOf, restoreAtNextStart } from '../../../../src/self-test/nodes/backups.js'
import { type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { runNodes } from '../../../../src/self-test/nodes/run.js'
import { SimProcess } from '../../../../src/self-test/nodes/runtime.js'
import { simulated } from './simulated.js'

const ALONE = { protocol: 'raft', members: 1, nameLength: 0 } as const
const YEAR_MS = 365 * 86_400_000
const ARCHIVE: ArchiveConfig = {
  location: locationOf(BUCKET_URL, 'the archive'),
  keepMs: 86_400_000,
  backupIntervalMs: null,
}

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1)
const isReady = ({ node }: Member) => node?.status.notReady() === null
const revisionOf = ({ node }: Member) => node!.replica.kv!.revision

async function start(cluster: Cluster, members: readonly Member[] = cluster.members) {
  cluster.healedAt = 0
  for (const member of members) member.start()
  await cluster.until('the members are ready', () => members.every(isReady))
}

async function put(cluster: Cluster, { endpoint }: Member, key: string): Promise<number> {
  const client = new EtcdClient({ endpoints: [endpoint], dial: cluster.dialFrom('c1') })
  const { header } = await client.put(key, '').finally(() => client.close())
  return header!.revision
}

/** Each prepares the next start of a sole member that runs and has the key `kept`. */
const RECOVERIES = {
  async restored(member: Member) {
    const backup = await backupOf(member.node!)
    return () => restoreAtNextStart(member, backup)
  },
  async forced(member: Member) {
    const image = member.disk.files.snapshotImage()
    member.config = { ...member.config, forcesNewCluster: true }
    return () => member.disk.files.restoreImage(image)
  },
}

describe.for(['restored', 'forced'] as const)('a %s member', (how) => {
  it('raises its revision after a power loss at any step', { tags: ['slow'] }, () =>
    simulated(ALONE, async (cluster) => {
      const member = cluster.members[0]!
      await start(cluster)
      let highest = await put(cluster, member, 'kept')
      const rewind = await RECOVERIES[how](member)
      const stride = process.env.QUORATE_TESTS === 'all' ? 1 : 5
      let steps = 0
      for (let hasCrashed = true; hasCrashed;) {
        steps += stride
        member.kill('power')
        rewind()
        await cluster.sleep(300)
        const dying = new SimProcess(cluster.runtime)
        const after = dying.after.bind(dying)
        let left = steps
        // Each call to the disk is such a task.
        dying.after = (ms, task, isDue) =>
          after(ms, () => (--left === 0 ? member.kill('power') : task()), isDue)
        member.start(dying)
        await cluster.until('it crashes or serves', () => !dying.isAlive || isReady(member), 1)
        hasCrashed = !dying.isAlive
        left = -1
        await start(cluster)
        expect(revisionOf(member), `after step ${steps}`).toBeGreaterThan(highest)
        expect(member.node!.replica.kv!.keys).toBe(1)
        highest = await put(cluster, member, 'lost')
      }
      expect(steps).toBeGreaterThan(40)
    }),
  )

  it.for([
    ['before this release', -10 * YEAR_MS],
    ['above 2^53', 300 * YEAR_MS],
    ['does not exceed', -60_000],
  ] as const)('exits with 1 for a clock that is wrong: %s', ([text, offsetMs]) =>
    simulated(ALONE, async (cluster) => {
      const member = cluster.members[0]!
      await start(cluster)
      // The data gets a revision of the clock first.
      const backup = await backupOf(member.node!)
      member.kill('process')
      restoreAtNextStart(member, backup)
      await start(cluster)
      const old = await put(cluster, member, 'kept')
      await cluster.sleep(300)
      const rewind = await RECOVERIES[how](member)
      member.kill('process')
      rewind()
      await cluster.sleep(1_000)
      member.mayEnd = true
      member.start(new SimProcess(cluster.runtime, offsetMs))
      await cluster.until('it exits', () => member.process === null)
      expect(member.error).toMatchObject({ exitCode: 1, message: expect.stringContaining(text) })
      if (how === 'forced')
        expect(member.disk.readNow(`${DATA_DIR}/node.json`)).not.toContain('newCluster')

      await start(cluster)
      expect(revisionOf(member)).toBeGreaterThan(old)

      // Once it has raised the revision, the clock no longer matters.
      const raised = revisionOf(member)
      member.kill('process')
      member.start(new SimProcess(cluster.runtime, offsetMs))
      await start(cluster)
      expect(revisionOf(member)).toBe(raised)
    }),
  )

  it("raises a custom machine's term", () =>
    simulated(ALONE, async (cluster) => {
      cluster.newMachine = newJournal
      const member = cluster.members[0]!
      await start(cluster)
      const rewind = await RECOVERIES[how](member)
      for (const _ of upTo(2)) {
        const { fencingTerm } = member.node!.requests.raise
        member.kill('process')
        rewind()
        await cluster.sleep(300)
        await start(cluster)
        expect(member.node!.requests.raise.fencingTerm).toBeGreaterThan(fencingTerm + 1_000)
      }
    }))
})

it('a restored member reports no lower term while it replays its log', () =>
  simulated(ALONE, async (cluster) => {
    const member = cluster.members[0]!
    await start(cluster)
    const rewind = await RECOVERIES.restored(member)
    member.kill('process')
    rewind()
    const terms: number[] = []
    for (const _ of upTo(2)) {
      member.start()
      for (const _ of upTo(1_000)) {
        terms.push(member.node?.requests.raise.fencingTerm ?? 0)
        await cluster.sleep(1)
      }
      member.kill('process')
    }
    const known = terms.filter((term) => term > 0)
    expect([known[0]! > 2 ** 50, known]).toEqual([true, known.toSorted((a, b) => a - b)])
  }))

describe('the archive', () => {
  function application(cluster: Cluster) {
    cluster.healedAt = 0
    const bucket = new SimBucket(cluster.runtime)
    const site = { cluster, bucket, archive: ARCHIVE, isWhole: false, restored: async () => {} }
    let count = 0
    const deploy = async (settings: RestoreSettings = {}) => {
      const instance = new ArchivingInstance(site, ++count, settings)
      await instance.start()
      expect(instance.member.error).toBeNull()
      return instance
    }
    return { bucket, deploy }
  }

  it('can be undone into each of ten quick deploys, and between them', { tags: ['slow'] }, () =>
    simulated(ALONE, async (cluster) => {
      const { bucket, deploy } = application(cluster)
      const targets: [RestoreSettings, number[]][] = []
      let highest = 0
      for (const n of upTo(10)) {
        const instance = await deploy()
        expect(revisionOf(instance.member)).toBeGreaterThan(highest)
        if (n === 1) await cluster.sleep(1_000)
        await instance.write(2 * n - 1)
        targets.push([{ restoreRevision: revisionOf(instance.member) }, upTo(2 * n - 1)])
        await instance.write(2 * n)
        highest = revisionOf(instance.member)
        expect(instance.member.node!.data.archiver!.problems()).toEqual([])
        await instance.stop()
        await cluster.sleep(300)
        targets.push([{ restoreAt: Date.now() }, upTo(2 * n)])
        await cluster.sleep(300)
      }
      for (const [settings, writes] of targets.toReversed()) {
        const instance = await deploy(settings)
        expect(instance.writes.sort((a, b) => a - b)).toEqual(writes)
        expect(revisionOf(instance.member)).toBeGreaterThan(highest)
        highest = revisionOf(instance.member)
        await instance.stop()
        await cluster.sleep(300)
      }
      expect((await listArchive(bucketSnapshot(bucket.objects))).lineages).toHaveLength(1)
    }),
  )

  it('gets nothing from a restored store until it changes', () =>
    simulated(ALONE, async (cluster) => {
      const { bucket, deploy } = application(cluster)
      const first = await deploy()
      await first.write(1)
      await first.stop()
      const names = [...bucket.objects.keys()]
      const idle = await deploy()
      await cluster.sleep(30_000)
      const { data, replica } = idle.member.node!
      expect(data.archiver!.status()).toMatchObject({ behindMs: 0, revision: replica.kv!.revision })
      expect([[...bucket.objects.keys()], replica.kv!.isHeldBack]).toEqual([names, false])

      const before = Date.now() - 1_000
      await idle.write(2)
      await idle.stop()
      const writesAt = async (wanted: object) =>
        writeNumbersIn((await restoreIn(bucketSnapshot(bucket.objects), { wanted }))!.state)
      expect([await writesAt({ at: before }), await writesAt({})]).toEqual([[1], [1, 2]])
    }))

  it.for([0, 5_000])('gets a slow backup at shutdown, after an outage of %d ms', (outageMs) =>
    simulated(ALONE, async (cluster) => {
      const { bucket, deploy } = application(cluster)
      const first = await deploy()
      await first.write(1)
      await first.stop()
      const second = await deploy()
      await cluster.sleep(1_000)
      bucket.isFull = outageMs > 0
      bucket.latencyMs = outageMs > 0 ? 0 : 3_000
      await second.write(2)
      await cluster.sleep(outageMs)
      Object.assign(bucket, { isFull: false, latencyMs: 3_000 })
      const { member } = second
      member.process!.after(0, () => void member.node!.close())
      await cluster.until('it stops', () => !second.isUp)
      bucket.latencyMs = 0
      expect((await deploy()).writes).toEqual([1, 2])
    }),
  )

  it.for([[[]], [[2]]])(
    'follows a restore and a force, with unarchived writes %j between',
    ([writes]) =>
      simulated(ALONE, async (cluster) => {
        const { bucket, deploy } = application(cluster)
        const first = await deploy()
        await first.write(1)
        await first.stop()
        const second = await deploy()
        const { member } = second
        bucket.isFull = true
        for (const n of writes!) await second.write(n)
        await cluster.sleep(500)
        member.kill('process')
        bucket.isFull = false
        member.config = { ...member.config, forcesNewCluster: true }
        await second.start()
        await second.write(3)
        await cluster.sleep(3_000)
        expect(member.node!.data.archiver!.problems()).toEqual([])
        await second.stop()
        expect((await deploy()).writes).toEqual([1, ...writes!, 3])
      }),
  )

  it.for([
    ['ahead of it continues it without a gap', true, []],
    ['behind it forks it', false, ['archive-forked']],
  ] as const)('of a forced survivor: one that is %s', ([, isAhead, problems]) =>
    simulated(ALONE, async (cluster) => {
      const { bucket, deploy } = application(cluster)
      const instance = await deploy()
      const { member } = instance
      await instance.write(1)
      await cluster.sleep(2_000)
      const image = member.disk.files.snapshotImage()
      bucket.isFull = isAhead
      await instance.write(2)
      const second = revisionOf(member)
      await cluster.sleep(2_000)
      member.kill('process')
      bucket.isFull = false
      if (!isAhead) member.disk.files.restoreImage(image)
      member.config = { ...member.config, forcesNewCluster: true }
      await instance.start()
      await instance.write(3)
      await cluster.sleep(3_000)
      expect(member.node!.data.archiver!.problems().map(({ kind }) => kind)).toEqual(problems)
      if (!isAhead) return
      const writesAt = async (wanted: object) =>
        writeNumbersIn((await restoreIn(bucketSnapshot(bucket.objects), { wanted }))!.state)
      expect([await writesAt({ revision: second }), await writesAt({})]).toEqual([upTo(2), upTo(3)])
    }),
  )
})

it('a run ends cleanly when the operator restores just before its end', {
  tags: 'slow',
}, async () => {
  const { protocol, forMs, faults } = MODES['raft-restores']
  const { failure } = await runNodes({ protocol, forMs, faults, seed: 271090350 })
  expect(failure).toBeNull()
})
