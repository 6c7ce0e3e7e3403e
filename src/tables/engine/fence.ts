/**
 * Fences off 0.4.0 instances, which would write rows without index entries. They reject the format
 * version that the first index sets, but check it only when they read or open a writer, and a plain
 * `set` does neither. Overwriting their receipts makes their next commit fail (commit/writer.ts).
 *
 * An old writer without a receipt can still commit once. Every index query checks for the resulting
 * receipt. If there is one, it is overwritten too, and all indexes are rebuilt.
 *
 * A receipt expires with its lease. While an old lease may exist, instances therefore record the
 * time of their last check. If a gap was long enough to hide a receipt, they assume there was one.
 */
import { compare, op } from '../../client/etcd/txn.js'
import { reserveLeaseId } from '../../machine/kv/reserve.js'
import type { Run } from '../commit/run.js'
import { FENCE, startingWith, successorOf, WRITERS } from '../format/paths.js'
import { dateOf } from '../format/timers.js'
import { membersOf } from '../format/values.js'
import type { Snapshot } from '../store/snapshot.js'
import { type Entry, nested } from '../store/store.js'

export const FENCE_CHECK_INTERVAL_MS = 60_000
/** A writer is used for five minutes and its receipt lasts for ten, so a shorter gap hides none. */
const GAP_MS_MAX = 4 * 60_000
const RECORDING_PERIOD_MS = 12 * 60_000
const FENCED = 'fenced'

/** Later releases mark their lease ids, so their receipts sort between these two spans. */
const ALL = startingWith(`${WRITERS}/`)
const OLD_RECEIPTS = [
  { from: ALL.from, to: ALL.from + reserveLeaseId(0) },
  { from: successorOf(ALL.from + reserveLeaseId(2 ** 40 - 1)), to: ALL.to },
]

export interface Fence {
  /** The receipts of old writers that can still commit. */
  readonly receipts: readonly string[]
  /** An old writer has committed, or may have done so unnoticed. */
  readonly isBreached: boolean
  /** The time of this check must be recorded in the store. */
  readonly isDue: boolean
  readonly checkedAt: number
  /** The time after which checks no longer need to be recorded. */
  readonly until: string | undefined
}

export async function checkFence(run: Run, now: number): Promise<Fence> {
  const [[stored] = [], ...found] = await run.peek(FENCE, readFence)
  const receipts = found.flat().flatMap(({ path, text }) => (text === FENCED ? [] : path))
  const { looked, until } = membersOf(stored?.text)
  const gapMs = stored === undefined ? 0 : now - (Date.parse(String(looked)) || 0)
  return {
    receipts,
    isBreached: receipts.length > 0 || gapMs > GAP_MS_MAX,
    isDue: gapMs >= FENCE_CHECK_INTERVAL_MS,
    checkedAt: now,
    until: stored && String(until),
  }
}

/** Returns the fence record and the old receipts. Reads of the local store are cached by reader. */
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

/** Fences old writers and records the check. `begins` is true if this commit sets the format. */
export function updateFence(run: Run, fence: Fence, begins: boolean): void {
  for (const path of fence.receipts) {
    const key = run.snapshot.store.keyOf(path)
    const success = [op.put(key, FENCED, { ignoreLease: true })]
    run.addOperation(path, nested({ compare: [compare.version(key, '>', 0)], success }))
  }
  const now = fence.checkedAt
  const [looked, until] = [dateOf(now), begins ? dateOf(now + RECORDING_PERIOD_MS) : fence.until]
  if (until !== undefined)
    run.set(FENCE, looked < until ? JSON.stringify({ looked, until }) : undefined)
}
