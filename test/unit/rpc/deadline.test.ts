/** No call ends by its deadline before that deadline, and none starts after it. */
import { once } from 'node:events'
import { connect } from 'node:http2'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { CallHeads } from '../../../src/rpc/call-head.js'
import { Deadline } from '../../../src/rpc/deadline.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { streaming, unary } from '../../../src/rpc/types.js'
import { message } from './raw-frames.js'
import { chat, dial, echo, world } from './support.js'

const GO = { 'user-agent': 'grpc-go/1.33.3' }
const put = { ...echo, path: '/etcdserverpb.KV/Put' }
const never = () => new Promise(() => {})

afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

/** Makes one call, and returns its status. `send` sends the request. */
async function statusOf(route, headers, send = (stream) => stream.end(message('x'))) {
  const { port, end } = await world([route])
  const socket = await dial(port)
  onTestFinished(async () => {
    socket.destroy()
    await end()
  })
  const session = connect(`http://127.0.0.1:${port}`, { createConnection: () => socket })
  session.on('error', () => {})
  const head = { ':method': 'POST', ':path': route.method.path, 'content-type': 'application/grpc' }
  const stream = session.request({ ...head, ...headers }).on('error', () => {})
  const response = once(stream, 'response')
  await send(stream, session)
  const [status] = await response
  return `${status['grpc-status']} ${decodeURIComponent(status['grpc-message'])}`
}

it('waits again if its timer fires early', () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const now = vi.spyOn(performance, 'now').mockReturnValue(1_000.5)
  const onPassed = vi.fn()
  const deadline = new Deadline(200, onPassed)
  now.mockReturnValue(1_200)
  vi.advanceTimersByTime(200)
  expect([deadline.remainingMs(), onPassed.mock.calls.length]).toEqual([0.5, 0])
  now.mockReturnValue(1_201)
  vi.advanceTimersByTime(1)
  expect([deadline.remainingMs(), onPassed.mock.calls.length]).toEqual([0, 1])
})

it('keeps the fraction of a millisecond in a timeout', () => {
  const heads = new CallHeads(new Map([[echo.path, unary(echo, never)]]), 1_000)
  const headers = new Map([
    [':method', 'POST'],
    [':path', echo.path],
    ['content-type', 'application/grpc'],
    ['grpc-timeout', '199500u'],
  ])
  expect(heads.of(headers)).toMatchObject({ timeoutMs: 199.5 })
})

it.for([
  ['a unary call', (handler) => unary(put, handler)],
  ['a stream', (handler) => streaming(chat, handler)],
])('does not start %s that arrives with no time left', async ([, routeOf]) => {
  const handler = vi.fn(never)
  const status = await statusOf(routeOf(handler), { ...GO, 'grpc-timeout': '0n' })
  expect([status, handler.mock.calls.length]).toEqual(['4 Deadline exceeded', 0])
})

it('does not start a call whose deadline has passed before its timer fires', async () => {
  const handler = vi.fn(never)
  const status = await statusOf(unary(put, handler), { ...GO, 'grpc-timeout': '1n' })
  expect([status, handler.mock.calls.length]).toEqual(['4 Deadline exceeded', 0])
})

it.for([
  ["etcd's Go client", put, GO, '14 etcdserver: request timed out'],
  ['another client', put, {}, '4 Deadline exceeded'],
  [
    "a Go client of Quorate's API",
    { ...echo, path: '/quorate.v1.Quorate/Query' },
    GO,
    '4 Deadline exceeded',
  ],
])('ends a started call of %s at its deadline', async ([, method, agent, expected]) => {
  // The server's clock stands still until the handler runs, so that the call starts in time.
  const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now())
  const route = unary(method, () => {
    now.mockRestore()
    return never()
  })
  expect(await statusOf(route, { ...agent, 'grpc-timeout': '20m' })).toBe(expected)
})

it.for([Code.CANCELLED, Code.DEADLINE_EXCEEDED])(
  "never gives etcd's Go client a handler's code %i, after which it resends a write",
  async (code) => {
    const route = unary(put, () => Promise.reject(new RpcError(code, 'of another call')))
    expect(await statusOf(route, GO)).toBe('14 etcdserver: request timed out')
  },
)
