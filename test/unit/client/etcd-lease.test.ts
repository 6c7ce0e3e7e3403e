/** Locks and leases when the caller provides the lease. */
import { afterEach, expect, it } from 'vitest'
import { dialEndpoint } from '../../../src/client/dial.js'
import { EtcdClient } from '../../../src/client/index.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import type { Channel } from '../../../src/rpc/types.js'
import { Member } from '../server/etcd/member.js'

const ends: (() => unknown)[] = []
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end()
})

async function connected() {
  const { channel, close } = await new Member().serve()
  const client = new EtcdClient({ endpoints: [channel.endpoint] })
  ends.push(close, () => client.close())
  return client
}

it.each([
  ['with', { user: { name: 'ann', password: 'x' } }],
  ['without', {}],
])('a client %s a user can be closed while a renewal is in flight', async (_, login) => {
  const { channel, close } = await new Member().serve()
  ends.push(close)
  const client = new EtcdClient({ endpoints: [channel.endpoint], ...login })
  const lease = await client.lease(60)
  const renewal = lease.keepAliveOnce()
  await new Promise(setImmediate)
  client.close()
  await expect(renewal).rejects.toMatchObject({ kind: 'Indeterminate' })
})

it('locks with the same name exclude each other, even with the same lease', async () => {
  const client = await connected()
  const lease = await client.lease(60)
  const first = await client.lock('l', { lease })
  const happened: string[] = []
  const given = new AbortController()
  const second = client.lock('l', { lease, signal: given.signal })
  const third = client.lock('l', { lease }).finally(() => happened.push('locked'))
  // A cancelled request does not let the next one pass.
  given.abort(new Error('enough'))
  await expect(second).rejects.toThrow('enough')
  await client.range('l/', { prefix: true })
  happened.push('released')
  await first.release()
  expect((await third).token).toBeGreaterThan(first.token)
  expect(happened).toEqual(['released', 'locked'])
  // Releasing the first lock does not release the third.
  await first.release()
  expect((await client.range('l/', { prefix: true, countOnly: true })).count).toBe(1)
})

it('cancelling a lock request before its first answer leaves no key', async () => {
  const { channel, close } = await new Member().serve()
  const given = new AbortController()
  const dial = (endpoint: string): Channel => {
    const dialed = dialEndpoint(endpoint)
    const unary: Channel['unary'] = async (method, request, options) => {
      const response = await dialed.unary(method, request, options)
      if (given.signal.aborted || !method.path.endsWith('/Txn')) return response
      given.abort(new Error('enough'))
      throw new RpcError(Code.UNAVAILABLE, 'the connection broke')
    }
    return new Proxy(dialed, {
      get: (of, name) => {
        if (name === 'unary') return unary
        const value: unknown = Reflect.get(of, name, of)
        return typeof value === 'function' ? value.bind(of) : value
      },
    })
  }
  const client = new EtcdClient({ endpoints: [channel.endpoint], dial })
  ends.push(close, () => client.close())
  const lease = await client.lease(60)
  await expect(client.lock('l', { lease, signal: given.signal })).rejects.toThrow('enough')
  expect((await client.range('l', { prefix: true })).count).toBe(0)
})

it('a lease without keep-alives is lost when its TTL has passed, not before', {
  tags: 'slow',
}, async () => {
  const client = await connected()
  const lease = await client.lease(2, { keepAlive: false })
  const from = performance.now()
  await lease.keepAliveOnce()
  await expect.poll(() => lease.lost.aborted).toBe(true)
  expect(performance.now() - from).toBeGreaterThanOrEqual(2_000)
  expect(lease.lost.reason).toMatchObject({ kind: 'LeaseLost' })
})

it('a lease survives a cluster that answers slowly', { tags: 'timed' }, async () => {
  const member = new Member()
  for (const route of member.routes) {
    if (route.kind !== 'stream' || !route.method.path.endsWith('/LeaseKeepAlive')) continue
    const { handler } = route
    const slow: typeof handler = (stream, context) => {
      const { onMessage } = stream
      stream.onMessage = (hear) =>
        onMessage.call(stream, (message) => void setTimeout(hear, 900, message))
      return handler(stream, context)
    }
    Object.assign(route, { handler: slow })
  }
  const { channel, close } = await member.serve()
  const client = new EtcdClient({ endpoints: [channel.endpoint] })
  ends.push(close, () => client.close())
  const lease = await client.lease(3)
  const from = performance.now()
  await expect.poll(() => lease.lost.aborted || performance.now() - from > 3_500).toBe(true)
  expect(lease.lost.aborted).toBe(false)
})
