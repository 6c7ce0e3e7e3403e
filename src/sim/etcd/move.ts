/**
 * A transaction that reads its own writes. It deletes one key, puts another, and reads after each
 * step. All comparisons, including those of the nested transaction, use the state before the
 * transaction.
 */
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import type {
  Compare,
  RequestOp,
  ResponseOp,
  TxnRequest,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { KeyValue } from '../../gen/etcd/api/mvccpb/kv.js'
import type { Move } from './requests.js'
import { putOf, rangeOf } from './requests.js'
import type { Change } from './truth.js'

const EMPTY = new Uint8Array(0)
const VERSION = 0

export function moveOf({ key, to, value }: Move): TxnRequest {
  const isNew: Compare = {
    result: 0,
    target: VERSION,
    key: latin1Encode(to),
    targetUnion: { $case: 'version', value: 0 },
    rangeEnd: EMPTY,
  }
  const inner = { compare: [isNew], success: [read(to)], failure: [read(key)] }
  const gone = { key: latin1Encode(key), rangeEnd: EMPTY, prevKv: true }
  const put = { ...putOf(to, value, '0'), prevKv: true }
  return {
    compare: [],
    success: [
      read(key),
      { request: { $case: 'requestDeleteRange', value: gone } },
      read(key),
      { request: { $case: 'requestPut', value: put } },
      { request: { $case: 'requestTxn', value: inner } },
      { request: { $case: 'requestRange', value: rangeOf('\0', '\0') } },
    ],
    failure: [],
  }
}

export function resultsOf(responses: readonly ResponseOp[]): readonly string[] {
  return responses.map(({ response }) => {
    switch (response?.$case) {
      case 'responseRange':
        return shown(response.value.kvs)
      case 'responseDeleteRange':
        return `${response.value.deleted} ${shown(response.value.prevKvs)}`
      case 'responsePut':
        return shown(response.value.prevKv === undefined ? [] : [response.value.prevKv])
      case 'responseTxn':
        return resultsOf(response.value.responses).join()
      default:
        return 'nothing'
    }
  })
}

/** Returns the expected result of each step of a `move` transaction at this revision. */
export function expectedResults(
  { key, to, value }: Move,
  { revision, before }: { readonly revision: number; readonly before: ReadonlyMap<string, Change> },
): readonly string[] {
  const was = (one: string): string => {
    const change = before.get(one)
    return change === undefined ? '' : entry(one, change.value ?? '', change.revision)
  }
  const moved = entry(to, value, revision)
  const left = [...before.keys()].filter((one) => one !== key && one !== to).map(was)
  return [
    was(key),
    `${before.has(key) ? 1 : 0} ${was(key)}`,
    '',
    was(to),
    before.has(to) ? '' : moved,
    [...left, moved].sort().join(),
  ]
}

function read(key: string): RequestOp {
  return { request: { $case: 'requestRange', value: rangeOf(key, '') } }
}

function shown(kvs: readonly KeyValue[]): string {
  return kvs.map((kv) => entry(latin1Decode(kv.key), latin1Decode(kv.value), kv.modRevision)).join()
}

function entry(key: string, value: string, revision: number): string {
  return `${key}=${value}@${revision}`
}
