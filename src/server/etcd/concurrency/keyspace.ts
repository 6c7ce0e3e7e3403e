/**
 * The key-value requests that implement locks and elections. Each is ordered or linearizable, like
 * a client's request.
 */
import {
  type Compare,
  type PutRequest,
  RangeRequest,
  RangeResponse,
  type RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import type { KeyValue } from '../../../gen/etcd/api/mvccpb/kv.js'
import { CommandTag } from '../../../machine/kv/commands.js'
import { THIS_NODE } from '../../../rpc/work-queue.js'
import { type CommandCall, type CommandParts, runCommand } from '../commands.js'

export interface KeyLookup {
  readonly kv: KeyValue | null
  /** The store's revision at the read. */
  readonly revision: number
}

export interface TxnOutcome {
  readonly succeeded: boolean
  readonly revision: number
  /** The key that the transaction's last operation read, if it was a read. */
  readonly kv: KeyValue | null
  /** The number of keys in the range of that read. */
  readonly count: number
}

const EMPTY = new Uint8Array(0)
const ASCEND = 1
const DESCEND = 2
const BY_CREATION = 2
const EQUAL = 0
const GREATER = 1
const CREATED = 1
const MODIFIED = 2

/**
 * Returns a context for requests that must run even if the caller has disconnected. They keep the
 * caller's permissions.
 */
export function detachedCall(call: CommandCall): CommandCall {
  return {
    ...THIS_NODE,
    yieldTurn: () => Promise.resolve(),
    metadata: (key) => call.metadata(key),
    certificate: call.certificate,
  }
}

/**
 * Wraps a call so that its responses hold no memory reservation. A lock reads many times in one
 * call, and must not hold memory while it waits.
 */
function withoutReservation(call: CommandCall): CommandCall {
  return {
    ...detachedCall(call),
    peer: call.peer,
    path: call.path,
    get cancelled() {
      return call.cancelled
    },
    remainingMs: () => call.remainingMs(),
    onCancelled: (callback) => call.onCancelled(callback),
    yieldTurn: () => call.yieldTurn(),
  }
}

export class Keyspace {
  readonly #parts: CommandParts
  readonly #call: CommandCall

  constructor(parts: CommandParts, call: CommandCall) {
    this.#parts = parts
    this.#call = withoutReservation(call)
  }

  /** Returns a Keyspace whose requests still run after the call has ended. */
  afterwards(): Keyspace {
    return new Keyspace(this.#parts, detachedCall(this.#call))
  }

  /** Returns the key with this prefix that was created first. */
  first(prefix: Uint8Array): Promise<KeyLookup> {
    return this.#find(oneOf(prefix, ASCEND))
  }

  /** Executes `then` if the comparison holds, else `otherwise`. */
  async txn(compare: Compare, then: RequestOp[], otherwise: RequestOp[] = []): Promise<TxnOutcome> {
    const request = { compare: [compare], success: then, failure: otherwise }
    const bytes = await this.#run(CommandTag.TXN, TxnRequest.encode(request).finish())
    const { succeeded, header, responses } = TxnResponse.decode(bytes)
    const last = responses.at(-1)?.response
    const read = last?.$case === 'responseRange' ? last.value : null
    const kv = read?.kvs[0] ?? null
    return { succeeded, revision: header?.revision ?? 0, kv, count: read?.count ?? 0 }
  }

  async #find(request: RangeRequest): Promise<KeyLookup> {
    const bytes = await this.#run(CommandTag.RANGE, RangeRequest.encode(request).finish())
    const { kvs, header } = RangeResponse.decode(bytes)
    return { kv: kvs[0] ?? null, revision: header?.revision ?? 0 }
  }

  #run(tag: CommandTag, request: Uint8Array): Promise<Uint8Array> {
    return runCommand(this.#parts, tag, request, this.#call)
  }
}

/** Holds if the key was created at this revision. With 0, it holds if the key is absent. */
export function createdAt(key: Uint8Array, revision: number): Compare {
  const targetUnion = { $case: 'createRevision', value: revision } as const
  return { result: EQUAL, target: CREATED, key, targetUnion, rangeEnd: EMPTY }
}

/** Holds if the key was last written at this revision. */
export function modifiedAt(key: Uint8Array, revision: number): Compare {
  const targetUnion = { $case: 'modRevision', value: revision } as const
  return { result: EQUAL, target: MODIFIED, key, targetUnion, rangeEnd: EMPTY }
}

/** Executes `op` only if a key with this prefix was created at or before the revision. */
export function ifAnyUpToOp(prefix: Uint8Array, revision: number, op: RequestOp): RequestOp {
  const allLater = {
    ...createdAt(prefix, revision),
    result: GREATER,
    rangeEnd: endOf(prefix),
  } as const
  const request = { compare: [allLater], success: [], failure: [op] }
  return { request: { $case: 'requestTxn', value: request } }
}

/** Writes a key. With a null value, the key must exist, and keeps its value. */
export function putOp(key: Uint8Array, value: Uint8Array | null, lease: string): RequestOp {
  const flags = { prevKv: false, ignoreValue: value === null, ignoreLease: false }
  const request: PutRequest = { key, value: value ?? EMPTY, lease, ...flags }
  return { request: { $case: 'requestPut', value: request } }
}

export function getOp(key: Uint8Array): RequestOp {
  return { request: { $case: 'requestRange', value: rangeOf(key) } }
}

export function countOp(prefix: Uint8Array): RequestOp {
  const request = { ...rangeOf(prefix), rangeEnd: endOf(prefix), countOnly: true }
  return { request: { $case: 'requestRange', value: request } }
}

/** Reads the newest key with this prefix that was created at or before the revision. */
export function lastUpToOp(prefix: Uint8Array, revision: number): RequestOp {
  const request = { ...oneOf(prefix, DESCEND), maxCreateRevision: revision }
  return { request: { $case: 'requestRange', value: request } }
}

export function deleteOp(key: Uint8Array): RequestOp {
  const request = { key, rangeEnd: EMPTY, prevKv: false }
  return { request: { $case: 'requestDeleteRange', value: request } }
}

function rangeOf(key: Uint8Array): RangeRequest {
  return { ...RangeRequest.decode(EMPTY), key }
}

function oneOf(prefix: Uint8Array, sortOrder: typeof ASCEND | typeof DESCEND): RangeRequest {
  return {
    ...rangeOf(prefix),
    rangeEnd: endOf(prefix),
    limit: 1,
    sortOrder,
    sortTarget: BY_CREATION,
  }
}

/** Returns the end of the range of a prefix that ends with a slash. */
export function endOf(prefix: Uint8Array): Uint8Array {
  const end = Uint8Array.from(prefix)
  end[end.length - 1] = (end[end.length - 1] ?? 0) + 1
  return end
}
