/** The requests of one client must leave time in each turn of the event loop for others. */
import { connect } from 'node:http2'
import { afterEach, expect, it } from 'vitest'
import { connect as connectTo } from '../../../src/rpc/channel.js'
import { streaming, unary } from '../../../src/rpc/types.js'
import { TurnCount } from '../../support/turns.js'
import { message } from './raw-frames.js'
import { chat, deferred, echo, type World, world } from './support.js'

let w: World
afterEach(() => w.end())

it('simultaneous calls are served a few at a time', async () => {
  const turns = new TurnCount()
  const route = unary(echo, (request) => {
    turns.busy(25)
    return request
  })
  w = await world([route])
  await w.channel.unary(echo, 'first')
  const asked = Array.from({ length: 20 }, (_, i) => String(i))
  expect(await Promise.all(asked.map((one) => w.channel.unary(echo, one)))).toEqual(asked)
  expect(turns.end()).toBeLessThanOrEqual(2)
})

it('messages of one stream are delivered a few at a time, in order', { tags: 'slow' }, async () => {
  const turns = new TurnCount()
  const heard: string[] = []
  const over = deferred()
  const route = streaming(chat, (stream) => {
    stream.onMessage((text) => {
      turns.busy(5)
      heard.push(text)
    })
    stream.onEnd(() => {
      stream.end()
      over.resolve()
    })
  })
  w = await world([route])
  const session = connect(`http://127.0.0.1:${w.port}`)
  const headers = { ':method': 'POST', ':path': chat.path, 'content-type': 'application/grpc' }
  const said = Array.from({ length: 100 }, (_, i) => String(i))
  session.request(headers).end(Buffer.concat(said.map((text) => message(text))))
  await over.promise
  session.destroy()
  expect(heard).toEqual(said)
  expect(turns.end()).toBeLessThanOrEqual(10)
})

it('a client that waits for its turn does not time out as inactive', { tags: 'slow' }, async () => {
  const turns = new TurnCount()
  const heard: string[] = []
  let asked = 0
  const half = message('two')
  const slow = unary(echo, (request) => {
    // By now all other requests wait.
    if (++asked === 3) stream.write(half.subarray(6))
    turns.busy(40)
    return request
  })
  const route = streaming(chat, (own) => own.onMessage((text) => heard.push(text)))
  w = await world([slow, route], { limits: { stallMsMax: 500 } })
  const others = Array.from({ length: 40 }, () => connectTo(`127.0.0.1:${w.port}`))
  await Promise.all(others.map((one) => one.connected(5_000)))
  const session = connect(`http://127.0.0.1:${w.port}`)
  const headers = { ':method': 'POST', ':path': chat.path, 'content-type': 'application/grpc' }
  const stream = session.request(headers)
  stream.write(Buffer.concat([message('one'), half.subarray(0, 6)]))
  await expect.poll(() => heard, { interval: 5 }).toEqual(['one'])
  await Promise.all(others.map((one) => one.unary(echo, 'x')))
  await expect.poll(() => heard).toEqual(['one', 'two'])
  for (const one of others) one.close()
  session.destroy()
})
