/**
 * The store at one revision. The store of a node in this process is read directly. Otherwise the
 * first request determines the revision, the reads of one turn of the event loop share a request,
 * and none is sent twice. The holder of a directory is asked first, which costs less than a request.
 */
import { AsyncResource } from 'node:async_hooks'
import { TIMER_MS_MAX } from '../../base/timers.js'
import type { RequestOp, ResponseOp } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { RevisionReader } from '../../machine/kv/revision-reader.js'
import { hasKind } from '../api/errors.js'
import { beyond, CATALOG, FORMAT, type Span } from '../format/paths.js'
import { BUDGETED_ANSWER, Budget } from './budget.js'
import { Direct, type Query } from './direct.js'
import type { BatchAnswer } from './holder-store.js'
import type { OwnStore } from './own-store.js'
import type { Slices } from './slices.js'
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
/** A request ends this long before its last caller does, which can then report the cause. */
const MARGIN_MS = 100
/** A confirmation or an answer of the holder is late after about half of the callers' time, or after this. */
const LATE_MS_MAX = 5_000
/** At a time, once the revision is known. */
const REQUESTS_MAX = 4
/** An answer is encoded and decoded in one piece, so a long list takes several. */
const PAGE_LENGTH = 5_000
/** The result of a read of a path whose budget was spent before. */
const SKIPPED: readonly Entry[] = []

interface Read {
  readonly query: Query
  resolve(entries: readonly Entry[]): void
  reject(error: unknown): void
}

export class Snapshot {
  /** How many it has sent. */
  requests = 0
  /** 0 until the first answer. */
  revision = 0
  /** From then on it may miss what was committed before a new call. */
  hasBegun = false
  /** When the last of its callers gives up, by `performance.now`. */
  endsAt = 0
  /** Its callers are content with the node's store if that has this revision. */
  sufficient: number = Number.POSITIVE_INFINITY
  /** It has taken the node's store as it was, so it may miss what was committed before its calls. */
  isUnconfirmed = false
  /** Its functions may write, and then need the list of indexes. */
  isForWrites = false
  readonly store: Store
  readonly #slices: Slices
  readonly #isStale: boolean
  readonly #known = new Map<string, Promise<readonly Entry[]>>()
  /** What reads with a budget have found, by path. */
  #fetched: Map<string, readonly Entry[]> | undefined
  readonly #waiting: Read[] = []
  /** Otherwise all that a request sets off would count as a part of the function that read first. */
  readonly #scope = new AsyncResource('quorate.tables')
  #direct: Direct | null = null
  #isFetching = false
  /** False once the holder has left a read to a request, as it would probably do again. */
  #asksHolder = true

  constructor(store: Store, slices: Slices, isStale = false) {
    this.store = store
    this.#slices = slices
    this.#isStale = isStale
    if (isStale) this.sufficient = 0
  }

  get isDirect(): boolean {
    return this.#direct !== null
  }

  /** Null unless it reads directly. Snapshots with the same reader find the same. */
  get reader(): RevisionReader | null {
    return this.#direct?.reader ?? null
  }

  /** Takes the own store as it is, if that is recent enough. Otherwise the first read decides. */
  begin(): void {
    const { own } = this.store
    if (own === null || this.revision > 0) return
    const { isCurrent } = own
    if (!isCurrent && this.sufficient === Number.POSITIVE_INFINITY) return
    if (isCurrent) this.#take(own, 0, this.store.revision)
    else this.isUnconfirmed = this.#take(own, this.sufficient, 0)
  }

