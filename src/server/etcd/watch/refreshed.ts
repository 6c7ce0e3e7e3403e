/**
 * A stream of watches on a server without a store of its own. Before a watch begins, it requests
 * the cluster's revision.
 */
import type { WatchRequest, WatchResponse } from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import { RpcError } from '../../../rpc/status.js'
import type { ServerStream } from '../../../rpc/types.js'
import { relayed } from '../streams.js'

/** Maximum number of waiting requests. At this number the stream is paused. */
const WAITING_MAX = 1_024

type WatchCall = ServerStream<WatchRequest, WatchResponse>

/**
 * Returns the stream with its requests in order. Each one that begins a watch waits for a refresh
 * that started after it.
 */
export function refreshed(stream: WatchCall, refresh: () => Promise<void>): WatchCall {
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
  return relayed(stream, {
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
