/** How a channel handles errors of connections and servers, also of other implementations. */
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, createServer as createTcp, type Server, type Socket } from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import { connect } from '../../../src/rpc/channel.js'
import { Code, type RpcError } from '../../../src/rpc/status.js'
import type { Channel } from '../../../src/rpc/types.js'
import { message } from './raw-frames.js'
import { chat, deferred, echo } from './support.js'

const closing: (() => void)[] = []
afterEach(() => {
  for (const close of closing.splice(0)) close()
})

async function channelTo(server: Server, limits = {}): Promise<Channel> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const channel = connect(`127.0.0.1:${(server.address() as AddressInfo).port}`, limits)
  closing.push(() => {
    channel.close()
    server.close()
  })
  return channel
}

/** A server of Node's own HTTP/2 module. */
function served(
  onStream: (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void,
  settings = {},
): Promise<Channel> {
  const server = createServer({ settings })
  server.on('stream', (stream, headers) => {
    stream.on('error', () => {})
    onStream(stream, headers)
  })
  return channelTo(server)
}

function answer(stream: ServerHttp2Stream, body: Buffer, trailers = { 'grpc-status': '0' }): void {
  stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers(trailers))
  stream.end(body)
}

const failure = (promise: Promise<unknown>): Promise<RpcError> =>
  promise.then(
    () => expect.fail('resolved'),
    (error) => error,
  )

test('understands another HTTP/2 server, and sends deadline, metadata and method', async () => {
  let seen: IncomingHttpHeaders = {}
  const channel = await served((stream, headers) => {
    seen = headers
    answer(stream, message('x'.repeat(100_000)))
  })
  const metadata = { Token: 't\u00e9', 'key-bin': 'AAE=' }
  const text = await channel.unary(echo, 'hi', { timeoutMs: 5_000, metadata })
  expect(text.length).toBe(100_000)
  expect(seen).toMatchObject({
    ':path': echo.path,
    'grpc-timeout': '5000m',
    token: 't?',
    'key-bin': 'AAE=',
    te: 'trailers',
  })
})

test("queues calls above the server's limit, and all are answered", async () => {
  let open = 0
  let most = 0
  const channel = await served(
    (stream) => {
      most = Math.max(most, ++open)
      setImmediate(() => answer(stream, message('x')))
      stream.once('close', () => open--)
    },
    { maxConcurrentStreams: 3 },
  )
  await channel.connected(5_000)
  const answers = await Promise.all(Array.from({ length: 20 }, () => channel.unary(echo, '')))
  expect(answers).toEqual(Array(20).fill('x'))
  expect(most).toBeLessThanOrEqual(3)
})

test("a new connection's first calls respect the server's limit, since a refusal proves nothing", async () => {
  const slow = (stream) => setImmediate(() => answer(stream, message('x')))
  const channel = await served(slow, { maxConcurrentStreams: 3 })
  const answers = await Promise.all(Array.from({ length: 200 }, () => channel.unary(echo, '')))
  expect(answers).toEqual(Array(200).fill('x'))
})

