/** The client side of the transport: calls to one endpoint. */

import type { X509Certificate } from 'node:crypto'
import { EMPTY } from '../base/bytes.js'
import { VERSION } from '../base/version.js'
import type { Network } from './byte-stream.js'
import { ClientCall } from './client-call.js'
import { GrpcStream } from './grpc-stream.js'
import type { Fields } from './http2/fields.js'
import { CHANNEL_LIMITS, type ChannelLimits } from './limits.js'
import { closedError, Link } from './link.js'
import { Code, RpcError } from './status.js'
import type { ClientTls } from './tls/dial.js'
import type {
  CallOptions,
  Channel,
  ChannelState,
  ClientStream,
  StreamMethod,
  UnaryMethod,
} from './types.js'

export interface ConnectOptions {
  /**
   * A connection number. Channels of this process with the same endpoint and number share one
   * connection, with the first channel's limits and TLS options. If absent, nothing is shared.
   */
  readonly connection?: number
  /** TLS options for `https://` endpoints. Default: trust Node's certificate authorities. */
  readonly tls?: ClientTls
  /** Opens the connections. Default: real sockets. */
  readonly network?: Pick<Network, 'dial'>
}

/** Returns a channel to `host:port` or `https://host:port`. It connects at its first call. */
export function connect(
  endpoint: string,
  limits: Partial<ChannelLimits> = {},
  { connection, ...way }: ConnectOptions = {},
): Channel {
  const all = { ...CHANNEL_LIMITS, ...limits }
  const newLink = () => new Link(endpoint, all, way)
  if (connection === undefined) return new LinkedChannel(newLink(), all, () => false)
  const name = `${endpoint} ${connection}`
  const shared = SHARED.get(name) ?? { link: newLink(), channels: 0 }
  SHARED.set(name, shared)
  shared.channels++
  return new LinkedChannel(shared.link, all, () => {
    if (--shared.channels === 0) SHARED.delete(name)
    return shared.channels > 0
  })
}

/** The shared connections that are in use, by endpoint and number. */
const SHARED = new Map<string, { readonly link: Link; channels: number }>()

class LinkedChannel implements Channel {
  readonly endpoint: string
  readonly #link: Link
  readonly #limits: ChannelLimits
  readonly #leave: () => boolean
  readonly #calls = new Set<ClientCall>()
  /** The request headers by method path. HPACK encodes a reused array in a few bytes. */
  readonly #headers = new Map<string, Fields>()
  #closed = false

  /** `leave` is called on close, and returns true if other channels still use the connection. */
  constructor(link: Link, limits: ChannelLimits, leave: () => boolean) {
    this.endpoint = link.endpoint
    this.#link = link
    this.#limits = limits
    this.#leave = leave
  }

  get state(): ChannelState {
    return this.#closed ? 'closed' : this.#link.state
  }

  get calls(): number {
    return this.#calls.size
  }

  get heardAt(): number {
    return this.#link.heardAt
  }

  get certificate(): X509Certificate | null {
    return this.#link.certificate
  }

  connected(timeoutMs: number): Promise<void> {
    if (this.#closed) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        giveUp()
        resolve()
      }, timeoutMs)
      const giveUp = this.#link.open(() => {
        clearTimeout(timer)
        resolve()
      })
    })
  }

  unary<Req, Res>(
    method: UnaryMethod<Req, Res>,
    request: Req,
    options: CallOptions = {},
  ): Promise<Res> {
    if (this.#closed) return Promise.reject(closedError())
    return new Promise((resolve, reject) => {
      const bytes = encoded(method, request)
      let answer: Buffer | null = null
      let answers = 0
      const call = this.#call(method.path, options, bytes.length, (error) => {
        if (error !== null) return reject(error)
        if (answer === null || answers > 1)
          return reject(new RpcError(Code.INTERNAL, 'expected one response'))
        try {
          resolve(method.response.decode(answer))
        } catch {
          reject(new RpcError(Code.INTERNAL, 'response cannot be decoded'))
        }
      })
      call.on('data', (message) => {
        answer = message
        answers++
      })
      call.write([{ bytes, seal: EMPTY }], () => {})
      call.end()
    })
  }

  stream<Req, Res>(
    method: StreamMethod<Req, Res>,
    options: CallOptions = {},
  ): ClientStream<Res, Req> {
    if (this.#closed) throw closedError()
    const call = this.#call(method.path, options, 0, (error) => stream.close(error))
    const stream = new GrpcStream<Res, Req>(call, {
      incoming: method.response,
      outgoing: method.request,
      joins: method.joins,
      highWaterBytes: this.#limits.streamHighWaterBytes,
      queuedBytesMax: this.#limits.streamQueuedBytesMax,
      finish: () => call.end(),
      abort: () => {
        this.#calls.delete(call)
        call.drop()
      },
    })
    return stream
  }

  redial(): void {
    if (!this.#closed) this.#link.redial()
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    for (const call of this.#calls) call.cancel()
    if (!this.#leave()) this.#link.close()
  }

  #call(
    path: string,
    options: CallOptions,
    requestBytes: number,
    end: (error: RpcError | null) => void,
  ): ClientCall {
    const call: ClientCall = new ClientCall(this.#link, {
      ...options,
      headers: this.#headersOf(path),
      receiveBytesMax: options.answerBytesMax ?? this.#limits.receiveBytesMax,
      onStatus: (error) => {
        this.#calls.delete(call)
        end(error)
      },
    })
    this.#calls.add(call)
    options.observer?.began(() => call.cancel(), requestBytes)
    return call
  }

  #headersOf(path: string): Fields {
    const known = this.#headers.get(path)
    if (known !== undefined) return known
    const headers = [
      { name: ':method', value: 'POST' },
      { name: ':scheme', value: this.#link.isSecure ? 'https' : 'http' },
      { name: ':path', value: path },
      { name: ':authority', value: this.#link.authority },
      { name: 'content-type', value: 'application/grpc' },
      { name: 'te', value: 'trailers' },
      { name: 'user-agent', value: `quorate/${VERSION}` },
    ]
    this.#headers.set(path, headers)
    return headers
  }
}

/** Throws RpcError (INVALID_ARGUMENT) if the request cannot be encoded. */
function encoded<Req, Res>(method: UnaryMethod<Req, Res>, request: Req): Uint8Array {
  try {
    return method.request.encode(request)
  } catch (error) {
    throw new RpcError(Code.INVALID_ARGUMENT, `not a request: ${String(error)}`)
  }
}
