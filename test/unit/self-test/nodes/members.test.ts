/** Whole nodes that start late, cannot join, get a snapshot or begin a new cluster, in simulated time. */
import { describe, expect, it } from 'vitest'
import { IDENTITY_FILE, MEMBERS_FILE, MOVES_FILE } from '../../../../src/node/directory/files.js'
import { NO_MOVES, readMoves } from '../../../../src/node/directory/moves-file.js'
import { DATA_REFUSED, USAGE } from '../../../../src/replica/errors.js'
import { type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { simulated } from './simulated.js'

const SLOW = { tags: ['slow'] }
const THREE = { protocol: 'raft', members: 3, nameLength: 2, snapshotEntries: 1_000 } as const

function onThree(script: (cluster: Cluster) => Promise<void>): Promise<void> {
  return simulated(THREE, (cluster) => {
    // Each wait has a limit from then on.
    cluster.healedAt = 0
    return script(cluster)
  })
}

function untilReady(cluster: Cluster, ...members: Member[]): Promise<boolean> {
  return cluster.until('ready', () => members.every(({ node }) => node?.status.notReady() === null))
}

async function untilEnded(cluster: Cluster, member: Member) {
  member.mayEnd = true
  member.start()
  await cluster.until(`${member.label} ends`, () => member.process === null)
  return member.error!
}

it('a late member does not vote before a leader has bound its directory', SLOW, () =>
  onThree(async (cluster) => {
    const member = (n: number) => cluster.newMember(n, [1, 2, 3], { firstStart: 'majority' })
    const [a, b, late] = [member(1), member(2), member(3)]
    for (const one of [a, b]) one.start()
    await untilReady(cluster, a, b)
    for (const one of [a, b]) one.kill('process')
    for (const one of [a, late]) one.start()
    await cluster.sleep(8_000)
    expect(late.node?.dataDir.identity.formed).toBe(false)
    expect(a.node?.replica.leader).toBeNull()
    b.start()
    await untilReady(cluster, late)
    expect(a.node?.members.uidOf('n3')).toBe(late.node?.dataDir.identity.uid)
  }),
)

it.each([
  ['no member answers', [1, 2, 3], 40_000],
  ['its list names no other member', [3], 5_000],
])('a new member gives up if %s', SLOW, (_, listed, msMax) =>
  onThree(async (cluster) => {
    const error = await untilEnded(cluster, cluster.newMember(3, listed, { joins: true }))
    expect(error.exitCode).toBe(USAGE)
    expect(error.message).toContain('cannot be joined')
    expect(cluster.world.now).toBeLessThan(msMax)
  }),
)

it.each([
  ['raft', ['n1']],
  ['pbft', []],
] as const)(
  'with %s, a snapshot that nobody has requested is taken from %j',
  SLOW,
  (protocol, from) =>
    simulated({ ...THREE, protocol, members: 4 }, async (cluster) => {
      cluster.healedAt = 0
      for (const member of cluster.members) member.start()
      await untilReady(cluster, ...cluster.members)
      const [sender, receiver] = cluster.members.map(({ node }) => node!)
      const source = { meta: Uint8Array.of(1), bytesTotal: 1, filesAt: 1, read() {}, close() {} }
      sender!.replica.running!.snapshots.outgoing.openToSend = (_, done) => done(source)
      const offered: string[] = []
      receiver!.replica.running!.snapshots.incoming.receive = (id) => {
        offered.push(id)
        return 'it is not needed'
      }
      await new Promise((done) => sender!.communicator.sendSnapshot('n2', {} as never, done))
      expect(offered).toEqual(from)
    }),
)

describe('--force-new-cluster', () => {
  /** Runs the script with the only member that is left, which is down. */
  const survivor = (script: (cluster: Cluster, member: Member) => Promise<void>) =>
    onThree(async (cluster) => {
      const { members } = cluster
      for (const member of members) member.start()
      await untilReady(cluster, ...members)
      for (const value of ['the first value', 'second', 'third']) {
        await cluster.etcd('client').put('key', value)
        await cluster.sleep(500)
      }
      for (const member of members) member.kill('process')
      const member = members[0]!
      member.config = { ...member.config, forcesNewCluster: true }
      await script(cluster, member)
    })

  async function expectAlone(cluster: Cluster, member: Member): Promise<string | undefined> {
    member.start()
    await untilReady(cluster, member)
    expect(member.node?.members.list).toMatchObject([{ id: 'n1' }])
    const id = member.node?.members.clusterId
    member.kill('process')
    return id
  }

  it('is completed by the next start after a full disk, and has no effect from then on', SLOW, () =>
    survivor(async (cluster, member) => {
      const { disk } = member
      const replace = disk.replace.bind(disk)
      const full = Object.assign(new Error('full'), { code: 'ENOSPC' })
      let isFull = true
      disk.replace = (file, text) =>
        isFull && file.endsWith(MEMBERS_FILE) ? Promise.reject(full) : replace(file, text)
      expect((await untilEnded(cluster, member)).message).toContain('no space left')
      isFull = false
      const id = await expectAlone(cluster, member)
      expect(id).not.toBe(cluster.id)
      // A third attempt would fail like the first.
      isFull = true
      expect(await expectAlone(cluster, member)).toBe(id)
    }),
  )

  it('works in a cluster that was made of copies, and forgets their moves', SLOW, () =>
    survivor(async (cluster, member) => {
      const { disk } = member
      const file = `${DATA_DIR}/${IDENTITY_FILE}`
      const newCluster = { id: 'ab'.repeat(8), isComplete: true, isCopy: true }
      disk.replaceNow(file, JSON.stringify({ ...JSON.parse(disk.readNow(file)), newCluster }))
      const moves = { format: 1, ...NO_MOVES, whyCopy: 'its original runs' }
      disk.replaceNow(`${DATA_DIR}/${MOVES_FILE}`, JSON.stringify(moves))
      expect(await expectAlone(cluster, member)).not.toBe(newCluster.id)
      expect(readMoves(DATA_DIR, disk)).toEqual(NO_MOVES)
    }),
  )

  it('refuses a log with a damaged entry, and leaves the member in its cluster', SLOW, () =>
    survivor(async (cluster, member) => {
      const { files } = member.disk
      for (const path of files.paths()) {
        const at = Buffer.from(files.content(path) ?? []).indexOf('the first value')
        if (at >= 0) files.alter(path, at, (bytes) => bytes.fill(0x55, 0, 1))
      }
      expect(await untilEnded(cluster, member)).toMatchObject({ exitCode: DATA_REFUSED })
      member.config = { ...member.config, forcesNewCluster: false }
      for (const one of cluster.members) one.start()
      await untilReady(cluster, ...cluster.members)
      expect(member.node?.members.clusterId).toBe(cluster.id)
    }),
  )
})
