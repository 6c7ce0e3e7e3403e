/** Clients that send half a request, do not read their answer, or disappear, and the memory that they use. */
import { once } from 'node:events'
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from 'node:http2'
import {
  type AddressInfo,
  createServer as createTcp,
  connect as dialTcp,
  type Server as NetServer,
  type Socket,
} from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import { PREFACE } from '../../../src/rpc/http2/frames.js'
import type { ServerLimits } from '../../../src/rpc/limits.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { type Route, type ServerStream, streaming, unary } from '../../../src/rpc/types.js'
import { WorkQueue } from '../../../src/rpc/work-queue.js'
import { message, rawFrame, rawHeaders, TYPE } from './raw-frames.js'
import { chat, deferred, dial, echo, type World, world } from './support.js'

const BIG = 'x'.repeat(400_000)

let w: World

let session: ClientHttp2Session
let sessionSocket: Socket

// `session.destroy()` with open streams can loop in Node 20 until the memory is used up, so the socket is closed.
afterEach(async () => {
  sessionSocket.destroy()
  if (!session.destroyed) await once(session, 'close')
  await w.end()
})

async function open(routes: Route[], limits: Partial<ServerLimits>): Promise<void> {
  w = await world(routes, { limits })
  // A small window that is never extended: the server has to wait for a client that does not read.
  sessionSocket = dialTcp(w.port, '127.0.0.1')
  session = connect(`http://127.0.0.1:${w.port}`, {
    createConnection: () => sessionSocket,
    settings: { initialWindowSize: 1_000 },
  })
  session.on('error', () => {})
}

function call(path: string, headers: Record<string, string> = {}): ClientHttp2Stream {
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    ...headers,
  })
  stream.on('error', () => {})
  return stream
}

/** Resolves after an error as well. */
function closedOf(stream: ClientHttp2Stream): Promise<void> {
  return new Promise((resolve) => {
    if (stream.closed) resolve()
    else stream.once('close', resolve)
  })
}

/** The status of a call whose answer is read to its end, or null if it was reset without one. */
async function statusOf(stream: ClientHttp2Stream): Promise<number | null> {
  let status: number | null = null
  const look = (headers: { readonly [key: string]: unknown }) => {
    if (headers['grpc-status'] !== undefined) status = Number(headers['grpc-status'])
  }
  stream.on('response', look)
  stream.on('trailers', look)
  stream.resume()
  await closedOf(stream)
  return status
}

/** The error code of the reset. */
async function resetOf(stream: ClientHttp2Stream): Promise<number | undefined> {
  await closedOf(stream)
  return stream.rstCode
}

const echoing = unary(echo, (request) => request)

const sized = unary(echo, (request) => (request === 'big' ? BIG : request))

test('ends an incomplete request after the stall timeout, unary or in a stream', async () => {
  const closed = deferred<RpcError | null>()
  await open([echoing, streaming(chat, (stream) => stream.onClose(closed.resolve))], {
    stallMsMax: 50,
  })
  const nothing = call(echo.path)
  const half = call(echo.path)
  half.write(message('hello').subarray(0, 7))
  const inStream = call(chat.path)
  inStream.write(Buffer.concat([message('a'), message('b').subarray(0, 3)]))
  const late = Code.DEADLINE_EXCEEDED
  expect(await Promise.all([nothing, half, inStream].map(statusOf))).toEqual([late, late, late])
  expect((await closed.promise)?.code).toBe(late)
})

test('an idle stream may stay silent', async () => {
  await open([streaming(chat, (stream) => stream.onMessage((text) => stream.write(text)))], {
    stallMsMax: 30,
  })
  const stream = call(chat.path)
  stream.write(message('a'))
  await once(stream, 'data')
  const silentMs = 150
  await new Promise((resolve) => setTimeout(resolve, silentMs))
  stream.write(message('b'))
  const [second] = await once(stream, 'data')
  expect(String(second)).toContain('b')
})

test('incomplete requests share one memory budget and release it', async () => {
  await open([echoing], { receivingBytesMax: 10_000 })
  const half = message('y'.repeat(9_000))
  const first = call(echo.path)
  first.write(half.subarray(0, 8_000))
  // The server reads the first before the second has arrived.
  expect(await w.channel.unary(echo, 'x')).toBe('x')
  const second = call(echo.path)
  second.write(half.subarray(0, 8_000))
  expect(await statusOf(second)).toBe(Code.RESOURCE_EXHAUSTED)
  first.close(constants.NGHTTP2_CANCEL)
  await closedOf(first)
  expect(await w.channel.unary(echo, 'x')).toBe('x')
  const third = call(echo.path)
  third.write(half.subarray(0, 8_000))
  third.end(half.subarray(8_000, 9_000))
  expect(await statusOf(third)).toBe(Code.UNIMPLEMENTED)
  expect(await w.channel.unary(echo, 'z'.repeat(9_500))).toHaveLength(9_500)
})

