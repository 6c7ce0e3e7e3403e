/** JSON answers share one memory budget. A client that disconnects before it has its answer must not keep its part. */
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { afterEach, expect, test, vi } from 'vitest'
import { RangeResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { CallTally } from '../../../src/rpc/call-tally.js'
import { etcdKv } from '../../../src/rpc/etcd-services.js'
import { createGateway } from '../../../src/rpc/http/gateway.js'
import { CLIENT_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { Code } from '../../../src/rpc/status.js'
import { unary } from '../../../src/rpc/types.js'
import { THIS_NODE, WorkQueue } from '../../../src/rpc/work-queue.js'
import { deferred, dial, readAll, type World, world } from './support.js'

const BODY = JSON.stringify({ key: 'Zm9v' })
const ASKED = `POST /v3/kv/range HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${BODY.length}\r\nConnection: close\r\n\r\n${BODY}`

let w: World
afterEach(() => {
  vi.useRealTimers()
  return w.end()
})

test('an answer to a client that has disconnected uses no budget', async () => {
  const value = new Uint8Array(300_000)
  const kv = { key: value, value, createRevision: 1, modRevision: 1, version: 1, lease: '0' }
  const found = { header: undefined, kvs: [kv], more: false, count: 1 }
  const answer = RangeResponse.encode(found).finish()
  let gate = deferred()
  const routes = [
    unary(etcdKv.range, async () => {
      await gate.promise
      return answer
    }),
  ]
  const tally = new CallTally(routes)
  const limits = { ...CLIENT_PORT_LIMITS, unreadJsonBytesMax: 1_000_000 }
  const gateway = createGateway({ ...limits, routes, tally, onError: () => {} })
  let closed = 0
  w = await world([], {
    http1: (request, response) => {
      response.once('close', () => closed++)
      gateway(request.url ?? '')?.(request, response)
    },
  })
  for (let i = 1; i <= 3; i++) {
    gate = deferred()
    const gone = await dial(w.port)
    gone.write(ASKED)
    await expect.poll(() => [...tally.all()][0]?.started).toBe(i)
    gone.resetAndDestroy()
    await expect.poll(() => closed).toBe(i)
    gate.resolve()
  }
  const socket = await dial(w.port)
  const all = readAll(socket)
  socket.write(ASKED)
  expect(await all).toContain('200 OK')
  expect([...tally.all()][0]?.ended[Code.CANCELLED]).toBe(3)
})

test('sends JSON above the budget one after another, also to a client that closes its side', async () => {
  const value = new Uint8Array(300_000)
  const kv = { key: value, value, createRevision: 1, modRevision: 1, version: 1, lease: '0' }
  const answer = RangeResponse.encode({ header: undefined, kvs: [kv, kv], more: false, count: 2 })
  const encoded = answer.finish()
  const limits = { width: 1, waitersMax: 9, responseBytesMax: 100_000, heldBytesMax: 1e7 }
  const jsonQueue = new WorkQueue(limits)
  const routes = [unary(etcdKv.range, () => encoded)]
  const gateway = createGateway({ ...CLIENT_PORT_LIMITS, routes, jsonQueue, onError: () => {} })
  w = await world([], {
    http1: (request, response) => gateway(request.url ?? '')?.(request, response),
  })
  const ask = async (send: 'write' | 'end') => {
    const socket = await dial(w.port)
    const all = readAll(socket)
    socket[send](ASKED)
    expect(await all).toMatch(/200 OK.*"count":"2"/s)
  }
  await Promise.all([ask('write'), ask('write'), ask('write')])
  await ask('end')
  await expect.poll(() => jsonQueue.reservedBytes).toBe(0)
})

test('closes the connection of an unread response once others wait for its memory', {
  tags: 'slow',
}, async () => {
  const value = new Uint8Array(12_000_000)
  const kv = { key: Uint8Array.of(1), value, createRevision: 1, modRevision: 1, version: 1 }
  const found = { header: undefined, kvs: [{ ...kv, lease: '0' }], more: false, count: 1 }
  const routes = [unary(etcdKv.range, () => RangeResponse.encode(found).finish())]
  const limits = { width: 1, waitersMax: 9, responseBytesMax: 100_000, heldBytesMax: 1e8 }
  const jsonQueue = new WorkQueue(limits)
  const gateway = createGateway({ ...CLIENT_PORT_LIMITS, routes, jsonQueue, onError: () => {} })
  let served!: ServerResponse
  w = await world([], {
    http1: (request, response) => {
      served = response
      gateway(request.url ?? '')?.(request, response)
    },
  })
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  const client = await dial(w.port)
  client.write(ASKED)
  await once(client, 'readable')
  vi.advanceTimersByTime(10_000)
  expect(served.destroyed).toBe(false)

  const drained = once(served, 'drain')
  client.resume()
  await drained
  client.pause()
  const need = { slot: false, responseBytes: 100_000, heldBytes: 0 }
  const next = jsonQueue.run(THIS_NODE, need, async () => {})
  vi.advanceTimersByTime(4_000)
  expect(served.destroyed).toBe(false)
  vi.advanceTimersByTime(1_000)
  expect(served.destroyed).toBe(true)
  await next
  expect([served.writableEnded, jsonQueue.reservedBytes]).toEqual([false, 0])
  client.destroy()
})
