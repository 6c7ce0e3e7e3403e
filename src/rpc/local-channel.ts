/**
 * A channel to routes of this process, without a socket. Messages are still encoded, so that
 * neither side sees what the other changes later.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ShortLivedMap } from '../base/short-lived-map.js'
import { TIMER_MS_MAX } from '../base/timers.js'
import { LocalStream } from './local-stream.js'
import { copyForApplication } from './program-bytes.js'
import { Code, callerDisconnected, RpcError } from './status.js'
import type {
  CallContext,
  CallOptions,
  Channel,
  ChannelState,
  ClientStream,
  Route,
  StreamMethod,
  UnaryMethod,
} from './types.js'

export interface LocalServer {
  readonly routes: ReadonlyMap<string, Route>
  readonly metadata: Readonly<Record<string, string>>
  /** Receives what a handler throws, unless it is an RpcError. */
  onError(error: unknown, path: string): void
}

export class LocalChannel implements Channel {
  readonly endpoint: string
  state: ChannelState = 'ready'
  readonly #server: LocalServer
  readonly #calls = new ShortLivedMap<LocalCall>()
  #begun = 0

  constructor(endpoint: string, server: LocalServer) {
    this.endpoint = endpoint
    this.#server = server
  }

  get calls(): number {
    return this.#calls.size
  }

  connected(): Promise<void> {
    return Promise.resolve()
  }

  unary<Req, Res>(
    method: UnaryMethod<Req, Res>,
    request: Req,
    options: CallOptions = {},
  ): Promise<Res> {
    return new Promise((resolve, reject) => {
      const bytes = method.request.encode(request)
      const call = this.#begin(options, reject)
      const answer = async (): Promise<Res> => {
        const route = this.#server.routes.get(method.path)
        if (route?.kind !== 'unary') throw unknown(method.path)
        const response = await route.handler(route.method.request.decode(bytes), call)
        return method.response.decode(copyForApplication(route.method.response.encode(response)))
      }
      answer()
        .then(resolve, (error: unknown) => reject(this.#asRpcError(error, method.path)))
        .finally(() => this.#end(call))
    })
  }

  stream<Req, Res>(
    method: StreamMethod<Req, Res>,
    options: CallOptions = {},
  ): ClientStream<Res, Req> {
    const route = this.#server.routes.get(method.path)
    const { request, response } = (route?.method ?? method) as StreamMethod<Req, Res>
    const client = new LocalStream(method.response, method.request)
    const server = new LocalStream(request, response)
    const failed = (error: unknown): void => server.fail(this.#asRpcError(error, method.path))
    const call = this.#begin(options, (error) => client.abort(error))
    LocalStream.connect(client, server, {
      failed,
      closed: (isCancelled) => {
        if (isCancelled) call.cancel(callerDisconnected())
        this.#end(call)
      },
    })
    try {
      if (route?.kind !== 'stream') throw unknown(method.path)
      route.handler(server, call)
    } catch (error) {
      failed(error)
    }
    return client
  }

  close(): void {
    this.state = 'closed'
    for (const call of this.#calls.values())
      call.cancel(new RpcError(Code.CANCELLED, 'the channel is closed'))
  }

  #begin(
    { timeoutMs = Number.POSITIVE_INFINITY, metadata }: CallOptions,
    fail: (error: RpcError) => void,
  ): LocalCall {
    const call = new LocalCall(
      ++this.#begun,
      timeoutMs,
      (key) => this.#server.metadata[key] ?? metadata?.[key],
      fail,
    )
    this.#calls.set(call.number, call)
    return call
  }

  #end(call: LocalCall): void {
    clearTimeout(call.timer)
    this.#calls.delete(call.number)
  }

  #asRpcError(error: unknown, path: string): RpcError {
    if (error instanceof RpcError) return error
    this.#server.onError(error, path)
    return new RpcError(Code.INTERNAL, 'internal error')
  }
}

class LocalCall implements CallContext {
  readonly number: number
  readonly peer = 'this process'
  readonly certificate = null
  readonly metadata: CallContext['metadata']
  readonly timer: NodeJS.Timeout | undefined
  cancelled = false
  readonly #deadline: number
  readonly #onCancelled: ((error: RpcError) => void)[]

  constructor(
    number: number,
    timeoutMs: number,
    metadata: CallContext['metadata'],
    fail: (error: RpcError) => void,
  ) {
    this.number = number
    this.metadata = metadata
    this.#deadline = performance.now() + timeoutMs
    this.#onCancelled = [fail]
    const late = (): void => this.cancel(new RpcError(Code.DEADLINE_EXCEEDED, 'deadline exceeded'))
    if (timeoutMs <= TIMER_MS_MAX) this.timer = setTimeout(late, Math.ceil(timeoutMs))
  }

  cancel(error: RpcError): void {
    this.cancelled = true
    clearTimeout(this.timer)
    for (const callback of this.#onCancelled.splice(0)) callback(error)
  }

  remainingMs(): number {
    return Math.max(0, this.#deadline - performance.now())
  }

  onCancelled(callback: () => void): void {
    if (this.cancelled) callback()
    else this.#onCancelled.push(() => callback())
  }

  async yieldTurn(): Promise<void> {
    await nextTurn()
    if (this.cancelled) throw callerDisconnected()
  }

  /** Does nothing, because Quorate's clients read only the trailers of errors. */
  setTrailer(): void {}
}

function unknown(path: string): RpcError {
  return new RpcError(Code.UNIMPLEMENTED, `this node does not serve ${path}`)
}
