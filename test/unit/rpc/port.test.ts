/** Invalid input at an open port: none of it may crash the server, block it or keep a socket open. */
import { EventEmitter, once } from 'node:events'
import { get, type IncomingMessage, type RequestListener } from 'node:http'
import { type ClientHttp2Session, connect as connectHttp2, constants } from 'node:http2'
import { gzipSync } from 'node:zlib'
import { afterEach, describe, expect, test } from 'vitest'
import { PREFACE } from '../../../src/rpc/http2/frames.js'
import { CLIENT_PORT_LIMITS, type ServerLimits } from '../../../src/rpc/limits.js'
import { PROBE_CONNECTIONS_MAX } from '../../../src/rpc/port.js'
import { createServer } from '../../../src/rpc/server.js'
import { Code, type RpcError } from '../../../src/rpc/status.js'
import { type CallContext, streaming, type UnaryMethod, unary } from '../../../src/rpc/types.js'
import { message, rawFrame, rawHeaders, reset, TYPE } from './raw-frames.js'
import { chat, deferred, dial, echo, readAll, type World, world } from './support.js'

let w: World
const done = new EventEmitter()
afterEach(() => w.end())

const http1: RequestListener = (request, response) => {
  response.end(`${request.method} ${request.url}`)
}
let remainingMs = 0
const routes = [
  unary(echo, (request: string, context: CallContext) => {
    remainingMs = context.remainingMs()
    return request
  }),
]

