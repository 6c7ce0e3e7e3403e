/** The stream that a client's watches share. */
import { describe, expect, it, vi } from 'vitest'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { elapse, type ScriptedStream, scripted } from './scripted-watches.js'

const HEARTBEAT_MS = 5_000
const PAUSE_MS = 1_000
const DENIED = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied'
const EXPIRED = 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token'
const user = { name: 'ann', password: 'x' }

/** Ends the stream, and returns the revisions from which its watches continue. */
async function resumedAt(last: () => ScriptedStream) {
  last().end()
  await elapse(PAUSE_MS)
  last().confirm(1_000)
  return Object.fromEntries([...last().watches].map(([key, one]) => [key, one.startRevision]))
}

describe('watches', () => {
  it('share one stream, which closes with the last of them', async () => {
    const { client, streams, last } = scripted()
    const [a, b] = [client.watch('a'), client.watch('b')]
    last().confirm(1)
    last().put('b', 2)
    expect((await b.next()).value?.revision).toBe(2)
    a.close()
    expect([last().cancelled, last().isClosed]).toEqual([[last().watches.get('a')!.watchId], false])
    b.close()
    expect(streams.map(({ isClosed }) => isClosed)).toEqual([true])
  })

  it('get their own rejections, in the order of the requests', async () => {
    const { client, last } = scripted()
    client.watch('first')
    last().confirm(1)
    const [closed, denied, allowed] = ['closed', 'denied', 'allowed'].map((k) => client.watch(k))
    closed!.close()
    last().reject(DENIED)
    last().reject(DENIED)
    last().confirm(7)
    await expect(denied!.created).rejects.toMatchObject({ kind: 'NotPermitted' })
    expect(await allowed!.created).toBe(7)
  })

  it('are cancelled after their confirmation if they were closed before it', () => {
    const { client, last } = scripted()
    client.watch('first')
    last().confirm(1)
    client.watch('closed').close()
    last().confirm(1)
    expect(last().cancelled).toEqual([last().watches.get('closed')!.watchId])
  })

  it('are created one at a time at a server that chooses their ids', () => {
    const { client, last } = scripted()
    for (const key of 'abc') client.watch(key)
    last().creates.shift()
    last().respond(1, { created: true, watchId: 0 })
    expect(last().creates.map(({ startRevision }) => startRevision)).toEqual([0])
  })

  it('miss no change while they wait for the first confirmation of their stream', async () => {
    const { client, last } = scripted()
    client.watch('first')
    const waiting = client.watch('waiting')
    client.watch('past', { startRevision: 3 })
    last().respond(5, { created: true, watchId: last().creates.shift()!.watchId })
    client.watch('later')
    expect(last().creates.map(({ startRevision }) => startRevision)).toEqual([6, 3, 0])
    last().confirm(9)
    expect(await waiting.created).toBe(5)
  })

  it('stay together while a server is overloaded', async () => {
    const { client, open, last } = scripted()
    for (const key of 'abcd') client.watch(key)
    last().end(Code.RESOURCE_EXHAUSTED, 'too many calls')
    await elapse(PAUSE_MS)
    expect(open()).toHaveLength(1)
  })

  it('go to the next member if one is full, while the others stay', async () => {
    const { client, open, last } = scripted({ endpoints: ['a:1', 'b:1'] })
    client.watch('first')
    last().confirm(1)
    const watch = client.watch('second')
    last().reject('etcdserver: too many requests')
    await elapse(PAUSE_MS)
    last().confirm(7)
    expect(await watch.created).toBe(7)
    expect(open().map(({ endpoint }) => endpoint)).toEqual(['a:1', 'b:1'])
  })

  it('all leave a full member after its first rejection', async () => {
    const { client, open, last } = scripted({ endpoints: ['a:1', 'b:1'] })
    for (const key of 'abc') client.watch(key)
    last().reject('etcdserver: too many requests')
    await elapse(PAUSE_MS)
    last().confirm(1)
    expect(open().map(({ endpoint, watches }) => [endpoint, watches.size])).toEqual([['b:1', 3]])
  })

  it('cause a warning if every endpoint stays full', async () => {
    const { client, last } = scripted()
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    client.watch('a')
    for (let i = 0; i < 12; i++, await elapse(PAUSE_MS))
      last().reject('etcdserver: too many requests')
    expect(warn.mock.calls).toEqual([[expect.stringContaining('watch limit'), 'QuorateWarning']])
    warn.mockRestore()
  })

  it.each([
    ['revision', 'quorate: the changes of revision 2 are too large for one response'],
    ['request', 'grpc: received message larger than max'],
  ])('continue beside one whose %s ends every stream', async (_, message) => {
    const { client, open } = scripted()
    for (const key of 'abcdefg') client.watch(key)
    for (let round = 0; round < 5; round++, await elapse(PAUSE_MS))
      for (const stream of open()) {
        stream.confirm(1)
        if (stream.watches.has('c')) stream.end(Code.RESOURCE_EXHAUSTED, message)
      }
    const keys = open().flatMap(({ watches }) => [...watches.keys()])
    expect(keys.sort().join('')).toBe('abdefg')
  })

  it("are divided if their requests exceed a proxy's body limit", async () => {
    const { client, last, open } = scripted()
    for (const key of 'abcd') client.watch(key.repeat(100_000))
    last().respond(1, { created: true, watchId: last().creates.shift()!.watchId })
    last().end(Code.UNKNOWN, 'Received HTTP status code 413')
    await elapse(PAUSE_MS)
    expect(open()).toHaveLength(2)
  })
})

