/**
 * Planned changes of leader do not interrupt clients. The election timeout is so long that without a
 * hand-over every request would time out.
 */
import { expect, it } from 'vitest'
import { EtcdClient } from '../../src/client/index.js'
import { PutRequest, PutResponse } from '../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { connect } from '../../src/rpc/channel.js'
import { etcdKv } from '../../src/rpc/etcd-services.js'
import type { Channel } from '../../src/rpc/types.js'
import { sharedCluster } from './support/shared.js'

const shared = sharedCluster({
  electionTimeoutMs: 50_000,
  flags: ['--heartbeat-interval', '100'],
})

/** Writes one after the other until `stop`, which returns their number. */
function writer(channel: Channel, key: string): { stop(): Promise<number> } {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false, lease: '0' }
  const value = Buffer.from('x')
  const put = PutRequest.encode({ key: Buffer.from(key), value, ...flags }).finish()
  let stopped = false
  const run = async () => {
    let count = 0
    while (!stopped) {
      PutResponse.decode(await channel.unary(etcdKv.put, put, { timeoutMs: 10_000 }))
      count++
    }
    return count
  }
  const counted = run()
  return {
    stop: () => {
      stopped = true
      return counted
    },
  }
}

it('writes at every member continue while leadership is transferred, and each is executed once', async () => {
  const { cluster } = shared
  const channels = cluster.endpoints.map((endpoint) => connect(endpoint))
  const writers = channels.map((channel, i) => writer(channel, `moves-${i}`))
  for (let move = 0; move < 6; move++) {
    const leader = await cluster.leader()
    const others = cluster.names.filter((name) => name !== leader)
    const successor = others[move % 2]!
    await cluster.client.transferLeadership(successor)
    await cluster.until(`${successor} to lead`, async () =>
      (await cluster.leader()) === successor ? true : null,
    )
  }
  const counts = await Promise.all(writers.map((one) => one.stop()))
  for (const channel of channels) channel.close()
  for (const [i, count] of counts.entries())
    expect(await cluster.client.get(`moves-${i}`)).toMatchObject({ version: count })
})

it('writes at the followers continue when the leader is stopped', async () => {
  const { cluster } = shared
  const leader = await cluster.leader()
  const others = cluster.nodes.filter(({ name }) => name !== leader)
  const channels = others.map(({ name }) => connect(cluster.endpoint(name)))
  const writers = channels.map((channel, i) => writer(channel, `stop-${i}`))
  expect(await cluster.node(leader).stop('SIGTERM')).toBe(0)
  await cluster.leader(others.map(({ name }) => name))
  const counts = await Promise.all(writers.map((one) => one.stop()))
  for (const channel of channels) channel.close()
  for (const [i, count] of counts.entries())
    expect(await cluster.client.get(`stop-${i}`)).toMatchObject({ version: count })
})

it('no write fails when the leader is stopped, however slow its links are', async () => {
  const { cluster } = shared
  const client = new EtcdClient({ endpoints: cluster.endpoints, requestTimeoutMs: 20_000 })
  const leader = await cluster.leader()
  const slow = { loss: 0, duplication: 0, reorder: 0, delayMinMs: 600, delayMaxMs: 600 }
  await cluster.client.setFaults(cluster.endpoint(leader), [{ nodeId: '', ...slow }])
  let stopped = false
  // Three writes at each member at any time.
  const writers = Array.from({ length: 9 }, async (_, i) => {
    let count = 0
    for (; !stopped; count++) await client.put(`slow-${i}`, 'x')
    return count
  })
  const stop = async () => {
    await client.get('slow-0')
    expect(await cluster.node(leader).stop('SIGTERM')).toBe(0)
    stopped = true
  }
  const [, ...counts] = await Promise.all([stop(), ...writers])
  client.close()
  for (const [i, count] of counts.entries())
    expect(await cluster.client.get(`slow-${i}`)).toMatchObject({ version: count })
})
