import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'
import { EtcdClient } from '../../src/client/index.js'
import { createNode } from '../../src/index.js'
import { toConfig } from '../../src/node/node-options.js'
import { testCluster } from './support/cluster.js'

/** So long that every request would time out if anything waited for it. */
const NO_TIMEOUT = { electionTimeoutMs: 50_000, flags: ['--heartbeat-interval', '100'] }

it('writes and reads go on when the leader is killed, and each write is executed once', async () => {
  const cluster = await testCluster(NO_TIMEOUT)
  onTestFinished(() => cluster.close())
  const leader = cluster.node(await cluster.leader())
  const etcd = new EtcdClient({
    endpoints: cluster.endpoints.filter((one) => one !== leader.endpoint),
  })
  onTestFinished(() => etcd.close())
  const work = [cluster.client, etcd, etcd].map(async (client, i) => {
    for (let version = 1; version <= 30; version++) {
      if (i === 0 && version === 5) void leader.stop('SIGKILL')
      await client.put(`key-${i}`, 'x')
      expect(await client.get(`key-${i}`)).toMatchObject({ version })
    }
  })
  await Promise.all(work)
  expect(await cluster.leader()).not.toBe(leader.name)
})

it('the lead goes to the highest priority, of an embedded node and then of a server', async () => {
  const cluster = await LocalCluster.create({ flags: ['--initial-cluster-token', 'priorities'] })
  onTestFinished(() => cluster.close())
  const leads = (name: string) =>
    cluster.until(
      `${name} to lead`,
      async () => (await cluster.statusOf('n1'))?.leader === name || null,
      100_000,
    )
  cluster.node('n1').start()
  cluster.node('n2').start({ flags: ['--leader-priority', '1'] })
  const peers = Object.fromEntries(
    cluster.nodes.map(({ name, peerPort }) => [name, `127.0.0.1:${peerPort}`]),
  )
  const place = { name: 'n3', dataDir: join(cluster.root, 'n3'), listenPeer: peers.n3!, peers }
  const embedded = await createNode({ ...place, clusterToken: 'priorities', leaderPriority: 2 })
  onTestFinished(() => embedded.close())
  await leads('n3')
  await embedded.close()
  await leads('n2')
}, 240_000)

it.each([-1, 1.5, 1_001, Number.NaN])(
  'an embedded node refuses the priority %d',
  (leaderPriority) => {
    const peers = { n1: '127.0.0.1:1' }
    const options = { name: 'n1', dataDir: 'unused', listenPeer: peers.n1, peers, leaderPriority }
    expect(() => toConfig(options)).toThrow('leaderPriority: expected a whole number')
  },
)