describe('bytes', () => {
  test('serves HTTP/1.1 and gRPC on one port at the same time', async () => {
    w = await world(routes, { http1 })
    const [answer, page] = await Promise.all([
      w.channel.unary(echo, 'x'),
      new Promise<string>((resolve) => {
        get({ host: '127.0.0.1', port: w.port, path: '/version' }, async (r: IncomingMessage) => {
          let body = ''
          for await (const chunk of r) body += chunk
          resolve(body)
        })
      }),
    ])
    expect(answer).toBe('x')
    expect(page).toBe('GET /version')
  })

  test.each([
    [
      'P',
      'OST /a HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\nConnection: close\r\n\r\n',
      'POST /a',
    ],
    ['PR', 'OPFIND /a HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n', 'PROPFIND /a'],
    ['GET', ' /a HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n', 'GET /a'],
  ])('accepts a lone %s, with the rest later', async (head, rest, answer) => {
    w = await world(routes, { http1 })
    const socket = await dial(w.port)
    const all = readAll(socket)
    socket.write(head)
    // Once another connection has been served, the server has certainly read the first part.
    await w.channel.unary(echo, 'x')
    socket.write(rest)
    expect(await all).toContain(answer)
  })

  test('answers a client that closes its side after the request, then closes', async () => {
    w = await world(routes, {
      http1: (request, response) =>
        request.socket.once('end', () => setImmediate(() => response.end(`late ${request.url}`))),
    })
    const socket = await dial(w.port)
    const all = readAll(socket)
    socket.end('GET /a HTTP/1.1\r\nHost: h\r\n\r\n')
    expect(await all).toContain('late /a')
    const idle = await dial(w.port)
    idle.end('GET /a HTT')
    expect(await readAll(idle)).toContain('400')
  })

  test('accepts a whole URL as target, and uses its host', async () => {
    w = await world(routes, {
      http1: (request, response) => response.end(`${request.url} at ${request.headers.host}`),
    })
    for (const [target, answer] of [
      ['http://localhost:1/a?b=c', '/a?b=c at localhost:1'],
      ['HTTP://other', '/ at other'],
      ['/http://x', '/http://x at h'],
    ]) {
      const socket = await dial(w.port)
      const all = readAll(socket)
      socket.write(`GET ${target} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n`)
      expect(await all).toContain(answer)
    }
  })

  test('rejects a request with two Host headers', async () => {
    w = await world(routes, { http1 })
    const socket = await dial(w.port)
    const all = readAll(socket)
    socket.write('GET / HTTP/1.1\r\nHost: a\r\nhost: a\r\n\r\n')
    expect(await all).toMatch(/^HTTP\/1.1 400 /)
  })

  test('accepts the preface of HTTP/2 byte by byte', async () => {
    w = await world(routes, { http1 })
    const socket = await dial(w.port)
    const first = once(socket, 'data')
    for (const byte of Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')) {
      socket.write(Buffer.from([byte]))
      await w.channel.unary(echo, 'x')
    }
    socket.write(Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]))
    const [answer] = (await first) as [Buffer]
    // The server's SETTINGS frame.
    expect(answer[3]).toBe(4)
    socket.destroy()
  })

  test('closes sockets with no or half a request after a timeout, but no calls', async () => {
    w = await world([unary(echo, (request) => once(done, 'go').then(() => request))], {
      http1,
      limits: { handshakeMsMax: 300 },
    })
    const call = w.channel.unary(echo, 'alive')
    const silent = await dial(w.port)
    const half = await dial(w.port)
    half.write('PRI * HTTP/2.0\r\n')
    const request = await dial(w.port)
    request.write('GET / HTTP/1.1\r\nHos')
    const drip = await dial(w.port)
    const timer = setInterval(() => drip.write('G'), 50)
    await Promise.all([silent, half, request, drip].map(readAll))
    clearInterval(timer)
    done.emit('go')
    expect(await call).toBe('alive')
  })

  test('closes a connection whose second HTTP/1.1 request arrives too slowly', {
    tags: 'slow',
  }, async () => {
    w = await world(routes, { http1, limits: { handshakeMsMax: 500 } })
    const socket = await dial(w.port)
    const all = readAll(socket)
    const first = once(socket, 'data')
    socket.write('GET /1 HTTP/1.1\r\nHost: h\r\n\r\n')
    await first
    socket.write('GET /2 HTTP/1.1\r\nHos')
    const answer = await all
    expect(answer).toContain('GET /1')
    expect(answer).toContain('408')
  })

  test('closes TLS, garbage, and HTTP/1.1 where it is not served, at once', async () => {
    w = await world(routes)
    for (const bytes of [
      '\x16\x03\x01\x02\x00',
      '\x00\x01\x02\x03\x04',
      'GET / HTTP/1.1\r\n\r\n',
    ]) {
      const socket = await dial(w.port)
      socket.write(Buffer.from(bytes, 'latin1'))
      expect(await readAll(socket)).toBe('')
    }
    expect(await w.channel.unary(echo, 'x')).toBe('x')
  })

  test('garbage after a valid preface closes only that connection', async () => {
    w = await world(routes)
    const socket = await dial(w.port)
    socket.write(`PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n${'\xff'.repeat(300)}`, 'latin1')
    await readAll(socket)
    expect(await w.channel.unary(echo, 'x')).toBe('x')
  })

  test('answers probes above the limit of connections, and closes others', async () => {
    let rejected = 0
    const onRejected = () => rejected++
    w = await world(routes, { http1, limits: { connectionsMax: 1 }, onRejected })
    expect(await w.channel.unary(echo, 'x')).toBe('x')
    const ask = async (text: string) => {
      const socket = await dial(w.port)
      const all = readAll(socket)
      socket.write(text)
      return await all
    }
    for (const path of ['/livez', '/readyz?verbose', '/health', '/metrics'])
      expect(await ask(`GET ${path} HTTP/1.1\r\nHost: h\r\n\r\n`)).toContain(`GET ${path}`)
    expect(rejected).toBe(0)
    expect(await ask('POST /v3/kv/range HTTP/1.1\r\nHost: h\r\n\r\n')).toBe('')
    expect(await ask('GET /healthy HTTP/1.1\r\nHost: h\r\n\r\n')).toBe('')
    expect(await ask('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')).toBe('')
    expect(rejected).toBe(3)
    const silent = await Promise.all(
      Array.from({ length: PROBE_CONNECTIONS_MAX }, () => dial(w.port)),
    )
    expect(await readAll(await dial(w.port))).toBe('')
    expect(rejected).toBe(4)
    for (const socket of silent) socket.destroy()
    expect(await w.channel.unary(echo, 'x')).toBe('x')
  })

  test('closes connections above the limit, and accepts new ones later', async () => {
    w = await world(routes, { limits: { connectionsMax: 2 } })
    const first = await dial(w.port)
    const second = await dial(w.port)
    // Connections are accepted in the order in which they were opened: when the third is closed, the first two
    // have been counted.
    await readAll(await dial(w.port))
    first.destroy()
    second.destroy()
    for (;;) {
      const answer = await w.channel.unary(echo, 'x').catch(() => null)
      if (answer === 'x') break
    }
  })

  test('keeps an idle HTTP/1.1 connection until a new client needs its place', async () => {
    w = await world(routes, {
      http1,
      limits: { connectionsMax: 2, stallMsMax: 50, handshakeMsMax: 500 },
    })
    const idle = await dial(w.port)
    const ask = async () => {
      idle.write('GET /a HTTP/1.1\r\nHost: h\r\n\r\n')
      return String(await once(idle, 'data'))
    }
    expect(await ask()).not.toMatch(/keep-alive: timeout/i)
    // The port's timeouts have passed once it closes a silent socket.
    await readAll(await dial(w.port))
    expect(idle.readableEnded).toBe(false)
    expect(await ask()).toContain('GET /a')
    const closed = once(idle, 'close')
    const second = await dial(w.port)
    expect(await w.channel.unary(echo, 'x')).toBe('x')
    await closed
    second.destroy()
  })

  test('unpacks those messages of a stream that are compressed', async () => {
    const heard: string[] = []
    w = await world([streaming(chat, (stream) => stream.onMessage((one) => void heard.push(one)))])
    const session = connectHttp2(`http://127.0.0.1:${w.port}`)
    const grpc = { 'content-type': 'application/grpc', 'grpc-encoding': 'gzip' }
    const call = session.request({ ':method': 'POST', ':path': chat.path, ...grpc })
    // Longer than a frame.
    const long = 'c'.repeat(40_000)
    for (const one of [
      message(gzipSync('a'), 1),
      message('b'),
      message(gzipSync(long, { level: 0 }), 1),
    ])
      call.write(one)
    await expect.poll(() => heard).toEqual(['a', 'b', long])
    session.destroy()
  })

  test('a closing server does not wait for silent sockets', async () => {
    w = await world(routes, { http1 })
    const silent = await dial(w.port)
    const idle = await dial(w.port)
    const served = once(idle, 'data')
    idle.write('GET / HTTP/1.1\r\nHost: h\r\n\r\n')
    await served
    await w.channel.unary(echo, 'x')
    const closed = Promise.all([silent, idle].map(readAll))
    await w.server.close(1_000_000)
    await closed
  })

  test("reports a taken port with the system's error code", async () => {
    w = await world(routes)
    const other = createServer({ routes, limits: CLIENT_PORT_LIMITS })
    await expect(other.listen('127.0.0.1', w.port)).rejects.toMatchObject({ code: 'EADDRINUSE' })
    await other.close(0)
  })

  test('sends pings to idle connections', async () => {
    w = await world(routes, { limits: { keepaliveMs: 50, keepaliveTimeoutMs: 100 } })
    const socket = await dial(w.port)
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
    socket.write(Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]))
    // The client answers no PING.
    await readAll(socket)
  })
})