test('ends silent callers early when the memory budget is used up', { tags: 'slow' }, async () => {
  await open([echoing], { receivingBytesMax: 10_000, stallMsMax: 600_000 })
  const half = message('y'.repeat(12_000)).subarray(0, 8_000)
  const first = call(echo.path)
  first.write(half)
  const others = setInterval(() => call(echo.path).write(half), 200)
  expect(await statusOf(first)).toBe(Code.DEADLINE_EXCEEDED)
  clearInterval(others)
})

test('resets an answer that is not read, and releases its memory', { tags: 'slow' }, async () => {
  await open([sized], { stallMsMax: 1_000, unreadBytesMax: 500_000 })
  const stalled = call(echo.path)
  stalled.end(message('big'))
  await once(stalled, 'response')
  const refused = call(echo.path)
  refused.end(message('big'))
  expect(await statusOf(refused)).toBe(Code.RESOURCE_EXHAUSTED)
  expect(await resetOf(stalled)).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM)
  expect(await w.channel.unary(echo, 'big')).toBe(BIG)
})

test('sends small responses and messages while unread ones use up the budget', async () => {
  const writing = streaming(chat, (stream) => stream.onMessage((text) => stream.write(text)))
  await open([echoing, writing], { unreadBytesMax: BIG.length })
  const stall = async (text: string) => {
    const stream = call(echo.path)
    stream.end(message(text))
    await once(stream, 'response')
  }
  await stall(BIG)
  const small = 'y'.repeat(50_000)
  expect(await w.channel.unary(echo, small)).toBe(small)
  for (let i = 0; i < 4; i++) await stall(small)
  await expect(w.channel.unary(echo, small)).rejects.toMatchObject({
    code: Code.RESOURCE_EXHAUSTED,
  })
  for (let i = 0; i < 8; i++) await stall('z'.repeat(1_100))
  const tiny = 'x'.repeat(500)
  expect(await w.channel.unary(echo, tiny)).toBe(tiny)
  const stream = w.channel.stream(chat)
  stream.write(tiny)
  expect(await new Promise((resolve) => stream.onMessage(resolve))).toBe(tiny)
})

test('lets unread streams queue little once half of the budget is used', async () => {
  let filled = 0
  const filling = streaming(chat, (stream) => {
    for (let i = 0; i < 30; i++) if (!stream.write('x'.repeat(10_000))) break
    filled++
  })
  const echoingChat = { ...chat, path: '/test.Echo/Other' }
  const other = streaming(echoingChat, (stream) => stream.onMessage((text) => stream.write(text)))
  await open([filling, other], { unreadBytesMax: 2_000_000 })
  for (let i = 0; i < 20; i++) call(chat.path)
  await expect.poll(() => filled).toBe(20)
  const stream = w.channel.stream(echoingChat)
  stream.write(BIG)
  const got = await new Promise((resolve) => {
    stream.onMessage(resolve)
    stream.onClose(resolve)
  })
  expect(got).toBe(BIG)
})

function reserving(queue: WorkQueue): Route {
  const need = { slot: false, responseBytes: BIG.length, heldBytes: 0 }
  return unary(echo, (_, context) => queue.run(context, need, async () => BIG))
}

const ONE_RESPONSE = { width: 1, waitersMax: 9, responseBytesMax: 500_000, heldBytesMax: 1 }

test('holds a reservation until its response is read, outside the budget of the port', async () => {
  const queue = new WorkQueue(ONE_RESPONSE)
  await open([reserving(queue)], { unreadBytesMax: 1_000 })
  const slow = call(echo.path)
  slow.end(message(''))
  await once(slow, 'response')
  const next = w.channel.unary(echo, '')
  await expect.poll(() => queue.waiting).toBe(1)
  expect(await statusOf(slow)).toBe(Code.OK)
  expect(await next).toBe(BIG)
  await expect.poll(() => queue.reservedBytes).toBe(0)
})

