/**
 * Keeps instances of 0.4.0 from writing rows without their entries. They refuse the format that the
 * first index sets, but only when they read or open a writer, and a plain `set` does neither. So the
 * receipts of their writers are overwritten, which fails the next commit of each (writer.ts).
 *
 * A writer that has no receipt yet can still commit. That leaves a receipt, which each query of an
 * index looks for. The receipt is then overwritten as well, and all indexes are filled again.
 *
 * A receipt ends with its lease. So while such a lease may exist, the instances note in the store
 * when they last looked. After a gap in which a receipt may have come and gone, they assume one.
 */
import { compare, op } from '../../client/etcd/txn.js'
import { reserveLeaseId } from '../../machine/kv/reserve.js'
import type { Run } from '../commit/run.js'
import { FENCE, startingWith, successorOf, WRITERS } from '../format/paths.js'
import { dateOf } from '../format/timers.js'
import { membersOf } from '../format/values.js'
import type { Snapshot } from '../store/snapshot.js'
import { type Entry, nested } from '../store/store.js'

export const LOOK_MS = 60_000
/** A writer is used for five minutes, and its receipt lasts for ten. */
const GAP_MS_MAX = 4 * 60_000
const WATCH_MS = 12 * 60_000
const FENCED = 'fenced'

/** The leases of later releases have marked ids, which sort between these spans. */
const ALL = startingWith(`${WRITERS}/`)
const OLD_RECEIPTS = [
  { from: ALL.from, to: ALL.from + reserveLeaseId(0) },
  { from: successorOf(ALL.from + reserveLeaseId(2 ** 40 - 1)), to: ALL.to },
]

export interface Fence {
  /** Those of old writers that can still commit. */
  readonly receipts: readonly string[]
  /** An old writer has committed, or may have done so unseen. */
  readonly isBreached: boolean
  /** The look has to be noted. */
  readonly isDue: boolean
  readonly lookedAt: number
  /** The end of the time in which looks are noted. */
  readonly until: string | undefined
}

export async function lookAtFence(run: Run, now: number): Promise<Fence> {
  const [[stored] = [], ...found] = await run.peek(FENCE, readFence)
  const receipts = found.flat().flatMap(({ path, text }) => (text === FENCED ? [] : path))
  const { looked, until } = membersOf(stored?.text)
  const gapMs = stored === undefined ? 0 : now - (Date.parse(String(looked)) || 0)
  return {
    receipts,
    isBreached: receipts.length > 0 || gapMs > GAP_MS_MAX,
    isDue: gapMs >= LOOK_MS,
    lookedAt: now,
    until: stored && String(until),
  }
}

/** Returns the note, and the receipts of each span. The own store is read once for each revision. */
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

/** `begins`: this commit sets the format, and an old writer may have opened before. */
export function mendFence(run: Run, fence: Fence, begins: boolean): void {
  for (const path of fence.receipts) {
    const key = run.snapshot.store.keyOf(path)
    const success = [op.put(key, FENCED, { ignoreLease: true })]
    run.addOperation(path, nested({ compare: [compare.version(key, '>', 0)], success }))
  }
  const now = fence.lookedAt
  const [looked, until] = [dateOf(now), begins ? dateOf(now + WATCH_MS) : fence.until]
  if (until !== undefined)
    run.set(FENCE, looked < until ? JSON.stringify({ looked, until }) : undefined)
}
