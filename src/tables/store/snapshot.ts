/**
 * A consistent view of the store at one revision. It reads an in-process node's store directly.
 * Otherwise the first request fixes the revision, and reads are cached and batched per event loop
 * turn. If another local process runs the node, reads first try a cheaper protocol than etcd's.
 */
import { AsyncResource } from 'node:async_hooks'
import { present } from '../../base/assert.js'
import { TIMER_MS_MAX } from '../../base/timers.js'
import type { RequestOp, ResponseOp } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { RevisionReader } from '../../machine/kv/revision-reader.js'
import { hasKind } from '../api/errors.js'
import { CATALOG, FORMAT, type Span, spanAfter, successorOf } from '../format/paths.js'
import { ByteBudget, RESPONSE_LIMIT } from './budget.js'
import { DirectReader, type Query } from './direct.js'
import type { BatchResponse } from './holder-store.js'
import type { OwnStore } from './own-store.js'
import type { TimeSlicer } from './slices.js'
import {
  countEntry,
  countOf,
  type Entry,
  isKnownFormat,
  requireFormat,
  type Store,
} from './store.js'
import { nextTurn } from './waiting.js'

const READS_PER_REQUEST_MAX = 120
/** A request times out this long before its last caller does, so the cause can be reported. */
const MARGIN_MS = 100
/** The longest wait for a fast read path (`#hedge`) before an ordinary request is sent as well. */
const LATE_MS_MAX = 5_000
/** The maximum number of concurrent requests, once the revision is known. */
const REQUESTS_MAX = 4
/** Long lists are fetched in pages, because encoding or decoding a response blocks the thread. */
const PAGE_LENGTH = 5_000
/** The result of a Get that was skipped because its byte budget was already exhausted. */
const SKIPPED: readonly Entry[] = []

interface Read {
  readonly query: Query
  resolve(entries: readonly Entry[]): void
  reject(error: unknown): void
}

export class Snapshot {
  requests = 0
  /** The snapshot's revision, or 0 until the first read has fixed it. */
  revision = 0
  /** Once this is true, new calls must not share the snapshot: it may miss earlier commits. */
  hasBegun = false
  /** The latest deadline of the snapshot's callers, on the `performance.now` clock. */
  endsAt = 0
  /** The node's store may be read without confirmation if it has at least this revision. */
  revisionMin: number = Number.POSITIVE_INFINITY
  /** The leader has not confirmed the snapshot, so it may miss commits that preceded its calls. */
  isUnconfirmed = false
  /** True if the transactions on this snapshot may write, and so need the index catalog. */
  isForWrites = false
  readonly store: Store
  readonly #slices: TimeSlicer
  readonly #isStale: boolean
  readonly #cache = new Map<string, Promise<readonly Entry[]>>()
  /** Caches the entries that reads with a byte budget have returned, by path. */
  #fetched: Map<string, readonly Entry[]> | undefined
  readonly #waiting: Read[] = []
  /** Runs shared requests in a neutral async context, not in that of the first caller to read. */
  readonly #scope = new AsyncResource('quorate.tables')
  #direct: DirectReader | null = null
  #isFetching = false
  /**
   * Whether to send reads as a batch to the process that runs the node. False once a read had to
   * fall back to etcd's API, because later reads probably would too.
   */
  #asksHolder = true

  constructor(store: Store, slices: TimeSlicer, isStale = false) {
    this.store = store
    this.#slices = slices
    this.#isStale = isStale
    if (isStale) this.revisionMin = 0
  }

  get isDirect(): boolean {
    return this.#direct !== null
  }

  /** The reader of an in-process node's store, or null. Equal readers see the same data. */
  get reader(): RevisionReader | null {
    return this.#direct?.reader ?? null
  }

  /** Uses the local store if it is recent enough. Otherwise the first read fixes the revision. */
  begin(): void {
    const { own } = this.store
    if (own === null || this.revision > 0) return
    const { isCurrent } = own
    if (!isCurrent && this.revisionMin === Number.POSITIVE_INFINITY) return
    if (isCurrent) this.#take(own, 0, this.store.revision)
    else this.isUnconfirmed = this.#take(own, this.revisionMin, 0)
  }

  /** Asks the leader for confirmation. Resolves with true if the snapshot is still up to date. */
  async confirm(): Promise<boolean> {
    const { own } = this.store
    // Use half of the remaining time, to leave time for another attempt.
    const isConfirmed =
      own !== null && this.#mayConfirm(own) && (await own.confirm(this.#leftMs / 2))
    this.isUnconfirmed = !isConfirmed || this.#direct?.isLatestOf(own) !== true
    return !this.isUnconfirmed
  }

