/** The server side of the transport: gRPC calls over HTTP/2. */
import type { RequestListener } from 'node:http'
import { assert } from '../base/assert.js'
import type { Network, Port, PortOptions } from './byte-stream.js'
import { CallHeads } from './call-head.js'
import { type CallTally, CLIENT_VERSION } from './call-tally.js'
import { ClientConnections, type OnCall } from './clients.js'
import { GrpcStream } from './grpc-stream.js'
import type { ServerLimits } from './limits.js'
import { isEndless } from './methods.js'
import { OpenCalls } from './open-calls.js'
import { SharedPort } from './port.js'
import { sendStatusAlone } from './response-headers.js'
import { Code, RpcError, serverStopped, WITH_NOT_EXECUTED } from './status.js'
import { StreamCall } from './stream-call.js'
import type { ServerTls } from './tls/acceptor.js'
import type { Codec, Listening, Route, Security, Server } from './types.js'
import { type ServeUnary, UnaryCall } from './unary-call.js'

export interface ServerOptions {
  readonly routes: readonly Route[]
  readonly limits: ServerLimits
  /** Opens the port. Default: real sockets. */
  readonly network?: Network
  /** Serves HTTP/1.1 on the same port. Without it such connections are closed. */
  readonly http1?: RequestListener
  /** The TLS options for the addresses that are served with TLS. */
  readonly tls?: ServerTls
  readonly tally?: CallTally
  /** Called for each connection that is closed because of `limits.connectionsMax`. */
  readonly onRejected?: () => void
  /**
   * Until this resolves, connections are held without SETTINGS, so that gRPC clients use another
   * server. Requests that arrive anyway are passed to the handlers. If absent, the server is ready
   * at once.
   */
  readonly ready?: Promise<unknown>
  /**
   * Called if a handler throws anything but an RpcError, which is a bug. The client gets INTERNAL
   * without the error's text.
   */
  readonly onError?: (error: unknown, path: string) => void
}

type StreamRoute = Route & { readonly kind: 'stream' }

const TOO_MANY_CALLS = {
  code: Code.RESOURCE_EXHAUSTED,
  text: 'too many calls at once',
  trailers: WITH_NOT_EXECUTED,
}

const { code, message: text, trailers } = serverStopped(WITH_NOT_EXECUTED)
const STOPPED = { code, text, trailers }

export function createServer(options: ServerOptions): Server {
  return new TransportServer(options)
}

class TransportServer implements Server {
  readonly #heads: CallHeads
  readonly #clients: ClientConnections
  readonly #open: OpenCalls
  readonly #port: Port
  readonly #onError: (error: unknown, path: string) => void
  readonly #limits: ServerLimits
  readonly #tally: CallTally | null
  #isClosing = false

  constructor(options: ServerOptions) {
    const { limits } = options
    this.#limits = limits
    this.#tally = options.tally ?? null
    this.#onError = options.onError ?? (() => {})
    const routes = new Map<string, Route>()
    for (const route of options.routes) {
      const { path } = route.method
      assert(!routes.has(path), `two handlers for ${path}`)
      routes.set(path, route)
    }
    this.#heads = new CallHeads(routes, limits.headerBytesMax)
    this.#open = new OpenCalls(limits)
    this.#clients = new ClientConnections(limits, this.#open, this.#onCall, options.ready)
    const port: PortOptions = {
      limits,
      http1: options.http1 ?? null,
      tls: options.tls ?? null,
      onHttp2: (stream, first) => this.#clients.open(stream, first),
      onRejected: options.onRejected ?? (() => {}),
    }
    this.#port = options.network?.openPort(port) ?? new SharedPort(port)
  }

  get address(): Listening | null {
    return this.#port.address
  }

  listen(host: string, port: number, security: Security = 'plaintext'): Promise<Listening> {
    return this.#port.listen(host, port, security)
  }

  listenSocket(path: string, security: Security = 'plaintext'): Promise<void> {
    return this.#port.listenSocket(path, security)
  }

