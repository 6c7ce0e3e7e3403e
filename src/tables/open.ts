/** Implements `openTables` for a directory, endpoints, or the application's own node or client. */

import { resolve } from 'node:path'
import { inspect } from 'node:util'
import { dialEndpoint } from '../client/dial.js'
import { EtcdClient } from '../client/etcd/client.js'
import type { EtcdClientOptions } from '../client/etcd/options.js'
import { clientTls } from '../client/tls.js'
import { unrefNetwork } from '../client/unref-network.js'
import type { NodeOptions } from '../node/node-options.js'
import type { SoleNodeOptions } from '../node/sole-node.js'
import { dialSocket } from '../rpc/socket-stream.js'
import type * as api from './api/api.js'
import { TablesError } from './api/errors.js'
import { optionCheck } from './api/options.js'
import { Database } from './database.js'
import { ConnectionManager, type StoreLocation } from './store/opener.js'

/** Values of `dataDir` that are special in other databases or in a shell, but not here. */
const HABITS = [
  [/^:memory:$/, 'is not a path: use testTables for a store in memory'],
  [/^(file:|[a-z]{2,}:\/\/)/, 'is a URL: pass the path of a folder'],
  [/^~[/\\]/, 'is expanded only by a shell: join the path with os.homedir()'],
] as const

/** The timeout for the node's metrics. With the tables' own 5 s, it fits into one 10 s scrape. */
export const NODE_METRICS_MS_MAX = 2_000

/** The options of `createNode` without `machine`, because tables need the key-value store. */
export type DirectoryOptions = Omit<NodeOptions, 'machine'> | Omit<SoleNodeOptions, 'machine'>

/** Tables that own their connection, and possibly the node. `close` also closes those two. */
export interface OpenedTables<L> extends api.Tables<L> {
  /**
   * Opens the tables now instead of on first use. A cluster member should call this at startup,
   * since the other members need it. A joining member waits until it has the data and, unless it
   * stays a learner, can vote. With `autoJoin`, an empty directory first waits for a cluster. Other
   * members do not wait for their peers. Rejects as `Refused` if the node cannot start.
   */
  open(): Promise<void>
  /**
   * Stops workers and live queries, waits for calls in flight, and closes the connection or the node. A node
   * with an archive tries for up to 5 s to upload its last changes.
   *
   *     await db.close({ archived: true })
   */
  close(options?: OpenedCloseOptions): Promise<void>
}

/** The options for closing tables that have their own connection. */
export interface OpenedCloseOptions extends api.CloseOptions {
  /**
   * Rejects as `Unavailable` unless the archive is confirmed to have every write that was acknowledged before
   * the call, and is not known to be forked. Rejects as `Invalid` unless the tables were opened on a single
   * Raft node with `dataDir` and `archive`. The tables are closed in both cases. Default: false.
   */
  readonly archived?: boolean | undefined
}

/**
 * Returns tables in a directory or on a server, and opens them on first use. Any number of
 * processes may open one directory: one runs the node, and another takes over when it exits. Throws
 * a TablesError if the layout or an option of the tables is invalid.
 *
 *     export const db = openTables({ dataDir: '.data' }, { visits: table<number>() })
 *
 * @example
 * export const db = openTables({ endpoints: ['10.0.0.1:2379'] }, { visits: table<number>() })
 */
export function openTables<L extends api.Layout>(
  location: DirectoryOptions | EtcdClientOptions,
  layout: L,
  options?: api.TablesOptions,
): OpenedTables<L>
/**
 * Opens tables on an embedded node, or on a client of Quorate or etcd. Close them before their
 * source. Throws a TablesError if the layout or an option is invalid.
 *
 *     await using node = await createNode({ dataDir: '.data' })
 *     await using db = openTables(node, { visits: table<number>() })
 */
