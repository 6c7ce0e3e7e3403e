/** Watches of the etcd client. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { EtcdClient } from '../../../src/client/index.js'
import { servedMember } from '../server/etcd/served.js'

const served = servedMember()

it('a watch with a slow reader opens one stream after a disconnection', {
  tags: 'slow',
}, async () => {
  const endpoints = [served.channel.endpoint]
  const client = new EtcdClient({ endpoints, requestTimeoutMs: 400 })
  const writer = new EtcdClient({ endpoints })
  let breaks = 0
  const watch = client.watch('k', { onDisconnect: () => breaks++ })
  await watch.created
  for (let i = 0; i < 70; i++) await writer.put('k', String(i))
  served.member.leader = false
  await expect.poll(() => breaks).toBeGreaterThan(0)
  served.member.leader = true
  await expect.poll(() => served.member.hub.numbers.watchers).toBe(1)
  const before = breaks
  // Several request timeouts.
  await sleep(2_000)
  const after = breaks
  client.close()
  writer.close()
  expect(after - before).toBe(0)
})

it('a client with more watches than one connection carries can still write', {
  tags: 'slow',
}, async () => {
  const client = new EtcdClient({ endpoints: [served.channel.endpoint] })
  try {
    const watches = Array.from({ length: 1_100 }, (_, i) => client.watch(`k${i}`))
    await Promise.all(watches.map((watch) => watch.created))
    await client.put('k1099', 'v')
    expect((await watches.at(-1)?.next())?.value?.events.length).toBe(1)
  } finally {
    client.close()
  }
})

it('a client without a timeout can watch and keep leases alive', async () => {
  const endpoints = [served.channel.endpoint]
  const never = Number.POSITIVE_INFINITY
  const client = new EtcdClient({ endpoints, requestTimeoutMs: never, attemptTimeoutMs: never })
  try {
    expect(await client.watch('k').created).toBe(1)
    const { ID } = await client.grant(60)
    expect((await client.keepAliveOnce(ID)).TTL).toBe(60)
  } finally {
    client.close()
  }
})
