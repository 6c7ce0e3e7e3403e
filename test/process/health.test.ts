/** What a member without a quorum says about itself. */
import { expect, it } from 'vitest'
import { quorate, testCluster } from './support/cluster.js'

it.each(['raft', 'pbft'] as const)(
  'a member is unhealthy as soon as it has no quorum: %s',
  async (protocol) => {
    const cluster = await testCluster({ protocol })
    try {
      const ask = async (page: string) =>
        (await fetch(`http://${cluster.endpoints[0]}/${page}`)).status
      const healthy = () => expect.poll(() => ask('health'), { timeout: 60_000 }).toBe(200)
      await healthy()
      const others = await Promise.all(
        cluster.endpoints.slice(1).map((one) => cluster.client.status(one)),
      )
      // Their connections stay open.
      for (const { pid } of others) process.kill(pid, 'SIGSTOP')
      try {
        // What the peers sent last is read meanwhile.
        expect([await ask('livez'), await ask('health?serializable=true')]).toEqual([200, 200])
        const pages = ['health', 'readyz', 'readyz/linearizable_read']
        expect(await Promise.all(pages.map(ask))).toEqual([503, 503, 503])
      } finally {
        for (const { pid } of others) process.kill(pid, 'SIGCONT')
      }
      await healthy()
    } finally {
      await cluster.close()
    }
  },
)

it('a member without a leader tells its status and its hash, and defragments', async () => {
  const cluster = await testCluster({ protocol: 'raft' })
  try {
    await cluster.client.put('key', 'value')
    for (const name of ['n2', 'n3']) await cluster.node(name).stop('SIGKILL')
    const run = (...args: string[]) => quorate([...args, `--endpoints=${cluster.endpoints[0]}`])
    await expect
      .poll(() => run('endpoint', 'status'), { timeout: 30_000 })
      .toMatchObject({ code: 0, stdout: expect.stringContaining('etcdserver: no leader') })
    expect(await run('endpoint', 'hashkv')).toMatchObject({ code: 0 })
    expect(await run('defrag')).toMatchObject({ code: 0 })
    expect(await run('endpoint', 'health')).toMatchObject({ code: 1 })
  } finally {
    await cluster.close()
  }
})
