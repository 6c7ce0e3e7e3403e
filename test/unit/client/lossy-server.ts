/** An HTTP/2 server, written by hand, that loses answers in every way in which a server or proxy can. */
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { ANSWER_NOT_BUFFERED, Code, NOT_EXECUTED } from '../../../src/rpc/status.js'
import { message, rawFrame, rawHeaders, reset, TYPE } from '../rpc/raw-frames.js'

interface Asked {
  readonly socket: Socket
  readonly stream: number
  /** The encoded answer. */
  readonly answer: Buffer
}

/** How one request is treated. */
export interface Fate {
  readonly executes: boolean
  readonly answer: (asked: Asked) => void
}

const END_STREAM = 1
const END_HEADERS = 4
const PREFACE_BYTES = 24

const OK_HEADERS = Buffer.concat([
  Buffer.from([0x88]),
  rawHeaders({ 'content-type': 'application/grpc' }),
])

function headers(stream: number): Buffer {
  return rawFrame(TYPE.HEADERS, END_HEADERS, stream, OK_HEADERS)
}

function trailers(stream: number, fields: Readonly<Record<string, string>>): Buffer {
  return rawFrame(TYPE.HEADERS, END_HEADERS | END_STREAM, stream, rawHeaders(fields))
}

function goaway(last: number, code: number): Buffer {
  const payload = Buffer.alloc(8)
  payload.writeUInt32BE(last, 0)
  payload.writeUInt32BE(code, 4)
  return rawFrame(TYPE.GOAWAY, 0, 0, payload)
}

function answered({ socket, stream, answer }: Asked): void {
  const data = rawFrame(TYPE.DATA, 0, stream, message(answer))
  socket.write(Buffer.concat([headers(stream), data, trailers(stream, { 'grpc-status': '0' })]))
}

/** Sends a status instead of an answer. */
export function status(code: number, text: string, more: Readonly<Record<string, string>> = {}) {
  const fields = { 'grpc-status': String(code), 'grpc-message': text, ...more }
  const block = Buffer.concat([OK_HEADERS, rawHeaders(fields)])
  return ({ socket, stream }: Asked): void => {
    socket.write(rawFrame(TYPE.HEADERS, END_HEADERS | END_STREAM, stream, block))
  }
}

export function http(code: number) {
  return ({ socket, stream }: Asked): void => {
    socket.write(trailers(stream, { ':status': String(code) }))
  }
}

export const SERVED: Fate = { executes: true, answer: answered }

const { UNAVAILABLE, UNKNOWN, RESOURCE_EXHAUSTED } = Code

/** Ways to lose the answer after the request was executed. */
const LOSSES: Readonly<Record<string, Fate['answer']>> = {
  'is never sent': () => {},
  ...Object.fromEntries(
    [0, 1, 2, 3, 5, 6, 7, 8, 9, 10, 11, 12, 13].map((code) => [
      `is a RST_STREAM with code ${code}`,
      ({ socket, stream }: Asked) => socket.write(reset(stream, code)),
    ]),
  ),
  'is a closed connection': ({ socket }) => socket.end(),
  'is a reset connection': ({ socket }) => socket.resetAndDestroy(),
  'is a GOAWAY that names it, and a closed connection': ({ socket, stream }) =>
    socket.end(goaway(stream, 0)),
  'is a GOAWAY for too many pings': ({ socket, stream }) => socket.end(goaway(stream, 11)),
  'ends behind its headers': ({ socket, stream }) => socket.end(headers(stream)),
  'ends within its message': ({ socket, stream, answer }) => {
    const half = message(Buffer.concat([answer, answer])).subarray(0, -answer.length)
    socket.write(Buffer.concat([headers(stream), rawFrame(TYPE.DATA, 0, stream, half)]))
    socket.write(reset(stream, 11))
  },
  'has no message': ({ socket, stream }) =>
    socket.write(Buffer.concat([headers(stream), trailers(stream, { 'grpc-status': '0' })])),
  'has no status': ({ socket, stream, answer }) =>
    socket.write(
      Buffer.concat([headers(stream), rawFrame(TYPE.DATA, END_STREAM, stream, message(answer))]),
    ),
  'has two messages': ({ socket, stream, answer }) => {
    const data = rawFrame(TYPE.DATA, 0, stream, Buffer.concat([message(answer), message(answer)]))
    socket.write(Buffer.concat([headers(stream), data, trailers(stream, { 'grpc-status': '0' })]))
  },
  'is too large to be read': ({ socket, stream }) => {
    const data = rawFrame(TYPE.DATA, 0, stream, Buffer.from([0, 0x7f, 0, 0, 0]))
    socket.write(Buffer.concat([headers(stream), data]))
  },
  'cannot be decoded': ({ socket, stream }) =>
    answered({ socket, stream, answer: Buffer.from([0xff]) }),
  ...Object.fromEntries([429, 500, 502, 503, 504].map((code) => [`is HTTP's ${code}`, http(code)])),
  ...Object.fromEntries(
    (
      [
        [Code.CANCELLED, 'context canceled'],
        [Code.DEADLINE_EXCEEDED, 'context deadline exceeded'],
        [Code.ABORTED, 'aborted'],
        [Code.INTERNAL, 'internal error'],
        [UNKNOWN, 'outcome unknown: the deadline passed'],
        [RESOURCE_EXHAUSTED, 'grpc: trying to send message larger than max (9 vs. 8)'],
        [RESOURCE_EXHAUSTED, 'etcdserver: mvcc: database space exceeded'],
        [RESOURCE_EXHAUSTED, ANSWER_NOT_BUFFERED],
        [UNAVAILABLE, 'etcdserver: request timed out'],
        [UNAVAILABLE, 'etcdserver: request timed out, possibly due to connection lost'],
        [UNAVAILABLE, 'etcdserver: leader changed'],
        [UNAVAILABLE, 'etcdserver: server stopped'],
        // Errors of proxies, which may have sent the request before.
        [UNAVAILABLE, 'upstream connect error or disconnect/reset before headers'],
        [UNAVAILABLE, 'No connection established. Last error: connect ECONNREFUSED'],
        [UNAVAILABLE, 'Stream refused by server'],
      ] as const
    ).map(([code, text]) => [`is ${code} ${text}`, status(code, text)]),
  ),
}

