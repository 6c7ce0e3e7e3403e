/** Schedules of nodes that join by themselves which few seeds draw. A process that ends fails the test. */
import { describe, expect, it } from 'vitest'
import { EtcdClient } from '../../../../src/client/etcd/client.js'
import { RANGE } from '../../../../src/client/etcd/methods.js'
import { rangeRequest } from '../../../../src/client/kv.js'
import { HealthCheckResponse_ServingStatus } from '../../../../src/gen/grpc/health/v1/health.js'
import { localClient } from '../../../../src/node/embedded/local-client.js'
import { health } from '../../../../src/rpc/services.js'
import { JoinChecks } from '../../../../src/self-test/nodes/auto-join/checks.js'
import { AutoJoinMachines } from '../../../../src/self-test/nodes/auto-join/fleet.js'
import { type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { openTables, table } from '../../../../src/tables/index.js'
import { simulated } from './simulated.js'

interface Scene {
  readonly cluster: Cluster
  readonly fleet: AutoJoinMachines
  readonly n: (number: number) => Member
  /** Resolves when the leader counts the node among the voters. */
  readonly votes: (member: Member) => Promise<unknown>
}

const LAYOUT = { rows: table() }
const PLAN = { protocol: 'raft', load: 'light', hasSecret: true, nameLength: 0 } as const

function started(
  members: number,
  script: (scene: Scene) => Promise<void>,
  bootstraps = true,
): Promise<void> {
  return simulated({ ...PLAN, members, snapshotEntries: 32 }, async (cluster) => {
    const checks = new JoinChecks(cluster)
    const fleet = new AutoJoinMachines(cluster, checks)
    fleet.bootstraps = bootstraps
    fleet.configure()
    // Gives each wait a limit.
    cluster.healedAt = 0
    void checks.watch()
    for (const member of fleet.peers) member.start()
    const votes = (member: Member) =>
      cluster.until(`${member.label} votes`, () => {
        const { voters = [], votersOutgoing = [] } = checks.committed ?? {}
        return voters.includes(member.node?.name ?? '') && votersOutgoing.length === 0
      })
    await script({ cluster, fleet, votes, n: (number) => fleet.machines[number - 1]! })
  })
}

describe('a node that joins by itself', { tags: ['slow'] }, () => {
  it('outlives the renewal of all disks, each as soon as all nodes are ready', () =>
    started(3, async ({ cluster, fleet, n, votes }) => {
      await votes(n(3))
      const client = cluster.etcd('client')
      await client.put('key', 'kept')
      const isReady = ({ node }: Member) => node?.status.notReady() === null
      for (const member of [...fleet.peers, ...fleet.peers]) {
        fleet.takeVolume(member)
        member.start()
        for (const until = cluster.world.now + 30_000; !fleet.peers.every(isReady);) {
          expect(cluster.world.now).toBeLessThan(until)
          if (member.node?.status.readiness.hasStarted) expect(isReady(member)).toBe(true)
          await cluster.sleep(1)
        }
      }
      expect(String((await client.get('key'))?.value)).toBe('kept')
    }))

  it('passes no test of readiness before it votes', () =>
    started(3, async ({ cluster, fleet, n, votes }) => {
      await votes(n(3))
      await cluster.sleep(1_000)
      fleet.takeVolume(n(3))
      n(3).start()
      const node = await cluster.until('it runs', () => n(3).node)
      // The two configurations of the promotion take their time.
      for (const { disk } of [n(1), n(2)]) disk.syncMs = 400
      const channel = cluster.dialFrom('client')(n(3).endpoint)
      const read = () => openTables(localClient(node), LAYOUT).read(({ rows }) => rows.get('key'))
      const tests = {
        log: () => node.status.readiness.started,
        tables: () => new Promise((resolve) => n(3).process?.after(0, () => resolve(read()))),
        range: () => channel.unary(RANGE, rangeRequest('health')),
        async grpc() {
          const { status } = await channel.unary(health.check, { service: 'quorate.v1.Quorate' })
          expect(status).toBe(HealthCheckResponse_ServingStatus.SERVING)
        },
      }
      const early = Object.entries(tests).map(async ([name, test]) => {
        await cluster.until(name, () =>
          test().then(
            () => true,
            () => false,
          ),
        )
        return node.status.notReady() === null ? [] : [name]
      })
      expect((await Promise.all(early)).flat()).toEqual([])
    }))

  it('reports that it is not ready, and serves stale reads after a restart without a quorum', () =>
    started(3, async ({ cluster, fleet, n, votes }) => {
      await votes(n(3))
      await openTables(cluster.etcd('client'), LAYOUT).write(({ rows }) => rows.set('key', 'kept'))
      fleet.takeVolume(n(3))
      n(3).start()
      const { status } = await cluster.until('it runs', () => n(3).node)
      for (const { disk } of [n(1), n(2)]) disk.syncMs = 400
      while (status.behind() !== null) await cluster.sleep(1)
      for (const member of [n(1), n(2)]) member.process?.suspend(40_000)
      await cluster.sleep(11_000)
      const cause = 'this member has joined, and does not vote yet'
      expect(status.problems.list()).toContainEqual(
        expect.objectContaining({ kind: 'not-joined', cause: 'no leader' }),
      )
      n(3).kill('process')
      n(3).start()
      await cluster.sleep(10_000)
      const node = n(3).node!
      expect([node.members.notVoting(), node.status.joining()]).toEqual([cause, null])
      const client = new EtcdClient({
        ...cluster.clientOptions('client'),
        endpoints: [n(3).endpoint],
      })
      const db = openTables(client, LAYOUT)
      expect(await db.read(({ rows }) => rows.get('key'), { consistency: 'stale' })).toBe('kept')
    }))

  it.each(['replaced', 'outdated'])(
    'joins anew if peers call it %s while it reads its snapshot',
    (how) =>
      started(3, async ({ cluster, fleet, n, votes }) => {
        await votes(n(3))
        const client = cluster.etcd('client')
        while (n(3).disk.snapshotIndex === 0) await client.put('key', 'value')
        await cluster.sleep(1_000)
        const volume = fleet.takeVolume(n(3))
        if (how === 'outdated') n(3).disk.files.restoreImage(volume.image)
        n(3).start()
        await votes(n(3))
        await cluster.sleep(1_000)
        fleet.putBack(volume)
        await votes(n(3))
      }),
  )

  it('outlives its removal on a disk that is slow to release the directory', () =>
    started(3, async ({ cluster, n, votes }) => {
      await votes(n(3))
      const client = cluster.quorate('operator')
      for (let round = 0; round < 4; round++) {
        n(3).disk.syncMs = 2_000
        await cluster.until('it is removed', () => client.scale(2))
        await cluster.until('it waits', () => n(3).node === null)
        n(3).disk.syncMs = 1
        await cluster.until('it is wanted', () => client.scale(3))
        await votes(n(3))
      }
    }))

  it('saves no list of members without itself, which could keep it from starting', () =>
    started(3, async ({ cluster, fleet, n, votes }) => {
      await votes(n(3))
      const client = cluster.quorate('operator')
      await cluster.until('the list is saved', () => client.scale(3))
      const leader = fleet.peers.find(({ node }) => node?.replica.leads)!
      await client.scale(fleet.peers.filter((one) => one !== leader).map(({ label }) => label))
      await cluster.until('it waits', () => leader.node === null)
      const { members } = JSON.parse(leader.disk.readNow(`${DATA_DIR}/members.json`))
      expect(members).toContainEqual(expect.objectContaining({ id: leader.label }))
    }))

  it('returns after a removal although its settings list only itself', () =>
    started(1, async ({ cluster, fleet, n, votes }) => {
      await votes(n(1))
      fleet.size = 2
      fleet.configure()
      n(2).start()
      await votes(n(2))
      const client = cluster.quorate('operator')
      await cluster.until('it is removed', () => client.scale(['n2']))
      await cluster.until('it waits', () => n(1).node === null)
      await cluster.until('it is wanted', () => client.scale(['n1', 'n2']))
      await votes(n(1))
    }))

  it('goes on waiting if the lost member itself commits its admission', () =>
    started(3, async ({ cluster, fleet, n, votes }) => {
      await votes(n(3))
      await cluster.sleep(1_000)
      const leader = fleet.peers.find(({ node }) => node?.replica.leads)!
      const [lost, other] = fleet.peers.filter((one) => one !== leader)
      lost!.kill('process')
      const double = fleet.newDouble(lost!, true)
      double.start()
      while (!leader.node?.replica.core?.configuration.learners.length) await cluster.sleep(0.1)
      other!.process?.suspend(2_000)
      lost!.start()
      await cluster.sleep(5_000)
      expect(double.disk.files.paths()).toEqual([])
      await votes(lost!)
    }))

  it('says that there is no leader although a learner remembers one', () =>
    started(3, async ({ cluster, fleet, n, votes }) => {
      await votes(n(1))
      fleet.takeVolume(n(1))
      n(1).start()
      while (n(1).node?.replica.core?.role !== 'learner') await cluster.sleep(1)
      for (const member of [n(2), n(3)]) fleet.takeVolume(member)
      n(2).start()
      await cluster.sleep(20_000)
      expect(n(1).node?.replica.core?.role).toBe('learner')
      const read = cluster.dialFrom('client')(n(2).endpoint).unary(RANGE, rangeRequest('key'))
      await expect(read).rejects.toThrow('has no leader')
    }))

  it('waits without bootstrap if every disk is lost', () =>
    started(3, async ({ cluster, fleet, n, votes }) => {
      await votes(n(3))
      fleet.bootstraps = false
      fleet.configure()
      for (const member of fleet.peers) fleet.takeVolume(member)
      for (const member of fleet.peers) member.start()
      await cluster.sleep(20_000)
      expect(fleet.peers.flatMap(({ disk }) => disk.files.paths())).toEqual([])
    }))

  it.each(['process', 'power'] as const)(
    'begins no empty cluster with its list of one, on a new machine after a loss of the %s',
    (how) =>
      started(1, async ({ cluster, fleet, n, votes }) => {
        await votes(n(1))
        const empty = fleet.newDouble(n(1), false)
        fleet.size = 3
        fleet.configure()
        for (const member of fleet.peers) member.start()
        for (const member of fleet.peers) await votes(member)
        await cluster.sleep(1_000)
        n(1).kill(how)
        cluster.network.hosts.set(n(1).machine, empty.machine)
        empty.start()
        await cluster.sleep(20_000)
        expect(empty.node?.name).toBeUndefined()
      }),
  )
})

describe('init', { tags: ['slow'] }, () => {
  const waiting = (script: (scene: Scene) => Promise<void>) =>
    started(3, (scene) => scene.cluster.sleep(8_000).then(() => script(scene)), false)

  it('is not used by the processes that follow those which it has asked', () =>
    waiting(async ({ cluster, fleet, n, votes }) => {
      expect(await fleet.init(n(2), 1)).toBeNull()
      while (fleet.peers.every(({ node }) => node === null)) await cluster.sleep(0.1)
      const others = fleet.peers.filter(({ node }) => node === null)
      for (const member of others) fleet.takeVolume(member)
      for (const member of others) member.start()
      await cluster.sleep(20_000)
      expect(others.map(({ node }) => node)).toEqual([null, null])
      expect(await fleet.init(n(1), 20_000)).toBe('formed')
      await votes(n(3))
    }))

  it('ends for nodes that could not reach each other in time', () =>
    waiting(async ({ cluster, fleet, n }) => {
      const heals = fleet.peers.flatMap((a) =>
        fleet.peers.filter((b) => a !== b).map((b) => cluster.network.cut(a.machine, b.machine)),
      )
      expect(await fleet.init(n(1), 3_000)).toBeNull()
      await cluster.sleep(6_000)
      for (const heal of heals) heal()
      await cluster.sleep(20_000)
      expect(fleet.peers.map(({ node }) => node)).toEqual([null, null, null])
    }))
})
