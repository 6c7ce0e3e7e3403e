/** Group commit: combines transactions that read one snapshot into a single etcd Txn. */
import { compare } from '../../client/etcd/txn.js'
import type { Compare, RequestOp } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { TablesError } from '../api/errors.js'
import {
  CATALOG,
  deletionMarkOf,
  folderOf,
  ONCE,
  type Span,
  successorOf,
  tableAndKeyOf,
} from '../format/paths.js'
import { nestedTxn, type Store } from '../store/store.js'
import {
  BYTES_MAX,
  CONDITIONAL_OPERATIONS_MAX,
  KEYS_MAX,
  OPERATIONS_MAX,
  type TransactionRun,
  type Writes,
} from './run.js'

/**
 * The length of each nested operation list in a large commit. etcd allows 128 entries in total,
 * counting the longest list of each nesting level. Two levels of 10 leave room for 100 comparisons,
 * which are all on one outer level.
 */
export const NESTED_LENGTH = 10
export const NESTED_CONDITIONS_MAX = 100
/** The encoding overhead of an operation, in addition to its key and value. */
const OPERATION_BYTES = 20

/** Requires that a key has this revision, or that no key in a range is newer than the snapshot. */
type Condition =
  | { readonly from: string; readonly to?: undefined; readonly revision: number }
  | (Span & { readonly revision?: undefined })

export class CommitGroup {
  readonly writes: Writes = new Map()
  readonly #conditions = new Map<string, Condition>()
  readonly #guarded: TransactionRun['guarded'] = new Map()
  /** The revision of the index catalog on which the group's writes are based. */
  #catalog: number | undefined
  #bytes = 0
  #readAt = 0

  /**
   * Asks the store why a group commit failed. Returns, for each transaction, the name of its first
   * comparison that is now false, or '' if all still hold.
   */
  static async causesOfConflict(store: Store, runs: readonly TransactionRun[]): Promise<string[]> {
    const ofRuns = runs.map(conditionsOf)
    const all = [...new Map(ofRuns.flatMap((conditions) => [...conditions]))]
    const readAt = runs[0]?.snapshot.revision ?? 0
    const success = all.map(([, one]) => nestedTxn({ compare: [comparisonOf(store, one, readAt)] }))
    const { responses } = success.length === 0 ? { responses: [] } : await store.txn({ success })
    const failed = all.filter((_, at) => {
      const response = responses[at]?.response
      return response?.$case === 'responseTxn' && !response.value.succeeded
    })
    return ofRuns.map((conditions) => failed.find(([name]) => conditions.has(name))?.[0] ?? '')
  }

  get isEmpty(): boolean {
    return this.writes.size + this.#guarded.size === 0
  }

  /** Whether the transaction `run` has read a key that this group writes. */
  outdates(run: TransactionRun): boolean {
    const paths = run.listings.length > 0 ? this.writes.keys() : run.reads.keys()
    for (const path of paths) if (this.writes.has(path) && run.hasRead(path)) return true
    return false
  }

