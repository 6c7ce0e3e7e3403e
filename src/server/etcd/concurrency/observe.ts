/**
 * Election.Observe reports each leader of a name and each value that it proclaims, as long as the
 * stream is open.
 */
import { latin1Decode } from '../../../base/latin1.js'
import type { KeyValue } from '../../../gen/etcd/api/mvccpb/kv.js'
import type {
  LeaderRequest,
  LeaderResponse,
} from '../../../gen/etcd/api/v3electionpb/v3election.js'
import type { Version } from '../../../machine/kv/version.js'
import { keyValueOf } from '../../../machine/watch/events.js'
import type { WatchSink } from '../../../machine/watch/watcher.js'
import { RpcError } from '../../../rpc/status.js'
import type { ServerStream } from '../../../rpc/types.js'
import type { CommandCall } from '../commands.js'
import { watchRange } from './changes.js'
import { detachedCall, Keyspace } from './keyspace.js'
import { type LockParts, prefixOf } from './lock-order.js'

/** The stream's backpressure state. A slow reader catches up from history, as a watcher does. */
interface Reader {
  writable: boolean
  /** Called when the stream accepts data again. */
  drained: () => void
}

export function observe(
  stream: ServerStream<LeaderRequest, LeaderResponse>,
  parts: LockParts,
  call: CommandCall,
): void {
  const closed = new AbortController()
  stream.onClose(() => closed.abort())
  const reader: Reader = { writable: true, drained: () => {} }
  stream.onDrain(() => {
    reader.writable = true
    reader.drained()
  })
  const tell = (kv: KeyValue, revision: number) => {
    reader.writable = stream.write({ header: parts.headers.of(revision), kv })
  }
  let asked = false
  stream.onMessage(({ name }) => {
    if (asked) return
    asked = true
    const keys = new Keyspace(parts, detachedCall(call))
    const { confirmRead } = stream
    const own = { ...parts, keys, reader, tell, confirmRead }
    run(own, prefixOf(name), closed.signal).catch((error: unknown) => {
      if (!(error instanceof RpcError)) throw error
      stream.fail(error)
    })
  })
}

interface Parts extends LockParts, Pick<ServerStream<unknown, unknown>, 'confirmRead'> {
  readonly keys: Keyspace
  readonly reader: Reader
  readonly tell: (kv: KeyValue, revision: number) => void
}

async function run(parts: Parts, prefix: Uint8Array, closed: AbortSignal): Promise<void> {
  const { keys } = parts
  let told = 0
  const tell = (kv: KeyValue, revision: number) => {
    // Skip a duplicate: after a compaction the leader is read again, and may be unchanged.
    if (kv.modRevision !== told) parts.tell(kv, revision)
    told = kv.modRevision
  }
  while (!closed.aborted) {
    let { kv, revision } = await keys.first(prefix)
    const range = { key: latin1Decode(prefix), end: `${latin1Decode(prefix).slice(0, -1)}0` }
    // The read may have used a permission that the stream's last check has not seen:
    // 1. The request arrives at a member that lags behind a grant, and the read catches up.
    // 2. There is no leader, so nothing is sent. The permission is revoked.
    // 3. A candidate appears. The access equals that at the last check, so its value is sent.
    if (parts.confirmRead?.(range) === false) return
    if (kv === null) {
      // Wait for the first candidate. Report its first value, even if that is outdated by now.
      await changes(parts, range, revision + 1, closed, (version) => {
        if (version.deleted) return false
        kv = keyValueOf(version)
        revision = version.mod
        return true
      })
      if (kv === null) continue
    }
    if (closed.aborted) return
    tell(kv, revision)
    // Follow the leader's key until it is deleted. The next candidate then leads.
    await changes(
      parts,
      { key: latin1Decode(kv.key), end: '' },
      revision + 1,
      closed,
      (version) => {
        if (!version.deleted) tell(keyValueOf(version), version.mod)
        return version.deleted
      },
    )
  }
}

/** Watches a range until `isLast` returns true, history is compacted, or the stream closes. */
function changes(
  { hub, reader }: Parts,
  range: { readonly key: string; readonly end: string },
  from: number,
  closed: AbortSignal,
  isLast: (version: Version) => boolean,
): Promise<void> {
  return new Promise((resolve) => {
    let stop = () => {}
    const end = () => {
      stop()
      closed.removeEventListener('abort', end)
      resolve()
    }
    if (closed.aborted) return resolve()
    closed.addEventListener('abort', end)
    const sink: WatchSink = {
      get writable() {
        return reader.writable
      },
      events: (_, versions) => {
        if (versions.some(isLast)) end()
      },
      compacted: end,
    }
    reader.drained = () => hub.drained(sink)
    stop = watchRange(hub, range, from, sink)
  })
}
