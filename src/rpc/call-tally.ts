/** Counts calls and messages by method and result, for metrics. */
import { Code, codeName } from './status.js'
import type { Codec, Route } from './types.js'

export interface MethodTally {
  readonly service: string
  readonly method: string
  readonly type: 'unary' | 'bidi_stream'
  started: number
  received: number
  sent: number
  /** The number of finished calls, indexed by status code. */
  readonly ended: number[]
  /**
   * Element i counts the calls up to `HANDLING_BUCKETS_S[i]` and above the previous limit. The
   * last element counts those above all limits.
   */
  readonly handled: number[]
  readonly succeeded: Durations
  readonly failed: Durations
}

interface Durations {
  /** A histogram of call durations, with the bucket bounds `DOUBLING_BUCKETS_S`. */
  readonly counts: number[]
  /** The total duration in seconds. */
  sum: number
}

/** Bucket bounds that double from 1 ms, so a duration's bucket is its bit length in ms. */
export const DOUBLING_BUCKETS_S: readonly number[] = Array.from(
  { length: 14 },
  (_, i) => 2 ** i / 1000,
)

/** The bucket bounds, in seconds, of etcd's histogram of call durations. */
export const HANDLING_BUCKETS_S = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10] as const

/** The metadata key in which etcd's clients send their version. */
export const CLIENT_VERSION = 'client-api-version'
const VERSIONS_MAX = 32
const VERSION_CHARS_MAX = 32

/** The number of unary or streaming calls by the clients of one version. */
export interface ClientCalls {
  readonly type: 'unary' | 'stream'
  readonly version: string
  calls: number
}

const ZEROS = { started: 0, received: 0, sent: 0 } as const

/** Receives unary calls that took longer than `ms`, except those that may block indefinitely. */
export interface SlowCalls {
  readonly ms: number
  report(path: string, ms: number): void
}

export class CallTally {
  /** The total encoded size of the messages received and sent, over all methods. */
  bytesReceived = 0
  bytesSent = 0
  readonly #byPath = new Map<string, MethodTally>()
  readonly #byClient = new Map<string, ClientCalls>()
  #lastClient: ClientCalls | null = null
  readonly #slow: SlowCalls | null
  /** The paths whose slow calls are reported. */
  readonly #timed = new Set<string>()

  constructor(routes: readonly Route[], slow: SlowCalls | null = null) {
    this.#slow = slow
    for (const { kind, method } of routes) {
      if (kind === 'unary' && method.isEndless !== true) this.#timed.add(method.path)
      const [, service = '', name = ''] = method.path.split('/')
      const type = kind === 'unary' ? 'unary' : 'bidi_stream'
      this.#byPath.set(method.path, {
        ...{ service, method: name, type, ...ZEROS },
        ended: [],
        succeeded: { counts: DOUBLING_BUCKETS_S.map(() => 0).concat(0), sum: 0 },
        failed: { counts: DOUBLING_BUCKETS_S.map(() => 0).concat(0), sum: 0 },
        handled: HANDLING_BUCKETS_S.map(() => 0).concat(0),
      })
    }
  }

  /**
   * Counts a new call, and returns its start time for `ended`. `version` is the client's
   * `client-api-version`. `request` is the size of a unary call's request.
   */
  started(path: string, version = 'unknown', request: number | null = null): number {
    const tally = this.#byPath.get(path)
    if (tally !== undefined) {
      tally.started++
      if (request !== null) {
        tally.received++
        this.bytesReceived += request
      }
      const type = tally.type === 'unary' ? 'unary' : 'stream'
      if (this.#lastClient?.type !== type || this.#lastClient.version !== version)
        this.#lastClient = this.#clientCalls(type, version)
      this.#lastClient.calls++
    }
    return performance.now()
  }

  /** Counts a finished call and its duration. `response` is the size of a unary call's response. */
  ended(path: string, code: Code, startedAt: number, response: number | null = null): void {
    const tally = this.#byPath.get(path)
    if (tally === undefined) return
    if (response !== null) {
      tally.sent++
      this.bytesSent += response
    }
    tally.ended[code] = (tally.ended[code] ?? 0) + 1
    const ms = performance.now() - startedAt
    if (this.#slow !== null && ms > this.#slow.ms && this.#timed.has(path))
      this.#slow.report(path, ms)
    const seconds = ms / 1000
    const durations = code === Code.OK ? tally.succeeded : tally.failed
    const bits = Math.min(32 - Math.clz32(ms), DOUBLING_BUCKETS_S.length)
    durations.counts[bits] = (durations.counts[bits] ?? 0) + 1
    durations.sum += seconds
    let place = 0
    while (seconds > (HANDLING_BUCKETS_S[place] ?? Number.POSITIVE_INFINITY)) place++
    tally.handled[place] = (tally.handled[place] ?? 0) + 1
  }

  received(path: string, bytes: number): void {
    const tally = this.#byPath.get(path)
    if (tally === undefined) return
    tally.received++
    this.bytesReceived += bytes
  }

  sent(path: string, bytes: number): void {
    const tally = this.#byPath.get(path)
    if (tally === undefined) return
    tally.sent++
    this.bytesSent += bytes
  }

  /** Returns a codec that counts decoded stream messages as received, and encoded ones as sent. */
  counting<T>(codec: Codec<T>, path: string): Codec<T> {
    const tally = this.#byPath.get(path)
    if (tally === undefined) return codec
    return {
      decode: (bytes) => {
        this.received(path, bytes.length)
        return codec.decode(bytes)
      },
      encode: (message) => {
        const bytes = codec.encode(message)
        tally.sent++
        this.bytesSent += bytes.length
        return bytes
      },
      encodeShared: (message) => {
        const parts = codec.encodeShared?.(message) ?? null
        if (parts === null) return null
        tally.sent++
        this.bytesSent += parts.start.length + parts.bytes.length
        return parts
      },
    }
  }

  all(): Iterable<MethodTally> {
    return this.#byPath.values()
  }

  byClient(): Iterable<ClientCalls> {
    return this.#byClient.values()
  }

  #clientCalls(type: ClientCalls['type'], version: string): ClientCalls {
    const key = `${type} ${version}`
    const known = this.#byClient.get(key)
    if (known !== undefined) return known
    const told = this.#byClient.size < 2 * VERSIONS_MAX && version.length <= VERSION_CHARS_MAX
    if (!told && version !== 'other') return this.#clientCalls(type, 'other')
    const fresh: ClientCalls = { type, version, calls: 0 }
    this.#byClient.set(key, fresh)
    return fresh
  }
}

/** Returns the name of a code as in the metrics of gRPC's Go library, such as `InvalidArgument`. */
export function goCodeName(code: number): string {
  const name = codeName(code)
  if (name === 'OK') return name
  if (name === 'CANCELLED') return 'Canceled'
  return name
    .split('_')
    .map((word) => word.charAt(0) + word.slice(1).toLowerCase())
    .join('')
}