describe('the heartbeat', () => {
  it('reopens the stream on a new connection after two missing responses', async () => {
    const { client, server, streams, last } = scripted()
    const reasons: string[] = []
    client.watch('a', { onDisconnect: ({ message }) => reasons.push(message) })
    last().confirm(1)
    await elapse(3 * HEARTBEAT_MS - 1)
    expect(streams).toHaveLength(1)
    await elapse(PAUSE_MS)
    expect([streams.length, server.redials]).toEqual([2, 1])
    expect(reasons).toEqual([expect.stringContaining('heartbeat')])
  })

  it.each([
    ['moves the watches after a redial, if the old connection is silent', false, 2],
    ['keeps them on an old connection that responds', true, 1],
  ])('%s', async (_, responds, opened) => {
    const { client, server, streams, last } = scripted()
    client.watch('a')
    last().confirm(1)
    server.respond = () => Promise.reject(new RpcError(Code.UNAVAILABLE, 'HTTP 502'))
    for (; server.redials === 0; await elapse(100)) await client.put('a', '').catch(() => {})
    if (responds) last().confirm(1)
    await elapse(2_000)
    expect(streams).toHaveLength(opened)
  })

  it.each(['quorate', 'etcd'] as const)('keeps a stream to %s without progress', async (kind) => {
    const { client, streams, last } = scripted()
    client.watch('a', { startRevision: 2 })
    for (let beat = 0; beat < 10; beat++, await elapse(HEARTBEAT_MS)) last().confirm(1, kind)
    expect(streams).toHaveLength(1)
  })

  it('is satisfied by a part of a large response', async () => {
    const { client, streams, last } = scripted()
    client.watch('a')
    last().confirm(1)
    for (let beat = 0; beat < 10; beat++, await elapse(HEARTBEAT_MS))
      last().options.observer?.received()
    expect(streams).toHaveLength(1)
  })

  it('needs no create request while Quorate reports progress', async () => {
    const { client, last } = scripted()
    client.watch('a')
    last().confirm(1)
    await elapse(HEARTBEAT_MS)
    last().confirm(1)
    for (let beat = 0; beat < 5; beat++, await elapse(HEARTBEAT_MS))
      last().respond(1, { watchId: -1 })
    expect([last().progressRequests, last().creates]).toEqual([6, []])
  })
})

describe('the heartbeat at etcd', () => {
  it('needs no create request, which etcd logs if the token has expired', async () => {
    const { client, streams, last } = scripted()
    client.watch('a')
    last().confirm(1, 'etcd')
    await elapse(HEARTBEAT_MS)
    last().confirm(1, 'etcd')
    for (let beat = 0; beat < 5; beat++, await elapse(HEARTBEAT_MS))
      last().respond(90, { watchId: -1 })
    expect([streams.length, last().creates]).toEqual([1, []])
    last().respond(90, { watchId: -1 })
    expect(await resumedAt(last)).toEqual({ a: 2 })
  })

  it('sends no progress request to its gRPC proxy', async () => {
    const { client, streams, last } = scripted()
    client.watch('a')
    last().creates.shift()
    last().respond(1, { created: true, watchId: 0 })
    for (let beat = 0; beat < 5; beat++, await elapse(HEARTBEAT_MS)) last().confirm(1, 'etcd')
    expect([streams.length, last().progressRequests]).toEqual([1, 0])
  })
})

