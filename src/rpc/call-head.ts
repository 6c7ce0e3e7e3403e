/** Reads the headers of a request: the method, the deadline, or why the request is rejected. */
import type { HeaderList } from './http2/fields.js'
import type { Block } from './http2/stream.js'
import { Code } from './status.js'
import { timeoutMsOf } from './timeout.js'
import type { Route } from './types.js'

/** Caps a call's timeout at 20 days, because timers are limited to 2^31 ms. */
export const TIMEOUT_MS_MAX = 1_728_000_000

export type CallHead =
  | {
      readonly type: 'Call'
      readonly route: Route
      readonly timeoutMs: number | null
      readonly isGzip: boolean
    }
  | { readonly type: 'Rejected'; readonly code: Code; readonly text: string }
  /** Not a gRPC request. */
  | { readonly type: 'NotGrpc'; readonly answer: Block }

export class CallHeads {
  readonly #routes: ReadonlyMap<string, Route>
  readonly #headerBytesMax: number
  /** Caches results by header list. HPACK returns the same object for a repeated list. */
  readonly #known = new WeakMap<HeaderList, CallHead>()

  constructor(routes: ReadonlyMap<string, Route>, headerBytesMax: number) {
    this.#routes = routes
    this.#headerBytesMax = headerBytesMax
  }

  of(headers: HeaderList): CallHead {
    const known = this.#known.get(headers)
    if (known !== undefined) return known
    const head = this.#read(headers)
    this.#known.set(headers, head)
    return head
  }

  #read(headers: HeaderList): CallHead {
    if (headers.isTruncated) {
      const text = `the headers are larger than ${this.#headerBytesMax} bytes`
      return rejected(Code.RESOURCE_EXHAUSTED, text)
    }
    if (headers.get(':method') !== 'POST') return notGrpc('405')
    if (headers.get('content-type')?.startsWith('application/grpc') !== true) return notGrpc('415')
    const route = this.#routes.get(headers.get(':path') ?? '')
    if (route === undefined) return rejected(Code.UNIMPLEMENTED, 'unknown method')
    const encoding = headers.get('grpc-encoding') ?? 'identity'
    const isGzip = encoding === 'gzip'
    if (encoding !== 'identity' && !isGzip) {
      const name = JSON.stringify(encoding.slice(0, 64))
      const text = `grpc: Decompressor is not installed for grpc-encoding ${name}`
      return rejected(Code.UNIMPLEMENTED, text)
    }
    const timeout = headers.get('grpc-timeout')
    if (timeout === undefined) return { type: 'Call', route, isGzip, timeoutMs: null }
    const ms = timeoutMsOf(timeout)
    if (ms === null) return rejected(Code.INVALID_ARGUMENT, 'malformed grpc-timeout')
    // etcd's Go client resends a write with no time left if its own timer is late.
    if (ms === 0) return rejected(Code.DEADLINE_EXCEEDED, 'Deadline exceeded')
    return { type: 'Call', route, isGzip, timeoutMs: Math.min(ms, TIMEOUT_MS_MAX) }
  }
}

function rejected(code: Code, text: string): CallHead {
  return { type: 'Rejected', code, text }
}

function notGrpc(status: string): CallHead {
  return { type: 'NotGrpc', answer: { common: [{ name: ':status', value: status }] } }
}
