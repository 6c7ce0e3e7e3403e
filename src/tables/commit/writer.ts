/**
 * Executes a Txn at most once, even if it is retried. A writer owns one key, its receipt. Each Txn
 * requires the receipt's version and increments it in both branches, so a duplicate only reads the
 * first outcome. The receipt expires with a lease, after which a duplicate cannot recreate it.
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
import { hasLostLease, isFull, nested, requireFormat, type Store } from '../store/store.js'
import { pause } from '../store/waiting.js'
import { indeterminate } from './call.js'

/** The lease is never renewed. A new writer replaces this one after half of the TTL. */
const LEASE_SECONDS = 600
/** The minimum timeout of the first attempt. Attempt n gets n times the base timeout. */
const ATTEMPT_MS = 2_000
/** An upload that makes progress extends its attempt, down to this rate (64 kbit/s). */
const UPLOAD_BYTES_PER_MS_MIN = 8

export interface Receipt {
  readonly succeeded: boolean
  readonly revision: number
  /** The response to the last operation of the executed branch. Absent if it was lost. */
  readonly last?: ResponseOp | undefined
}

export class Writer {
  readonly lease: string
  readonly #store: Store
  readonly #path: string
  readonly #key: Uint8Array
  readonly #getReceipt: RequestOp
  #version = 0
  /** The latency of the last attempt that got a response. */
  #latencyMs = 0
  #usableUntil = performance.now() + (LEASE_SECONDS * 1_000) / 2

  static async open(store: Store): Promise<Writer> {
    try {
      await declareFormat(store)
      // A full store still grants this lease. Without a receipt, a process could not free space.
      const id = reserveLeaseId(crypto.randomInt(2 ** 40))
      return new Writer(store, await store.grant(LEASE_SECONDS, id))
    } catch (cause) {
      // No caller's write was sent yet, so its outcome is not indeterminate.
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

  /** Retries the Txn until its outcome is known or no caller waits. Calls must not overlap. */
  async commit(txn: TxnRequest, usesReserve: boolean, isAwaited: () => boolean): Promise<Receipt> {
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
          // Discard this writer: the next Txn could mistake a delayed duplicate's receipt for its
          // own.
          if (isInDoubt || isTransient) this.#usableUntil = 0
          throw isInDoubt ? indeterminate(error) : error
        }
      }
    }
  }

  async #send(txn: TxnRequest, usesReserve: boolean, attempt: number): Promise<Receipt> {
    const store = this.#store
    const [committed, failed] = [`${this.#version + 1} committed`, `${this.#version + 1} failed`]
    const value = {
      compare: txn.compare,
      success: [store.set(this.#path, committed, this.lease), ...txn.success],
      failure: [store.set(this.#path, failed, this.lease), ...txn.failure],
    }
    const key = this.#key
    const marks = usesReserve ? [reserveMark(key)] : []
    // Allow for the upload. An early timeout wastes bandwidth, and both copies may be replicated.
    const bytes = putBytes(txn.success)
    const uploadMs = bytes / UPLOAD_BYTES_PER_MS
    const uploadMsMax = bytes < UPLOAD_BYTES_MIN ? 0 : Math.ceil(bytes / UPLOAD_BYTES_PER_MS_MIN)
    const attemptMs = Math.ceil(Math.max(ATTEMPT_MS, 2 * this.#latencyMs, uploadMs))
    const sentAt = performance.now()
    const { responses, revision } = await store.txn(
      {
        compare: [compare.version(key, '=', this.#version), ...marks],
        success: [nested(value)],
        failure: [this.#getReceipt],
      },
      // Only the first attempt ends on silence; otherwise a very slow link could fail all of them.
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
    // The user may only have permission to write under its own prefix.
    await store.txn({ compare: isAbsent, success })
  }
}
