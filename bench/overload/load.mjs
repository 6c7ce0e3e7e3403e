// Open-loop load: Puts start on a fixed schedule, whatever happens to the earlier ones.
import { setTimeout as sleep } from 'node:timers/promises'
import { PUT } from '../../dist/client/etcd/methods.js'
import { putRequest } from '../../dist/client/kv.js'
import { connect } from '../../dist/rpc/channel.js'
import { Code, RpcError } from '../../dist/rpc/status.js'

/** The default of Quorate's clients. */
export const TIMEOUT_MS = 5_000
/** Enough that no call waits for a connection's limit of concurrent streams. */
const CONNECTIONS = 4
const KEYS = 8

/** Its calls make one attempt each. A client would retry a rejection, and so hide it and raise the load. */
export function openWriter(endpoint) {
  const channels = Array.from({ length: CONNECTIONS }, () => connect(endpoint))
  let count = 0
  return {
    async put(value) {
      const request = putRequest(`key-${++count % KEYS}`, value, {})
      const startedAt = performance.now()
      const result = await channels[count % CONNECTIONS]
        .unary(PUT, request, { timeoutMs: TIMEOUT_MS })
        .then(
          () => ({ outcome: 'acknowledged' }),
          (error) => ({ outcome: outcomeOf(error), message: error.message }),
        )
      const endedAt = performance.now()
      return { ...result, endedAt, ms: endedAt - startedAt }
    },
    close() {
      for (const channel of channels) channel.close()
    },
  }
}

function outcomeOf(error) {
  if (!(error instanceof RpcError)) throw error
  const { code, message } = error
  if (code === Code.DEADLINE_EXCEEDED || /timed out|deadline exceeded/.test(message))
    return 'timedOut'
  return code === Code.RESOURCE_EXHAUSTED || /too many requests|no leader/.test(message)
    ? 'rejected'
    : 'failed'
}

/** Starts `rate` calls a second for `ms`, and returns their results once all have ended. */
export async function offer(call, rate, ms) {
  const from = performance.now()
  const calls = []
  for (let offsetMs = 0; offsetMs < ms; offsetMs += 1_000 / rate) {
    const waitMs = from + offsetMs - performance.now()
    if (waitMs > 0) await sleep(waitMs)
    calls.push(call())
  }
  return await Promise.all(calls)
}
