/** etcdserverpb.Watch: streams of watches (replica/etcd/watch-stream.ts) over gRPC. */

import type { WatchRequest, WatchResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import {
  encodeSharedWatchResponse,
  encodeWatchResponse,
} from '../../replica/etcd/watch-response.js'
import {
  type WatchQuota,
  WatchStream,
  type WatchStreamParts,
} from '../../replica/etcd/watch-stream.js'
import { etcdWatch } from '../../rpc/etcd-services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type Route, type ServerStream, streaming } from '../../rpc/types.js'
import { authError, notServing } from './errors.js'
import { wrapStream } from './streams.js'
import type { CallerCredentials, Identity } from './users/identity.js'

export interface WatchParts extends WatchStreamParts {
  /** False while the store may be older than what this member has served before. */
  caughtUp(): boolean
  /** Interval of progress reports for watches that request them (ms). */
  readonly progressMs: number
  /** Fetches the cluster's revision before a watch starts. Absent if the node has its own store. */
  readonly refresh?: () => Promise<void>
  /** Authorizes watches. Absent if the cluster cannot have users. */
  readonly identity?: Identity
  /** Maximum number of watches of the node. Default 1,000,000. */
  readonly watchesMax?: number
}

const WATCHES_MAX = 1_000_000
/**
 * The maximum requests handled per event loop turn. Without this limit:
 * 1. A client requests 90,000 watches at once.
 * 2. All that has arrived is handled in one turn.
 * 3. The leader does nothing else for 2 to 5 s, and the others elect another one.
 */
const TAKEN_AT_ONCE = 256

const RESPONSE = {
  ...etcdWatch.watch.response,
  encode: encodeWatchResponse,
  encodeShared: encodeSharedWatchResponse,
}

export function watchRoutes(parts: WatchParts): Route[] {
  const quota: WatchQuota = { left: parts.watchesMax ?? WATCHES_MAX }
  return [
    streaming({ ...etcdWatch.watch, response: RESPONSE }, (stream, context) => {
      const { refresh, caughtUp, identity } = parts
      if (!caughtUp()) stream.fail(notServing())
      else {
        const own =
          identity === undefined
            ? parts
            : { ...parts, refuses: refusesOf(identity, context, stream) }
        serveWatches(refresh === undefined ? stream : refreshed(stream, refresh), own, quota)
      }
    }),
  ]
}

/**
 * Returns the permission check for a stream's watches. It formats errors as etcd's clients expect:
 * in grpc-go's format, with the code name.
 */
function refusesOf(
  identity: Identity,
  context: CallerCredentials,
  stream: Pick<ServerStream<WatchRequest, WatchResponse>, 'refused'>,
): NonNullable<WatchStreamParts['refuses']> {
  const refuse = (error: RpcError): string => {
    stream.refused?.(error)
    return `rpc error: code = ${CODE_NAMES.get(error.code) ?? 'Unknown'} desc = ${error.message}`
  }
  return (range) => {
    try {
      const error = identity.refusesWatch(context, range)
      return error === null ? null : refuse(authError(error))
    } catch (error) {
      // The token has expired since the stream was opened.
      if (error instanceof RpcError) return refuse(error)
      throw error
    }
  }
}

const CODE_NAMES: ReadonlyMap<number, string> = new Map<number, string>([
  [Code.INVALID_ARGUMENT, 'InvalidArgument'],
  [Code.PERMISSION_DENIED, 'PermissionDenied'],
  [Code.UNAUTHENTICATED, 'Unauthenticated'],
])

export function serveWatches(
  stream: ServerStream<WatchRequest, WatchResponse>,
  parts: Omit<WatchParts, 'caughtUp'>,
  quota: WatchQuota,
): void {
  const output = {
    write: (response: WatchResponse) => stream.write(response),
    tooLarge: (message: string) => stream.fail(new RpcError(Code.RESOURCE_EXHAUSTED, message)),
  }
  const watches = new WatchStream(output, parts, quota)
  const timer = setInterval(() => watches.sendProgressNotifications(), parts.progressMs).unref()
  let taken = 0
  const nextTurn = (): void => {
    const wasHeld = taken >= TAKEN_AT_ONCE
    taken = 0
    if (wasHeld) stream.resume()
  }
  stream.onMessage((request) => {
    if (++taken === TAKEN_AT_ONCE) stream.pause()
    if (taken === 1) setImmediate(nextTurn)
    watches.take(request)
  })
  stream.onDrain(() => watches.drained())
  stream.onClose(() => {
    clearInterval(timer)
    watches.close()
  })
}

/** The maximum number of watch requests that wait for a refresh. The stream is then paused. */
const WAITING_MAX = 1_024

type WatchCall = ServerStream<WatchRequest, WatchResponse>

/**
 * Wraps the stream for a gateway, which has no store. Requests keep their order, and each create
 * request waits for the cluster's revision, from a refresh that started after it arrived.
 */
function refreshed(stream: WatchCall, refresh: () => Promise<void>): WatchCall {
  let waiting: WatchRequest[] = []
  let busy = false
  let held = false
  let open = true
  let take: (request: WatchRequest) => void = () => {}
  const work = async (): Promise<void> => {
    busy = true
    while (open && waiting.length > 0) {
      const batch = waiting
      waiting = []
      if (batch.some(begins)) await refresh()
      if (open) for (const request of batch) take(request)
      if (held && waiting.length < WAITING_MAX) {
        held = false
        stream.resume()
      }
    }
    busy = false
  }
  const begin = (): void => {
    work().catch((error: unknown) => {
      open = false
      if (!(error instanceof RpcError)) throw error
      stream.fail(error)
    })
  }
  stream.onMessage((request) => {
    waiting.push(request)
    if (waiting.length >= WAITING_MAX && !held) {
      held = true
      stream.pause()
    }
    if (!busy) begin()
  })
  return wrapStream(stream, {
    onMessage: (callback) => {
      take = callback
    },
    onClose: (callback) =>
      stream.onClose((error) => {
        open = false
        callback(error)
      }),
    resume: () => {
      if (!held) stream.resume()
    },
  })
}

function begins({ requestUnion }: WatchRequest): boolean {
  return requestUnion?.$case === 'createRequest'
}
