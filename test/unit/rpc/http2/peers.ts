/** Connections without sockets, whose output is read frame by frame or by another connection. */
import { Connection, type ConnectionOptions } from '../../../../src/rpc/http2/connection.js'
import type { HeaderList } from '../../../../src/rpc/http2/fields.js'
import { emptyFrame, PREFACE, readFrame } from '../../../../src/rpc/http2/frames.js'
import { OUTPUT_BYTES } from '../../../../src/rpc/http2/output.js'
import type { Stream, StreamUser } from '../../../../src/rpc/http2/stream.js'
import { rawFrame, rawHeaders, TYPE } from '../raw-frames.js'

export const SETTINGS = { streamsMax: 10, windowBytes: 65_535, headerBytesMax: 4_096 }
export const REQUEST = { ':method': 'POST', ':scheme': 'http', ':path': '/', ':authority': 'x' }

/** The events of a stream, in order. */
export class Recorder implements StreamUser {
  readonly events: string[] = []
  bytes = 0
  headers: HeaderList | null = null
  trailers: HeaderList | null = null

  onHeaders(headers: HeaderList): void {
    this.headers = headers
    this.events.push('headers')
  }

  onData(bytes: Buffer): void {
    this.bytes += bytes.length
    this.events.push(`data ${bytes.length}`)
  }

  onEnd(trailers: HeaderList | null): void {
    this.trailers = trailers
    this.events.push('end')
  }

  onSent(): void {}

  onClosed(code: number | null): void {
    this.events.push(`closed ${code}`)
  }
}

export interface Frame {
  readonly type: number
  readonly flags: number
  readonly stream: number
  readonly payload: Buffer
}

export function framesOf(bytes: Buffer): Frame[] {
  const frames: Frame[] = []
  const frame = emptyFrame()
  let at = bytes.subarray(0, PREFACE.length).equals(PREFACE) ? PREFACE.length : 0
  for (; readFrame(bytes, at, frame); at = frame.end) {
    const { type, flags, stream, from, to } = frame
    frames.push({ type, flags, stream, payload: bytes.subarray(from, to) })
  }
  return frames
}

const out = Buffer.alloc(OUTPUT_BYTES)

/** Everything that the connection has to send now. */
export function drain(connection: Connection): Buffer {
  const parts: Buffer[] = []
  for (let length = connection.output.fill(out); length > 0; length = connection.output.fill(out))
    parts.push(Buffer.from(out.subarray(0, length)))
  return Buffer.concat(parts)
}

/** A server that a test addresses with single frames. */
export class RawServer {
  readonly connection: Connection
  readonly requests: { readonly stream: Stream; readonly user: Recorder }[] = []
  now = 0

  constructor(options: Partial<ConnectionOptions> = {}, preface: Buffer | string = PREFACE) {
    this.connection = new Connection('server', {
      settings: SETTINGS,
      windowBytes: 65_535,
      now: () => this.now,
      onOutput: () => {},
      onRequest: (stream) => {
        const user = new Recorder()
        stream.user = user
        this.requests.push({ stream, user })
      },
      ...options,
    })
    this.say(Buffer.from(preface), rawFrame(TYPE.SETTINGS, 0, 0))
  }

  /** Sends the frames and returns the answers. */
  say(...frames: Buffer[]): Frame[] {
    this.connection.receive(Buffer.concat(frames))
    return framesOf(drain(this.connection))
  }

  request(stream: number, flags = 5, fields: Record<string, string> = {}): Buffer {
    return rawFrame(TYPE.HEADERS, flags, stream, rawHeaders({ ...REQUEST, ...fields }))
  }
}

/** The first GOAWAY or RST_STREAM among the frames, as `GOAWAY 1` or `RST_STREAM 3: 5`. */
export function verdictOf(frames: readonly Frame[]): string | null {
  for (const { type, stream, payload } of frames) {
    if (type === TYPE.GOAWAY) return `GOAWAY ${payload.readUInt32BE(4)}`
    if (type === TYPE.RST_STREAM) return `RST_STREAM ${stream}: ${payload.readUInt32BE(0)}`
  }
  return null
}

/** A client and a server that exchange bytes when `run` is called. */
export function couple(options: Partial<ConnectionOptions> = {}): {
  readonly client: Connection
  readonly server: Connection
  readonly requests: { readonly stream: Stream; readonly user: Recorder }[]
  run(): void
} {
  const requests: { readonly stream: Stream; readonly user: Recorder }[] = []
  const common = { settings: SETTINGS, windowBytes: 65_535, now: () => 0, onOutput: () => {} }
  const client = new Connection('client', common)
  const server = new Connection('server', {
    ...common,
    onRequest: (stream) => {
      const user = new Recorder()
      stream.user = user
      requests.push({ stream, user })
    },
    ...options,
  })
  const run = () => {
    for (let isQuiet = false; !isQuiet;) {
      const there = drain(client)
      server.receive(there)
      const back = drain(server)
      client.receive(back)
      isQuiet = there.length + back.length === 0
    }
  }
  run()
  return { client, server, requests, run }
}