describe('progress', () => {
  it('moves only watches that were confirmed before its request and have no fragment', async () => {
    const { client, last } = scripted()
    const idle = client.watch('idle')
    client.watch('fragmented')
    client.watch('future', { startRevision: 500 })
    last().confirm(1)
    await elapse(HEARTBEAT_MS)
    last().confirm(1)
    client.watch('late', { startRevision: 3 })
    last().confirm(90)
    last().put('fragmented', 50, { fragment: true })
    last().respond(90, { watchId: -1 })
    expect(await resumedAt(last)).toEqual({ idle: 91, fragmented: 2, future: 500, late: 3 })
    idle.close()
    expect((await idle.next()).done).toBe(true)
  })

  it('is not trusted from etcd, which may send it before older events', async () => {
    const { client, last } = scripted()
    client.watch('a')
    for (let beat = 0; beat < 3; beat++, await elapse(HEARTBEAT_MS)) last().confirm(1, 'etcd')
    last().respond(90, { watchId: -1 })
    expect(last().cancelled).toEqual([Number.MAX_SAFE_INTEGER])
    expect(await resumedAt(last)).toEqual({ a: 2 })
  })
})

describe('a slow consumer', () => {
  function overrun() {
    const scene = scripted()
    const { client, last } = scene
    const disconnects: unknown[] = []
    const slow = client.watch('slow', { onDisconnect: (error) => disconnects.push(error) })
    const fast = client.watch('fast')
    last().confirm(1)
    for (let revision = 2; revision < 100; revision++) last().put('slow', revision, { bytes: 2e4 })
    return { ...scene, slow, fast, disconnects }
  }

  it('delays no other watch, and continues from its position', async () => {
    const { slow, fast, last } = overrun()
    expect(last().cancelled).toEqual([last().watches.get('slow')!.watchId])
    last().put('fast', 100)
    expect((await fast.next()).value?.revision).toBe(100)
    await elapse(HEARTBEAT_MS)
    last().confirm(100)
    last().respond(100, { watchId: -1 })
    for (let revision = 2; revision < 66; revision++)
      expect((await slow.next()).value?.revision).toBe(revision)
    expect(last().creates.map(({ startRevision }) => startRevision)).toEqual([66])
  })

  it('learns of a disconnection, and stays cancelled on the next stream', async () => {
    const { disconnects, last } = overrun()
    await resumedAt(last)
    expect(disconnects).toHaveLength(1)
    expect(last().cancelled).toEqual([last().watches.get('slow')!.watchId])
  })
})

