import { once } from 'node:events'
import { Agent, createServer, request as httpRequest, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { ByteBudget } from '../../../src/rpc/byte-budget.js'
import { readBody } from '../../../src/rpc/http/body.js'

const budget = new ByteBudget(10)
const read: string[] = []
const server = createServer(async (request, response) => {
  const body = await readBody(request, 8, budget, async () => {}).catch(() => 'broken off')
  read.push(body.toString())
  response.end(read.at(-1))
})
afterEach(() => {
  server.closeAllConnections()
  server.close()
})

test('limits each body and all together, and releases their budget', async () => {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const begin = (text: string) => {
    const request = httpRequest({ port, method: 'POST', agent: false })
    request.on('error', () => {})
    request.write(text)
    return request
  }
  const slow = begin('123456')
  await expect.poll(() => budget.left).toBe(4)
  // By itself it is below the limit for one body.
  begin('12345')
  await expect.poll(() => read).toEqual(['overloaded'])
  expect(budget.left).toBe(4)
  begin('123456789')
  await expect.poll(() => read).toEqual(['overloaded', 'too large'])
  const third = begin('123')
  await expect.poll(() => budget.left).toBe(1)
  third.destroy()
  await expect.poll(() => read.length).toBe(3)
  expect(read[2]).toBe('broken off')
  slow.end('7')
  const [response] = (await once(slow, 'response')) as [IncomingMessage]
  response.resume()
  await once(response, 'end')
  expect(read[3]).toBe('1234567')
  expect(budget.left).toBe(10)
})

test('answers a client that sends too much, and keeps its connection', {
  tags: 'slow',
}, async () => {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  for (const length of [20_000_000, 20_000_000, 3]) {
    const request = httpRequest({ port, method: 'POST', agent })
    request.end(Buffer.alloc(length, 'x'))
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    const [text] = await once(response, 'data')
    expect(String(text)).toBe(length > 8 ? 'too large' : 'xxx')
    response.resume()
  }
  agent.destroy()
})
