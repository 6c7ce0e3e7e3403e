/**
 * Executes a Txn at most once, even if it is retried. A writer records each Txn's outcome in a key
 * of its own, the receipt. Each Txn compares the receipt's version and increments it in both
 * branches, so a duplicate only reads the first outcome. The receipt expires with a lease, after
 * which a duplicate cannot recreate it.
 */
import crypto from 'node:crypto'
import { compare, op } from '../../client/etcd/txn.js'
import { UPLOAD_BYTES_PER_MS } from '../../client/liveness.js'
import { UPLOAD_BYTES_MIN } from '../../client/open-attempt.js'
import type { RequestOp, ResponseOp, TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { COMPACTION_KEY } from '../../machine/kv/default-compaction.js'
import { reserveLeaseId, reserveMark } from '../../machine/kv/reserve.js'
import { hasKind, messageOf, TablesError } from '../api/errors.js'
import { FORMAT, WRITERS } from '../format/paths.js'
import { hasLostLease, isFull, nestedTxn, requireFormat, type Store } from '../store/store.js'
import { pause } from '../store/waiting.js'
import { indeterminate } from './call.js'

/** The TTL of a writer's lease. It is never renewed: a new writer takes over after half the TTL. */
const LEASE_SECONDS = 600
/** The minimum timeout of the first attempt. Attempt n gets n times the base timeout. */
const ATTEMPT_MS = 2_000
/** A request's timeout is extended while its upload progresses at this rate (64 kbit/s) or more. */
const UPLOAD_BYTES_PER_MS_MIN = 8

export interface CommitResult {
  readonly succeeded: boolean
  readonly revision: number
  /** The response to the last operation of the executed branch. Absent if the response was lost. */
  readonly last?: ResponseOp | undefined
}

export class AtMostOnceWriter {
  readonly lease: string
  readonly #store: Store
  readonly #path: string
  readonly #key: Uint8Array
  readonly #getReceipt: RequestOp
  #version = 0
  /** The latency of the last attempt that got a response. */
  #latencyMs = 0
  #usableUntil = performance.now() + (LEASE_SECONDS * 1_000) / 2

  static async open(store: Store): Promise<AtMostOnceWriter> {
    try {
      await declareFormat(store)
      // Use a reserved lease id, which even a full store grants. Every commit needs the lease,
      // including a commit that frees space.
      const id = reserveLeaseId(crypto.randomInt(2 ** 40))
      return new AtMostOnceWriter(store, await store.grant(LEASE_SECONDS, id))
    } catch (cause) {
      // Report a definite failure, because none of the application's writes has been sent yet.
      if (!hasKind(cause, 'Indeterminate')) throw cause
      throw new TablesError(isFull(cause) ? 'Refused' : 'Unavailable', messageOf(cause), { cause })
    }
  }

  private constructor(store: Store, lease: string) {
    this.lease = lease
    this.#store = store
    this.#path = `${WRITERS}/${lease}`
    this.#key = store.keyOf(this.#path)
    this.#getReceipt = store.get(this.#path)
  }

  get isUsable(): boolean {
    return performance.now() < this.#usableUntil
  }

  /** Retries the Txn until its outcome is known or no caller waits. Run one commit at a time. */
  async commit(
    txn: TxnRequest,
    usesReserve: boolean,
    isAwaited: () => boolean,
  ): Promise<CommitResult> {
    let isInDoubt = false
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#send(txn, usesReserve, attempt)
      } catch (error) {
        isInDoubt ||= hasKind(error, 'Indeterminate')
        if (hasLostLease(error)) this.#usableUntil = 0
        const isTransient = hasKind(error, 'Indeterminate', 'Unavailable') && !isFull(error)
        if (isInDoubt && isTransient && this.#usableUntil > 0 && isAwaited()) await pause(attempt)
        else {
          // Discard this writer. If a delayed duplicate of this Txn were still executed, the next
          // Txn could mistake the duplicate's recorded outcome for its own.
          if (isInDoubt || isTransient) this.#usableUntil = 0
          throw isInDoubt ? indeterminate(error) : error
        }
      }
    }
  }

  async #send(txn: TxnRequest, usesReserve: boolean, attempt: number): Promise<CommitResult> {
    const store = this.#store
    const [committed, failed] = [`${this.#version + 1} committed`, `${this.#version + 1} failed`]
    const value = {
      compare: txn.compare,
      success: [store.set(this.#path, committed, this.lease), ...txn.success],
      failure: [store.set(this.#path, failed, this.lease), ...txn.failure],
    }
    const key = this.#key
    const marks = usesReserve ? [reserveMark(key)] : []
    // Allow time for the upload. An early timeout resends the Txn, which wastes bandwidth, and both
    // the original and the retry may be replicated.
    const bytes = putBytes(txn.success)
    const uploadMs = bytes / UPLOAD_BYTES_PER_MS
    const uploadMsMax = bytes < UPLOAD_BYTES_MIN ? 0 : Math.ceil(bytes / UPLOAD_BYTES_PER_MS_MIN)
    const attemptMs = Math.ceil(Math.max(ATTEMPT_MS, 2 * this.#latencyMs, uploadMs))
    const sentAt = performance.now()
    const { responses, revision } = await store.txn(
      {
        compare: [compare.version(key, '=', this.#version), ...marks],
        success: [nestedTxn(value)],
        failure: [this.#getReceipt],
      },
      // Abort only the first attempt early if the endpoint is silent. Otherwise a very slow link
      // could fail every attempt.
      { timeoutMs: attempt * attemptMs, endsIfSilent: attempt === 1, uploadMsMax },
    )
    this.#version++
    this.#latencyMs = performance.now() - sentAt
    const inner = responses[0]?.response
    if (inner?.$case === 'responseTxn')
      return { succeeded: inner.value.succeeded, revision, last: inner.value.responses.at(-1) }
    const [receipt] = store.entriesOf(responses[0])
    if (receipt?.text === committed || receipt?.text === failed)
      return { succeeded: receipt.text === committed, revision: receipt.revision }
    this.#usableUntil = 0
    throw new TablesError('Unavailable', 'the receipt of this process was removed')
  }
}

function putBytes(operations: readonly RequestOp[]): number {
  let bytes = 0
  for (const { request } of operations)
    if (request?.$case === 'requestPut')
      bytes += request.value.key.length + request.value.value.length
    else if (request?.$case === 'requestTxn') bytes += putBytes(request.value.success)
  return bytes
}

/** Checks or writes the format version. On an empty store, also enables automatic compaction. */
async function declareFormat(store: Store): Promise<void> {
  const { responses, revision } = await store.txn({ success: [store.get(FORMAT.path)] })
  const stored = store.entriesOf(responses[0])
  if (stored.length > 0) return requireFormat(stored)
  const isAbsent = [compare.version(store.keyOf(FORMAT.path), '=', 0)]
  const success = [store.set(FORMAT.path, FORMAT.version)]
  try {
    const more = revision === 1 ? [op.put(COMPACTION_KEY, '')] : []
    await store.txn({ compare: isAbsent, success: [...success, ...more] })
  } catch (error) {
    if (!hasKind(error, 'Refused')) throw error
    // Retry without the compaction key: the user may only be allowed to write under its prefix.
    await store.txn({ compare: isAbsent, success })
  }
}
