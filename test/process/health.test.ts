/** The health pages of a member whose peers stand still, so that its connections stay open. */
import { expect, it } from 'vitest'
import { testCluster } from './support/cluster.js'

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
