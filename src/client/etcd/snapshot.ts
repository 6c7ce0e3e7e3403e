/** Reads a member's snapshot at the pace of the caller. */
import type { SnapshotResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { RpcError } from '../../rpc/status.js'
import { endpointOf } from '../endpoints.js'
import { failureOf } from '../retry.js'
import type { Calls } from './calls.js'
import { SNAPSHOT } from './methods.js'

/** A member that sends nothing for so long is given up (ms). It measures a large store before it sends. */
const SILENCE_MS_MAX = 60_000

export async function* readSnapshot(
  calls: Calls,
  endpoint: string,
): AsyncGenerator<Uint8Array, void> {
  const member = endpointOf(endpoint)
  await calls.loggedIn(member)
  // Also from a member that has lost its leader.
  const { stream } = calls.streamAt(member, SNAPSHOT, {}, {})
  stream.end()
  const come: SnapshotResponse[] = []
  let ended: { readonly error: RpcError | null } | null = null
  let wake: () => void = () => {}
  stream.onMessage((response) => {
    come.push(response)
    stream.pause()
    wake()
  })
  stream.onClose((error) => {
    ended = { error }
    wake()
  })
  const isOver = (): { readonly error: RpcError | null } | null => ended
  try {
    for (;;) {
      for (let next = come.shift(); next !== undefined; next = come.shift()) yield next.blob
      const over = isOver()
      if (over?.error != null) throw failureOf(over.error, endpoint).error
      if (over !== null) return
      const silence = setTimeout(() => stream.cancel(), SILENCE_MS_MAX)
      await new Promise<void>((resolve) => {
        wake = resolve
        stream.resume()
      })
      clearTimeout(silence)
    }
  } finally {
    stream.cancel()
  }
}
