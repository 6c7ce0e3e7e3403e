import { once } from 'node:events'
import { createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { expect, it, vi } from 'vitest'
import { connect } from '../../../src/rpc/channel.js'
import { echo } from './support.js'

it('a channel sends pings only during calls', async () => {
  const server = createServer()
  const pings: string[] = []
  let underWay = false
  server.on('session', (session) => {
    session.on('ping', () => pings.push(underWay ? 'during a call' : 'between calls'))
  })
  const seen = once(server, 'stream')
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const channel = connect(`127.0.0.1:${port}`, { keepaliveMs: 5 })
  await channel.connected(5_000)
  await new Promise((resolve) => setTimeout(resolve, 50))
  underWay = true
  const call = channel.unary(echo, 'never answered').catch(() => {})
  await seen
  await expect.poll(() => pings.length).toBeGreaterThan(0)
  channel.close()
  await call
  server.close()
  expect(new Set(pings)).toEqual(new Set(['during a call']))
})

it('a ping that was due between calls is sent with the next call', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  const server = createServer()
  let pings = 0
  server.on('session', (session) => session.on('ping', () => pings++))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const channel = connect(`127.0.0.1:${port}`, { keepaliveMs: 10_000 })
  try {
    await channel.connected(5_000)
    vi.advanceTimersByTime(10_000)
    for (const text of ['first', 'second']) channel.unary(echo, text).catch(() => {})
    await vi.waitFor(() => expect(pings).toBe(1))
  } finally {
    channel.close()
    server.close()
    vi.useRealTimers()
  }
})
