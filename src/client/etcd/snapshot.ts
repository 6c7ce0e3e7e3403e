/** Reads a member's snapshot at the pace of the caller. */
import { REPORTS_BACKUP, RpcError } from '../../rpc/status.js'
import { abortable } from '../abort.js'
import { endpointOf } from '../endpoints.js'
import { failureOf } from '../retry.js'
import type { Calls } from './calls.js'
import { SNAPSHOT } from './methods.js'
import { Responses } from './responses.js'

/** A member that sends nothing for so long is given up (ms). It measures a large store before it sends. */
const SILENCE_MS_MAX = 60_000

interface SnapshotOptions {
  readonly signal?: AbortSignal | undefined
  /** You will call `reportBackup`. Otherwise the member counts what it has sent as saved. */
  readonly reports?: boolean
}

export async function* readSnapshot(
  calls: Calls,
  endpoint: string,
  { signal, reports }: SnapshotOptions,
): AsyncGenerator<Uint8Array, void> {
  const member = endpointOf(endpoint, calls.settings.secure)
  await abortable(signal, () => calls.loggedIn(member))
  // Also from a member that has lost its leader.
  const metadata = reports === true ? { [REPORTS_BACKUP]: 'true' } : {}
  const { stream } = calls.streamAt(member, SNAPSHOT, {}, { metadata })
  const responses = new Responses(stream, signal)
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