  get(path: string): Promise<readonly Entry[]> {
    const entries = this.#fetched?.get(path) ?? this.#direct?.getAtOnce(path) ?? null
    if (entries !== null) return Promise.resolve(entries)
    return this.#read(path, { type: 'Get', path })
  }

  async getAll(paths: readonly string[]): Promise<readonly Entry[]> {
    return (await Promise.all(paths.map((path) => this.get(path)))).flat()
  }

  /** Reads the paths in order until their values reach `bytes`, and caches them for `get`. */
  async getFirst(paths: readonly string[], bytes: number): Promise<(Entry | undefined)[]> {
    const budget = new ByteBudget(bytes)
    const sent = this.isDirect ? [] : await this.#getWithin(paths, bytes)
    const found: (Entry | undefined)[] = []
    this.#fetched ??= new Map()
    for (const [at, path] of paths.entries()) {
      const entries = sent[at] ?? this.#direct?.getAtOnce(path) ?? (await this.get(path))
      if (entries === SKIPPED) break
      this.#fetched.set(path, entries)
      found.push(entries[0])
      budget.spend(Buffer.byteLength(entries[0]?.text ?? ''))
      if (budget.isSpent) break
    }
    return found
  }

  /**
   * Counts the keys from the first path to the last, which must be in ascending order. If there are
   * none, caches for `get` that all paths are absent, and returns true.
   */
  async areAbsent(paths: readonly string[]): Promise<boolean> {
    const span = { from: present(paths[0]), to: successorOf(present(paths.at(-1))) }
    const [counted] = await this.count(span)
    if (Number(counted?.text) !== 0) return false
    this.#fetched ??= new Map()
    for (const path of paths) this.#fetched.set(path, [])
    return true
  }

  list(span: Span, limit: number, reverse = false, budget?: ByteBudget): Promise<readonly Entry[]> {
    if (budget !== undefined) return this.#listWithin(span, limit, reverse, budget)
    if (limit <= PAGE_LENGTH) return this.#page(span, limit, reverse)
    const name = JSON.stringify([span.from, span.to, limit, reverse])
    const entries = this.#cache.get(name) ?? this.#pages(span, limit, reverse)
    this.#cache.set(name, entries)
    return entries
  }

  /** Like `list`, but caches nothing, so that one transaction can scan any number of keys. */
  async scan(
    span: Span,
    limit: number,
    reverse: boolean,
    budget: ByteBudget,
  ): Promise<readonly Entry[]> {
    try {
      return await this.#send({ type: 'Page', span, limit, reverse, budget })
    } catch (error) {
      if (!hasKind(error, 'Refused') || limit === 1) throw error
      const entries = await this.scan(span, Math.ceil(limit / 8), reverse, budget)
      budget.spend()
      return entries
    }
  }

  /** Counts the keys in the range. Returns a single entry, whose text is the count. */
  count(span: Span): Promise<readonly Entry[]> {
    return this.#read(JSON.stringify([span.from, span.to]), { type: 'Count', span })
  }

