/** Transactions: comparisons, then one of two lists of operations. */

import type { Repeat } from '../../consensus/client/retry.js'
import type {
  Compare,
  RangeRequest,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { oneOf, requireInteger, requireLeaseId } from '../arguments.js'
import { checkOptions } from '../known-options.js'
import * as kv from '../kv.js'

/** A comparison operator. The key's field is on the left, and the given value on the right. */
export type Comparator = '=' | '!=' | '<' | '>'

const RESULTS: { readonly [K in Comparator]: Compare['result'] } = {
  '=': 0,
  '>': 1,
  '<': 2,
  '!=': 3,
}

/** Makes a comparison apply to a range instead of one key. All its keys must satisfy it. */
export type CompareSpan = Pick<kv.RangeOptions, 'prefix' | 'rangeEnd'>

/**
 * Builds the comparisons of a transaction. For a missing key, the version and both revisions are 0.
 * It has no value, so comparing its value always fails, even with `!=` (as in etcd).
 */
export const compare = {
  value: (key: kv.Bytes, is: Comparator, value: kv.Bytes, span?: CompareSpan): Compare =>
    made(key, is, 3, { $case: 'value', value: kv.toBytes(value) }, span),
  version: (key: kv.Bytes, is: Comparator, version: number, span?: CompareSpan): Compare =>
    made(key, is, 0, { $case: 'version', value: requireInteger('a version', version) }, span),
  createRevision: (key: kv.Bytes, is: Comparator, revision: number, span?: CompareSpan): Compare =>
    made(
      key,
      is,
      1,
      { $case: 'createRevision', value: requireInteger('a revision', revision) },
      span,
    ),
  modRevision: (key: kv.Bytes, is: Comparator, revision: number, span?: CompareSpan): Compare =>
    made(key, is, 2, { $case: 'modRevision', value: requireInteger('a revision', revision) }, span),
  lease: (key: kv.Bytes, is: Comparator, lease: string, span?: CompareSpan): Compare =>
    made(key, is, 4, { $case: 'lease', value: requireLeaseId(lease) }, span),
} as const

function made(
  key: kv.Bytes,
  is: Comparator,
  target: Compare['target'],
  targetUnion: Compare['targetUnion'],
  span: CompareSpan = {},
): Compare {
  const { key: from, rangeEnd }: Pick<RangeRequest, 'key' | 'rangeEnd'> = kv.rangeRequest(key, span)
  return { result: oneOf('a comparator', RESULTS, is), target, key: from, targetUnion, rangeEnd }
}

/** Builds the operations of a transaction. */
export const op = {
  put: (key: kv.Bytes, value: kv.Bytes, options?: kv.PutOptions): RequestOp => {
    checkOptions('op.put', options, 'putOp')
    return { request: { $case: 'requestPut', value: kv.putRequest(key, value, options) } }
  },
  get: (key: kv.Bytes, options?: kv.RangeOptions): RequestOp => {
    checkOptions('op.get', options, 'getOp')
    return { request: { $case: 'requestRange', value: kv.rangeRequest(key, options) } }
  },
  delete: (key: kv.Bytes, options?: kv.DeleteOptions): RequestOp => {
    checkOptions('op.delete', options, 'deleteOp')
    return { request: { $case: 'requestDeleteRange', value: kv.deleteRequest(key, options) } }
  },
  /** A nested transaction. It sees the effects of earlier operations in the list. */
  txn: (inner: Txn): RequestOp => ({ request: { $case: 'requestTxn', value: inner.request } }),
} as const

/**
 * A transaction. `if`, `success` and `failure` each return a new one, and `commit` executes it in
 * one revision. There is no method `then`, as `await` would call it.
 */
export class Txn {
  /** The comparisons and operations so far, as `commit` sends them. */
  readonly request: TxnRequest
  readonly #run: (request: TxnRequest) => Promise<TxnResponse>

  /** `client.txn()` calls this. `run` sends the request at `commit`. */
  constructor(
    run: (request: TxnRequest) => Promise<TxnResponse>,
    request: TxnRequest = { compare: [], success: [], failure: [] },
  ) {
    this.#run = run
    this.request = request
  }

  /** Adds comparisons, all of which must hold. */
  if(...compares: readonly Compare[]): Txn {
    return this.#with({ compare: [...this.request.compare, ...compares] })
  }

  /** Adds operations to run if all comparisons hold. */
  success(...operations: readonly RequestOp[]): Txn {
    return this.#with({ success: [...this.request.success, ...operations] })
  }

  /** Adds operations to run if any comparison fails. */
  failure(...operations: readonly RequestOp[]): Txn {
    return this.#with({ failure: [...this.request.failure, ...operations] })
  }

  /** Sends the transaction. `succeeded` in the response says whether the comparisons held. */
  commit(): Promise<TxnResponse> {
    return this.#run(this.request)
  }

  #with(part: Partial<TxnRequest>): Txn {
    return new Txn(this.#run, { ...this.request, ...part })
  }
}

/** Classifies the transaction for retries: `read` if it only reads, otherwise `write`. */
export function retryClassOf(request: TxnRequest): Repeat {
  const reads = [...request.success, ...request.failure].every(({ request: one }) => {
    if (one?.$case === 'requestTxn') return retryClassOf(one.value) === 'read'
    return one === undefined || one.$case === 'requestRange'
  })
  return reads ? 'read' : 'write'
}

/** Returns whether the transaction has only serializable reads, which need no leader. */
export function isSerializable({ success, failure }: TxnRequest): boolean {
  const all = [...success, ...failure].map(({ request }) => request)
  return (
    all.length > 0 && all.every((one) => one?.$case === 'requestRange' && one.value.serializable)
  )
}