  async close(graceMs: number): Promise<void> {
    this.#isClosing = true
    this.#port.stopAccepting()
    const hard = setTimeout(() => this.#port.destroyAll(), graceMs)
    this.#clients.close()
    this.#open.endEndless()
    await this.#port.drained()
    clearTimeout(hard)
    this.#open.close()
  }

  readonly #onCall: OnCall = (client, stream, headers) => {
    const head = this.#heads.of(headers)
    if (head.type === 'NotGrpc') {
      stream.send(head.answer)
      stream.end()
      return
    }
    if (head.type === 'Rejected' || this.#open.isFull) {
      sendStatusAlone(stream, head.type === 'Rejected' ? { ...head, trailers: {} } : TOO_MANY_CALLS)
      return
    }
    const { route, timeoutMs, isGzip } = head
    if (this.#isClosing && isEndless(route.method)) return sendStatusAlone(stream, STOPPED)
    const origin = { client, stream, headers, timeoutMs, isGzip }
    if (route.kind === 'unary') {
      new UnaryCall(origin, this.#open, route, this.#onUnary)
      return
    }
    const { firstBytesMax = this.#limits.receiveBytesMax, isOnePerCaller = false } = route.method
    const options = { firstBytesMax, isOnePerCaller, isEndless: isEndless(route.method) }
    this.#onStream(route, new StreamCall(origin, this.#open, options))
  }

  readonly #onUnary: ServeUnary = ({ method, handler }, call, bytes) => {
    const { path } = method
    const version = call.metadata(CLIENT_VERSION)
    const startedAt = this.#tally?.started(path, version, bytes.length) ?? 0
    const fail = (error: unknown): void => {
      const known = this.#known(error, path)
      this.#tally?.ended(path, known.code, startedAt)
      call.fail(known)
    }
    const answer = (response: unknown): void => {
      try {
        const answered = method.response.encode(response)
        call.answer(answered)
        this.#tally?.ended(path, Code.OK, startedAt, answered.length)
      } catch (error) {
        fail(error)
      }
    }
    let request: unknown
    try {
      request = method.request.decode(bytes)
    } catch {
      fail(new RpcError(Code.INVALID_ARGUMENT, 'request cannot be decoded'))
      return
    }
    try {
      const result = handler(request, call)
      if (result instanceof Promise) result.then(answer, fail)
      else answer(result)
    } catch (error) {
      fail(error)
    }
  }

  #onStream({ method, handler }: StreamRoute, call: StreamCall): void {
    const { path } = method
    const startedAt = this.#tally?.started(path, call.metadata(CLIENT_VERSION)) ?? 0
    const stream = new GrpcStream<unknown, unknown>(call, {
      incoming: this.#counting(method.request, path),
      outgoing: this.#counting(method.response, path),
      joins: method.joins,
      highWaterBytes: this.#limits.streamHighWaterBytes,
      queuedBytesMax: this.#limits.streamQueuedBytesMax,
      budget: this.#open.unread,
      endsCall: true,
      known: (error) => this.#known(error, path),
      finish: () => {
        this.#tally?.ended(path, Code.OK, startedAt)
        call.end()
      },
      abort: (error) => {
        this.#tally?.ended(path, error.code, startedAt)
        call.abort(error)
      },
    })
    call.onProblem((error) => stream.fail(error))
    call.onOver((error) => {
      if (stream.over(error)) this.#tally?.ended(path, error.code, startedAt)
    })
    try {
      handler(stream, call)
    } catch (error) {
      stream.fail(this.#known(error, path))
    }
  }

  #counting<T>(codec: Codec<T>, path: string): Codec<T> {
    const tally = this.#tally
    return tally === null ? codec : tally.counting(codec, path)
  }

  #known(error: unknown, path: string): RpcError {
    if (error instanceof RpcError) return error
    this.#onError(error, path)
    return new RpcError(Code.INTERNAL, 'internal error')
  }
}