  /** Reads the paths with one byte budget per request, since responses arrive in any order. */
  async #getWithin(paths: readonly string[], bytes: number): Promise<(readonly Entry[])[]> {
    // The first read decides whether the local store is read directly, which needs no budgets.
    if (this.store.own !== null && paths[0] !== undefined) await this.get(paths[0])
    if (this.isDirect) return []
    let budget: ByteBudget | undefined
    const reads = paths.map((path, at) => {
      if (at % READS_PER_REQUEST_MAX === 0) budget = new ByteBudget(bytes)
      return at === 0 ? this.get(path) : this.#send({ type: 'Get', path, budget })
    })
    return Promise.all(reads)
  }

  async #listWithin(...query: Parameters<Snapshot['scan']>): Promise<readonly Entry[]> {
    const entries = await this.scan(...query)
    this.#fetched ??= new Map()
    for (const entry of entries) this.#fetched.set(entry.path, [entry])
    return entries
  }

  async #pages(span: Span, limit: number, reverse: boolean): Promise<readonly Entry[]> {
    let page = await this.#page(span, PAGE_LENGTH, reverse)
    const pages = [page]
    for (let left = limit - PAGE_LENGTH; left > 0; left -= PAGE_LENGTH) {
      const last = page[PAGE_LENGTH - 1]?.path
      if (last === undefined) break
      const rest = spanAfter(span, last, reverse)
      if (rest.from >= rest.to) break
      page = await this.#page(rest, Math.min(left, PAGE_LENGTH), reverse)
      pages.push(page)
    }
    return pages.length === 1 ? page : pages.flat()
  }

  #page(span: Span, limit: number, reverse: boolean): Promise<readonly Entry[]> {
    const name = JSON.stringify([span.from, span.to, limit, reverse])
    return this.#read(name, { type: 'Page', span, limit, reverse })
  }

  #read(name: string, query: Query): Promise<readonly Entry[]> {
    const known = this.#cache.get(name)
    if (known !== undefined) return known
    const entries = this.#send(query)
    this.#cache.set(name, entries)
    // Prefetch the index catalog with the first read, which saves a write an extra request.
    const { own, catalog } = this.store
    if (this.isForWrites && this.#cache.size === 1 && own === null && catalog?.indexes.length !== 0)
      this.get(CATALOG).catch(() => {})
    return entries
  }

  #send(query: Query): Promise<readonly Entry[]> {
    return new Promise((resolve, reject) => this.#serve({ query, resolve, reject }))
  }

  #serve(read: Read): void {
    if (this.#direct === null) return this.#queue(read)
    this.#direct
      .read(read.query)
      .then(
        (entries) => (entries === null ? this.#queue(read) : read.resolve(entries)),
        read.reject,
      )
  }

  #queue(read: Read): void {
    this.#waiting.push(read)
    if (!this.#isFetching)
      void this.#scope.runInAsyncScope(() => nextTurn().then(() => this.#fetchAll()))
    this.#isFetching = true
  }

  async #fetchAll(): Promise<void> {
    this.hasBegun = true
    const { own, revision: known } = this.store
    if (own !== null && this.revision === 0) {
      this.begin()
      if (this.revision === 0 && this.#mayConfirm(own)) await this.#takeConfirmed(own, known)
      if (this.isDirect) for (const read of this.#waiting.splice(0)) this.#serve(read)
    }
    while (this.#waiting.length > 0) {
      const needed = Math.ceil(this.#waiting.length / READS_PER_REQUEST_MAX)
      const length = this.revision === 0 ? 1 : Math.min(needed, REQUESTS_MAX)
      const fetch = () => this.#fetchBatch(this.#waiting.splice(0, READS_PER_REQUEST_MAX))
      await Promise.all(Array.from({ length }, fetch))
    }
    this.#isFetching = false
  }

  /**
   * Whether to ask the leader to confirm a local read. Checks the read permission first, because
   * under PBFT the confirmation of a forbidden read would waste a log entry.
   */
  #mayConfirm(own: OwnStore): boolean {
    return own.hasLeader && own.mayRead({ key: this.store.prefix + FORMAT.path, end: '' })
  }

  #takeConfirmed(own: OwnStore, known: number): Promise<void> {
    const reads = this.#waiting.splice(0, READS_PER_REQUEST_MAX)
    return this.#hedge(reads, own.confirm(this.#leftMs), (isConfirmed) => {
      if (!isConfirmed || !this.#take(own, 0, known)) return false
      for (const read of reads.splice(0)) this.#serve(read)
      return true
    })
  }

  get #leftMs(): number {
    const leftMs = Math.ceil(this.endsAt - performance.now())
    return leftMs > 0 ? Math.min(leftMs, TIMER_MS_MAX) : TIMER_MS_MAX
  }

  /**
   * Switches to reading the in-process node's store, if possible. A store revision below `known`,
   * the highest one seen so far, means that the store was restored from a backup.
   */
  #take(own: OwnStore, revisionMin: number, known: number): boolean {
    const { store } = this
    const reader = own.applied()
    if (reader === null || reader.revision < revisionMin) return false
    const direct = new DirectReader(store, own, reader, this.#slices)
    if (!store.checkedReaders.has(reader)) {
      const format = direct.getAtOnce(FORMAT.path)
      if (format === null || !isKnownFormat(format)) return false
      store.checkedReaders.add(reader)
    }
    if (reader.revision < known) store.noteRestore(reader.revision)
    store.noteRevision(reader.revision)
    this.#direct = direct
    this.revision = reader.revision
    this.hasBegun = true
    return true
  }

  #fetchBatch(reads: Read[]): Promise<void> {
    const { revision, revisionMin } = this
    const { holder, prefix, revision: known } = this.store
    if (holder === null || !this.#asksHolder || reads.some(hasBudget)) return this.#fetch(reads)
    this.requests++
    const queries = reads.map(({ query }) => query)
    if (revision === 0) queries.push({ type: 'Get', path: FORMAT.path })
    const [isStale, timeoutMs] = [this.#isStale, this.#leftMs]
    const asked = holder.read({ prefix, queries, revision, isStale, revisionMin, timeoutMs })
    return this.#hedge(reads, asked, (response) => {
      if (response?.results.length !== queries.length) return false
      if (revision === 0 && !this.#beginWith(response, known)) return false
      for (const [at, { resolve }] of reads.splice(0).entries()) resolve(response.results[at] ?? [])
      return true
    })
  }

  /** Adopts the revision of the first batch response. Returns false if the format is unknown. */
  #beginWith(response: BatchResponse, known: number): boolean {
    if (!isKnownFormat(response.results.at(-1) ?? [])) return false
    if (response.isConfirmed && response.revision < known) this.store.noteRestore(response.revision)
    this.store.noteRevision(response.revision)
    this.revision = response.revision
    this.isUnconfirmed = !response.isConfirmed
    return true
  }

  /**
   * Waits for `asked`, the response of a fast read path. If it is late, or `use` rejects it, sends
   * the reads as an ordinary request, which can also report the cause of a failure. The first
   * response wins, so a slow cluster loses no time.
   */
  #hedge<T>(reads: Read[], asked: Promise<T>, use: (response: T) => boolean): Promise<void> {
    const { revision } = this
    return new Promise((resolve) => {
      let state: 'asked' | 'requested' | 'ended' = 'asked'
      const request = async (): Promise<void> => {
        state = 'requested'
        this.#asksHolder = false
        await this.#fetch(reads)
        state = 'ended'
        resolve()
      }
      const halfMs = this.#leftMs / 2
      const lateMs = Math.min(halfMs > MARGIN_MS ? halfMs - MARGIN_MS : halfMs, LATE_MS_MAX)
      const timer = setTimeout(request, lateMs).unref()
      void asked.then((response) => {
        clearTimeout(timer)
        if (state !== 'ended' && revision === this.revision && use(response)) resolve()
        else if (state === 'asked') void request()
      })
    })
  }

  /**
   * Sends the reads as one Txn. Once the revision is fixed, the Txn is serializable, because any
   * member that has the revision can serve it.
   */
  async #fetch(reads: Read[], serializable = this.#isStale || this.revision > 0): Promise<void> {
    const store = this.store
    const { revision } = this
    this.requests++
    const success = reads.map(({ query }) => operationOf(store, query))
    if (revision === 0) success.push(store.get(FORMAT.path))
    for (const { request } of success)
      Object.assign(request?.value ?? {}, { revision, serializable })
    try {
      const timeoutMs = this.endsAt - MARGIN_MS - performance.now()
      const response = await store.txn(
        { success },
        {
          ...(timeoutMs > MARGIN_MS && { timeoutMs }),
          ...(reads.some(hasBudget) && RESPONSE_LIMIT),
        },
      )
      // Ignore this response if a faster read path has fixed the revision meanwhile (`#hedge`).
      if (revision !== this.revision) return
      if (revision === 0) requireFormat(store.entriesOf(response.responses.at(-1)))
      this.revision ||= response.revision
      for (const [at, { query, resolve }] of reads.entries())
        resolve(resultOf(store, query, response.responses[at]))
    } catch (error) {
      if (reads.length === 0) return
      if (hasKind(error, 'Unavailable') && serializable && revision > 0)
        await this.#fetch(reads, false)
      else if (hasKind(error, 'Refused') && reads.length > 1)
        for (const read of reads) {
          if (isSkipped(read.query)) read.resolve(SKIPPED)
          else await this.#fetch([read])
        }
      else for (const read of reads) read.reject(error)
    }
  }
}

function operationOf(store: Store, query: Query): RequestOp {
  if (query.type === 'Get') return store.get(query.path)
  if (query.type === 'Count') return store.get(query.span, { countOnly: true })
  const { span, limit, reverse } = query
  return store.get(span, { limit, sortOrder: reverse ? 'descend' : 'none' })
}

const hasBudget = ({ query }: Read): boolean => query.budget !== undefined

const isSkipped = ({ type, budget }: Query): boolean => type === 'Get' && budget?.isSpent === true

function resultOf(store: Store, query: Query, response: ResponseOp | undefined): readonly Entry[] {
  if (query.type === 'Count') return [countEntry(countOf(response))]
  return isSkipped(query) ? SKIPPED : store.entriesOf(response, query.budget)
}
