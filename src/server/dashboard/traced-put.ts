/** Writes a key as etcd's Put does at this node, and returns the trace of that write. */
import { equalBytes } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import { putRequest } from '../../client/kv.js'
import type { RequestId } from '../../consensus/ids.js'
import type { CommandTrace } from '../../diagnostics/trace/trace.js'
import { PutRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { TraceCollector, type TraceTarget } from '../trace-collector.js'

/** Called for each request that the node's own client sends for a command or its session. */
export type RequestWatcher = (command: Uint8Array, id: RequestId) => void

interface TracedPutParts {
  readonly targets: readonly TraceTarget[]
  readonly timeoutMs: number
  readonly watchers: Set<RequestWatcher>
  put(request: Uint8Array): Promise<unknown>
}

/** Puts a key and traces it. Rejects only if the caller may not trace, not for a failed write. */
export async function tracedPut(
  parts: TracedPutParts,
  key: string,
  value: string,
): Promise<CommandTrace> {
  const request = PutRequest.encode(putRequest(key, value)).finish()
  const collector = new TraceCollector(parts.targets)
  await collector.start(parts.timeoutMs)
  const requests: RequestId[] = []
  let own: Uint8Array | undefined
  const watcher: RequestWatcher = (command, id) => {
    // Recognize our command by its suffix, since a tag and a user precede the request. Then compare
    // by identity, which excludes a later command with equal bytes.
    if (equalBytes(command.subarray(-request.length), request)) own ??= command
    if (command === own) requests.push(id)
  }
  parts.watchers.add(watcher)
  const error = await parts.put(request).then(() => null, messageOf)
  parts.watchers.delete(watcher)
  return collector.finish({ requests, error })
}
