/** What is read from a socket is overwritten by the next read. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, test } from 'vitest'
import { MessageReader } from '../../../../src/rpc/message-reader.js'
import { SocketStream } from '../../../../src/rpc/socket-stream.js'
import { rawFrame, rawHeaders, TYPE } from '../raw-frames.js'
import { RawServer, REQUEST, Recorder } from './peers.js'

test.each([1, 2, 7, 9, 10, 50, 1_000])('frames arrive whole in reads of %i bytes', (length) => {
  const block = rawHeaders(REQUEST)
  const body = Buffer.from('0123456789'.repeat(9))
  const all = Buffer.concat([
    rawFrame(TYPE.HEADERS, 0, 1, block.subarray(0, 5)),
    rawFrame(TYPE.CONTINUATION, 4, 1, block.subarray(5)),
    rawFrame(TYPE.DATA, 0, 1, body),
    rawFrame(TYPE.DATA, 1, 1),
  ])
  const seen: unknown[] = []
  const { connection } = new RawServer({
    onRequest: (stream, headers) => {
      seen.push(headers.get(':path'))
      const onData = (bytes: Buffer) => seen.push(bytes.toString())
      stream.user = Object.assign(new Recorder(), { onData, onEnd: () => seen.push('end') })
    },
  })
  const shared = Buffer.alloc(length)
  for (let at = 0; at < all.length; at += length) {
    connection.receive(shared.subarray(0, all.copy(shared, 0, at)))
    shared.fill(0xff)
  }
  expect([connection.error, seen]).toEqual([null, ['/', body.toString(), 'end']])
})

test('messages that are read later are kept', () => {
  const reader = new MessageReader(10, { reserve: () => true, release: () => {} })
  const read = Buffer.from([0, 0, 0, 0, 1, 7, 0, 0, 0, 0, 1, 8])
  reader.push(read)
  const first = reader.next()
  reader.keepUnread()
  read.fill(0xff)
  expect([first, reader.next(), reader.isEmpty]).toEqual([Buffer.of(7), Buffer.of(8), true])
})

/** Otherwise Node has changed its internals: everything works, but costs more. */
test('dialled and accepted sockets read into the same buffer, and still see their end', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const dialled = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const reading = (socket: Socket) => {
    const stream = new SocketStream(socket)
    stream.write(Buffer.from('hello'))
    const read = new Promise<[string, unknown]>((done) =>
      stream.onData((bytes) => done([bytes.toString(), bytes.buffer])),
    )
    return { stream, read, closed: new Promise((done) => stream.onClose(done)) }
  }
  const one = reading(dialled)
  const other = reading((await once(server, 'connection'))[0])
  const [first, second] = await Promise.all([one.read, other.read])
  one.stream.end()
  expect(await Promise.all([one.closed, other.closed])).toEqual([null, null])
  server.close()
  expect([first[0], second[0], first[1] === second[1]]).toEqual(['hello', 'hello', true])
})

test('a socket with much to read gets 512 KiB in a turn, and all of it in the end', async () => {
  const sent = Buffer.alloc(16 * 1024 * 1024, 'abcdefg')
  const server = createServer((socket) => socket.end(sent)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const stream = new SocketStream(connect((server.address() as AddressInfo).port, '127.0.0.1'))
  const parts: Buffer[] = []
  const turns: number[] = []
  let inTurn = 0
  const endTurn = () => {
    turns.push(inTurn)
    inTurn = 0
  }
  stream.onData((bytes) => {
    if (inTurn === 0) setImmediate(endTurn)
    inTurn += bytes.length
    parts.push(Buffer.from(bytes))
  })
  await new Promise((done) => stream.onClose(done))
  server.close()
  expect(Buffer.concat(parts).equals(sent)).toBe(true)
  // On Windows, a partial read does not end the turn, so the limit is not exact there.
  if (process.platform !== 'win32') expect(Math.max(...turns)).toBeLessThanOrEqual(512 * 1024)
})
