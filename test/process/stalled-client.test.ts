/** After a stall Node runs its timers first, although the answers that they wait for have arrived. */
import { once } from 'node:events'
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { Liveness, PROBE } from '../../src/client/liveness.js'
import { connect } from '../../src/rpc/channel.js'
import { FrameType } from '../../src/rpc/http2/frames.js'
import { CLIENT_PORT_LIMITS } from '../../src/rpc/limits.js'
import { createServer as createRpcServer } from '../../src/rpc/server.js'
import { type Channel, unary } from '../../src/rpc/types.js'

const stall = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

it('a connection stays open if its ping was answered during a stall', async () => {
  let answer = (_: null): void => {}
  const routes = [unary(PROBE, () => new Promise<null>((resolve) => (answer = resolve)))]
  const server = createRpcServer({ routes, limits: CLIENT_PORT_LIMITS })
  const { port } = await server.listen('127.0.0.1', 0)
  const proxy = createServer({ noDelay: true }, (near) => {
    const far = near.on('error', () => {}).pipe(connectTcp(port, '127.0.0.1'))
    far.on('error', () => {})
    far.on('data', (frames: Buffer) => {
      near.write(frames)
      if (frames[3] !== FrameType.PING) return
      stall(1_100)
      answer(null)
    })
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const endpoint = `127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const channel = connect(endpoint, { keepaliveMs: 100, keepaliveTimeoutMs: 1_000 })
  onTestFinished(() => {
    channel.close()
    proxy.close()
    return server.close(0)
  })
  expect(await channel.unary(PROBE, null)).toBeNull()
})

it('an endpoint is not silent if it was heard during a stall', async () => {
  const { port1, port2 } = new MessageChannel()
  onTestFinished(() => port1.close())
  const late = { endpoint: 'late', state: 'ready', heardAt: 0, unary: () => new Promise(() => {}) }
  const answer = async () =>
    setImmediate(() => {
      port2.postMessage('a byte')
      stall(300)
    })
  const other = { endpoint: 'other', state: 'ready', unary: answer }
  const liveness = new Liveness(() => other as unknown as Channel)
  liveness.endpoints = () => ['late', 'other']
  liveness.expect(late as unknown as Channel)
  await once(port1, 'message')
  late.heardAt = performance.now()
  await new Promise(setImmediate)
  expect(liveness.avoids(late as unknown as Channel)).toBe(false)
})
