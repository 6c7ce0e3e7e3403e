/** Sends the command of `put`, `del`, `txn` or `submit`, and prints its result and trace. */
import type { Client } from '../client/client.js'
import type { WriteOutFlag } from './format/etcd/write-out.js'
import { print, printJson } from './output.js'
import { type ClientFlags, withSubmitter } from './session.js'

export interface WriteFlags extends ClientFlags, WriteOutFlag {
  readonly json?: boolean
  readonly trace?: boolean
}

interface Write<T> {
  send(client: Client): Promise<T>
  /** Completes the result with further calls, which are not part of the trace. */
  complete?(result: T, client: Client): Promise<T>
  /** Returns the result as `--json` prints it. */
  json(result: T): object
  print(result: T): void
}

/** Sends a write and prints its result. With `--trace`, prints the trace even after a failure. */
export async function runWrite<T>(flags: WriteFlags, write: Write<T>): Promise<T> {
  const send = async (client: Client, onResult?: () => void): Promise<T> => {
    const result = await write.send(client)
    onResult?.()
    return write.complete?.(result, client) ?? result
  }
  if (flags.trace !== true) {
    const result = await withSubmitter(flags, (client) => send(client))
    if (flags.json === true) printJson(write.json(result))
    else write.print(result)
    return result
  }
  const { outcome, trace } = await (await import('./trace/traced.js')).runTraced(flags, send)
  const isDone = outcome.status === 'fulfilled'
  if (flags.json === true) printJson({ ...(isDone && write.json(outcome.value)), trace })
  else {
    if (isDone) write.print(outcome.value)
    if (flags.writeOut === 'json') printJson({ trace })
    else for (const line of (await import('./trace/lines.js')).traceLines(trace)) print(line)
  }
  if (!isDone) throw outcome.reason
  return outcome.value
}
