/**
 * Limits the size of responses. A few kilobytes of request can ask for the whole store hundreds of
 * times, and every node builds the response when it applies the command. Without a limit:
 * 1. A transaction puts a key, and reads 100 MB in each of 120 operations.
 * 2. No array can hold the response, so the node that applies it stops.
 * 3. The command is in the log, so all nodes stop, and again at each restart.
 * So a write is rejected before it changes anything, based on the prior state and its own puts. A
 * read is rejected based on what it has found.
 */

import type { Steps } from '../../base/steps.js'
import type {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { COMMAND_BYTES_MAX } from './commands.js'
import { keyRange, readRange } from './range.js'
import { ANSWER_BYTES_MAX, prevsSize } from './replies.js'
import type { Store } from './store.js'
import { walk } from './walk.js'

/** An upper bound on the encoding overhead of one key-value pair, or of one reply. */
const AROUND_BYTES = 80
/** Bounds one key-value pair, because its key and value arrived in a single command. */
const KV_BYTES_MAX = COMMAND_BYTES_MAX + AROUND_BYTES

const NO_BOUND = Number.POSITIVE_INFINITY

export type TxnStep =
  | { readonly type: 'Range'; readonly request: RangeRequest }
  | { readonly type: 'Put'; readonly request: PutRequest }
  | { readonly type: 'DeleteRange'; readonly request: DeleteRangeRequest }
  | { readonly type: 'Txn'; readonly steps: readonly TxnStep[] }

/**
 * Returns whether the response at `revision` is within the size limit. All nodes agree, although
 * their uncollected garbage differs. Garbage only raises the quick estimate, and a response that
 * passes the estimate also passes the exact count.
 */
export function* answerFits(
  store: Store,
  steps: readonly TxnStep[],
  revision = store.revision,
): Steps<boolean> {
  const totals: TxnTotals = { steps: 0, reads: [], putBytes: 0 }
  look(steps, totals)
  const most = store.versions.bytesHeld + (store.versions.size + 1) * AROUND_BYTES + totals.putBytes
  const bytes = totals.reads.reduce((sum, kvs) => sum + Math.min(most, kvs * KV_BYTES_MAX), 0)
  if (bytes + totals.steps * AROUND_BYTES <= ANSWER_BYTES_MAX) return true
  const budget = { left: ANSWER_BYTES_MAX, putBytes: totals.putBytes, revision }
  return yield* spend(store, steps, budget)
}

interface TxnTotals {
  steps: number
  /** Maximum number of keys that each operation can return. */
  readonly reads: number[]
  putBytes: number
}

function look(steps: readonly TxnStep[], totals: TxnTotals): void {
  for (const step of steps) {
    totals.steps++
    if (step.type === 'Txn') look(step.steps, totals)
    else {
      if (step.type === 'Range') totals.reads.push(kvsMax(step.request))
      else if (step.request.prevKv) totals.reads.push(step.type === 'Put' ? 1 : NO_BOUND)
      if (step.type === 'Put')
        totals.putBytes += step.request.key.length + step.request.value.length + AROUND_BYTES
    }
  }
}

function kvsMax({ countOnly, limit, rangeEnd }: RangeRequest): number {
  if (countOnly) return 0
  if (rangeEnd.length === 0) return 1
  return limit > 0 ? limit : NO_BOUND
}

function* spend(
  store: Store,
  steps: readonly TxnStep[],
  budget: { left: number; readonly putBytes: number; readonly revision: number },
): Steps<boolean> {
  for (const step of steps) {
    budget.left -= AROUND_BYTES
    if (step.type === 'Txn') {
      if (!(yield* spend(store, step.steps, budget))) return false
    } else if (step.type === 'Range' || step.request.prevKv)
      budget.left -= (yield* foundBytes(store, step, budget.revision)) + budget.putBytes
    if (budget.left < 0) return false
  }
  return true
}

function* foundBytes(
  store: Store,
  step: Exclude<TxnStep, { type: 'Txn' }>,
  revision: number,
): Steps<number> {
  if (step.type === 'Range') return (yield* readRange(store, step.request, revision, 0)).size
  const { key, end } = keyRange(step.request.key, endOf(step.request))
  let bytes = 0
  yield* walk(store, { key, end }, revision, (version) => {
    bytes += prevsSize([version])
    return bytes <= ANSWER_BYTES_MAX
  })
  return bytes
}

const ALONE = new Uint8Array(0)

function endOf(request: PutRequest | DeleteRangeRequest): Uint8Array {
  return 'rangeEnd' in request ? request.rangeEnd : ALONE
}
