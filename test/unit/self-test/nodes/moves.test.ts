/** Schedules of copies and moves that few seeds draw. A process that ends fails the test. */
import { describe, expect, it } from 'vitest'
import { readMoves } from '../../../../src/node/directory/moves-file.js'
import { type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { AddressedMembers } from '../../../../src/self-test/nodes/moves/site.js'
import { simulated } from './simulated.js'

interface Scene {
  readonly cluster: Cluster
  readonly site: AddressedMembers
  readonly members: readonly [Member, Member, Member, ...Member[]]
  /** A member on a new machine, with the settings and the volume of this one. */
  readonly copyOf: (original: Member) => Member
  /** The first change of the members. */
  readonly record: () => Promise<unknown>
}

function started(protocol: 'raft' | 'pbft', script: (scene: Scene) => Promise<void>) {
  const size = protocol === 'raft' ? 3 : 4
  return simulated({ protocol, members: size, load: 'sparse', nameLength: 0 }, async (cluster) => {
    const members = cluster.members as [Member, Member, Member]
    const site = new AddressedMembers(cluster, members, false)
    // Gives each wait a limit.
    cluster.healedAt = 0
    await site.start(members)
    await site.untilReady()
    let machines = 10
    const copyOf = (original: Member): Member => {
      const copy = cluster.newMember(++machines, [])
      const { listenPeers, listenClients } = copy.config
      copy.config = { ...original.config, listenPeers, listenClients }
      copy.disk.files.restoreImage(original.disk.files.snapshotImage())
      return copy
    }
    const record = async () => {
      const client = cluster.etcd('operator')
      const { members: listed } = await cluster.until('a list', () => client.memberList())
      await cluster.until('a change', () => client.memberUpdate(listed[0]!.ID, listed[0]!.peerURLs))
      await cluster.sleep(1_000)
    }
    await script({ cluster, site, members, copyOf, record })
  })
}

describe('a copy of a running member', { tags: ['slow'] }, () => {
  it.each(['raft', 'pbft'] as const)('ends, and lets its original restart: %s', (protocol) =>
    started(protocol, async ({ cluster, site, members: [n1], copyOf }) => {
      const copy = copyOf(n1)
      copy.mayEnd = true
      copy.start()
      await cluster.until('it ends', () => copy.process === null)
      expect(copy.error?.message).toMatch(/is a copy: n1 still runs at its address.* cluster of/)
      n1.kill('process')
      copy.start()
      await cluster.sleep(3_000)
      expect(copy.node).toBeNull()
      n1.start()
      await site.untilReady()
    }),
  )

  it('is not accepted while its original is down', () =>
    started('raft', async ({ cluster, site, members: [n1], copyOf }) => {
      const copy = copyOf(n1)
      copy.mayEnd = true
      n1.kill('process')
      copy.start()
      await cluster.sleep(5_000)
      n1.start()
      await site.untilReady()
      await cluster.until('the copy ends', () => copy.process === null)
    }))

  it('finds an original that only a third member reaches', () =>
    started('raft', async ({ cluster, site, members: [n1, n2, n3], copyOf, record }) => {
      await record()
      const copy = copyOf(n1)
      const own = new AddressedMembers(cluster, [copy], false).entryOf(copy)
      site.list(copy, [own, site.entryOf(n2), site.entryOf(n3)])
      const cut = (a: Member, b: Member) => {
        cluster.network.cut(a.machine, b.machine)
        cluster.network.cut(b.machine, a.machine)
      }
      for (const other of [n1, n3]) cut(copy, other)
      cut(n1, n2)
      await cluster.sleep(10_000)
      copy.start()
      await cluster.sleep(15_000)
      expect(readMoves(DATA_DIR, copy.disk).whyCopy).toContain('n2 knows n1')
    }))

  it('elects the newest of copies that were taken at different times', () =>
    started('raft', async ({ cluster, members, copyOf, record }) => {
      await record()
      const copies = members.slice(0, 2).map(copyOf)
      await cluster.etcd('client').put('key', 'late')
      await cluster.sleep(1_000)
      const newest = copyOf(members[2])
      const drill = new AddressedMembers(cluster, [...copies, newest], false)
      await drill.start([...copies, newest])
      // The others would be the first to elect a leader.
      await cluster.sleep(1_000)
      const told = drill.relocate('copy', newest)
      await cluster.until('the others run', () => copies.every(({ node }) => node !== null), 1)
      newest.process?.suspend(4_000)
      await told
      await drill.untilReady()
      const hashes = [...copies, newest].map(({ node }) => node?.replica.kv?.hash())
      expect(hashes).toEqual(Array(3).fill(members[2].node?.replica.kv?.hash()))
    }))
})

describe('a member that moves', { tags: ['slow'] }, () => {
  it('is not taken for a copy after a power loss has left its connections open', () =>
    started('raft', async ({ site, members: [n1] }) => {
      n1.kill('power')
      n1.start()
      await site.untilReady()
    }))

  it('comes back although it was down at the first change of the members', () =>
    started('raft', async ({ cluster, site, members: [, , n3], record }) => {
      await site.stop([n3])
      await record()
      site.move([n3])
      site.configure([n3])
      await site.start([n3])
      await site.untilReady()
      await cluster.until('the log has the address', () => site.isRecorded())
    }))

  it('comes back although DNS has led its former name to it at its start', () =>
    started('raft', async ({ cluster, site, members: [n1], record }) => {
      await record()
      await site.stop([n1])
      const { host } = site.entryOf(n1).address
      site.move([n1])
      site.configure([n1])
      cluster.network.hosts.set(host, n1.machine)
      await site.start([n1])
      await site.untilReady()
      cluster.network.hosts.set(host, 'nowhere')
      for (const stream of [...cluster.network.streams]) stream.reset()
      await cluster.until('the log has the address', () => site.isRecorded())
    }))

  it('keeps its address if its list is stale, and its name was missing in DNS at its start', () =>
    started('raft', async ({ cluster, site, members: [n1, n2, n3], record }) => {
      await record()
      await site.stop([n1])
      const stale = { name: n1.config.name, address: { host: 'stale', port: 1 } }
      site.list(n1, [stale, site.entryOf(n2), site.entryOf(n3)])
      const { host } = site.entryOf(n1).address
      cluster.network.hosts.set(host, 'nowhere')
      await site.start([n1])
      await cluster.until('it starts', () => n1.node !== null)
      cluster.network.hosts.set(host, n1.machine)
      await site.untilReady()
      await cluster.until('it leads', async () => {
        if (n1.node?.replica.leads) return true
        await cluster.quorate('operator').transferLeadership(n1.config.name)
        return false
      })
      await cluster.sleep(3_000)
      expect(site.isRecorded()).toBe(true)
    }))

  it('finds a leader whose move it has missed', () =>
    started('raft', async ({ cluster, site, members: [n1, n2, n3], record }) => {
      await record()
      await site.stop([n2, n3])
      site.move([n2, n3])
      site.configure([n3], n2)
      await site.start([n3])
      await cluster.until('n3 leads, by its priority', () => n3.node?.replica.leads === true)
      await cluster.sleep(2_000)
      site.configure([n2], n3)
      await site.start([n2])
      await site.untilFound()
      expect(n1.node?.replica.core?.leader).toBe('n3')
    }))

  it('leads a member that has missed its move', () =>
    started('raft', async ({ cluster, site, members: [n1, n2, n3], record }) => {
      await record()
      await site.stop([n1, n3])
      site.move([n1])
      site.configure([n1])
      await site.start([n1])
      await cluster.sleep(15_000)
      await site.stop([n2])
      await site.start([n3])
      await cluster.until('two serve', () => n3.node?.status.notReady() === null)
    }))
})