test('resets an unread response early if others wait for its memory', {
  tags: 'slow',
}, async () => {
  await open([reserving(new WorkQueue(ONE_RESPONSE))], { stallMsMax: 600_000 })
  const stalled = call(echo.path)
  stalled.end(message(''))
  await once(stalled, 'response')
  expect(await w.channel.unary(echo, '', { timeoutMs: 20_000 })).toBe(BIG)
  expect(await resetOf(stalled)).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM)
})

test('does not reset an answer that is sent in pieces', { tags: 'timed' }, async () => {
  const large = 'z'.repeat(8_000_000)
  await open([unary(echo, () => large)], { stallMsMax: 300 })
  const stream = call(echo.path)
  stream.end(message(''))
  let bytes = 0
  const begun = performance.now()
  for await (const chunk of stream) {
    bytes += (chunk as Buffer).length
    const aheadMs = begun + (600 * bytes) / large.length - performance.now()
    if (aheadMs > 5) await new Promise((resolve) => setTimeout(resolve, aheadMs))
  }
  expect(bytes).toBe(5 + large.length)
  // At this pace the whole answer takes longer than the timeout for a piece.
  expect(performance.now() - begun).toBeGreaterThan(300)
})

test('a deadline also ends a call whose answer is not read', async () => {
  await open([sized], {})
  const stream = call(echo.path, { 'grpc-timeout': '60m' })
  stream.end(message('big'))
  await once(stream, 'response')
  expect(await resetOf(stream)).toBe(constants.NGHTTP2_CANCEL)
})

test('queued messages of streams share the budget of answers', async () => {
  const closed: (Code | null)[] = []
  const both = deferred()
  const writing = streaming(chat, (stream) => {
    stream.onClose((error) => {
      closed.push(error?.code ?? null)
      if (closed.length === 2) both.resolve()
    })
    stream.onMessage(() => stream.write(BIG))
  })
  await open([writing, sized], { unreadBytesMax: 500_000 })
  const first = call(chat.path)
  first.write(message('go'))
  await once(first, 'response')
  const second = call(chat.path)
  second.write(message('go'))
  expect(await statusOf(second)).toBe(Code.RESOURCE_EXHAUSTED)
  first.close(constants.NGHTTP2_CANCEL)
  await both.promise
  expect(closed).toEqual([Code.RESOURCE_EXHAUSTED, Code.CANCELLED])
  expect(await w.channel.unary(echo, 'big')).toBe(BIG)
})

test('an unread stream may stand still until the budget is used up', async () => {
  const writing = streaming(chat, (stream) => stream.onMessage(() => stream.write(BIG)))
  await open([writing, sized], { stallMsMax: 50, unreadBytesMax: 500_000 })
  const stream = call(chat.path)
  stream.write(message('go'))
  await once(stream, 'response')
  const silentMs = 300
  await new Promise((resolve) => setTimeout(resolve, silentMs))
  expect(stream.closed).toBe(false)
  const other = w.channel.unary(echo, 'big').catch((error: RpcError) => error.code)
  expect(await other).toBe(Code.RESOURCE_EXHAUSTED)
  expect(await resetOf(stream)).toBe(constants.NGHTTP2_INTERNAL_ERROR)
  expect(await w.channel.unary(echo, 'big')).toBe(BIG)
})

test('rejects calls above the global limit', async () => {
  await open([echoing, streaming(chat, () => {})], { callsMax: 2 })
  const held = [call(chat.path), call(echo.path)]
  for (const stream of held) if (stream.pending) await once(stream, 'ready')
  const further = call(echo.path)
  further.end(message('x'))
  expect(await statusOf(further)).toBe(Code.RESOURCE_EXHAUSTED)
  for (const stream of held) stream.close(constants.NGHTTP2_CANCEL)
  await Promise.all(held.map(closedOf))
  expect(await w.channel.unary(echo, 'x')).toBe('x')
})

test("limits the size of the first message, and ignores messages after the server's end", async () => {
  const heard: number[] = []
  const greeting = { ...chat, firstBytesMax: 10 }
  const route = streaming(greeting, (stream, context) =>
    stream.onMessage((text) => {
      context.admit?.()
      heard.push(text.length)
      if (text.length === 3) stream.end()
    }),
  )
  await open([route], {})
  const large = call(chat.path)
  large.write(message('x'.repeat(11)))
  expect(await statusOf(large)).toBe(Code.RESOURCE_EXHAUSTED)
  const stream = call(chat.path)
  stream.write(
    Buffer.concat(['hello', 'x'.repeat(2_000), 'end', 'more'].map((text) => message(text))),
  )
  expect(await statusOf(stream)).toBe(Code.OK)
  expect(heard).toEqual([5, 2_000, 3])
})

