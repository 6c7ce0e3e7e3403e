/**
 * Stops instances of release 0.4.0 from writing, because they would write rows without index
 * entries. They reject the format version that the first index sets, but a plain `set` never checks
 * it. So we overwrite their receipts (the key in which each writer records its last commit, see
 * commit/writer.ts), which makes their next commit fail.
 *
 * A 0.4.0 writer that has no receipt yet can still commit once. Every index query checks for the
 * resulting receipt. If there is one, it is overwritten too, and all indexes are rebuilt.
 *
 * A receipt expires with its lease. While a 0.4.0 lease may exist, instances therefore record the
 * time of their last check. If a receipt could have come and gone since then, they assume it did.
 */
import { compare, op } from '../../client/etcd/txn.js'
import { reserveLeaseId } from '../../machine/kv/reserve.js'
import type { TransactionRun } from '../commit/run.js'
import { FENCE, startingWith, successorOf, WRITERS } from '../format/paths.js'
import { dateOf } from '../format/timers.js'
import { parseStoredValue } from '../format/values.js'
import type { Snapshot } from '../store/snapshot.js'
import { type Entry, nestedTxn } from '../store/store.js'

export const FENCE_CHECK_INTERVAL_MS = 60_000
/**
 * The longest safe gap between the checks that detect 0.4.0 writers. A writer commits for five
 * minutes and its receipt key lasts for ten, so the key outlasts any commit by at least five
 * minutes.
 */
const GAP_MS_MAX = 4 * 60_000
const RECORDING_PERIOD_MS = 12 * 60_000
const FENCED = 'fenced'

const ALL = startingWith(`${WRITERS}/`)
/** The key ranges of 0.4.0's commit receipts. Those of later releases sort between the two. */
const OLD_RECEIPTS = [
  { from: ALL.from, to: ALL.from + reserveLeaseId(0) },
  { from: successorOf(ALL.from + reserveLeaseId(2 ** 40 - 1)), to: ALL.to },
]

export interface OldWriterCheck {
  /** The receipt keys (commit/writer.ts) of the 0.4.0 writers that can still commit. */
  readonly receipts: readonly string[]
  /** True if a 0.4.0 writer has committed, or may have done so unnoticed. */
  readonly isBreached: boolean
  /** True if the store must record when this check (which detects 0.4.0 writers) was made. */
  readonly isDue: boolean
  readonly checkedAt: number
  /** The time after which the checks that detect 0.4.0 writers no longer need to be recorded. */
  readonly until: string | undefined
}

export async function checkOldWriters(run: TransactionRun, now: number): Promise<OldWriterCheck> {
  const [[stored] = [], ...found] = await run.peek(FENCE, readFence)
  const receipts = found.flat().flatMap(({ path, text }) => (text === FENCED ? [] : path))
  const { looked, until } = parseStoredValue(stored?.text)
  const gapMs = stored === undefined ? 0 : now - (Date.parse(String(looked)) || 0)
  return {
    receipts,
    isBreached: receipts.length > 0 || gapMs > GAP_MS_MAX,
    isDue: gapMs >= FENCE_CHECK_INTERVAL_MS,
    checkedAt: now,
    until: stored && String(until),
  }
}

/**
 * Reads the receipt keys of 0.4.0 writers, and the record of when they were last checked. The
 * result is cached while an in-process node's store is unchanged.
 */
async function readFence(snapshot: Snapshot): Promise<readonly (readonly Entry[])[]> {
  const { store } = snapshot
  if (store.fence?.reader === snapshot.reader) return store.fence.found
  const found = await Promise.all([
    snapshot.get(FENCE),
    ...OLD_RECEIPTS.map((span) => snapshot.list(span, Number.POSITIVE_INFINITY)),
  ])
  store.fence = snapshot.reader && { reader: snapshot.reader, found }
  return found
}

/**
 * Makes the next commit of each 0.4.0 writer fail, and records the time of this check. `begins` is
 * true if this commit sets the format version, which starts the period of recorded checks.
 */
export function fenceOldWriters(run: TransactionRun, fence: OldWriterCheck, begins: boolean): void {
  for (const path of fence.receipts) {
    const key = run.snapshot.store.keyOf(path)
    const success = [op.put(key, FENCED, { ignoreLease: true })]
    run.addOperation(path, nestedTxn({ compare: [compare.version(key, '>', 0)], success }))
  }
  const now = fence.checkedAt
  const [looked, until] = [dateOf(now), begins ? dateOf(now + RECORDING_PERIOD_MS) : fence.until]
  if (until !== undefined)
    run.set(FENCE, looked < until ? JSON.stringify({ looked, until }) : undefined)
}