export function openTables<L extends api.Layout>(
  source: EtcdClient | { readonly client: EtcdClient },
  layout: L,
  options?: api.TablesOptions,
): api.Tables<L>
export function openTables<L extends api.Layout>(
  source: DirectoryOptions | EtcdClientOptions | EtcdClient | { readonly client: EtcdClient },
  layout: L,
  options: api.TablesOptions = {},
): api.Tables<L> {
  if (typeof source !== 'object' || source === null) throw unexpected()
  if ('client' in source || 'grant' in source) {
    const client = 'client' in source ? source.client : source
    if (typeof client?.grant !== 'function') throw unexpected()
    return new Database(client, layout, options, () => Date.now())
  }
  const misplaced = ['prefix', 'onError'].find((name) => name in source)
  if (misplaced !== undefined)
    throw new TablesError('Invalid', `${misplaced} belongs in the third argument of openTables`)
  // An application may set both from environment variables, leaving one of them undefined.
  const { dataDir, endpoints, ...rest }: { dataDir?: unknown; endpoints?: unknown } = source
  if (dataDir !== undefined && endpoints !== undefined)
    throw new TablesError('Invalid', 'expected either dataDir or endpoints, and got both')
  if (dataDir === undefined && 'endpoints' in source)
    return new OpenedDatabase(serverOf(source), String(endpoints), layout, options)
  if (!('dataDir' in source)) throw unexpected()
  if (typeof dataDir !== 'string' || dataDir === '')
    throw new TablesError(
      'Invalid',
      `dataDir: expected a path, got ${inspect(dataDir, { depth: -1 })}`,
    )
  const [, habit] = HABITS.find(([pattern]) => pattern.test(dataDir)) ?? []
  if (habit !== undefined) throw new TablesError('Invalid', `dataDir: ${dataDir} ${habit}`)
  if ('machine' in rest && rest.machine !== undefined)
    throw new TablesError('Invalid', 'machine: tables need the key-value store')
  // Resolved now because the application may change its working directory later.
  const path = resolve(dataDir)
  return new OpenedDatabase(directoryOf({ ...rest, dataDir: path }), path, layout, options)
}

function unexpected(): TablesError {
  const expected = '{ dataDir }, { endpoints }, an EtcdClient, or the result of `await createNode`'
  return new TablesError('Invalid', `expected ${expected}`)
}

function directoryOf(options: DirectoryOptions): StoreLocation {
  let directory: StoreLocation | undefined
  const { archive, peers, protocol } = options
  return {
    confirmsArchive:
      Boolean(archive) && protocol !== 'pbft' && Object.keys(peers ?? {}).length <= 1,
    async connect(attempt) {
      directory ??= new (await import('../node/shared/directory.js')).SharedDirectory(options)
      return directory.connect(attempt)
    },
    metrics: () => directory?.metrics?.() ?? '',
  }
}

function serverOf(options: EtcdClientOptions): StoreLocation {
  return {
    async connect() {
      const tls = options.tls === undefined ? {} : { tls: clientTls(options.tls) }
      const way = { ...tls, network: unrefNetwork(dialSocket) }
      const newClient = () =>
        new EtcdClient({ dial: (endpoint) => dialEndpoint(endpoint, way), ...options })
      // Throws if an option is invalid.
      newClient().close()
      let end = (): void => {}
      const ended = new Promise<void>((resolve) => {
        end = resolve
      })
      return { isHolder: false, newClient, ended, close: async () => end() }
    },
  }
}

/**
 * The cleanup functions of connections and workers that a hot reload replaces, by name. The map is
 * global, since a bundler may reload this module too.
 */
function replaceable(): Map<string, () => void> {
  const all: typeof globalThis & { [REPLACEABLE]?: Map<string, () => void> } = globalThis
  all[REPLACEABLE] ??= new Map()
  return all[REPLACEABLE]
}
const REPLACEABLE = Symbol.for('quorate.tables.replaceable')

class OpenedDatabase<L extends api.Layout> extends Database<L> implements OpenedTables<L> {
  readonly #opener: ConnectionManager
  readonly #confirmsArchive: boolean
  /** The result of the first `close({ archived: true })`: why archiving failed, or null. */
  #whyUnarchived: Promise<string | null> | undefined
  /** Identifies the data: it is equal for all instances with the same location and prefix. */
  readonly #name: string
  readonly #onError: (error: Error) => void
  /** The cleanup functions that this instance has registered for the next hot reload. */
  readonly #entries = new Map<string, () => void>()