test('reserves the memory of a whole message at once only for an admitted caller with one such call', async () => {
  const greeting = { ...chat, firstBytesMax: 10 }
  const single = { ...greeting, path: '/t.T/Single', isOnePerCaller: true }
  const heard: string[] = []
  const routes = [greeting, single].map((method) =>
    streaming(method, (stream, context) =>
      stream.onMessage((text) => {
        context.admit?.()
        heard.push(text)
      }),
    ),
  )
  const reserved: number[] = []
  await open([...routes, echoing], {
    receivingBytesMax: 1_000,
    onReserved: (bytes) => reserved.push(bytes),
  })
  const begun = Buffer.concat([message('hello'), message('x'.repeat(2_000)).subarray(0, 8)])
  const known = call(single.path)
  known.write(begun)
  const other = call(greeting.path)
  other.write(begun)
  while (heard.length < 2) await w.channel.unary(echo, 'x')
  expect(reserved.filter((bytes) => bytes > 1_000)).toEqual([2_005])
  other.end()
  // The server expected more of it, and ends it early.
  expect(await statusOf(other)).toBe(Code.INTERNAL)
})

test('a paused handler gets no messages, but is notified when its client disconnects', async () => {
  const paused = deferred<ServerStream<string, string>>()
  const heard: string[] = []
  const closed = deferred<RpcError | null>()
  const route = streaming(chat, (stream) => {
    stream.onClose(closed.resolve)
    stream.onMessage((text) => {
      heard.push(text)
      if (heard.length > 1) return
      stream.pause()
      paused.resolve(stream)
    })
  })
  await open([route, echoing], { stallMsMax: 50 })
  const stream = call(chat.path)
  stream.write(Buffer.concat(['a', 'b', 'c'].map((text) => message(text))))
  const theirs = await paused.promise
  expect(await w.channel.unary(echo, 'x')).toBe('x')
  expect(heard).toEqual(['a'])
  theirs.resume()
  while (heard.length < 3) await w.channel.unary(echo, 'x')
  expect(heard).toEqual(['a', 'b', 'c'])
  theirs.pause()
  stream.write(message('d'))
  expect(await w.channel.unary(echo, 'x')).toBe('x')
  // The client closes the stream without an error.
  stream.close(constants.NGHTTP2_NO_ERROR)
  expect((await closed.promise)?.code).toBe(Code.CANCELLED)
})

test('does not write to a stream that was reset with unread bytes', async () => {
  const paused = deferred<ServerStream<string, string>>()
  const closed = deferred<RpcError | null>()
  const route = streaming(chat, (stream) => {
    stream.onClose(closed.resolve)
    stream.onMessage(() => {
      stream.pause()
      paused.resolve(stream)
    })
  })
  await open([route, echoing], {})
  const stream = call(chat.path)
  stream.write(message('a'))
  const theirs = await paused.promise
  stream.write(message('b'))
  expect(await w.channel.unary(echo, 'x')).toBe('x')
  stream.close(constants.NGHTTP2_NO_ERROR)
  await closedOf(stream)
  for (let i = 0; i < 3; i++) await w.channel.unary(echo, 'x')
  // The first data of the stream, which headers would have to precede.
  theirs.write('c')
  expect((await closed.promise)?.code).toBe(Code.CANCELLED)
  expect(await w.channel.unary(echo, 'x')).toBe('x')
})

test('a complete request without an end of the stream counts towards the budget', async () => {
  await open([echoing], { receivingBytesMax: 10_000 })
  const whole = message('y'.repeat(8_000))
  const first = call(echo.path)
  first.write(whole)
  const second = call(echo.path)
  second.write(whole)
  expect(await statusOf(second)).toBe(Code.RESOURCE_EXHAUSTED)
  first.end()
  expect(await statusOf(first)).toBe(Code.OK)
  expect(await w.channel.unary(echo, 'z'.repeat(9_500))).toHaveLength(9_500)
})

test('ends a failed stream that is not read, even if the budget is not used up', async () => {
  const route = streaming(chat, (stream) =>
    stream.onMessage(() => stream.write(BIG.slice(0, 9_000))),
  )
  await open([route], { stallMsMax: 50 })
  const stream = call(chat.path)
  stream.write(message('go'))
  await once(stream, 'response')
  // It cannot be decoded.
  stream.write(message(Buffer.from([0xff])))
  expect(await resetOf(stream)).toBe(constants.NGHTTP2_INTERNAL_ERROR)
})

