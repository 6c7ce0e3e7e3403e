/** A whole node restarts while the other members are down, in simulated time. */
import { expect, it } from 'vitest'
import { RANGE } from '../../../../src/client/etcd/methods.js'
import { rangeRequest } from '../../../../src/client/kv.js'
import { acceptsGoClient } from '../../../../src/self-test/nodes/clients/probes.js'
import { simulated } from './simulated.js'

it.each(['raft', 'pbft'] as const)(
  'a lone member of %s that restarts twice accepts clients 5 s after it has read its log',
  { tags: ['slow'] },
  (protocol) =>
    simulated({ protocol, members: 4 }, async (cluster) => {
      const { members, world } = cluster
      for (const member of members) member.start()
      await cluster.sleep(10_000)
      await cluster.etcd('client').put('key', 'value')
      await cluster.sleep(1_000)
      const lone = members[0]!
      for (const member of members) member.kill('process')
      // This start commits nothing and serves nobody. It still has to pass the commit mark on.
      lone.start()
      while (lone.node === null) await cluster.sleep(0.1)
      lone.kill('process')

      lone.start()
      // A slow start must not shorten the wait for a leader.
      lone.process?.suspend(3_000)
      await cluster.until('the log is read', () => lone.node)
      const beganAt = world.now
      await Promise.race([acceptsGoClient(cluster, lone), cluster.sleep(20_000)])
      expect(Math.round((world.now - beganAt) / 1_000)).toBe(5)
      const stale = { ...rangeRequest('key'), serializable: true }
      const { kvs } = await cluster.dialFrom('client')(lone.endpoint).unary(RANGE, stale)
      expect(kvs).toHaveLength(1)
    }),
)