  constructor(location: StoreLocation, where: string, layout: L, options: api.TablesOptions) {
    const report = options?.onError ?? ((error: Error) => console.error(error))
    const opener = new ConnectionManager(location, report)
    const onError = (error: Error) => void (opener.isReported(error) || report(error))
    super(opener, layout, { ...options, onError }, () => Date.now())
    this.#opener = opener
    this.#confirmsArchive = location.confirmsArchive === true
    this.#onError = report
    this.#name = JSON.stringify([where, options?.prefix ?? '/tables/'])
    let isFirstUse = true
    opener.onUse = () => {
      // Suspend the previous instance's connection, or each hot reload would leave one behind.
      if (isFirstUse)
        this.#replace('connection', () => {
          this.keeper.isReplaced = true
          opener.suspendWhenIdle()
        })
      isFirstUse = false
    }
    opener.onHolding = (isHolder) => {
      if (isHolder) process.on('beforeExit', opener.suspend)
      else process.off('beforeExit', opener.suspend)
    }
  }

  async open(options?: unknown): Promise<void> {
    optionCheck()('open', options)
    return this.#opener.open()
  }

  override async metrics(options?: api.CallOptions): Promise<string> {
    // This call opens the directory, so it must come first.
    const ofTables = await super.metrics(options)
    const timeoutMs = Math.min(options?.timeoutMs ?? NODE_METRICS_MS_MAX, NODE_METRICS_MS_MAX)
    return ofTables + (await this.#opener.metricsOfNode(timeoutMs))
  }

  override work<N extends api.QueueName<L>>(
    queue: N,
    handler: (data: api.DataOf<L[N]>, job: api.Job<L>) => unknown,
    options?: api.WorkOptions,
  ): api.Worker {
    return this.#replacing(`work ${queue}`, super.work(queue, handler, options))
  }

  override cron(...values: Parameters<Database<L>['cron']>): api.Worker {
    return this.#replacing(`cron ${values[0]}`, super.cron(...values))
  }

  override async close(options?: OpenedCloseOptions): Promise<void> {
    // If `close` is used as a signal handler, `options` is a string.
    const hasOption = typeof options === 'object' && options !== null && 'archived' in options
    const { archived, ...rest }: OpenedCloseOptions = hasOption ? options : {}
    const lastUse = super.close(hasOption ? rest : options)
    if (archived && this.#confirmsArchive)
      this.#whyUnarchived ??= this.#opener.closeArchived(lastUse).catch((error: unknown) => {
        // An invalid option left the tables open, so allow another `close`.
        this.#whyUnarchived = undefined
        throw error
      })
    const [why] = await Promise.all([this.#whyUnarchived ?? this.#opener.close(lastUse), lastUse])
    for (const [name, end] of this.#entries)
      if (replaceable().get(name) === end) replaceable().delete(name)
    if (!archived || why === null) return
    throw this.#confirmsArchive
      ? new TablesError(
          'Unavailable',
          `the tables are closed, but the archive may lack their last writes: ${why}`,
        )
      : new TablesError(
          'Invalid',
          'the tables are closed, but `archived` needs a single Raft node with dataDir and archive',
        )
  }

  #replacing(what: string, worker: api.Worker): api.Worker {
    const close = async (options?: api.CloseOptions): Promise<void> => {
      await worker.close(options)
      // Otherwise the handler of a closed worker would stay in memory until the tables close.
      forget()
    }
    const forget = this.#replace(what, () => void close().catch(this.#onError))
    return { close, [Symbol.asyncDispose]: () => close() }
  }

  /** Returns a function that unregisters `end`. */
  #replace(what: string, end: () => void): () => void {
    const name = `${this.#name} ${what}`
    replaceable().get(name)?.()
    replaceable().set(name, end)
    this.#entries.set(name, end)
    return () => {
      for (const all of [replaceable(), this.#entries]) if (all.get(name) === end) all.delete(name)
    }
  }
}
