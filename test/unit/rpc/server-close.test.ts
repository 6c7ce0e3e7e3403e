/** What a server that closes does with running calls and their connections. */
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { afterEach, expect, test } from 'vitest'
import { Code, type RpcError } from '../../../src/rpc/status.js'
import { type CallContext, streaming, unary } from '../../../src/rpc/types.js'
import { rawFrame, TYPE } from './raw-frames.js'
import { chat, deferred, dial, echo, readAll, type World, world } from './support.js'

/** Longer than any test may take. */
const LONG_MS = 3_600_000

let w: World
afterEach(() => w.end())

test('waits for a running call', async () => {
  const begun = deferred<void>()
  const answer = deferred<string>()
  const wait = () => {
    begun.resolve()
    return answer.promise
  }
  w = await world([unary(echo, wait)])
  const call = w.channel.unary(echo, 'x')
  await begun.promise
  const closed = w.server.close(LONG_MS)
  answer.resolve('y')
  expect(await call).toBe('y')
  await closed
})

test('ends endless calls at once, so that their clients use another server', async () => {
  const begun = deferred<void>()
  const cancelled = deferred<void>()
  const lock = { ...echo, isEndless: true }
  const wait = (_: string, context: CallContext) => {
    context.onCancelled(cancelled.resolve)
    begun.resolve()
    return new Promise<string>(() => {})
  }
  w = await world([
    unary(lock, wait),
    streaming(chat, (stream) => stream.onMessage((message) => stream.write(message))),
  ])
  const call = w.channel.unary(lock, 'x').catch((error: RpcError) => error)
  const stream = w.channel.stream(chat)
  const ended = new Promise((resolve) => stream.onClose(resolve))
  const heard = new Promise((resolve) => stream.onMessage(resolve))
  stream.write('hello')
  await Promise.all([heard, begun.promise])
  await w.server.close(LONG_MS)
  const stopped = { code: Code.UNAVAILABLE, message: 'etcdserver: server stopped' }
  expect(await ended).toMatchObject(stopped)
  expect(await call).toMatchObject(stopped)
  await cancelled.promise
})

test('does not wait for a client that never acknowledges the end', { tags: 'slow' }, async () => {
  w = await world([])
  const socket = await dial(w.port)
  socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
  socket.write(rawFrame(TYPE.SETTINGS, 0, 0))
  await once(socket, 'data')
  await w.server.close(LONG_MS)
})

test('sends the whole answer to a running HTTP/1.1 request, and that it is the last one', async () => {
  const begun = deferred<ServerResponse>()
  w = await world([], { http1: (_, response) => begun.resolve(response) })
  const socket = await dial(w.port)
  const all = readAll(socket)
  socket.write('GET / HTTP/1.1\r\nHost: h\r\n\r\n')
  const response = await begun.promise
  const closed = w.server.close(LONG_MS)
  // More than the system buffers.
  response.end(`${'x'.repeat(16 * 1024 * 1024)}!`)
  await closed
  const answer = await all
  expect(answer.slice(0, 1_000)).toContain('Connection: close')
  expect(answer.slice(-2)).toBe('x!')
})
