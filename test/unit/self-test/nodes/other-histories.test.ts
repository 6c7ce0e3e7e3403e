/** Whole nodes with volumes of another time or installation, and restored clusters, in simulated time. */

import { describe, expect, it } from 'vitest'
import { EtcdClient } from '../../../../src/client/etcd/client.js'
import type { ChangeOutcome } from '../../../../src/consensus/member-change.js'
import { restoredClusterToken } from '../../../../src/node/auto-join/restored.js'
import { MEMBERS_FILE } from '../../../../src/node/directory/files.js'
import { DATA_REFUSED } from '../../../../src/replica/errors.js'
import { type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { simulated } from './simulated.js'

const SLOW = { tags: ['slow'] }
const THREE = { protocol: 'raft', members: 3, nameLength: 2, snapshotEntries: 1_000 } as const
type Three = [Member, Member, Member]

function onThree(script: (cluster: Cluster, members: Three) => Promise<void>): Promise<void> {
  return simulated({ ...THREE, hasSecret: true, hasPriorities: false }, async (cluster) => {
    // Each wait has a limit from then on.
    cluster.healedAt = 0
    await start(cluster, ...cluster.members)
    await script(cluster, cluster.members as Three)
  })
}

function start(cluster: Cluster, ...members: Member[]): Promise<boolean> {
  for (const one of members) one.start()
  return cluster.until('ready', () => members.every(({ node }) => node?.status.notReady() === null))
}

async function stop(cluster: Cluster, ...members: Member[]): Promise<void> {
  await cluster.sleep(1_000)
  for (const one of members) one.stop()
  await cluster.until('stopped', () => members.every(({ process }) => process === null))
}

async function put(cluster: Cluster, value: string, times = 1): Promise<void> {
  const client = cluster.etcd('client')
  for (let i = 0; i < times; i++) await cluster.until('a write', () => client.put('key', value))
  await client.close()
}

async function remove(cluster: Cluster, member: Member): Promise<void> {
  member.mayEnd = true
  await cluster.until('a removal', async () => {
    const leader = cluster.members.find(({ node }) => node?.replica.leads)
    const changes = leader?.node?.members.changes()
    if (!changes) return false
    // Call it in the leader's process, which has a clock of its own.
    const outcome = await new Promise<ChangeOutcome>((resolve) =>
      leader!.process!.enter(() =>
        resolve(changes.change({ type: 'Remove', id: member.label }, 5_000)),
      ),
    )
    return outcome.type === 'Changed'
  })
  await cluster.until('its end', () => member.process === null)
}

it('a member ends at a read if its cluster has lost its writes in the same term', SLOW, () =>
  onThree(async (cluster, all) => {
    const a = all.find(({ node }) => node?.replica.leads)!
    const [rolledBack, keeper] = all.filter((one) => one !== a) as [Member, Member]
    await cluster.sleep(1_000)
    a.kill('process')
    const volume = rolledBack.disk.files.snapshotImage()
    await put(cluster, 'lost', 30)
    const { term } = keeper.node!.replica
    await cluster.sleep(1_000)
    for (const one of all) one.kill('process')
    rolledBack.disk.files.restoreImage(volume)
    await start(cluster, a, rolledBack)
    // With a higher term, the member would be elected.
    while (a.node!.replica.term < term) {
      for (const one of all) one.kill('process')
      await start(cluster, a, rolledBack)
    }
    keeper.mayEnd = true
    keeper.start()
    const client = new EtcdClient({
      ...cluster.clientOptions('reader'),
      endpoints: [keeper.endpoint],
    })
    await cluster.sleep(3_000)
    await expect(client.get('key')).rejects.toThrow()
    expect(keeper.error).toMatchObject({ exitCode: DATA_REFUSED })
    await put(cluster, 'goes on')
  }),
)

describe('a node with the volume of an earlier installation', SLOW, () => {
  async function installAnew(cluster: Cluster): Promise<Three> {
    await stop(cluster, ...cluster.members)
    const members = [1, 2, 3].map((n) => cluster.newMember(n, [1, 2, 3])) as Three
    await start(cluster, ...members)
    await stop(cluster, members[2])
    return members
  }

  it('has no part in the comparison of states', () =>
    onThree(async (cluster, [, , stranger]) => {
      await put(cluster, 'first', 15)
      const [a, b] = await installAnew(cluster)
      stranger.start()
      await cluster.sleep(5_000)
      const { index } = stranger.node!.data.checks!.hashes().at(-1)!
      while (a.node!.replica.appliedIndex() < index) await put(cluster, 'second')
      await cluster.sleep(5_000)
      expect([a, b].map(({ node }) => node?.status.divergence)).toEqual([null, null])
      expect(a.node?.replica.appliedIndex()).toBe(index)
    }))

  it('does not say which features its namesake can read', () =>
    onThree(async (cluster, [, , stranger]) => {
      const [a] = await installAnew(cluster)
      await stop(cluster, a)
      await start(cluster, a)
      stranger.start()
      await cluster.sleep(5_000)
      expect(a.node?.communicator.readableBy('n3')).toBeNull()
    }))

  it('ends no member whose namesake it has removed', () =>
    onThree(async (cluster, [, removed, stranger]) => {
      await remove(cluster, removed)
      const [, b] = await installAnew(cluster)
      stranger.start()
      for (let i = 0; i < 3; i++) {
        await stop(cluster, b)
        await start(cluster, b)
      }
      await put(cluster, 'second')
    }))
})

it('a member that was removed while it was down ends at its next start', SLOW, () =>
  onThree(async (cluster, [, , removed]) => {
    await stop(cluster, removed)
    await remove(cluster, removed)
    removed.start()
    await cluster.until('its end', () => removed.process === null)
    expect(removed.error).toBeNull()
  }),
)

describe('a restored cluster', SLOW, () => {
  /** A real restore needs a real disk. Its token is all that remains of it. */
  async function restartAsRestored(cluster: Cluster, all: Member[], peers: number): Promise<void> {
    const { clusterId, list: members } = all[0]!.node!.members
    const common = {
      clusterId,
      etcdClusterId: '1',
      clusterToken: restoredClusterToken(clusterId, peers),
    }
    await stop(cluster, ...all)
    for (const one of all) {
      const content = { format: 1, ...common, nodeId: one.label, members }
      one.disk.replaceNow(`${DATA_DIR}/${MEMBERS_FILE}`, JSON.stringify(content))
      one.start()
    }
  }

  it('serves with fewer members once it has had enough, also after a restart', () =>
    onThree(async (cluster, [a, b, c]) => {
      await restartAsRestored(cluster, [a, b, c], 3)
      await remove(cluster, c)
      await put(cluster, 'two')
      await remove(cluster, b)
      await stop(cluster, a)
      await start(cluster, a)
      await put(cluster, 'one')
    }))

  it('goes on waiting after a removal if it has never had enough members', () =>
    onThree(async (cluster, [a, b, c]) => {
      await restartAsRestored(cluster, [a, b, c], 7)
      await remove(cluster, c)
      expect(a.node?.status.notReady()).toContain('waits for 4 members')
    }))
})