  /** Adds a transaction to the group and returns null, or returns an error if it does not fit. */
  add(run: TransactionRun): TablesError | null {
    const conditions = [...conditionsOf(run)].filter(([name]) => !this.#conditions.has(name))
    let bytes = conditions.reduce((sum, [name]) => sum + name.length, this.#bytes)
    let keys = this.writes.size
    for (const [path, text = ''] of run.writes) {
      bytes += path.length + Buffer.byteLength(text)
      // BYTES_MAX already allows for the overhead of the first OPERATIONS_MAX keys.
      if (!this.writes.has(path) && ++keys > OPERATIONS_MAX)
        bytes += run.snapshot.store.prefix.length + OPERATION_BYTES
    }
    const guarded = [...run.guarded].filter(([name]) => !this.#guarded.has(name))
    for (const [, one] of guarded) bytes += one.bytes
    const catalog = run.reads.get(CATALOG) ?? this.#catalog
    // A transaction with many keys commits alone, so that it delays other writes only once.
    const isApart =
      (keys > OPERATIONS_MAX && !this.isEmpty) ||
      this.#guarded.size + guarded.length > CONDITIONAL_OPERATIONS_MAX ||
      catalog !== (this.#catalog ?? catalog)
    if (isApart) return tooLarge('does not fit into this group', run)
    if (this.#conditions.size + conditions.length > conditionsMax(keys))
      return tooLarge(`reads more than ${conditionsMax(keys) / 2} tables`, run)
    if (keys > KEYS_MAX) return tooLarge(`writes ${keys} keys, and the limit is ${KEYS_MAX}`, run)
    if (bytes > BYTES_MAX) return tooLarge(`has ${bytes} bytes, and the limit is ${BYTES_MAX}`, run)
    for (const [name, one] of guarded) this.#guarded.set(name, one)
    this.#catalog = catalog
    for (const [name, condition] of conditions) this.#conditions.set(name, condition)
    for (const [path, text] of run.writes) this.writes.set(path, text)
    this.#bytes = bytes
    this.#readAt = run.snapshot.revision
    return null
  }

  hasReadNewerThan(known: number): boolean {
    return [...this.#conditions.values()].some(({ revision = 0 }) => revision > known)
  }

  comparisons(store: Store): Compare[] {
    const catalog = this.#catalog === undefined ? [] : [{ from: CATALOG, revision: this.#catalog }]
    const all = [...this.#conditions.values(), ...catalog]
    return all.map((one) => comparisonOf(store, one, this.#readAt))
  }

  operations(store: Store): RequestOp[] {
    const all: RequestOp[] = []
    for (const [path, text] of this.writes) all.push(store.set(path, text))
    for (const { operation } of this.#guarded.values()) all.push(operation)
    return all.length > OPERATIONS_MAX || this.#guarded.size > 0 ? inChunks(inChunks(all)) : all
  }
}

const conditionsMax = (keys: number): number =>
  keys > OPERATIONS_MAX ? NESTED_CONDITIONS_MAX : OPERATIONS_MAX

function inChunks(operations: readonly RequestOp[]): RequestOp[] {
  const chunks: RequestOp[] = []
  for (let at = 0; at < operations.length; at += NESTED_LENGTH)
    chunks.push(nestedTxn({ success: operations.slice(at, at + NESTED_LENGTH) }))
  return chunks
}

/**
 * True if the commit's comparisons would detect every stale read of this transaction. That is false
 * after listing a non-empty range: another tool could delete keys in the range without updating the
 * table's deletion mark, the key through which commits detect deletions.
 */
export function commitDetectsStaleReads(run: TransactionRun): boolean {
  const { reads, listings, hasPeeked, acceptsOldHints } = run
  return (
    !hasPeeked &&
    reads.size + listings.length <= NESTED_CONDITIONS_MAX &&
    listings.every(({ isCompared, isEmpty }) => (isCompared ? isEmpty : acceptsOldHints))
  )
}

/** True if the transaction writes a non-empty value. Most bookkeeping keys have empty values. */
export function storesValues({ writes }: TransactionRun): boolean {
  return [...writes.values()].some(Boolean)
}

/** True if the transaction deletes keys and stores no value, except the result of `once`. */
export function onlyDeletes({ writes }: TransactionRun): boolean {
  let deletes = false
  for (const [path, text] of writes) {
    if (path.startsWith(ONCE)) continue
    if (text) return false
    deletes ||= text === undefined
  }
  return deletes
}

function comparisonOf(store: Store, { from, to, revision }: Condition, readAt: number): Compare {
  return to === undefined
    ? compare.modRevision(store.keyOf(from), '=', revision)
    : compare.modRevision(store.keyOf(from), '<', readAt + 1, { rangeEnd: store.keyOf(to) })
}

/**
 * Returns the conditions under which the transaction's reads are still valid. If they are too many
 * for one Txn, merges them into one key range per table.
 */
function conditionsOf({ reads: all, listings, writes }: TransactionRun): Map<string, Condition> {
  const reads = [...all].filter(([path]) => path !== CATALOG)
  const spans = listings.filter(({ isCompared }) => isCompared)
  const exact = spans.length === 0 ? new Map<string, Condition>() : conditionsOfSpans(spans)
  for (const [from, revision] of reads) exact.set(from, { from, revision })
  if (exact.size <= conditionsMax(writes.size)) return exact
  const hulls = new Map<string, Span>()
  for (const span of [...spans, ...reads.map(([path]) => only(path))]) {
    const { from, to } = hulls.get(folderOf(span.from)) ?? span
    const hull = { from: from < span.from ? from : span.from, to: to > span.to ? to : span.to }
    hulls.set(folderOf(from), hull)
  }
  return conditionsOfSpans([...hulls.values()])
}

function conditionsOfSpans(
  spans: readonly (Span & { isEmpty?: boolean })[],
): Map<string, Condition> {
  const marks = spans
    .filter(({ isEmpty }) => !isEmpty)
    .map(({ from }) => only(deletionMarkOf(folderOf(from))))
  return new Map([...spans, ...marks].map((span) => [`${span.from} ${span.to}`, span]))
}

const only = (path: string): Span => ({ from: path, to: successorOf(path) })

function tooLarge(what: string, { writes }: TransactionRun): TablesError {
  const [first] = writes.keys()
  const place = first === undefined ? {} : tableAndKeyOf(first)
  return new TablesError('TooLarge', `the transaction ${what}`, place)
}
