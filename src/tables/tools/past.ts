/**
 * Reads tables and queues at a fixed revision, even if the store compacts that revision meanwhile.
 * A watch saves the original value of each unread key that changes. After a compaction, pages are
 * read at a newer revision and corrected with the saved values.
 */
import type { EtcdClient } from '../../client/etcd/client.js'
import { compare } from '../../client/etcd/txn.js'
import type { WatchEvent } from '../../client/etcd/watch.js'
import type { RequestOp, ResponseOp } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { hasKind, messageOf, TablesError } from '../api/errors.js'
import { type Batch, BatchSizer } from '../engine/batches.js'
import { contains, folderOf, type Span, startingWith, successorOf } from '../format/paths.js'
import { RESPONSE_LIMIT } from '../store/budget.js'
import { countOf, type Store } from '../store/store.js'
import { pause } from '../store/waiting.js'

const NOTED_BYTES_MAX = 128 * 1024 * 1024
/** The memory overhead of a saved value, in addition to its path and text. */
const NOTE_BYTES = 100
const READS_PER_REQUEST = 120

type Pair = readonly [path: string, text: string]

export class FixedRevisionReader {
  readonly #store: Store
  readonly #revision: number
  readonly #folders: ReadonlySet<string>
  readonly #timeoutMs: number
  readonly #stop = new AbortController()
  /** The original values of changed keys. Undefined means that the key did not exist. */
  readonly #noted = new Map<string, string | undefined>()
  #notedBytes = 0
  /** No key before this path will be read again. */
  #cursor = ''
  #readAt: number
  /** The watch has seen all changes up to `revision`, when the prefix had this many `keys`. */
  #watched: { revision: number; keys: number }
  /** The error that stopped the watch, after which the saved values are incomplete. */
  #failure: unknown

  /** `timeoutMs` applies to each request. */
  constructor(store: Store, revision: number, folders: Iterable<string>, timeoutMs: number) {
    this.#store = store
    this.#revision = revision
    this.#folders = new Set(folders)
    this.#timeoutMs = timeoutMs
    this.#readAt = revision
    this.#watched = { revision, keys: 0 }
  }