describe('gRPC frames', () => {
  let session: ClientHttp2Session
  afterEach(() => session.destroy())

  /** Sends one raw call. Returns its gRPC status, or the HTTP status if that is not 200. */
  function call(body: Buffer, headers: Record<string, string> = {}): Promise<number> {
    return new Promise((resolve, reject) => {
      const stream = session.request({
        ':method': 'POST',
        ':path': '/test.Echo/Echo',
        'content-type': 'application/grpc',
        te: 'trailers',
        ...headers,
      })
      let status = -1
      const take = (h: Record<string, unknown>): void => {
        if (h['grpc-status'] !== undefined) status = Number(h['grpc-status'])
        else if (h[':status'] !== undefined && h[':status'] !== 200) status = Number(h[':status'])
      }
      stream.on('response', take)
      stream.on('trailers', take)
      stream.on('error', reject)
      stream.on('close', () => resolve(status))
      stream.resume()
      stream.end(body)
    })
  }

  async function open(limits: Partial<ServerLimits> = {}): Promise<void> {
    w = await world(routes, { limits: { receiveBytesMax: 10_000, ...limits } })
    session = connectHttp2(`http://127.0.0.1:${w.port}`)
    session.on('error', () => {})
  }

  test('answers each invalid frame with its status', async () => {
    await open()
    const gzip = { 'grpc-encoding': 'gzip' }
    const rows: [string, Promise<number>, number][] = [
      ['good', call(message('x')), Code.OK],
      ['compressed', call(message(gzipSync('x'.repeat(10_000)), 1), gzip), Code.OK],
      ['too large', call(message(gzipSync('x'.repeat(10_001)), 1), gzip), Code.RESOURCE_EXHAUSTED],
      ['no gzip', call(message('x', 1), gzip), Code.INTERNAL],
      ['an encoding', call(message('x'), gzip), Code.OK],
      ['unknown flag', call(message('x', 7)), Code.INTERNAL],
      ['compressed with no encoding', call(message(gzipSync('x'), 1)), Code.INTERNAL],
      ['unknown encoding', call(message('x', 1), { 'grpc-encoding': 'zip' }), Code.UNIMPLEMENTED],
      ['oversize', call(Buffer.from([0, 0xff, 0xff, 0xff, 0xff])), Code.RESOURCE_EXHAUSTED],
      ['two messages', call(Buffer.concat([message('a'), message('b')])), Code.UNIMPLEMENTED],
      ['none', call(Buffer.alloc(0)), Code.UNIMPLEMENTED],
      ['truncated', call(message('abcdef').subarray(0, 8)), Code.UNIMPLEMENTED],
      ['no UTF-8', call(message(Buffer.from([0xff]))), Code.INVALID_ARGUMENT],
    ]
    for (const [what, status, expected] of rows)
      expect([what, await status]).toEqual([what, expected])
    expect(await w.channel.unary(echo, 'x')).toBe('x')
  })

  test.each(['GET', 'HEAD', 'PUT'])('rejects %s with 405', async (method) => {
    await open({ callsMax: 1 })
    const headers = { ':method': method, ':path': echo.path, 'content-type': 'application/grpc' }
    for (let i = 0; i < 2; i++) {
      const stream = session.request(headers, { endStream: false })
      const [answer] = await once(stream, 'response')
      expect(answer[':status']).toBe(405)
      stream.resume()
      if (!stream.closed) await once(stream, 'close')
    }
    expect(await w.channel.unary(echo, 'x')).toBe('x')
  })

  test('accepts a message in pieces of any size', async () => {
    await open()
    const whole = message('abc'.repeat(3_000))
    for (const size of [1, 4, 5, 6, 4_096]) {
      const stream = session.request({
        ':method': 'POST',
        ':path': '/test.Echo/Echo',
        'content-type': 'application/grpc',
      })
      const pieces: Buffer[] = []
      stream.on('data', (bytes: Buffer) => pieces.push(bytes))
      for (let at = 0; at < whole.length; at += size) stream.write(whole.subarray(at, at + size))
      stream.end()
      const [trailers] = await once(stream, 'trailers')
      expect(trailers['grpc-status']).toBe('0')
      if (!stream.readableEnded) await once(stream, 'end')
      expect(Buffer.concat(pieces).equals(whole)).toBe(true)
    }
  })

  test('reports a reset before and after the request is complete', async () => {
    const asked = deferred<void>()
    const heard = deferred<boolean>()
    w = await world([
      unary(echo, (request, context) => {
        if (request !== 'wait') return request
        context.onCancelled(() => heard.resolve(context.cancelled))
        asked.resolve()
        return new Promise<string>(() => {})
      }),
    ])
    session = connectHttp2(`http://127.0.0.1:${w.port}`)
    const begin = () => {
      const headers = { ':method': 'POST', ':path': echo.path, 'content-type': 'application/grpc' }
      const stream = session.request(headers)
      stream.on('error', () => {})
      return stream
    }
    const half = begin()
    half.write(message('half').subarray(0, 6))
    const waiting = begin()
    waiting.end(message('wait'))
    await asked.promise
    half.close(constants.NGHTTP2_CANCEL)
    waiting.close(constants.NGHTTP2_CANCEL)
    expect(await heard.promise).toBe(true)
    expect(await w.channel.unary(echo, 'x')).toBe('x')
    expect(w.errors).toEqual([])
  })

  test('survives calls that are opened and reset in the first segment', async () => {
    await open()
    const plain = { ':path': '/test.Echo/Echo', 'content-type': 'application/grpc' }
    const rows: Record<string, string>[] = [
      plain,
      { ...plain, ':path': '/test.Echo/No' },
      { ...plain, 'grpc-timeout': 'x5S' },
      { ...plain, 'content-type': 'text/html' },
      { ...plain, 'grpc-encoding': 'gzip' },
      { ...plain, 'grpc-encoding': 'zip' },
    ]
    for (const row of rows)
      for (const code of [0, 5, 8]) {
        const fields = { ':method': 'POST', ':scheme': 'http', ':authority': 'x', ...row }
        const socket = await dial(w.port)
        const bytes = [
          PREFACE,
          rawFrame(TYPE.SETTINGS, 0, 0),
          rawFrame(TYPE.HEADERS, 4, 1, rawHeaders(fields)),
          rawFrame(TYPE.DATA, 0, 1, message('x', 9)),
          reset(1, code),
          rawFrame(TYPE.PING, 0, 0, Buffer.alloc(8)),
        ]
        socket.write(Buffer.concat(bytes))
        // The server's preface and its answer to the PING, which shows that it has read everything before.
        const answered: Buffer[] = []
        for await (const chunk of socket) {
          answered.push(chunk)
          if (Buffer.concat(answered).includes(rawFrame(TYPE.PING, 1, 0, Buffer.alloc(8)))) break
        }
        socket.destroy()
      }
    expect(await call(message('x'))).toBe(Code.OK)
  })

  test('rejects a call before the client has sent everything', async () => {
    await open()
    for (const [what, path, status] of [
      ['no such method', '/test.Echo/No', Code.UNIMPLEMENTED],
      ['a bad flag', '/test.Echo/Echo', Code.INTERNAL],
    ] as const) {
      const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' }
      const stream = session.request(headers)
      stream.write(message('x', 7))
      const [answer] = await once(stream, 'response')
      expect([what, Number(answer['grpc-status'])]).toEqual([what, status])
      stream.resume()
      if (!stream.closed) await once(stream, 'close')
      expect([what, stream.rstCode]).toEqual([what, constants.NGHTTP2_NO_ERROR])
    }
  })

  test('a kept request does not keep a larger buffer', async () => {
    const held: number[] = []
    const asIs = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }
    const keeping: UnaryMethod<Uint8Array, string> = { ...echo, request: asIs }
    w = await world([
      unary(keeping, (bytes) => {
        held.push(bytes.buffer.byteLength - bytes.length)
        return 'kept'
      }),
    ])
    for (const length of [20_000, 300_000, 1_100_000])
      expect(await w.channel.unary(echo, 'x'.repeat(length))).toBe('kept')
    expect(Math.max(...held)).toBeLessThanOrEqual(16)
  })

  test('an invalid flag in the middle of a stream ends it', async () => {
    const heard: string[] = []
    const closed = deferred<RpcError | null>()
    w = await world([
      streaming(chat, (stream) => {
        stream.onMessage((message) => {
          heard.push(message)
          stream.write(message)
        })
        stream.onClose(closed.resolve)
      }),
    ])
    session = connectHttp2(`http://127.0.0.1:${w.port}`)
    const stream = session.request({
      ':method': 'POST',
      ':path': chat.path,
      'content-type': 'application/grpc',
    })
    const failed = new Promise((resolve) => stream.on('close', resolve))
    let status: number | null = null
    stream.on('trailers', (trailers) => {
      status = Number(trailers['grpc-status'])
    })
    stream.on('error', () => {})
    stream.write(message('first'))
    await once(stream, 'data')
    // An invalid flag is also found if its message arrives byte by byte.
    for (const byte of message('second')) stream.write(Buffer.from([byte]))
    await once(stream, 'data')
    stream.write(message('third', 3))
    await failed
    expect([status, stream.rstCode]).toEqual([Code.INTERNAL, constants.NGHTTP2_NO_ERROR])
    expect(await closed.promise).not.toBeNull()
    expect(heard).toEqual(['first', 'second'])
  })

  test('answers each invalid header with its status', async () => {
    await open()
    const rows: [string, Record<string, string>, number][] = [
      ['content type', { 'content-type': 'text/plain' }, 415],
      ['malformed timeout', { 'grpc-timeout': 'x5S' }, Code.INVALID_ARGUMENT],
      ['negative timeout', { 'grpc-timeout': '-5S' }, Code.INVALID_ARGUMENT],
      ['timeout without unit', { 'grpc-timeout': '100' }, Code.INVALID_ARGUMENT],
      ['nine digits', { 'grpc-timeout': '123456789S' }, Code.INVALID_ARGUMENT],
      // As in etcd.
      ['key with odd characters', { 'a!b': 'x' }, Code.OK],
      ['value beyond ASCII', { note: 'x\u00e9' }, Code.OK],
      ['value with a tab', { note: 'a\tb' }, Code.OK],
      ['no such method', { ':path': '/__proto__' }, Code.UNIMPLEMENTED],
      ['a path no header can hold', { ':path': '/a\u00e9' }, Code.UNIMPLEMENTED],
    ]
    for (const [what, headers, expected] of rows)
      expect([what, await call(message('x'), headers)]).toEqual([what, expected])
    expect(await w.channel.unary(echo, 'x')).toBe('x')
  })

  test.each([
    ['100m', 100],
    ['30S', 30_000],
    ['2592000S', 1_728_000_000],
    ['99999999H', 1_728_000_000],
    ['99999999u', 99_999.999],
  ])('accepts a timeout of %s', async (timeout, ms) => {
    await open()
    const began = performance.now()
    expect(await call(message('x'), { 'grpc-timeout': timeout })).toBe(Code.OK)
    expect(remainingMs).toBeLessThanOrEqual(ms)
    expect(remainingMs).toBeGreaterThan(ms - (performance.now() - began) - 1)
  })

  test('opens the windows of a connection beyond the default size', async () => {
    await open()
    await call(message('x'))
    expect(session.state.remoteWindowSize).toBeGreaterThan(1_000_000)
  })

  test("rejected calls with a body release the connection's window", async () => {
    await open()
    const body = message(Buffer.alloc(200_000))
    for (let i = 0; i < 20; i++)
      expect(await call(body, { ':path': '/test.Echo/No' })).toBe(Code.UNIMPLEMENTED)
    const flagged = message(Buffer.alloc(200_000), 7)
    for (let i = 0; i < 20; i++) expect(await call(flagged)).toBe(Code.INTERNAL)
    expect(await call(message('x'))).toBe(Code.OK)
  })

  test('sends its limits in SETTINGS', async () => {
    await open()
    const [settings] = await once(session, 'remoteSettings')
    expect(settings.maxConcurrentStreams).toBe(1_024)
    expect(settings.maxHeaderListSize).toBe(16 * 1024)
    expect(settings.initialWindowSize).toBe(512 * 1024)
  })
})
