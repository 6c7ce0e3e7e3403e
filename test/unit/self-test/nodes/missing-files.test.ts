/** Files are deleted under whole nodes, which later lose power, in simulated time. */
import { describe, expect, it } from 'vitest'
import { dataProblems } from '../../../../src/node/status/data-problems.js'
import { type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import { simulated } from './simulated.js'

const PLAN = { snapshotEntries: 20, load: 'mixed', syncMs: 1, changesMembers: false } as const

async function started(cluster: Cluster) {
  const { members } = cluster
  // Gives each wait its limit.
  cluster.healedAt = 0
  const start = async (): Promise<void> => {
    for (const member of members) member.start()
    await cluster.until('ready', () =>
      members.every(({ node }) => node?.status.notReady() === null),
    )
  }
  await start()
  let client = cluster.etcd('client')
  let count = 0
  const put = async (keys: number): Promise<void> => {
    for (let i = 0; i < keys; i++) await client.put(`key/${count++}`, 'value')
  }
  const expectAllAfterPowerLoss = async (): Promise<void> => {
    for (const member of members) member.kill('power')
    await start()
    // The connections of the last one ended without notice.
    client = cluster.etcd('client')
    await put(1)
    expect((await client.range('key/', { prefix: true })).kvs).toHaveLength(count)
  }
  return { put, expectAllAfterPowerLoss }
}

describe.each([
  ['raft', 1],
  ['pbft', 4],
] as const)('%s with %i members', (protocol, members) => {
  const tags = members === 1 ? [] : ['slow']

  it('writes each deleted file again within seconds', { tags }, () =>
    simulated({ ...PLAN, protocol, members }, async (cluster) => {
      const { put, expectAllAfterPowerLoss } = await started(cluster)
      const disks = cluster.members.map(({ disk }) => disk)
      const smallFiles = () =>
        disks.map((disk) =>
          disk
            .listNow(DATA_DIR)
            .map((name) => [name, name.endsWith('.json') && disk.readNow(`${DATA_DIR}/${name}`)]),
        )
      await put(protocol === 'raft' ? 50 : 140)
      expect(disks[0]?.snapshotIndex).toBeGreaterThan(0)
      const kinds = members === 1 ? [/\/wal\//, /\.snap$/, /\.pages$/, /(\.json|committed)$/] : []
      for (const deleted of [...kinds, /./]) {
        await cluster.sleep(1_000)
        const before = smallFiles()
        for (const { files } of disks)
          for (const path of files.paths()) if (deleted.test(path)) files.remove(path)
        await put(2)
        await cluster.sleep(8_000)
        expect(smallFiles()).toEqual(before)
        await expectAllAfterPowerLoss()
      }
    }),
  )

  it('refuses to start if the oldest segment is lost before a repair', { tags }, () =>
    simulated({ ...PLAN, protocol, members, snapshotEntries: 1_000 }, async (cluster) => {
      await started(cluster)
      const member = cluster.members[0]!
      const client = cluster.etcd('client')
      for (let i = 0; i < 5; i++) await client.put('key', 'v'.repeat(30_000))
      await cluster.sleep(500)
      member.kill('process')
      member.disk.files.remove(`${DATA_DIR}/wal/wal-00000000000001.seg`)
      member.mayEnd = true
      member.start()
      await cluster.until('a refusal', () => member.error !== null)
      expect(member.error).toMatchObject({
        kind: 'DataRefused',
        message: expect.stringContaining('lost its oldest segments'),
      })
    }),
  )

  it('takes another snapshot if an unfinished one is deleted', { tags }, () =>
    simulated({ ...PLAN, protocol, members }, async (cluster) => {
      const { put, expectAllAfterPowerLoss } = await started(cluster)
      const { disk } = cluster.members[0]!
      const rename = disk.files.rename.bind(disk.files)
      let snapshots = 0
      disk.files.rename = (from, to, done) => {
        if (from.includes('/snap/') && ++snapshots === 1) disk.files.remove(from)
        rename(from, to, done)
      }
      await cluster.until('a snapshot', () => put(10).then(() => disk.snapshotIndex > 0))
      expect(snapshots).toBeGreaterThan(1)
      await expectAllAfterPowerLoss()
    }),
  )
})

it('a lone node without its directory rejects writes and serves reads until it is back', () =>
  simulated({ ...PLAN, protocol: 'raft', members: 1 }, async (cluster) => {
    const { put, expectAllAfterPowerLoss } = await started(cluster)
    const { disk, node } = cluster.members[0]!
    await put(30)
    await cluster.sleep(1_000)
    disk.files.move(DATA_DIR, '/moved')
    disk.lockIdOf = () => 'another'
    // Both scrubbers make a pass.
    await cluster.sleep(40_000)
    const client = cluster.etcd('other')
    await expect(client.put('lost', 'value')).rejects.toMatchObject({
      message: expect.stringContaining('was removed'),
      mayHaveEffect: false,
    })
    expect((await client.range('key/', { prefix: true })).kvs).toHaveLength(30)
    expect(dataProblems(node!)).toMatchObject([{ cause: expect.stringContaining('was removed') }])
    expect(node!.status.notReady()).toContain('was removed')
    expect(disk.listNow(DATA_DIR)).toEqual([])
    disk.files.move('/moved', DATA_DIR)
    disk.lockIdOf = (directory) => directory
    await cluster.sleep(8_000)
    await put(1)
    expect(dataProblems(node!)).toEqual([])
    await expectAllAfterPowerLoss()
  }))

it('a lone node without its directory accepts the login that a backup needs', () =>
  simulated({ ...PLAN, protocol: 'raft', members: 1, tokens: 'simple' }, async (cluster) => {
    await (await started(cluster)).put(1)
    cluster.members[0]!.disk.lockIdOf = () => 'another'
    await cluster.sleep(6_000)
    const root = cluster.etcd('other')
    expect((await root.range('key/0')).kvs).toHaveLength(1)
    await expect(root.put('key', 'value')).rejects.toThrow()
  }))

it.each([
  [30_000, undefined],
  [200_000, 8],
])('a lone node whose last repair needs %i ms stops with the exit code %s', (repairMs, exitCode) =>
  simulated({ ...PLAN, protocol: 'raft', members: 1 }, async (cluster) => {
    await started(cluster)
    const member = cluster.members[0]!
    const { life, replica } = member.node!
    const repairedAt = life.clock.now() + repairMs
    const get = () => Number(life.clock.now() < repairedAt)
    Object.defineProperty(replica.running!.scrubber, 'damagedFiles', { get })
    member.mayEnd = true
    member.process!.after(0, () => void life.close())
    await life.closed.catch(() => {})
    expect(life.failure?.exitCode).toBe(exitCode)
    expect(get()).toBe(exitCode === undefined ? 0 : 1)
  }),
)