  /** Resolves with whether nothing was committed after its revision and before this call. */
  async confirm(): Promise<boolean> {
    const { own } = this.store
    // It leaves time for another attempt.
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

  /** Returns those that exist. */
  async getAll(paths: readonly string[]): Promise<readonly Entry[]> {
    return (await Promise.all(paths.map((path) => this.get(path)))).flat()
  }

  /** Returns the entry of each of the first paths, until they have so many bytes. `get` then knows them. */
  async getFirst(paths: readonly string[], bytes: number): Promise<(Entry | undefined)[]> {
    const budget = new Budget(bytes)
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

  list(span: Span, limit: number, reverse = false, budget?: Budget): Promise<readonly Entry[]> {
    if (budget !== undefined) return this.#listWithin(span, limit, reverse, budget)
    if (limit <= PAGE_LENGTH) return this.#page(span, limit, reverse)
    const name = JSON.stringify([span.from, span.to, limit, reverse])
    const entries = this.#known.get(name) ?? this.#pages(span, limit, reverse)
    this.#known.set(name, entries)
    return entries
  }

  /** As `list`, and keeps nothing. So one run can pass any number of keys. */
  async scan(
    span: Span,
    limit: number,
    reverse: boolean,
    budget: Budget,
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

  /** Returns one entry, whose text is the number of keys. */
  count(span: Span): Promise<readonly Entry[]> {
    return this.#read(JSON.stringify([span.from, span.to]), { type: 'Count', span })
  }

  /** Answers arrive in any order, so the paths of each request have a budget of their own. */
  async #getWithin(paths: readonly string[], bytes: number): Promise<(readonly Entry[])[]> {
    // The first read decides whether the own store is read directly, which needs no budgets.
    if (this.store.own !== null && paths[0] !== undefined) await this.get(paths[0])
    if (this.isDirect) return []
    let budget: Budget | undefined
    const reads = paths.map((path, at) => {
      if (at % READS_PER_REQUEST_MAX === 0) budget = new Budget(bytes)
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
      const rest = beyond(span, last, reverse)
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
    const known = this.#known.get(name)
    if (known !== undefined) return known
    const entries = this.#send(query)
    this.#known.set(name, entries)
    // A write would otherwise ask for it in a request of its own.
    const { own, catalog } = this.store
    if (this.isForWrites && this.#known.size === 1 && own === null && catalog?.indexes.length !== 0)
      this.get(CATALOG).catch(() => {})
    return entries
  }

  #send(query: Query): Promise<readonly Entry[]> {
    return new Promise((resolve, reject) => this.#answer({ query, resolve, reject }))
  }

  #answer(read: Read): void {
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
      if (this.isDirect) for (const read of this.#waiting.splice(0)) this.#answer(read)
    }
    while (this.#waiting.length > 0) {
      const needed = Math.ceil(this.#waiting.length / READS_PER_REQUEST_MAX)
      const length = this.revision === 0 ? 1 : Math.min(needed, REQUESTS_MAX)
      const fetch = () => this.#fetchBatch(this.#waiting.splice(0, READS_PER_REQUEST_MAX))
      await Promise.all(Array.from({ length }, fetch))
    }
    this.#isFetching = false
  }

  /** Over PBFT a confirmation takes an entry, and a request without rights takes none. */
  #mayConfirm(own: OwnStore): boolean {
    return own.isLed && own.mayRead({ key: this.store.prefix + FORMAT.path, end: '' })
  }

  #takeConfirmed(own: OwnStore, known: number): Promise<void> {
    const reads = this.#waiting.splice(0, READS_PER_REQUEST_MAX)
    return this.#hedge(reads, own.confirm(this.#leftMs), (isConfirmed) => {
      if (!isConfirmed || !this.#take(own, 0, known)) return false
      for (const read of reads.splice(0)) this.#answer(read)
      return true
    })
  }

  get #leftMs(): number {
    const leftMs = Math.ceil(this.endsAt - performance.now())
    return leftMs > 0 ? Math.min(leftMs, TIMER_MS_MAX) : TIMER_MS_MAX
  }

  /** Returns whether it reads directly now. Less than the revision `known` means a restore. */
  #take(own: OwnStore, revisionMin: number, known: number): boolean {
    const { store } = this
    const reader = own.applied()
    if (reader === null || reader.revision < revisionMin) return false
    const direct = new Direct(store, own, reader, this.#slices)
    if (!store.accepted.has(reader)) {
      const format = direct.getAtOnce(FORMAT.path)
      if (format === null || !isKnownFormat(format)) return false
      store.accepted.add(reader)
    }
    if (reader.revision < known) store.noteRestore(reader.revision)
    store.noteRevision(reader.revision)
    this.#direct = direct
    this.revision = reader.revision
    this.hasBegun = true
    return true
  }

  #fetchBatch(reads: Read[]): Promise<void> {
    const { revision, sufficient } = this
    const { holder, prefix, revision: known } = this.store
    if (holder === null || !this.#asksHolder || reads.some(hasBudget)) return this.#fetch(reads)
    this.requests++
    const queries = reads.map(({ query }) => query)
    if (revision === 0) queries.push({ type: 'Get', path: FORMAT.path })
    const [isStale, timeoutMs] = [this.#isStale, this.#leftMs]
    const asked = holder.read({ prefix, queries, revision, isStale, sufficient, timeoutMs })
    return this.#hedge(reads, asked, (answer) => {
      if (answer?.results.length !== queries.length) return false
      if (revision === 0 && !this.#beginWith(answer, known)) return false
      for (const [at, { resolve }] of reads.splice(0).entries()) resolve(answer.results[at] ?? [])
      return true
    })
  }

  /** As `#take`, for the first answer of the holder. */
  #beginWith(answer: BatchAnswer, known: number): boolean {
    if (!isKnownFormat(answer.results.at(-1) ?? [])) return false
    if (answer.isConfirmed && answer.revision < known) this.store.noteRestore(answer.revision)
    this.store.noteRevision(answer.revision)
    this.revision = answer.revision
    this.isUnconfirmed = !answer.isConfirmed
    return true
  }

  /**
   * Sends a request if `use` returns false. It also does so if `asked` is late, since only the error of
   * a request tells the callers why. The first answer counts, so a slow cluster still has all their time.
   */
  #hedge<T>(reads: Read[], asked: Promise<T>, use: (answer: T) => boolean): Promise<void> {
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
      void asked.then((answer) => {
        clearTimeout(timer)
        if (state !== 'ended' && revision === this.revision && use(answer)) resolve()
        else if (state === 'asked') void request()
      })
    })
  }

  /** Any member can answer for a known revision by itself, unless it is behind. */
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
      const answer = await store.txn(
        { success },
        {
          ...(timeoutMs > MARGIN_MS && { timeoutMs }),
          ...(reads.some(hasBudget) && BUDGETED_ANSWER),
        },
      )
      // The node's own answer has come first (`#hedge`).
      if (revision !== this.revision) return
      if (revision === 0) requireFormat(store.entriesOf(answer.responses.at(-1)))
      this.revision ||= answer.revision
      for (const [at, { query, resolve }] of reads.entries())
        resolve(resultOf(store, query, answer.responses[at]))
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

function resultOf(store: Store, query: Query, answer: ResponseOp | undefined): readonly Entry[] {
  if (query.type === 'Count') return [countEntry(countOf(answer))]
  return isSkipped(query) ? SKIPPED : store.entriesOf(answer, query.budget)
}
