/**
 * Transactions as in etcd. First all comparisons, nested ones too, are evaluated on the state
 * before the transaction. Then everything that could fail is checked, puts before ranges. Finally
 * the chosen operations are executed, and each sees the effects of the earlier ones. So a
 * transaction fails as a whole or not at all. The decoder has limited the nesting.
 */
import { compareBytes, EMPTY } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import type { Steps } from '../../base/steps.js'
import type {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { answerFits } from './answer-size.js'
import { KV_ERRORS, type KvError } from './errors.js'
import { compareLeases } from './lease-id.js'
import { keyRange, readRange } from './range.js'
import { type Reply, withEncodedSize } from './replies.js'
import type { Store } from './store.js'
import type { Version } from './version.js'
import { hasKeyChangedSince, walk } from './walk.js'
import { checkTxnPutState, runDeleteRange, runPut } from './writes.js'

/** The number of operations between yields. A Put may read or copy a page in each of two trees. */
export const STEP_OPERATIONS = 8

/** A transaction with its chosen branches. */
interface Plan {
  readonly type: 'Txn'
  readonly succeeded: boolean
  readonly steps: readonly Step[]
}

type Step =
  | { readonly type: 'Range'; readonly request: RangeRequest }
  | { readonly type: 'Put'; readonly request: PutRequest }
  | { readonly type: 'DeleteRange'; readonly request: DeleteRangeRequest }
  | Plan

/**
 * Executes a valid transaction, which the caller commits. For a query, `readAt` is the revision to
 * read, since the store may change between the query's steps.
 */
export function* runTxn(
  store: Store,
  request: TxnRequest,
  readAt: number | null = null,
  compactRevision: number = store.compactRevision,
): Steps<Reply | KvError> {
  const revision = readAt ?? store.revision
  // Capture the compact revision first. A compaction may run during a query's comparisons, and all
  // PBFT replicas must return the same result.
  const readable = { revision, compactRevision }
  const plan = yield* choose(store, request, revision)
  const error = checkPuts(store, plan, { from: null }) ?? checkRanges(readable, plan)
  if (error !== null) return error
  if (!(yield* answerFits(store, plan.steps, revision))) return KV_ERRORS.answerTooLarge
  // A writing Txn must hold all its results in memory: a later write may change the keys read.
  const collectedBytesMax =
    readAt === null ? Number.POSITIVE_INFINITY : store.limits.collectedBytesMax / plan.steps.length
  const responses = yield* run(store, plan, readAt, { operations: 0, collectedBytesMax })
  const { succeeded } = plan
  return withEncodedSize({
    type: 'Txn',
    revision: readAt ?? store.visibleRevision,
    succeeded,
    responses,
  })
}

/** Whether the transaction only reads. As in etcd, it is false if there is a nested Txn. */
export function isReadOnly(request: TxnRequest): boolean {
  return [...request.success, ...request.failure].every(
    (op) => op.request?.$case === 'requestRange',
  )
}

function* choose(store: Store, request: TxnRequest, revision: number): Steps<Plan> {
  let succeeded = true
  for (const compare of request.compare) {
    succeeded = yield* holds(store, compare, revision)
    if (!succeeded) break
  }
  const steps: Step[] = []
  for (const op of succeeded ? request.success : request.failure) {
    switch (op.request?.$case) {
      case 'requestRange':
        steps.push({ type: 'Range', request: op.request.value })
        break
      case 'requestPut':
        steps.push({ type: 'Put', request: op.request.value })
        break
      case 'requestDeleteRange':
        steps.push({ type: 'DeleteRange', request: op.request.value })
        break
      case 'requestTxn':
        steps.push(yield* choose(store, op.request.value, revision))
    }
  }
  return { type: 'Txn', succeeded, steps }
}

/** Checks puts in execution order, since an open-ended deletion may precede a put in its range. */
function checkPuts(store: Store, plan: Plan, gone: { from: string | null }): KvError | null {
  for (const step of plan.steps) {
    let error: KvError | null = null
    if (step.type === 'Put') error = checkPut(store, step.request, gone)
    else if (step.type === 'Txn') error = checkPuts(store, step, gone)
    else if (step.type === 'DeleteRange') noteOpenDelete(step.request, gone)
    if (error !== null) return error
  }
  return null
}

/**
 * Checks a put. It is rejected if it keeps the value of a key that this transaction has deleted.
 * etcd accepts such a put and then crashes.
 */
function checkPut(store: Store, put: PutRequest, gone: { from: string | null }): KvError | null {
  const keeps = put.ignoreValue || put.ignoreLease
  if (keeps && gone.from !== null && latin1Decode(put.key) >= gone.from)
    return KV_ERRORS.keyNotFound
  return checkTxnPutState(store, put)
}

function noteOpenDelete(request: DeleteRangeRequest, gone: { from: string | null }): void {
  const { key, end } = keyRange(request.key, request.rangeEnd)
  if (end === null && (gone.from === null || key < gone.from)) gone.from = key
}

type Readable = Pick<Store, 'revision' | 'compactRevision'>

function checkRanges(store: Readable, plan: Plan): KvError | null {
  for (const step of plan.steps) {
    let error: KvError | null = null
    if (step.type === 'Range') error = checkRangeRevision(store, step.request.revision)
    else if (step.type === 'Txn') error = checkRanges(store, step)
    if (error !== null) return error
  }
  return null
}

/** As in etcd, a negative revision is rejected in a transaction, but not in a plain Range. */
function checkRangeRevision(store: Readable, revision: number): KvError | null {
  if (revision === 0) return null
  if (revision > store.revision) return KV_ERRORS.futureRevision
  return revision < store.compactRevision ? KV_ERRORS.compacted : null
}

/** Shared by a transaction and its nested transactions. */
interface Progress {
  operations: number
  /** The bytes of results that each range may hold in memory (see `readRange`). */
  readonly collectedBytesMax: number
}

function* run(store: Store, plan: Plan, readAt: number | null, done: Progress): Steps<Reply[]> {
  const replies: Reply[] = []
  for (const step of plan.steps) {
    if (++done.operations % STEP_OPERATIONS === 0) yield
    replies.push(
      step.type === 'Put' ? runPut(store, step.request) : yield* runStep(store, step, readAt, done),
    )
  }
  return replies
}

function* runStep(
  store: Store,
  step: Exclude<Step, { type: 'Put' }>,
  readAt: number | null,
  done: Progress,
): Steps<Reply> {
  switch (step.type) {
    case 'Range':
      return yield* readRange(
        store,
        step.request,
        readAt ?? store.visibleRevision,
        done.collectedBytesMax,
      )
    case 'DeleteRange':
      return yield* runDeleteRange(store, step.request)
    case 'Txn': {
      const responses = yield* run(store, step, readAt, done)
      return withEncodedSize({ type: 'Txn', revision: null, succeeded: step.succeeded, responses })
    }
  }
}

/** Whether every key of the range satisfies the comparison. */
function* holds(store: Store, compare: Compare, revision: number): Steps<boolean> {
  let found = false
  let all = true
  const range = keyRange(compare.key, compare.rangeEnd)
  const { target, result, targetUnion: wanted } = compare
  // Fast path for "nothing in this range has changed": search the few changes, not all keys.
  if (target === 2 && result === 2 && wanted?.$case === 'modRevision' && range.end !== '') {
    const isChanged = yield* hasKeyChangedSince(store, range, wanted.value, revision)
    if (isChanged !== null) return !isChanged
  }
  yield* walk(store, range, revision, (version) => {
    found = true
    all = satisfies(compare, version)
    return all
  })
  if (found) return all
  // A missing key has zero for all numbers and no value, so a comparison of the value fails, even
  // with "not equal".
  return compare.target !== 3 && satisfies(compare, null)
}

export function satisfies(compare: Compare, version: Version | null): boolean {
  const order = compareTarget(compare, version)
  switch (compare.result) {
    case 0:
      return order === 0
    case 1:
      return order > 0
    case 2:
      return order < 0
    case 3:
      return order !== 0
    default:
      // etcd accepts unknown comparisons.
      return true
  }
}

/** Compares the key's field with the operand. An operand of the wrong kind counts as zero. */
function compareTarget(compare: Compare, version: Version | null): number {
  const wanted = compare.targetUnion
  switch (compare.target) {
    case 0:
      return (version?.version ?? 0) - (wanted?.$case === 'version' ? wanted.value : 0)
    case 1:
      return (version?.create ?? 0) - (wanted?.$case === 'createRevision' ? wanted.value : 0)
    case 2:
      return (version?.mod ?? 0) - (wanted?.$case === 'modRevision' ? wanted.value : 0)
    case 3:
      return compareBytes(version?.value ?? EMPTY, wanted?.$case === 'value' ? wanted.value : EMPTY)
    case 4:
      return compareLeases(version?.lease ?? '0', wanted?.$case === 'lease' ? wanted.value : '0')
    default:
      return 0
  }
}