describe('a failed call reports whether the server may have processed it', () => {
  test.each<[string, (stream: ServerHttp2Stream) => void, Partial<RpcError>]>([
    ['REFUSED_STREAM', (stream) => stream.close(7), { code: Code.UNAVAILABLE }],
    ['another reset', (stream) => stream.close(11), { code: Code.RESOURCE_EXHAUSTED }],
    ['a lost connection', (stream) => stream.session?.destroy(), { code: Code.UNAVAILABLE }],
    [
      'no gRPC there',
      (stream) => stream.respond({ ':status': 404 }, { endStream: true }),
      { code: Code.UNIMPLEMENTED, undelivered: 'unsent' },
    ],
    [
      'a proxy that finds no server',
      (stream) => stream.respond({ ':status': 503 }, { endStream: true }),
      { code: Code.UNAVAILABLE },
    ],
    [
      'an answer without a status',
      (stream) => stream.respond({}, { endStream: true }),
      { code: 13 },
    ],
    ['no message', (stream) => answer(stream, Buffer.alloc(0)), { code: Code.INTERNAL }],
    [
      'two messages',
      (stream) => answer(stream, Buffer.concat([message('a'), message('b')])),
      { code: Code.INTERNAL },
    ],
    [
      'a status of its own',
      (stream) => answer(stream, Buffer.alloc(0), { 'grpc-status': '9' }),
      { code: Code.FAILED_PRECONDITION },
    ],
  ])('%s', async (_, act, expected) => {
    const channel = await served(act)
    const error = await failure(channel.unary(echo, ''))
    expect(error).toMatchObject({ undelivered: undefined, ...expected })
  })

  test('if nothing listens, or something that does not speak HTTP/2', async () => {
    const nobody = connect('127.0.0.1:1')
    expect(await failure(nobody.unary(echo, ''))).toMatchObject({
      message: 'connection refused',
      undelivered: 'unsent',
    })
    nobody.close()
    const http1 = await channelTo(
      createTcp((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')),
    )
    expect((await failure(http1.unary(echo, ''))).undelivered).toBe('unsent')
  })

  test('if a server accepts but never answers, after the deadline', async () => {
    const sockets: Socket[] = []
    const channel = await channelTo(createTcp((socket) => sockets.push(socket)))
    const error = await failure(channel.unary(echo, '', { timeoutMs: 50 }))
    expect(error).toMatchObject({ code: Code.DEADLINE_EXCEEDED, undelivered: 'unsent' })
    for (const socket of sockets) socket.destroy()
  })

  test('after a GOAWAY for an earlier stream', async () => {
    const channel = await served((stream) => {
      if (stream.id === 1) answer(stream, message('x'))
      else stream.session?.goaway(0, 1)
    })
    await channel.unary(echo, '')
    expect((await failure(channel.unary(echo, ''))).undelivered).toBe('refused')
  })
})

test.each(['before', 'after'])(
  'a channel that is closed %s it is connected leaves no connection open',
  async (when) => {
    const closed = deferred()
    const server = createServer()
    server.on('connection', (socket: Socket) => socket.once('close', () => closed.resolve()))
    server.on('stream', (stream) => stream.on('error', () => {}))
    // It accepts the connection, and in the first case sends nothing.
    const silent = createTcp((socket) => {
      socket.on('error', () => {})
      socket.once('close', () => closed.resolve())
      socket.resume()
    })
    const channel = await channelTo(when === 'before' ? silent : server)
    const accepted = once(when === 'before' ? silent : server, 'connection')
    const call = failure(channel.unary(echo, ''))
    await accepted
    if (when === 'after') await channel.connected(5_000)
    channel.close()
    expect((await call).code).toBe(Code.CANCELLED)
    await closed.promise
  },
)

test('after a GOAWAY running calls finish, and the next one uses a new connection', async () => {
  const sessions = new Set<unknown>()
  const held = deferred<ServerHttp2Stream>()
  const channel = await served((stream) => {
    sessions.add(stream.session)
    if (sessions.size === 1) held.resolve(stream)
    else answer(stream, message('second'))
  })
  const first = channel.unary(echo, '')
  const stream = await held.promise
  stream.session?.goaway(0)
  await expect.poll(() => channel.state).toBe('idle')
  expect(await channel.unary(echo, '')).toBe('second')
  answer(stream, message('first'))
  expect(await first).toBe('first')
})

test('a paused stream delivers all messages before its end', async () => {
  const channel = await served((stream) => {
    answer(stream, Buffer.concat(['a', 'b', 'c'].map((text) => message(text))))
    // The client has not ended its side, and need not.
    stream.once('wantTrailers', () => setTimeout(() => stream.close(0), 5))
  })
  const heard: string[] = []
  const over = deferred<RpcError | null>()
  const stream = channel.stream(chat)
  stream.onClose(over.resolve)
  stream.onMessage((text) => {
    heard.push(text)
    stream.pause()
    setTimeout(() => stream.resume(), 20)
  })
  expect(await over.promise).toBeNull()
  expect(heard).toEqual(['a', 'b', 'c'])
})

test('a call to a port that is out of range fails as unsent', async () => {
  const channel = connect('127.0.0.1:65536')
  closing.push(() => channel.close())
  await expect(channel.unary(echo, 'x', { timeoutMs: 5_000 })).rejects.toMatchObject({
    code: Code.UNAVAILABLE,
    undelivered: 'unsent',
  })
})

test.each([
  [502, Code.UNAVAILABLE, undefined],
  [503, Code.UNAVAILABLE, undefined],
  [500, Code.UNKNOWN, undefined],
  [403, Code.PERMISSION_DENIED, undefined],
  [404, Code.UNIMPLEMENTED, 'unsent'],
  [200, Code.UNKNOWN, undefined],
])("a proxy's page is reported with its status %i", async (status, code, undelivered) => {
  const channel = await served((stream) => {
    stream.respond({ ':status': status, 'content-type': 'text/html' })
    stream.end('<html><body>Not available</body></html>')
  })
  const message = expect.stringContaining(`HTTP status code ${status}`)
  expect(await failure(channel.unary(echo, ''))).toMatchObject({ code, message, undelivered })
})

test('after a redial calls in flight finish, and then their connection closes', async () => {
  const held = deferred<ServerHttp2Stream>()
  const sessions = new Set<unknown>()
  const channel = await served((stream) => {
    if (sessions.add(stream.session).size === 1) held.resolve(stream)
    else answer(stream, message('second'))
  })
  const first = channel.unary(echo, '')
  const stream = await held.promise
  const closed = once(stream.session!, 'close')
  channel.redial?.()
  expect(await channel.unary(echo, '')).toBe('second')
  answer(stream, message('first'))
  expect(await first).toBe('first')
  await closed
})
