/**
 * Connections as gRPC's Go library opens them: it sends only an empty SETTINGS until it has received the server's,
 * and `:authority` is the endpoint as configured, including `http://`.
 */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { PREFACE } from '../../../src/rpc/http2/frames.js'
import { unary } from '../../../src/rpc/types.js'
import { rawFrame, TYPE } from './raw-frames.js'
import { dial, echo, type World, world } from './support.js'

const { SETTINGS, HEADERS, DATA, RST_STREAM, PING } = TYPE
const ACK = 1

/** A literal with incremental indexing, whose name is in the static table. */
function literal(index: number, value: string): Buffer {
  return Buffer.concat([Buffer.from([0x40 | index, value.length]), Buffer.from(value)])
}

/** A header block with POST, http, and the given fields. */
function headers(...more: Buffer[]): Buffer {
  return Buffer.concat([Buffer.from([0x83, 0x86]), ...more])
}

const EMPTY_SETTINGS = rawFrame(SETTINGS, 0, 0)
const ACKNOWLEDGED = rawFrame(SETTINGS, ACK, 0)
const GO = Buffer.concat([PREFACE, EMPTY_SETTINGS])
const AUTHORITY = literal(1, 'http://127.0.0.1:2379')
const PATH = literal(4, '/test.Echo/Echo')
const KIND = literal(31, 'application/grpc')
const REQUEST = headers(AUTHORITY, PATH, KIND)

let w: World
afterEach(() => w.end())
const routes = [unary(echo, (request: string) => request)]
const message = Buffer.from([0, 0, 0, 0, 2, 0x68, 0x69])

/** Reads frames up to the first one of this type. */
async function until(socket: Socket, type: number): Promise<{ type: number; payload: Buffer }[]> {
  const frames: { type: number; payload: Buffer }[] = []
  for (;;) {
    const head: Buffer = await read(socket, 9)
    const payload = await read(socket, head.readUIntBE(0, 3))
    frames.push({ type: head[3] ?? -1, payload })
    if (head[3] === type || head[3] === RST_STREAM) return frames
  }
}

async function read(socket: Socket, count: number): Promise<Buffer> {
  if (count === 0) return Buffer.alloc(0)
  for (;;) {
    const bytes: Buffer | null = socket.read(count)
    if (bytes !== null) return bytes
    await once(socket, 'readable')
  }
}

test.each([
  ['all at once', (ack: Buffer, ask: Buffer) => [Buffer.concat([ack, ask])]],
  ['the request first', (ack: Buffer, ask: Buffer) => [Buffer.concat([ask, ack])]],
  [
    'byte by byte',
    (ack: Buffer, ask: Buffer) => [...Buffer.concat([ack, ask])].map((b) => Buffer.from([b])),
  ],
])('serves a Go client whose endpoint is a URL: %s', async (_, parts) => {
  w = await world(routes)
  const socket = await dial(w.port)
  socket.write(GO)
  const [settings] = await until(socket, SETTINGS)
  expect(settings?.payload.length).toBe(18)
  const ask = (stream: number, block: Buffer) =>
    Buffer.concat([rawFrame(HEADERS, 4, stream, block), rawFrame(DATA, 1, stream, message)])
  for (const part of parts(ACKNOWLEDGED, ask(1, REQUEST))) {
    socket.write(part)
    await new Promise(setImmediate)
  }
  const data = (await until(socket, DATA)).at(-1)
  expect(data).toEqual({ type: DATA, payload: message })
  // The second request refers to the `:authority` of the first by its index in the table.
  socket.write(Buffer.concat([ACKNOWLEDGED, ask(3, headers(Buffer.from([0xc0, 0xbf, 0xbe])))]))
  expect((await until(socket, DATA)).at(-1)).toEqual({ type: DATA, payload: message })
  socket.destroy()
})

test('a Go client without an early request can send one later', async () => {
  w = await world(routes)
  const socket = await dial(w.port)
  socket.write(GO)
  await until(socket, SETTINGS)
  socket.write(ACKNOWLEDGED)
  const block = headers(literal(1, 'h:1'), PATH, KIND)
  socket.write(Buffer.concat([rawFrame(HEADERS, 4, 1, block), rawFrame(DATA, 1, 1, message)]))
  expect((await until(socket, DATA)).at(-1)?.payload).toEqual(message)
  socket.destroy()
})

test("a Go client's PING is answered even if its request is not", { tags: 'slow' }, async () => {
  w = await world([unary(echo, () => new Promise<string>(() => {}))])
  const socket = await dial(w.port)
  socket.write(Buffer.concat([GO, ACKNOWLEDGED]))
  await until(socket, SETTINGS)
  const measurement = Buffer.from([2, 4, 16, 16, 9, 14, 7, 7])
  const pings = Array.from({ length: 12 }, () => rawFrame(PING, 0, 0, measurement))
  const request = [rawFrame(HEADERS, 4, 1, REQUEST), rawFrame(DATA, 1, 1, message)]
  socket.write(Buffer.concat([...request, ...pings]))
  for (const _ of pings) expect((await until(socket, PING)).at(-1)?.payload).toEqual(measurement)
})

/** Whether anything arrives before the server has answered a request on another connection. */
async function hears(socket: Socket): Promise<boolean> {
  expect(await w.channel.unary(echo, 'hi')).toBe('hi')
  return socket.readableLength > 0
}

test('a Go client gets no SETTINGS until the server is ready, a Quorate client does', async () => {
  let isReady = () => {}
  const ready = new Promise<void>((resolve) => {
    isReady = resolve
  })
  w = await world(routes, { ready })
  const socket = await dial(w.port)
  socket.write(GO)
  expect(await hears(socket)).toBe(false)
  expect(await hears(socket)).toBe(false)
  isReady()
  await until(socket, SETTINGS)
  const later = await dial(w.port)
  later.write(GO)
  await until(later, SETTINGS)
})

test('a client that limits streams, as in Java and C, gets no SETTINGS until the server is ready', async () => {
  w = await world(routes, { ready: new Promise(() => {}) })
  const socket = await dial(w.port)
  const noStreams = Buffer.of(0, 3, 0, 0, 0, 0)
  socket.write(Buffer.concat([PREFACE, rawFrame(SETTINGS, 0, 0, noStreams)]))
  expect(await hears(socket)).toBe(false)
  expect(await hears(socket)).toBe(false)
})

test('a request that does not wait for SETTINGS is answered before the server is ready', async () => {
  w = await world(routes, { ready: new Promise(() => {}) })
  const socket = await dial(w.port)
  const request = [rawFrame(HEADERS, 4, 1, REQUEST), rawFrame(DATA, 1, 1, message)]
  socket.write(Buffer.concat([GO, ...request]))
  expect((await until(socket, DATA)).at(-1)?.payload).toEqual(message)
})

test('a server that stops before it is ready closes the connections that wait', async () => {
  w = await world(routes, { ready: new Promise(() => {}) })
  const socket = await dial(w.port)
  socket.write(GO)
  expect(await hears(socket)).toBe(false)
  const closed = once(socket, 'close')
  await w.end()
  await closed
  expect(socket.bytesRead).toBe(0)
})
