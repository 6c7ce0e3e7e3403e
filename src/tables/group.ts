/** Runs on one snapshot that commit as one Txn: if nothing that they read has changed, they write. */
import { compare } from '../client/etcd/txn.js'
import type { Compare } from '../gen/etcd/api/etcdserverpb/rpc.js'
import { TablesError } from './errors.js'
import { deletionMarkOf, folderOf, placeOf, type Span, successorOf } from './paths.js'
import type { Run, Writes } from './run.js'
import type { Store } from './store.js'

/** A Txn has 128 operations and 1.5 MiB. The rest is for prefixes, the receipt and the ticket. */
export const OPERATIONS_MAX = 120
const BYTES_MAX = 1_400_000

/** A path still has this revision, or no key of a span is newer than the snapshot. */
type Condition =
  | { readonly from: string; readonly to?: undefined; readonly revision: number }
  | (Span & { readonly revision?: undefined })

export class Group {
  readonly writes: Writes = new Map()
  readonly #conditions = new Map<string, Condition>()
  #bytes = 0

  /** Whether the run has read something that the group writes. */
  outdates(run: Run): boolean {
    const paths = run.listings.length > 0 ? this.writes.keys() : run.reads.keys()
    for (const path of paths) if (this.writes.has(path) && run.hasRead(path)) return true
    return false
  }

  /** Adds the run, or returns the limit that does not allow it. */
  add(run: Run): TablesError | null {
    const conditions = [...conditionsOf(run)].filter(([name]) => !this.#conditions.has(name))
    let bytes = conditions.reduce((sum, [name]) => sum + name.length, this.#bytes)
    let keys = this.writes.size
    if (this.#conditions.size + conditions.length > OPERATIONS_MAX)
      return tooLarge(`reads more than ${OPERATIONS_MAX / 2} tables`, run)
    for (const [path, text = ''] of run.writes) {
      bytes += path.length + Buffer.byteLength(text)
      if (!this.writes.has(path)) keys++
    }
    if (keys > OPERATIONS_MAX)
      return tooLarge(`writes ${keys} keys, and the limit is ${OPERATIONS_MAX}`, run)
    if (bytes > BYTES_MAX) return tooLarge(`has ${bytes} bytes, and the limit is ${BYTES_MAX}`, run)
    for (const [name, condition] of conditions) this.#conditions.set(name, condition)
    for (const [path, text] of run.writes) this.writes.set(path, text)
    this.#bytes = bytes
    return null
  }

  hasReadNewerThan(known: number): boolean {
    return [...this.#conditions.values()].some(({ revision = 0 }) => revision > known)
  }

  comparisons(store: Store, readAt: number): Compare[] {
    return Array.from(this.#conditions.values(), ({ from, to, revision }) =>
      to === undefined
        ? compare.modRevision(store.keyOf(from), '=', revision)
        : compare.modRevision(store.keyOf(from), '<', readAt + 1, { rangeEnd: store.keyOf(to) }),
    )
  }
}

/** If there are too many, each table gets one span around all that was read of it. */
function conditionsOf({ reads, listings }: Run): Map<string, Condition> {
  const spans = listings.filter(({ isCompared }) => isCompared)
  const exact = conditionsOfSpans(spans)
  for (const [from, revision] of reads) exact.set(from, { from, revision })
  if (exact.size <= OPERATIONS_MAX) return exact
  const hulls = new Map<string, Span>()
  for (const span of [...spans, ...Array.from(reads.keys(), only)]) {
    const { from, to } = hulls.get(folderOf(span.from)) ?? span
    const hull = { from: from < span.from ? from : span.from, to: to > span.to ? to : span.to }
    hulls.set(folderOf(from), hull)
  }
  return conditionsOfSpans([...hulls.values()])
}

function conditionsOfSpans(spans: readonly Span[]): Map<string, Condition> {
  const marks = spans.map(({ from }) => only(deletionMarkOf(folderOf(from))))
  return new Map([...spans, ...marks].map((span) => [`${span.from} ${span.to}`, span]))
}

const only = (path: string): Span => ({ from: path, to: successorOf(path) })

function tooLarge(what: string, { writes }: Run): TablesError {
  const [first] = writes.keys()
  const place = first === undefined ? {} : placeOf(first)
  return new TablesError('TooLarge', `the transaction ${what}`, place)
}
