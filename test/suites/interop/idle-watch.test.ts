/** etcd disconnects a client that pings too often. The probes of an idle watch must not count as that. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { dialEndpoint } from '../../../src/client/dial.js'
import { EtcdClient } from '../../../src/client/index.js'
import { dialSocket } from '../../../src/rpc/socket-stream.js'
import { startEtcd } from './support/targets.js'
import { TcpProxy } from './support/tcp-proxy.js'

const IDLE_MS = 5 * 60_000

it('an idle watch on etcd stays connected for five minutes', { timeout: 2 * IDLE_MS }, async () => {
  const etcd = await startEtcd()
  onTestFinished(() => etcd.close())
  // A client probes only if it has a second endpoint.
  const proxy = await TcpProxy.start(etcd.endpoints[0]!)
  onTestFinished(() => proxy.close())
  const network = { dial: vi.fn(dialSocket) }
  const channel = dialEndpoint(etcd.endpoints[0]!, { network })
  const probes = vi.spyOn(channel, 'unary')
  const client = new EtcdClient({
    endpoints: [channel.endpoint, proxy.endpoint],
    dial: (endpoint) => (endpoint === channel.endpoint ? channel : dialEndpoint(endpoint)),
  })
  onTestFinished(() => client.close())
  const onDisconnect = vi.fn()
  const watch = client.watch('key', { onDisconnect })
  await watch.created
  await sleep(IDLE_MS)
  expect(
    probes.mock.settledResults.filter(({ type }) => type === 'fulfilled').length,
  ).toBeGreaterThan(100)
  await client.put('key', 'value')
  expect((await watch.next()).value?.events).toHaveLength(1)
  expect(onDisconnect).not.toHaveBeenCalled()
  expect(network.dial).toHaveBeenCalledOnce()
})
