/** Reads a member's snapshot at the pace of the caller. */
import { ACCEPTS_STALE_BACKUP, REPORTS_BACKUP, RpcError } from '../../rpc/status.js'
import { abortable } from '../abort.js'
import { endpointOf } from '../endpoints.js'
import { ClientError } from '../errors.js'
import { failureOf } from '../retry.js'
import type { Calls } from './calls.js'
import { SNAPSHOT } from './methods.js'
import { ResponseReader } from './responses.js'

/** The idle timeout. It is long because a member measures its store before the first byte. */
const SILENCE_MS_MAX = 60_000
const MAY_BE_CUT_OFF: readonly ClientError['kind'][] = ['NoLeader', 'Unavailable']

interface SnapshotOptions {
  readonly signal?: AbortSignal | undefined
  /** If true, the caller will call `reportBackup`. Otherwise a sent backup counts as saved. */
  readonly reports?: boolean
  readonly consistency?: 'linearizable' | 'stale' | undefined
}

export async function* readSnapshot(
  calls: Calls,
  endpoint: string,
  { signal, reports, consistency }: SnapshotOptions,
  /** Makes a linearizable read at the member. */
  ping: () => Promise<void>,
): AsyncGenerator<Uint8Array, void> {
  const member = endpointOf(endpoint, calls.settings.secure)
  await abortable(signal, () => calls.loggedIn(member))
  // Check here too, because etcd sends whatever its member has.
  if (consistency !== 'stale') await ping().catch(withStaleAdvice)
  // Omit the `hasleader` metadata, so that a member without a leader also serves the snapshot.
  const metadata = {
    ...(reports === true && { [REPORTS_BACKUP]: 'true' }),
    ...(consistency === 'stale' && { [ACCEPTS_STALE_BACKUP]: 'true' }),
  }
  const { stream } = calls.streamAt(member, SNAPSHOT, {}, { metadata })
  const responses = new ResponseReader(stream, signal)
  try {
    for (;;) {
      const next = await responses.next(SILENCE_MS_MAX)
      signal?.throwIfAborted()
      if (next === null) return
      yield next.blob
    }
  } catch (thrown) {
    signal?.throwIfAborted()
    throw thrown instanceof RpcError ? failureOf(thrown, endpoint).error : thrown
  } finally {
    responses.cancel()
  }
}

function withStaleAdvice(error: unknown): never {
  if (!(error instanceof ClientError) || !MAY_BE_CUT_OFF.includes(error.kind)) throw error
  const text = `${error.message}; ask another member, or pass consistency 'stale' to save what this one has`
  throw new ClientError(error.kind, text, error.code)
}
