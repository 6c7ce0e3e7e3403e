/**
 * Rejects conflicting writes. A transaction is one revision, so it may not put a key twice, or put
 * and delete it (etcd's `checkIntervals`). Branches that exclude each other may put the same key,
 * and deletions may overlap.
 *
 * Sorted, disjoint intervals keep the cost near n log n. A transaction of 1.5 MiB can have 10^5
 * nested operations, and comparing each put with each deletion would stop every node for seconds.
 */
import { latin1Decode } from '../../base/latin1.js'
import type { RequestOp } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS, type KvError } from './errors.js'
import { type Interval, intervalWith, union } from './intervals.js'

interface Writes {
  readonly puts: Set<string>
  /**
   * The deleted ranges, as lists of sorted, disjoint intervals. Each list is less than half as long
   * as the previous list, so an interval is merged only log n times.
   */
  readonly deletes: Interval[][]
}

/** Returns null if no key is written twice. */
export function checkOverlaps(ops: readonly RequestOp[]): KvError | null {
  return collect(ops) === null ? KV_ERRORS.duplicateKey : null
}

/** Collects the puts and deletions of the operations. Returns null if a key is written twice. */
function collect(ops: readonly RequestOp[]): Writes | null {
  const writes: Writes = { puts: new Set(), deletes: [union(ownDeletes(ops))] }
  for (const op of ops) {
    if (op.request?.$case !== 'requestTxn') continue
    const success = collect(op.request.value.success)
    const failure = success === null ? null : collect(op.request.value.failure)
    if (success === null || failure === null) return null
    for (const key of success.puts) if (!addPut(writes, key)) return null
    for (const key of failure.puts) {
      // Both branches may put the same key, because only one of them runs.
      if (success.puts.has(key)) continue
      if (!addPut(writes, key)) return null
    }
    // As in etcd, a later deletion does not conflict with an earlier put on the same level.
    for (const run of [...success.deletes, ...failure.deletes]) addRun(writes.deletes, run)
  }
  for (const op of ops) {
    if (op.request?.$case !== 'requestPut') continue
    if (!addPut(writes, latin1Decode(op.request.value.key))) return null
  }
  return writes
}

function addPut(writes: Writes, key: string): boolean {
  if (writes.puts.has(key) || writes.deletes.some((run) => intervalWith(run, key) !== null))
    return false
  writes.puts.add(key)
  return true
}

/**
 * Returns the ranges that these operations delete, without nested transactions. An open-ended
 * deletion (range_end of one zero byte) conflicts with no put, as etcd treats the zero byte like
 * any other end. A key may then have two events in one revision, which the store supports.
 */
function ownDeletes(ops: readonly RequestOp[]): Interval[] {
  const out: Interval[] = []
  for (const op of ops) {
    if (op.request?.$case !== 'requestDeleteRange') continue
    const low = latin1Decode(op.request.value.key)
    const end = latin1Decode(op.request.value.rangeEnd)
    const high = end === '' ? `${low}\0` : end
    if (low < high) out.push({ low, high })
  }
  return out
}

function addRun(runs: Interval[][], added: Interval[]): void {
  if (added.length === 0) return
  let run = added
  for (
    let last = runs.at(-1);
    last !== undefined && last.length <= 2 * run.length;
    last = runs.at(-1)
  ) {
    runs.pop()
    run = union([...last, ...run])
  }
  runs.push(run)
}
