/** Connects a program's layout and functions with the engine, and owns what runs in the background. */
import { AsyncResource } from 'node:async_hooks'
import type { EtcdClient } from '../client/etcd/client.js'
import type * as api from './api.js'
import { Engine } from './engine.js'
import { TablesError } from './errors.js'
import { checkLayout, rowsOf, txOf } from './layout.js'
import { live } from './live.js'
import { EXPIRY, ONCE, placeOf } from './paths.js'
import { Schedule } from './schedule.js'
import { type Source, Store } from './store.js'
import type { Change } from './transaction.js'
import { decode } from './values.js'
import { QueueWorker } from './worker.js'

const ONCE_MS = 24 * 3_600_000
const PREFIX_BYTES_MAX = 256

/**
 * Opens tables on an embedded node, or on a client of Quorate or etcd. Close them before their
 * source. Throws a TablesError if the layout or an option is invalid.
 *
 *     await using node = await createNode({ dataDir: 'data' })
 *     await using db = openTables(node, { visits: table<number>() })
 */
export function openTables<L extends api.Layout>(
  source: EtcdClient | { readonly client: EtcdClient },
  layout: L,
  options: api.TablesOptions = {},
): api.Tables<L> {
  const client = 'client' in source ? source.client : source
  if (typeof client.grant !== 'function')
    throw new TablesError('Invalid', 'expected an EtcdClient, or the result of `await createNode`')
  return new Database(client, layout, options, () => Date.now())
}

export class Database<L extends api.Layout> implements api.Tables<L> {
  readonly now: () => number
  protected readonly engine: Engine
  protected readonly expiry: Schedule
  protected readonly workers = new Set<QueueWorker>()
  readonly #layout: L
  readonly #liveQueries = new Set<AbortController>()
  #closed: Promise<void> | null = null

  constructor(source: Source, layout: L, options: api.TablesOptions, now: () => number) {
    const { prefix = '/tables/', onError = (error) => console.error(error) } = options
    if (!String(prefix).endsWith('/') || Buffer.byteLength(prefix) > PREFIX_BYTES_MAX) {
      const message = `prefix must end with a slash, and have at most ${PREFIX_BYTES_MAX} bytes`
      throw new TablesError('Invalid', message)
    }
    checkLayout(layout)
    this.#layout = layout
    this.now = now
    this.engine = new Engine(new Store(source, prefix), now, onError)
    this.expiry = new Schedule(this.engine, EXPIRY, {
      capacity: () => Number.POSITIVE_INFINITY,
      take: (transaction, path) => transaction.set(path, undefined),
    })
    void this.expiry.follow()
  }

  write<R>(change: (tx: api.Tx<L>) => R | Promise<R>, options: api.WriteOptions = {}): Promise<R> {
    const { once } = options
    const bound = this.bind(change)
    return this.engine.write(once === undefined ? bound : this.#once(once, bound), options)
  }

  read<R>(query: (view: api.View<L>) => R | Promise<R>, options?: api.ReadOptions): Promise<R> {
    return this.engine.read(this.#readOnly(query), options)
  }

  async *watch<R>(
    query: (view: api.View<L>) => R | Promise<R>,
    { signal }: api.CallOptions = {},
  ): AsyncGenerator<R, void> {
    if (signal?.aborted || this.#closed !== null) return
    const stop = new AbortController()
    const end = (): void => {
      stop.abort()
      this.#liveQueries.delete(stop)
      signal?.removeEventListener('abort', end)
    }
    signal?.addEventListener('abort', end)
    this.#liveQueries.add(stop)
    try {
      yield* live(this.engine, this.#readOnly(query), stop.signal)
    } catch (error) {
      if (!stop.signal.aborted) throw error
    } finally {
      end()
    }
  }

  work<N extends api.QueueName<L>>(
    queue: N,
    handler: (data: api.DataOf<L[N]>, job: api.Job<L>) => unknown,
    options: api.WorkOptions = {},
  ): api.Worker {
    if (this.#closed !== null) throw new TablesError('Closed', 'the tables are closed')
    const part = this.#layout[queue]
    if (part?.kind !== 'queue' || typeof handler !== 'function')
      throw new TablesError('Invalid', 'expected a queue and a function', { table: queue })
    const worker = new QueueWorker(
      this.engine,
      queue,
      (text, job, finish) => {
        const data = decode(text, 'data', part.schema, { table: queue, key: job.id })
        return handler(data as api.DataOf<L[N]>, { ...job, finish: (fn) => finish(this.bind(fn)) })
      },
      options,
    )
    this.workers.add(worker)
    const close = () => worker.close().then(() => void this.workers.delete(worker))
    return { close, [Symbol.asyncDispose]: close }
  }

  close(): Promise<void> {
    this.expiry.stop()
    for (const query of this.#liveQueries) query.abort()
    const workers = Array.from(this.workers, (worker) => worker.close())
    this.#closed ??= Promise.all(workers).then(() => this.engine.close())
    return this.#closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  protected bind<R>(change: (tx: api.Tx<L>) => R | Promise<R>): Change<R> {
    // Otherwise it would see the AsyncLocalStorage of the first caller in the line.
    const caller = new AsyncResource('quorate.tables')
    return (transaction) =>
      caller.runInAsyncScope(change, null, txOf(this.#layout, { transaction, now: this.now }))
  }

  #readOnly<R>(query: (view: api.View<L>) => R | Promise<R>): Change<R> {
    const bound = this.bind((tx) => query(tx as api.View<L>))
    return async (transaction) => {
      const result = await bound(transaction)
      const [path] = transaction.run.writes.keys()
      if (path !== undefined) throw new TablesError('Invalid', 'a read cannot write', placeOf(path))
      return result
    }
  }

  #once<R>(id: string, change: Change<R>): Change<R> {
    return async (transaction) => {
      // An empty header would make all requests one.
      if (id === '') throw new TablesError('Invalid', '`once` must not be empty')
      const results = rowsOf({ transaction, now: this.now }, ONCE)
      const known = (await results.get(id)) as { result: R } | undefined
      if (known !== undefined) return known.result
      const result = await change(transaction)
      results.set(id, { result }, { ttlMs: ONCE_MS })
      return result
    }
  }
}
