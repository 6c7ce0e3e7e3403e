/** An `EtcdClient` under fake timers, whose watch streams the test answers. */
import { onTestFinished, vi } from 'vitest'
import { EtcdClient, type EtcdClientOptions } from '../../../src/client/index.js'
import {
  type WatchCreateRequest,
  type WatchRequest,
  WatchResponse,
} from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import type { CallOptions, Channel } from '../../../src/rpc/types.js'

const EMPTY = WatchResponse.decode(new Uint8Array(0))

export class ScriptedStream {
  /** Those without a response. */
  readonly creates: WatchCreateRequest[] = []
  /** The confirmed ones by key. */
  readonly watches = new Map<string, WatchCreateRequest>()
  readonly cancelled: number[] = []
  progressRequests = 0
  isClosed = false
  ids = { clusterId: '1', memberId: '1' }
  #onMessage = (_: WatchResponse) => {}
  #onClose = (_: RpcError) => {}

  constructor(
    readonly endpoint: string,
    readonly options: CallOptions,
  ) {}

  respond(revision: number, fields: Partial<WatchResponse>): void {
    const header = { ...this.ids, revision, raftTerm: 1 }
    this.#onMessage({ ...EMPTY, header, ...fields })
  }

  /** Responds to all create requests as this server does. */
  confirm(revision: number, server: 'quorate' | 'etcd' = 'quorate'): void {
    for (let request = this.creates[0]; request !== undefined; request = this.creates[0]) {
      const { key, rangeEnd, watchId } = request
      if (rangeEnd.length > 0 && Buffer.compare(key, rangeEnd) >= 0)
        this.reject('mvcc: watcher range is empty')
      else if (watchId === Number.MAX_SAFE_INTEGER && server === 'quorate')
        this.reject('quorate: a watch id above 2^53-2')
      else {
        this.watches.set(Buffer.from(key).toString(), this.creates.shift()!)
        this.respond(revision, { created: true, watchId })
      }
    }
  }

  /** Rejects the oldest create request. */
  reject(cancelReason: string): void {
    this.creates.shift()
    this.respond(1, { created: true, canceled: true, watchId: -1, cancelReason })
  }

  put(key: string, revision: number, { bytes = 0, fragment = false } = {}): void {
    const content = { key: Buffer.from(key), value: new Uint8Array(bytes), lease: '0', version: 1 }
    const kv = { ...content, createRevision: revision, modRevision: revision }
    const events = [{ type: 0 as const, kv, prevKv: undefined }]
    this.respond(revision, { watchId: this.watches.get(key)!.watchId, events, fragment })
  }

  end(code: Code = Code.UNAVAILABLE, message = 'the connection was lost'): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#onClose(new RpcError(code, message))
  }

  // The client's side.

  write({ requestUnion: request }: WatchRequest): boolean {
    if (request?.$case === 'createRequest') this.creates.push(request.value)
    else if (request?.$case === 'cancelRequest') this.cancelled.push(request.value.watchId)
    else this.progressRequests++
    return true
  }

  onMessage(callback: (response: WatchResponse) => void): void {
    this.#onMessage = callback
  }

  onClose(callback: (error: RpcError) => void): void {
    this.#onClose = callback
  }

  cancel(): void {
    this.isClosed = true
  }
}

export function scripted(options: Partial<EtcdClientOptions> = {}) {
  vi.useFakeTimers()
  const streams: ScriptedStream[] = []
  const server = {
    logins: 0,
    redials: 0,
    rejectsLogins: false,
    /** Replaces the response to a unary call, unless it returns undefined. */
    respond: (_method: string, _endpoint: string): unknown => undefined,
  }
  const dial = (endpoint: string) => ({
    endpoint,
    state: 'ready',
    // Like a proxy, it always responds to pings and probes.
    get heardAt() {
      return performance.now()
    },
    stream: (_: unknown, options: CallOptions) => {
      streams.push(new ScriptedStream(endpoint, options))
      return streams.at(-1)
    },
    unary: async ({ path }: { path: string }) => {
      const response = server.respond(path.slice(path.lastIndexOf('/') + 1), endpoint)
      if (response !== undefined) return response
      if (server.rejectsLogins) throw new RpcError(Code.INVALID_ARGUMENT, 'authentication failed')
      return { token: `token ${++server.logins}` }
    },
    redial: () => server.redials++,
    close: () => {},
  })
  const client = new EtcdClient({
    endpoints: ['a:1'],
    dial: dial as unknown as (endpoint: string) => Channel,
    ...options,
  })
  onTestFinished(() => {
    client.close()
    vi.useRealTimers()
  })
  const open = () => streams.filter(({ isClosed }) => !isClosed)
  return { client, server, streams, open, last: () => streams.at(-1)! }
}

export const elapse = (ms: number) => vi.advanceTimersByTimeAsync(ms)