test('messages of a failed stream count towards the budget until they are sent', async () => {
  const route = streaming(chat, (stream) =>
    stream.onMessage(() => {
      stream.write(BIG.slice(0, 200_000))
      setImmediate(() => stream.fail(new RpcError(Code.ABORTED, 'enough')))
    }),
  )
  await open([route, sized], { unreadBytesMax: 500_000, stallMsMax: 400 })
  const stream = call(chat.path)
  stream.write(message('go'))
  await once(stream, 'response')
  const other = w.channel.unary(echo, 'big').catch((error: RpcError) => error.code)
  expect(await other).toBe(Code.RESOURCE_EXHAUSTED)
  await closedOf(stream)
  expect(await w.channel.unary(echo, 'big')).toBe(BIG)
})

test('does not time out a client that sends slowly but steadily', { tags: 'timed' }, async () => {
  const heard = { messages: 0 }
  await open([streaming(chat, (stream) => stream.onMessage(() => heard.messages++))], {
    stallMsMax: 250,
  })
  const stream = call(chat.path)
  const bytes = message('x'.repeat(95))
  // There is always an incomplete message in progress.
  stream.write(bytes.subarray(0, 50))
  for (let i = 0; i < 40; i++) {
    stream.write(Buffer.concat([bytes.subarray(50), bytes.subarray(0, 50)]))
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  await expect.poll(() => heard.messages).toBe(40)
  expect(stream.closed).toBe(false)
})

test('does not time out a client while its handler has paused reading', async () => {
  const paused = deferred<ServerStream<string, string>>()
  const whole = deferred<string>()
  const route = streaming(chat, (stream) =>
    stream.onMessage((text) => {
      if (text !== 'a') return whole.resolve(text)
      // In a separate turn, while the rest of the message is expected.
      setImmediate(() => {
        stream.pause()
        paused.resolve(stream)
      })
    }),
  )
  await open([route], { stallMsMax: 50 })
  const stream = call(chat.path)
  stream.write(Buffer.concat([message('a'), message('second').subarray(0, 7)]))
  const theirs = await paused.promise
  const silentMs = 250
  await new Promise((resolve) => setTimeout(resolve, silentMs))
  theirs.resume()
  stream.write(message('second').subarray(7))
  expect(await whole.promise).toBe('second')
})

test('a full budget for requests does not end calls that read answers', {
  tags: 'slow',
}, async () => {
  const writing = streaming(chat, (stream) => stream.onMessage(() => stream.write(BIG)))
  await open([writing, echoing], { receivingBytesMax: 10_000, stallMsMax: 300 })
  const reader = call(chat.path)
  reader.write(message('go'))
  await once(reader, 'response')
  const half = message('y'.repeat(12_000)).subarray(0, 8_000)
  const others = setInterval(() => call(echo.path).write(half), 20)
  const silentMs = 1_500
  await new Promise((resolve) => setTimeout(resolve, silentMs))
  clearInterval(others)
  expect(reader.closed).toBe(false)
})

test('reports the reason of a failed stream after the call that failed it has returned', async () => {
  const told: (Code | null)[] = []
  let within = false
  const closed = deferred<boolean>()
  const route = streaming(chat, (stream) => {
    stream.onClose((error) => {
      told.push(error?.code ?? null)
      closed.resolve(within)
    })
    stream.onMessage(() => {
      stream.write(BIG)
      setImmediate(() => {
        within = true
        stream.fail(new RpcError(Code.ABORTED, 'enough'))
        within = false
      })
    })
  })
  await open([route], {})
  const stream = call(chat.path)
  stream.write(message('go'))
  expect(await closed.promise).toBe(false)
  await closedOf(stream)
  expect(told).toEqual([Code.ABORTED])
})

test('notifies the handler of a stream when the deadline has passed', async () => {
  const heard = deferred<boolean>()
  await open(
    [streaming(chat, (_, context) => context.onCancelled(() => heard.resolve(context.cancelled)))],
    {},
  )
  const stream = call(chat.path, { 'grpc-timeout': '30m' })
  expect(await statusOf(stream)).toBe(Code.DEADLINE_EXCEEDED)
  expect(await heard.promise).toBe(true)
})

test('answers the open calls of a client that ends its connection', async () => {
  const asked = deferred()
  const slow = unary(echo, async (request) => {
    asked.resolve()
    const thoughtMs = 700
    await new Promise((resolve) => setTimeout(resolve, thoughtMs))
    return request
  })
  await open([slow], { keepaliveMs: 100, keepaliveTimeoutMs: 100 })
  const stream = call(echo.path)
  stream.end(message('x'))
  await asked.promise
  const status = statusOf(stream)
  session.close()
  expect(await status).toBe(Code.OK)
})

test('completes many large answers that are read slowly in parallel', {
  tags: 'timed',
}, async () => {
  const large = 'z'.repeat(300_000)
  await open([unary(echo, () => large)], { stallMsMax: 1_000 })
  const wire = createWire(w.port, 8_000_000)
  wire.listen(0, '127.0.0.1')
  await once(wire, 'listening')
  const { port } = wire.address() as AddressInfo
  const windows = { initialWindowSize: 65_535 }
  const reader = connect(`http://127.0.0.1:${port}`, { settings: windows })
  reader.on('error', () => {})
  const headers = { ':method': 'POST', ':path': echo.path, 'content-type': 'application/grpc' }
  const statuses = Array.from({ length: 100 }, () => {
    const stream = reader.request(headers)
    stream.on('error', () => {})
    stream.end(message(''))
    return statusOf(stream)
  })
  expect(new Set(await Promise.all(statuses))).toEqual(new Set([Code.OK]))
  reader.destroy()
  wire.close()
})

/** A proxy to that port that passes a limited number of bytes per second back. */
function createWire(port: number, bytesPerSecond: number): NetServer {
  return createTcp((near) => {
    const far = dialTcp(port, '127.0.0.1')
    for (const socket of [near, far]) socket.on('error', () => {})
    near.pipe(far)
    far.on('data', (bytes: Buffer) => {
      near.write(bytes)
      far.pause()
      setTimeout(() => far.resume(), (1_000 * bytes.length) / bytesPerSecond)
    })
    near.once('close', () => far.destroy())
    far.once('close', () => near.destroy())
  })
}

describe('answers in a socket that is not read', () => {
  /** An HTTP/2 client, written by hand, with the largest windows, which then reads nothing. */
  async function deaf(calls: number): Promise<Socket> {
    const socket = await dial(w.port)
    const windows = [rawFrame(TYPE.SETTINGS, 0, 0, Buffer.from([0, 4, 0x7f, 0xff, 0xff, 0xff]))]
    const most = Buffer.from([0x7f, 0, 0, 0])
    windows.push(rawFrame(TYPE.WINDOW_UPDATE, 0, 0, most))
    const asked = Array.from({ length: calls }, (_, i) => [
      rawFrame(
        TYPE.HEADERS,
        4,
        2 * i + 1,
        rawHeaders({
          ':method': 'POST',
          ':scheme': 'http',
          ':path': echo.path,
          ':authority': 'x',
          'content-type': 'application/grpc',
        }),
      ),
      rawFrame(TYPE.DATA, 1, 2 * i + 1, message('big')),
    ]).flat()
    socket.pause()
    socket.write(Buffer.concat([PREFACE, ...windows, ...asked]))
    return socket
  }

  test('use the budget until the socket is closed, which happens when others need it', {
    tags: 'slow',
  }, async () => {
    // More in total than the buffers of the system hold, whatever their size.
    const small = 'm'.repeat(30_000)
    await open([unary(echo, () => small)], { unreadBytesMax: 9_000_000, stallMsMax: 400 })
    const socket = await deaf(1_000)
    const gone = new Promise((resolve) => socket.once('close', resolve))
    const refused = async () => {
      const code = await w.channel.unary(echo, 'big').catch((error: RpcError) => error.code)
      return code === Code.RESOURCE_EXHAUSTED
    }
    await expect.poll(refused).toBe(true)
    await expect.poll(refused).toBe(false)
    socket.resume()
    await gone
  })

  test('are dropped with a socket that shows no activity', async () => {
    await open([sized], { keepaliveMs: 300, keepaliveTimeoutMs: 300 })
    const socket = await deaf(100)
    const gone = new Promise((resolve) => socket.once('close', resolve))
    // The client continues to send, so it notices when its connection is closed.
    const talks = setInterval(() => socket.write(rawFrame(TYPE.PING, 0, 0, Buffer.alloc(8))), 50)
    await gone
    clearInterval(talks)
  })
})