describe('with a user', () => {
  async function watchWithNewToken({ client, last }: ReturnType<typeof scripted>, key: string) {
    const watch = client.watch(key)
    await elapse(0)
    last()?.reject(EXPIRED)
    await elapse(PAUSE_MS)
    last()?.confirm(1)
    return watch
  }

  it('the first watch opens its stream right after the login', async () => {
    const { client, streams } = scripted({ user })
    client.watch('a')
    await elapse(0)
    expect(streams.map(({ options }) => options.metadata?.token)).toEqual(['token 1'])
  })

  it('the first watch opens its stream before a write that has logged in sooner', async () => {
    const { client, server, streams } = scripted({ user, endpoints: ['a:1', 'b:1'] })
    let endpointsAtPut: string[] = []
    server.respond = (method, endpoint) => {
      if (method === 'Put') endpointsAtPut = streams.map((stream) => stream.endpoint)
      return endpoint === 'a:1' ? new Promise(() => {}) : undefined
    }
    client.watch('a')
    await client.put('a', '1')
    expect(endpointsAtPut).toEqual(['b:1'])
  })

  it('the first call logs in, although a watch has found authentication disabled', async () => {
    const { client, server, streams } = scripted({ user })
    server.respond = () => {
      throw new RpcError(Code.FAILED_PRECONDITION, 'etcdserver: authentication is not enabled')
    }
    client.watch('a')
    await elapse(0)
    expect(streams).toHaveLength(1)
    const methods: string[] = []
    server.respond = (method) => void methods.push(method)
    await client.put('a', '1')
    expect(methods).toEqual(['Authenticate', 'Put'])
  })

  it('a renewal of a lease waits for a login, and is sent even if that fails', async () => {
    const { client, server, streams } = scripted({ user })
    const tokens = () => streams.map(({ options }) => options.metadata?.token)
    server.rejectsLogins = true
    client.keepAliveOnce('1').catch(() => {})
    await elapse(0)
    server.rejectsLogins = false
    client.keepAliveOnce('1').catch(() => {})
    await elapse(0)
    expect(tokens()).toEqual([undefined, 'token 1'])
  })

  it('a lease is renewed while logins get no response', async () => {
    const { client, server, open } = scripted({ user })
    server.respond = (method) =>
      method === 'LeaseGrant' ? { ID: '1', TTL: 10, error: '' } : undefined
    const lease = await client.lease(10)
    // The token expires, and the next login waits behind those of other clients.
    server.respond = (method) =>
      method === 'Authenticate'
        ? new Promise(() => {})
        : Promise.reject(new RpcError(Code.UNAUTHENTICATED, EXPIRED))
    client.get('k').catch(() => {})
    for (let i = 0; i < 200; i++, await elapse(100))
      for (const stream of open()) {
        stream.respond(1, { TTL: 10 } as object)
        stream.end()
      }
    expect(lease.lost.aborted).toBe(false)
  })

  it('a renewal that is denied during a slow login is sent again with the token', async () => {
    const { client, server, last } = scripted({ user, attemptTimeoutMs: 2 * PAUSE_MS })
    const login = new Promise((resolve) => setTimeout(resolve, 1.5 * PAUSE_MS, { token: 'late' }))
    server.respond = (method) => (method === 'Authenticate' ? login : undefined)
    const renewal = client.keepAliveOnce('1')
    await elapse(PAUSE_MS)
    last().end(Code.PERMISSION_DENIED, 'etcdserver: permission denied')
    await elapse(PAUSE_MS / 2)
    expect(last().options.metadata?.token).toBe('late')
    last().respond(1, { TTL: 10 } as object)
    last().end()
    expect(await renewal).toMatchObject({ TTL: 10 })
  })

  it.each([
    [Code.UNKNOWN, 'etcdserver: too many requests'],
    [Code.UNKNOWN, 'context deadline exceeded'],
    [Code.UNAVAILABLE, 'Received HTTP status code 429'],
  ])('a watch retries a login that fails with code %i and "%s"', async (code, text) => {
    const { client, server, last } = scripted({ user })
    const watch = client.watch('a')
    await elapse(0)
    server.respond = () => Promise.reject(new RpcError(code, text))
    last().reject(EXPIRED)
    await elapse(PAUSE_MS)
    server.respond = () => undefined
    await elapse(PAUSE_MS)
    last().confirm(7)
    expect(await watch.created).toBe(7)
  })

  it('a watch that needs a new token opens a further stream', async () => {
    const scene = scripted({ user })
    for (const key of 'ab') await watchWithNewToken(scene, key)
    const tokens = scene.open().map(({ options }) => options.metadata?.token)
    expect(tokens).toEqual(['token 2', 'token 3'])
  })

  it('one rejection of a token moves all watches that wait for that stream', async () => {
    const { client, server, last, open } = scripted({ user })
    for (const key of 'abc') client.watch(key)
    await elapse(0)
    last().reject(EXPIRED)
    await elapse(PAUSE_MS)
    last().confirm(1)
    expect([...last().watches.keys()]).toEqual(['a', 'b', 'c'])
    expect([open().length, server.logins]).toEqual([1, 2])
  })

  it('the number of streams is bounded', async () => {
    const scene = scripted({ user })
    for (let i = 0; i < 40; i++) {
      await watchWithNewToken(scene, `k${i}`)
      for (const stream of scene.open()) stream.confirm(1)
      expect(scene.open().length).toBeLessThanOrEqual(32)
    }
    await elapse(PAUSE_MS)
    scene.last().confirm(1)
    const keys = scene.open().flatMap(({ watches }) => [...watches.keys()])
    expect(keys.filter((key) => key.startsWith('k'))).toHaveLength(40)
  })

  it('a new watch logs in again after a rejected login', async () => {
    const scene = scripted({ user })
    scene.server.rejectsLogins = true
    const rejected = await watchWithNewToken(scene, 'a')
    await expect(rejected.created).rejects.toMatchObject({ kind: 'NotPermitted' })
    scene.server.rejectsLogins = false
    expect(await (await watchWithNewToken(scene, 'a')).created).toBe(1)
  })
})