/** The previous stream of the client. */
const before = (stream: number): number => Math.max(0, stream - 2)

/** Ways to reject a request without executing it. */
const REFUSALS: Readonly<Record<string, Fate['answer']>> = {
  'a GOAWAY that ends before it': ({ socket, stream }) => socket.write(goaway(before(stream), 0)),
  'a GOAWAY in two steps': ({ socket, stream }) => {
    socket.write(goaway(0x7fff_ffff, 0))
    setTimeout(() => socket.write(goaway(before(stream), 0)), 5)
  },
  ...Object.fromEntries(
    (
      [
        [UNAVAILABLE, 'etcdserver: no leader'],
        [UNAVAILABLE, 'etcdserver: not capable'],
        [UNAVAILABLE, 'etcdserver: rpc not supported for learner'],
        [Code.FAILED_PRECONDITION, 'etcdserver: rpc not supported for learner'],
        [UNAVAILABLE, 'etcdserver: server is likely overloaded'],
        [UNKNOWN, 'raft proposal dropped'],
        [UNKNOWN, 'etcdserver: too many requests'],
        [RESOURCE_EXHAUSTED, 'etcdserver: too many requests'],
        [RESOURCE_EXHAUSTED, 'overloaded: too many requests wait'],
        [RESOURCE_EXHAUSTED, 'too many calls at once'],
        [Code.FAILED_PRECONDITION, 'not leader'],
        [UNAVAILABLE, 'the cluster has not formed yet: waiting for n3'],
      ] as const
    ).map(([code, text]) => [`${code} ${text}`, status(code, text)]),
  ),
  'a text that nobody knows, and the trailer': status(UNAVAILABLE, 'not now', {
    [NOT_EXECUTED]: 'yes',
  }),
}

const fatesOf = (all: typeof LOSSES, executes: boolean): readonly (readonly [string, Fate])[] =>
  Object.entries(all).map(([name, answer]) => [name, { executes, answer }])

export const LOST: readonly (readonly [string, Fate])[] = fatesOf(LOSSES, true)
export const REFUSED: readonly (readonly [string, Fate])[] = fatesOf(REFUSALS, false)

export class LossyServer {
  /** How the next requests are treated; later ones are served normally. */
  readonly fates: Fate[] = []
  /** Number of requests that arrived, however they were treated. */
  requests = 0
  readonly #sockets = new Set<Socket>()
  readonly #execute: (request: Buffer) => Uint8Array
  readonly #server: Server = createServer((socket) => this.#serve(socket))

  /** `execute` gets the message of a request, and returns that of its answer. */
  constructor(execute: (request: Buffer) => Uint8Array) {
    this.#execute = execute
  }

  async listen(): Promise<string> {
    this.#server.listen(0, '127.0.0.1')
    await once(this.#server, 'listening')
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #serve(socket: Socket): void {
    this.#sockets.add(socket)
    socket.on('error', () => {}).once('close', () => this.#sockets.delete(socket))
    socket.write(rawFrame(TYPE.SETTINGS, 0, 0))
    const bodies = new Map<number, Buffer>()
    let seen = Buffer.alloc(0)
    let from = PREFACE_BYTES
    socket.on('data', (bytes: Buffer) => {
      seen = Buffer.concat([seen, bytes])
      for (;;) {
        const end = seen.length < from + 9 ? Infinity : from + 9 + seen.readUIntBE(from, 3)
        if (end > seen.length) return
        const [type, flags] = [seen[from + 3], seen[from + 4] ?? 0]
        const stream = seen.readUInt32BE(from + 5)
        const payload = seen.subarray(from + 9, end)
        from = end
        if (type === TYPE.SETTINGS && (flags & 1) === 0) socket.write(rawFrame(type, 1, 0))
        if (type !== TYPE.DATA) continue
        const body = Buffer.concat([bodies.get(stream) ?? Buffer.alloc(0), payload])
        bodies.set(stream, body)
        if ((flags & END_STREAM) !== 0) this.#take(socket, stream, body.subarray(5))
      }
    })
  }

  #take(socket: Socket, stream: number, request: Buffer): void {
    this.requests++
    const { executes, answer } = this.fates.shift() ?? SERVED
    const bytes = executes ? Buffer.from(this.#execute(request)) : Buffer.alloc(0)
    answer({ socket, stream, answer: bytes })
  }
}
