/** Watches of the etcd client. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { Calls } from '../../../src/client/etcd/calls.js'
import { Watch } from '../../../src/client/etcd/watch.js'
import { EtcdClient } from '../../../src/client/index.js'
import { WatchResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { servedMember } from '../server/etcd/served.js'

const empty = WatchResponse.decode(new Uint8Array(0))

/** A watch, and how to answer it on each of its streams. */
function watched() {
  const said: ((response: WatchResponse) => void)[] = []
  const stream = () => {
    let closed: (error: RpcError) => void = () => {}
    return {
      onMessage: (hear: (typeof said)[number]) => void said.push(hear),
      onClose: (hear: typeof closed) => {
        closed = hear
      },
      write: () => true,
      cancel: () => closed(new RpcError(Code.CANCELLED, 'called off')),
    }
  }
  const noted: string[] = []
  const calls = {
    refusals: { note: (_: string, cause: string) => noted.push(cause) },
    settings: { requestTimeoutMs: 5_000 },
    onClose: () => () => {},
    renewsLogin: () => false,
    channels: { liveness: { wait: () => () => {} } },
    stream: () => ({ endpoint: 'a', stream: stream() }),
  }
  return { said, noted, watch: new Watch(calls as unknown as Calls, 'k', {}) }
}

it('a watch that a full member rejects goes to the next member', async () => {
  const { said, noted, watch } = watched()
  const refusal = { canceled: true, cancelReason: 'etcdserver: too many requests' }
  said[0]?.({ ...empty, created: true, ...refusal })
  await expect.poll(() => said.length).toBe(2)
  expect(noted).toEqual(['watches'])
  const header = { clusterId: '1', memberId: '1', revision: 7, raftTerm: 1 }
  said[1]?.({ ...empty, created: true, header })
  expect(await watch.created).toBe(7)
  watch.close()
})

it('a watch without the right to read fails as not permitted', async () => {
  const { said, watch } = watched()
  const cancelReason = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied'
  said[0]?.({ ...empty, created: true, canceled: true, cancelReason })
  await expect(watch.created).rejects.toMatchObject({ kind: 'NotPermitted' })
})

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