  async open(client: Pick<EtcdClient, 'watch'>): Promise<void> {
    const [all] = await this.#read((revision) => [
      this.#store.get(startingWith(''), { countOnly: true, revision }),
    ])
    this.#watched.keys = countOf(all)
    this.#follow(client).catch((error: unknown) => {
      this.#failure = error
    })
  }

  close(): void {
    this.#stop.abort()
  }

  /** Yields the pages under a key prefix. Prefixes must be read in ascending key order. */
  async *pagesOf(folder: string): AsyncGenerator<readonly Pair[], void> {
    const { from, to } = startingWith(`${folder}/`)
    this.#cursor = from
    for (const batches = new BatchSizer(); this.#cursor < to;)
      yield await batches.next((begin) => this.#nextPage(to, begin()))
  }

  /** Reads single paths, which must sort after the last page. */
  async getAll(paths: readonly string[]): Promise<Map<string, string | undefined>> {
    const found = new Map<string, string | undefined>()
    for (let at = 0; at < paths.length; at += READS_PER_REQUEST) {
      const some = paths.slice(at, at + READS_PER_REQUEST)
      const answers = await this.#read((revision) =>
        some.map((path) => this.#store.get(path, { revision })),
      )
      for (const [nth, path] of some.entries()) {
        const [entry] = this.#store.entriesOf(answers[nth])
        found.set(path, this.#noted.has(path) ? this.#noted.get(path) : entry?.text)
      }
    }
    return found
  }

  async #nextPage(to: string, batch: Batch): Promise<Pair[]> {
    const [store, from] = [this.#store, this.#cursor]
    const [answer] = await this.#read((revision) => [
      store.get({ from, to }, { limit: batch.limit, revision }),
    ])
    const page = store.entriesOf(answer, batch.budget).map(({ path, text }): Pair => [path, text])
    batch.take(page)
    this.#cursor = batch.isLast(page.length) ? to : successorOf(page.at(-1)?.[0] ?? to)
    return this.#corrected({ from, to: this.#cursor }, page)
  }

  #corrected(span: Span, page: Pair[]): Pair[] {
    const texts = new Map(this.#noted.size === 0 ? [] : page)
    let isChanged = false
    for (const [path, text] of this.#noted) {
      if (path >= span.to) continue
      this.#noted.delete(path)
      this.#notedBytes -= sizeOf(path, text)
      if (!contains(span, path)) continue
      isChanged = true
      if (text === undefined) texts.delete(path)
      else texts.set(path, text)
    }
    return isChanged ? [...texts].sort(([a], [b]) => (a < b ? -1 : 1)) : page
  }

  async #read(operationsAt: (revision: number) => RequestOp[]): Promise<ResponseOp[]> {
    const timeoutMs = this.#timeoutMs
    const until = performance.now() + timeoutMs
    for (let failures = 0, isCompacted = false; ; await pause(failures++)) {
      try {
        if (isCompacted) await this.#moveOn()
        const success = operationsAt(this.#readAt)
        const { responses } = await this.#store.txn({ success }, { timeoutMs, ...RESPONSE_LIMIT })
        if (this.#failure === undefined || this.#readAt === this.#revision) return responses
      } catch (error) {
        isCompacted = error instanceof Error && Object(error.cause).kind === 'Compacted'
        if (!hasKind(error, 'Unavailable') || performance.now() > until) throw error
        if (!isCompacted || this.#failure === undefined) continue
      }
      const message = `revision ${this.#revision} was compacted in the meantime, and ${messageOf(this.#failure)}`
      throw new TablesError('Unavailable', message)
    }
  }

  /** Moves to a newer revision up to which all changes have been saved. */
  async #moveOn(): Promise<void> {
    const [store, { revision, keys }] = [this.#store, this.#watched]
    if (revision > this.#readAt) {
      this.#readAt = revision
      return
    }
    // Either the watch is behind, or only keys outside the tables have changed. Check which.
    const all = startingWith('')
    const rangeEnd = store.keyOf(all.to)
    const now = await store.txn(
      {
        compare: [compare.modRevision(store.keyOf(all.from), '<', revision + 1, { rangeEnd })],
        success: [store.get(all, { countOnly: true })],
      },
      { timeoutMs: this.#timeoutMs },
    )
    if (now.succeeded && countOf(now.responses[0]) === keys) this.#readAt = now.revision
  }

  async #follow(client: Pick<EtcdClient, 'watch'>): Promise<void> {
    const { signal } = this.#stop
    const options = { prefix: true, prevKv: true, startRevision: this.#revision + 1, signal }
    const watch = client.watch(this.#store.keyOf(''), options)
    for await (const { revision, events } of watch) {
      let { keys } = this.#watched
      for (const event of events) {
        keys += event.type === 'delete' ? -1 : Number(event.kv.version === 1)
        this.#note(event)
      }
      this.#watched = { revision, keys }
    }
  }

  #note({ type, kv, prevKv }: WatchEvent): void {
    const path = this.#store.pathOf(kv.key)
    if (path < this.#cursor || this.#noted.has(path) || !this.#folders.has(folderOf(path))) return
    if (prevKv === null && (type === 'delete' || kv.version > 1))
      throw new Error('the former value of a changed key was lost with it')
    const text = prevKv === null ? undefined : Buffer.from(prevKv.value).toString()
    this.#noted.set(path, text)
    this.#notedBytes += sizeOf(path, text)
    if (this.#notedBytes > NOTED_BYTES_MAX)
      throw new Error(`over ${NOTED_BYTES_MAX / 2 ** 20} MiB of the unread data have changed`)
  }
}

const sizeOf = (path: string, text = ''): number => path.length + text.length + NOTE_BYTES
