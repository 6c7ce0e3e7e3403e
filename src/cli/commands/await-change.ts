/** Submits a signed PBFT change, and waits until it has taken effect. */

import { messageOf } from '../../base/error-code.js'
import { weakQuorum } from '../../consensus/pbft/quorum.js'
import type { EndpointStatus } from '../cluster-view.js'
import { CliError, EXIT, exitCodeOf } from '../errors.js'
import { note } from '../output.js'
import { workProgress } from '../progress.js'

const POLL_INTERVAL_MS = 200
/** Added to the command's timeout, because the end of an epoch may need view changes. */
const EPOCH_END_MS_MAX = 60_000
/** Every change pauses execution briefly. Only a pause longer than this is announced. */
const SILENT_PAUSE_MS_MAX = 1_000

export interface AwaitedChange {
  /** The names of the replicas before the change, from the cluster file. */
  readonly replicas: readonly string[]
  readonly commandTimeoutMs: number
  submit(timeoutMs: number): Promise<void>
  poll(): Promise<readonly EndpointStatus[]>
  isInForce(seen: readonly EndpointStatus[]): boolean
}

/**
 * Submits a change and polls until it is in force. The replicas' status decides, since a change can
 * take effect after its request has timed out. The time limit is suspended while the replicas write
 * a snapshot, which takes longer for a larger store.
 */
export async function submitAndAwait(change: AwaitedChange): Promise<void> {
  const limitMs = change.commandTimeoutMs + EPOCH_END_MS_MAX
  const startedAt = performance.now()
  let deadline = startedAt + limitMs
  let failure: unknown = null
  let pausedAt: number | null = null
  let isAnnounced = false
  let progress: { stop(): void } | null = null
  change.submit(limitMs).catch((error: unknown) => {
    failure = error
  })
  try {
    for (;;) {
      // Use the global timer: fake timers in tests do not replace those of `timers/promises`.
      await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
      const seen = await change.poll()
      if (change.isInForce(seen)) return
      const now = performance.now()
      const missing = missingReplicas(seen, change.replicas)
      if (missing !== null) {
        pausedAt ??= now
        deadline = now + limitMs
        if (!isAnnounced && now - pausedAt > SILENT_PAUSE_MS_MAX) {
          announcePause(missing)
          isAnnounced = true
        }
      }
      const isCommitted = pausedAt !== null
      if (!isCommitted && failure !== null && exitCodeOf(failure) !== EXIT.unknown) throw failure
      if (now > deadline)
        throw unknownOutcomeError(failure ?? 'the change has not taken effect yet')
      if (isAnnounced || now - startedAt > change.commandTimeoutMs)
        progress ??= workProgress('waiting for the change to take effect')
    }
  } finally {
    progress?.stop()
  }
}

/**
 * Returns the replicas that have not reached the committed change, or null if no change is pending.
 * Each fact needs f+1 reports, so a faulty replica can neither prolong the command nor blame
 * others.
 */
function missingReplicas(
  seen: readonly EndpointStatus[],
  replicas: readonly string[],
): string[] | null {
  const needed = weakQuorum(replicas.length)
  const reports = replicas.flatMap(
    (name) => seen.find(({ status }) => status.name === name)?.status.pbft?.pendingChange ?? [],
  )
  if (reports.length < needed) return null
  return replicas.filter(
    (name) => reports.filter(({ awaited }) => awaited.includes(name)).length >= needed,
  )
}

function announcePause(missing: readonly string[]): void {
  const who = missing.length === 0 ? 'all replicas' : missing.join(', ')
  note(`the change is committed, but not confirmed by ${who}`)
  note('requests are paused until the replicas have written a snapshot of the whole store')
}

/** The error for an unknown outcome. A rerun is safe: it first checks if the change is in force. */
export function unknownOutcomeError(error: unknown): CliError {
  return new CliError(EXIT.unknown, `${messageOf(error)}; repeat the command to resume`)
}
