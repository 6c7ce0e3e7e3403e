/** The time after which a client leaves a silent member does not limit work that takes longer. */
import { once } from 'node:events'
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { LEASE_KEEP_ALIVE, RANGE } from '../../../src/client/etcd/methods.js'
import { Client, type ClientOptions, EtcdClient } from '../../../src/client/index.js'
import { QUERY, SCALE } from '../../../src/client/methods.js'
import { RangeRequest, RangeResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { connect } from '../../../src/rpc/channel.js'
import { CLIENT_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { createServer as createRpcServer } from '../../../src/rpc/server.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { type CallContext, type Route, streaming, unary } from '../../../src/rpc/types.js'
import { openTables, table } from '../../../src/tables/index.js'
import { Member } from '../server/etcd/member.js'
import { closing, PATIENT } from './both.js'

const ATTEMPT_MS = 20
/** Longer than any attempt of `Client`, whose timeout grows fourfold. */
const WORK_MS = 10 * ATTEMPT_MS
const OPTIONS = { ...PATIENT, attemptTimeoutMs: ATTEMPT_MS }
const NO_KEYS = RangeResponse.decode(new Uint8Array())

async function serve(...routes: Route[]): Promise<string> {
  const server = createRpcServer({ routes, limits: CLIENT_PORT_LIMITS, onError: () => {} })
  closing({ close: () => server.close(0) })
  return `127.0.0.1:${(await server.listen('127.0.0.1', 0)).port}`
}

/** Members that answer each read after `work`, and note its call. */
function members(count: number, work: (nth: number) => Promise<unknown>) {
  const calls: CallContext[] = []
  const after =
    <T>(answer: T) =>
    (_: unknown, call: CallContext) =>
      work(calls.push(call)).then(() => answer)
  const routes = [
    unary(RANGE, after(NO_KEYS)),
    unary(QUERY, after(QUERY.response.decode(new Uint8Array()))),
  ]
  const started = Promise.all(Array.from({ length: count }, () => serve(...routes)))
  return started.then((endpoints) => ({ endpoints, calls }))
}

/** Passes on 1,000 bytes of the member each millisecond at most. */
async function slowLink(endpoint: string): Promise<string> {
  const server = createServer(async (near) => {
    const far = connectTcp(Number(endpoint.split(':')[1]), '127.0.0.1')
    near.on('error', () => far.destroy()).pipe(far)
    try {
      for await (const bytes of far)
        for (let at = 0; at < bytes.length; at += 1_000, await sleep(1))
          near.write(bytes.subarray(at, at + 1_000))
    } catch {}
    near.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(closing(server).address() as AddressInfo).port}`
}

const never = () => new Promise(() => {})
const query = (options: ClientOptions, consistency: 'stale' | 'linearizable') =>
  closing(new Client(options)).query(Uint8Array.of(1), { consistency })

describe.each<[string, (options: ClientOptions) => Promise<unknown>]>([
  ['a range of EtcdClient', (options) => closing(new EtcdClient(options)).range('k')],
  ['a query of Client', (options) => query(options, 'linearizable')],
  ['a stale query of Client', (options) => query(options, 'stale')],
])('%s', (_, read) => {
  const limited = { ...OPTIONS, requestTimeoutMs: 4_000, commandTimeoutMs: 4_000 }

  it.each([
    [1, 2],
    [3, 3],
  ])('that is slow at %i members succeeds with at most %i requests', async (count, most) => {
    const { endpoints, calls } = await members(count, () => sleep(WORK_MS))
    await read({ ...limited, endpoints })
    expect(calls.length).toBeLessThanOrEqual(most)
  })

  it('leaves a frozen member for a slow one, and cancels the call there', async () => {
    const { endpoints, calls } = await members(3, (nth) => (nth === 1 ? never() : sleep(WORK_MS)))
    await read({ ...OPTIONS, endpoints })
    await expect.poll(() => calls[0]?.cancelled).toBe(true)
  })
})

it('a read through a proxy is sent again if the member behind it is frozen', async () => {
  const { endpoints } = await members(1, (nth) => (nth === 1 ? never() : sleep(0)))
  expect(await closing(new EtcdClient({ ...OPTIONS, endpoints })).get('k')).toBeNull()
})

it('an aborted read is cancelled at its members', async () => {
  const { endpoints, calls } = await members(2, never)
  const stop = new AbortController()
  const read = closing(new EtcdClient({ ...OPTIONS, endpoints })).get('k', { signal: stop.signal })
  await expect.poll(() => calls.length).toBe(2)
  stop.abort(new Error('enough'))
  await expect(read).rejects.toThrow('enough')
  await expect.poll(() => calls.map(({ cancelled }) => cancelled)).toEqual([true, true])
})

describe('over a slow link', { tags: 'slow' }, () => {
  const value = new Uint8Array(1_200_000)

  async function largeAnswer() {
    const asked = { count: 0 }
    const kv = { key: Uint8Array.of(1), value, createRevision: 1, modRevision: 1, version: 1 }
    const answer = () => {
      asked.count++
      return { ...NO_KEYS, kvs: [{ ...kv, lease: '0' }] }
    }
    return { endpoint: await serve(unary(RANGE, answer)), asked }
  }

  it('no other member is asked while the answer arrives', async () => {
    const { endpoint, asked } = await largeAnswer()
    const endpoints = [await slowLink(endpoint), await slowLink(endpoint)]
    const times = { attemptTimeoutMs: 600, requestTimeoutMs: 20_000 }
    const kv = await closing(new EtcdClient({ endpoints, ...times })).get('k')
    expect([kv?.value.length, asked.count]).toEqual([value.length, 1])
  })

  it('a connection stays open while the answer to its ping waits behind data', async () => {
    const endpoint = await slowLink((await largeAnswer()).endpoint)
    const channel = closing(connect(endpoint, { keepaliveMs: 50, keepaliveTimeoutMs: 500 }))
    const { kvs } = await channel.unary(RANGE, RangeRequest.decode(new Uint8Array()))
    expect(kvs[0]?.value.length).toBe(value.length)
  })
})

it('a request to the leader may take long, although other nodes are known', async () => {
  const done = { wanted: ['n1'], missing: [] }
  const leader = await serve(unary(SCALE, () => sleep(WORK_MS, done)))
  const follower = await serve(
    unary(SCALE, () => Promise.reject(new RpcError(Code.FAILED_PRECONDITION, 'not leader'))),
  )
  const client = closing(new Client({ ...OPTIONS, endpoints: [leader, follower] }))
  expect(await client.scale(1)).toEqual(done)
})

it('a lease is renewed by a member that answers slowly', async () => {
  const endpoint = await serve(
    streaming(LEASE_KEEP_ALIVE, (stream) =>
      stream.onMessage(({ ID }) => {
        setTimeout(() => stream.write({ header: undefined, ID, TTL: 7 }), WORK_MS)
      }),
    ),
  )
  const client = closing(new EtcdClient({ ...OPTIONS, endpoints: [endpoint] }))
  expect(await client.keepAliveOnce('1', { timeoutMs: 4_000 })).toMatchObject({ TTL: 7 })
})

it.each(['read', 'write'] as const)(
  'the reads in a %s of tables have its time, not that of the client',
  async (call) => {
    const slowed = new Member().routes.map((route): Route => {
      if (route.kind !== 'unary') return route
      return {
        ...route,
        handler: (...all: [unknown, CallContext]) =>
          sleep(WORK_MS).then(() => route.handler(...all)),
      }
    })
    const endpoints = [await serve(...slowed)]
    const client = closing(new EtcdClient({ endpoints, requestTimeoutMs: WORK_MS / 2 }))
    const db = closing(openTables(client, { rows: table<number>() }))
    expect(await db[call](({ rows }) => rows.list(), { timeoutMs: 4_000 })).toEqual([])
  },
)
