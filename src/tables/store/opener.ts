/**
 * Manages the connection of tables that were opened with options. It connects on first use, and
 * reconnects whenever the connection ends. Requests wait in the meantime.
 *
 * Only the application's calls, live queries and workers keep the process alive. During an outage,
 * background requests such as expiry wait without a timer, so that the process can exit.
 */

import { present } from '../../base/assert.js'
import { TIMER_MS_MAX } from '../../base/timers.js'
import { onAbort } from '../../client/abort.js'
import { ClientError } from '../../client/errors.js'
import type { EtcdClient } from '../../client/etcd/client.js'
import { retryClassOf, Txn } from '../../client/etcd/txn.js'
import type { WatchBatch } from '../../client/etcd/watch.js'
import { backoffMs } from '../../consensus/client/retry.js'
import { NO_CONNECTION } from '../../rpc/link.js'
import { messageOf, TablesError } from '../api/errors.js'
import type { HolderStore } from './holder-store.js'
import { OWN_STORE, type OwnStore } from './own-store.js'
import type { Source } from './store.js'
import { isFakeTimer, Sleeper } from './waiting.js'

/** A request waits this long for a connection. It then fails, so a timeout can report the cause. */
const WAIT_MS_MAX = 1_000
/** The delay between connection attempts, as a fraction of the time spent disconnected. */
const PAUSE = { share: 1 / 50, msMin: 5, msMax: 250 }
/** The backoff before a process that failed to run the node tries to run it again. */
const HOLD_BACKOFF_MS = { min: 1_000, max: 30_000 }
/** After the node fails, calls wait this long for another process to take over. */
const TAKEOVER_WAIT_MS = 3_000
/**
 * How long background work pauses during an outage. The pause outlasts the retry timers of that
 * work, so an otherwise idle process can exit.
 */
export const BACKGROUND_PAUSE_MS = 2_000
/** The interval at which `open` polls whether a new member is ready. */
const JOIN_POLL_INTERVAL_MS = 20
/** How long to wait for another process to archive our writes. A node waits as long at shutdown. */
export const ARCHIVE_TIMEOUT_MS = 5_000
const ARCHIVE_POLL_INTERVAL_MS = 100
/** A new watch that still fails after this time, or at every endpoint, indicates an outage. */
const FAILOVER_MS = 4_000

/** Returns null if the backup archive has this revision, and otherwise the reason why not. */
export type ArchiveCheck = (revision: number, timeoutMs: number) => Promise<string | null>

/** A data directory or a cluster to which the tables can connect. */
export interface StoreLocation {
  /** Whether `closeArchived` works. In a cluster, only the next leader could tell the result. */
  readonly confirmsArchive?: boolean
  /** Resolves with null if the caller should retry. Rejects if this process cannot run the node. */
  connect(attempt: ConnectAttempt): Promise<Connection | null>
  /** Returns the node's metrics while there is no connection to it. */
  metrics?(): string
}

export interface ConnectAttempt {
  readonly signal: AbortSignal
  /** Whether this process may run the node. */
  readonly mayHold: boolean
  /** Receives the reason why there is no connection yet. */
  waitsFor(why: string): void
}

export interface Connection {
  /** True if this process holds the data directory, and therefore runs the node. */
  readonly isHolder: boolean
  newClient(): EtcdClient
  /** Present if another process runs the node and serves batched reads for this one. */
  readonly holderStore?: HolderStore | null
  /** The error message for a request that gets no response. */
  readonly timeoutMessage?: string
  /** Returns why a newly joined node has never been ready, or null once it has been. */
  joining?(): string | null
  /** Returns the metrics of the application's own node. A server has its own metrics endpoint. */
  metrics?(timeoutMs: number): Promise<string>
  /** Present only for a data directory. If this process runs the node, call it after closing. */
  readonly checkArchive?: ArchiveCheck
  /** Rejects if the node of this process has failed, or was removed. */
  readonly ended: Promise<void>
  close(): Promise<void>
}

export class ConnectionManager implements Source {
  /** Called on first use, and on the first use after `suspend`. */
  onUse = (): void => {}
  /** Called when this process starts or stops running the node. */
  onHolding = (_isHolder: boolean): void => {}
  readonly #location: StoreLocation
  readonly #onError: (error: Error) => void
  readonly #waiting = new Set<() => void>()
  /** Stops the reconnect loop. Null while suspended. */
  #run: AbortController | null = null
  #lastRun: Promise<void> = Promise.resolve()
  #connection: Connection | null = null
  #client: EtcdClient | null = null
  #why = 'the tables are being opened'
  /** The last failure to run the node. After the time `at`, calls are rejected with `error`. */
  #failure: { readonly error: Error; readonly at: number } | null = null
  #holds = 0
  #keepAlive: NodeJS.Timeout | null = null
  #backgroundPause: NodeJS.Timeout | null = null
  #suspendsWhenIdle = false
  #isClosed = false
  #wasConnected = false

  constructor(location: StoreLocation, onError: (error: Error) => void) {
    this.#location = location
    this.#onError = onError
  }

  get [OWN_STORE](): OwnStore | null {
    const client: Source | null = this.#client
    return client?.[OWN_STORE] ?? null
  }

  get holderStore(): HolderStore | null {
    return this.#connection?.holderStore ?? null
  }

  hold(): () => void {
    if (this.#isClosed) return () => {}
    if (isFakeTimer(setTimeout))
      throw new TablesError(
        'Invalid',
        'a real store needs real timers; with fake timers, use testTables',
      )
    if (this.#run === null) this.#begin()
    this.#suspendsWhenIdle = false
    if (this.#holds++ === 0) {
      this.#keepAlive ??= setInterval(() => {}, TIMER_MS_MAX)
      this.#keepAlive.ref()
      this.#wake()
    }
    return this.#release
  }

  /** Resolves once there is a connection, and a new member is ready. Rejects with a TablesError. */
  async open(): Promise<void> {
    const release = this.hold()
    await this.#joined()
      .catch((cause: ClientError) => {
        const kind = cause.kind === 'Closed' ? 'Closed' : 'Refused'
        throw new TablesError(kind, cause.message, { cause: cause.cause })
      })
      .finally(release)
  }

  async metricsOfNode(timeoutMs: number): Promise<string> {
    const release = this.hold()
    try {
      return (await this.#connection?.metrics?.(timeoutMs)) ?? this.#location.metrics?.() ?? ''
    } finally {
      release()
    }
  }

  /** Disconnects until the next use. */
  readonly suspend = (): void => void this.#end()

  /** Disconnects once no call is open, unless this process runs the node or a new call starts. */
  suspendWhenIdle(): void {
    this.#suspendsWhenIdle = this.#holds > 0
    if (this.#holds === 0 && this.#connection?.isHolder !== true) this.suspend()
  }

  /** Waits for `lastUse`, which may still send requests, and then disconnects permanently. */
  async close(lastUse: Promise<void>): Promise<void> {
    await keepingAlive(lastUse)
    this.#isClosed = true
    clearInterval(this.#keepAlive ?? undefined)
    await this.#end()
  }

  /**
   * Closes the connection, after waiting for all writes so far to reach the backup archive. Returns
   * null if they did, and otherwise the reason.
   */
  async closeArchived(lastUse: Promise<void>): Promise<string | null> {
    await keepingAlive(lastUse)
    try {
      return this.#wasConnected ? await keepingAlive(this.#untilArchived()) : null
    } finally {
      await this.close(lastUse)
    }
  }

  /**
   * Waits until the archive has the current revision. If the process that runs the node closes
   * meanwhile, this process takes over the node and archives the remaining writes.
   */
  async #untilArchived(): Promise<string | null> {
    const release = this.hold()
    const deadline = performance.now() + ARCHIVE_TIMEOUT_MS
    const remainingMs = () =>
      Math.max(ARCHIVE_POLL_INTERVAL_MS, Math.ceil(deadline - performance.now()))
    let revision: number | undefined
    let why: string | null = 'the tables were already closed'
    while (why !== null && !this.#isClosed && performance.now() < deadline) {
      try {
        const client = await this.#connected(remainingMs())
        const connection = this.#connection
        // This read also proves that a node that just took over is leader and has applied its log.
        const { header } = await client.range('/', { countOnly: true, timeoutMs: remainingMs() })
        revision ??= present(header).revision
        if (connection?.isHolder) await this.close(Promise.resolve())
        why = await present(connection?.checkArchive, 'the connection')(revision, remainingMs())
      } catch (error) {
        why = messageOf(error)
      }
      if (why !== null && !this.#isClosed) await this.#changed(ARCHIVE_POLL_INTERVAL_MS, undefined)
    }
    release()
    return why
  }

  /** True if a background error only repeats the connection failure that was already reported. */
  isReported(error: Error): boolean {
    return error.message === this.#failure?.error.message
  }

  txn(options: Parameters<Source['txn']>[0] = {}): Txn {
    return new Txn((request) =>
      this.#send(retryClassOf(request) === 'read', (client) =>
        client
          .txn(options)
          .if(...request.compare)
          .success(...request.success)
          .failure(...request.failure)
          .commit(),
      ),
    )
  }

  grant(...values: Parameters<Source['grant']>): ReturnType<Source['grant']> {
    return this.#send(false, (client) => client.grant(...values))
  }

  watch(...[key, options]: Parameters<Source['watch']>): ReturnType<Source['watch']> {
    const { signal } = options
    const opened = this.#connected(Number.POSITIVE_INFINITY, signal).then((client) => {
      const since = performance.now()
      let failures = 0
      const onDisconnect = (): void => {
        // If the watch was already created, this callback aborts it, and feed.ts opens a new one.
        options.onDisconnect()
        if (signal.aborted) return
        // Keep the client until it has tried every endpoint. A new client would start at the first.
        const isOutage =
          ++failures >= client.endpoints.length || performance.now() - since >= FAILOVER_MS
        if (this.#holds === 0 && isOutage) this.#pauseBackground()
      }
      return client.watch(key, { ...options, onDisconnect })
    })
    return {
      created: opened.then(({ created }) => created),
      async *[Symbol.asyncIterator](): AsyncGenerator<WatchBatch, undefined> {
        yield* await opened
        if (!signal.aborted) throw new ClientError('Unavailable', 'the connection has ended')
      },
    }
  }

  async #send<T>(isRead: boolean, request: (client: EtcdClient) => Promise<T>): Promise<T> {
    const client = this.#client ?? (await this.#connected(WAIT_MS_MAX))
    // Fail at once while the node is joining. The node would reject the request too, but the client
    // would keep retrying beyond a short deadline.
    const joining = this.#holds > 0 && this.#connection?.joining?.()
    if (joining) throw new ClientError('Unavailable', joining)
    try {
      return await request(client)
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      const timeoutMessage = isUnanswered(error) && this.#connection?.timeoutMessage
      if (timeoutMessage) throw new ClientError(error.kind, timeoutMessage, error.code)
      if (error.kind !== 'Closed' || this.#isClosed) throw error
      throw new ClientError(isRead ? 'Unavailable' : 'Indeterminate', 'the connection has ended')
    }
  }

  async #joined(): Promise<void> {
    for (; ; await this.#changed(JOIN_POLL_INTERVAL_MS, undefined)) {
      await this.#connected(Number.POSITIVE_INFINITY)
      if (this.#connection !== null && !this.#connection.joining?.()) return
    }
  }

  /** Waits for a connection and returns its client. Rejects with a ClientError. */
  async #connected(waitMs: number, signal?: AbortSignal): Promise<EtcdClient> {
    for (const endsAt = performance.now() + waitMs; ;) {
      if (this.#isClosed || signal?.aborted)
        throw new ClientError('Closed', 'the tables are closed')
      const isHeld = this.#holds > 0
      if (this.#connection !== null && (isHeld || this.#backgroundPause === null)) {
        this.#client ??= this.#connection.newClient()
        return this.#client
      }
      const [failure, now] = [this.#failure, performance.now()]
      if (isHeld && failure !== null && now >= failure.at) {
        const refusal = new ClientError('NotPermitted', failure.error.message)
        throw Object.assign(refusal, { cause: failure.error })
      }
      if (isHeld && now >= endsAt) throw new ClientError('Unavailable', this.#why)
      await this.#changed(isHeld ? Math.min(endsAt - now, WAIT_MS_MAX) : null, signal)
    }
  }

  #changed(ms: number | null, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiting.delete(wake)
        clearTimeout(timer)
        forget()
        resolve()
      }
      const timer = ms === null ? undefined : setTimeout(wake, ms).unref()
      const forget = onAbort(signal, wake)
      this.#waiting.add(wake)
    })
  }

  #wake(): void {
    for (const wake of this.#waiting) wake()
  }

  readonly #release = (): void => {
    if (--this.#holds > 0) return
    this.#keepAlive?.unref()
    if (this.#suspendsWhenIdle) this.suspendWhenIdle()
  }

  /** Closes the client, because its retries would keep the process alive. */
  #pauseBackground(): void {
    this.#dropClient()
    this.#backgroundPause ??= setTimeout(() => {
      this.#backgroundPause = null
      this.#wake()
    }, BACKGROUND_PAUSE_MS).unref()
  }

  #dropClient(): void {
    const client = this.#client
    this.#client = null
    client?.close()
  }

  #use(connection: Connection | null): void {
    const wasHolder = this.#connection?.isHolder === true
    this.#connection = connection
    this.#wasConnected ||= connection !== null
    this.#dropClient()
    clearTimeout(this.#backgroundPause ?? undefined)
    this.#backgroundPause = null
    if (wasHolder || connection?.isHolder) this.onHolding(connection !== null)
    this.#wake()
  }

  #begin(): void {
    this.onUse()
    const run = new AbortController()
    this.#run = run
    this.#failure = null
    this.#lastRun = this.#lastRun.then(() => this.#stayConnected(run.signal))
  }

  async #end(): Promise<void> {
    this.#run?.abort()
    this.#run = null
    this.#use(null)
    await keepingAlive(this.#lastRun)
  }

  async #stayConnected(signal: AbortSignal): Promise<void> {
    const sleeper = new Sleeper()
    signal.addEventListener('abort', sleeper.wake)
    const waitsFor = (why: string): void => {
      this.#why = why
    }
    let [lostAt, holdAt, failures, wasConnected] = [performance.now(), 0, 0, false]
    while (!signal.aborted) {
      try {
        const mayHold = performance.now() >= holdAt
        const connection = await this.#location.connect({ signal, mayHold, waitsFor })
        if (connection !== null) {
          wasConnected = true
          const connectedAt = performance.now()
          await this.#follow(connection, signal).finally(() => {
            lostAt = performance.now()
            if (lostAt - connectedAt > HOLD_BACKOFF_MS.max) failures = 0
          })
          holdAt = 0
          continue
        }
      } catch (error) {
        if (signal.aborted) return
        const now = performance.now()
        if (now >= holdAt)
          holdAt = now + backoffMs(HOLD_BACKOFF_MS.min, HOLD_BACKOFF_MS.max, failures++)
        this.#fail(error, wasConnected ? lostAt + TAKEOVER_WAIT_MS : now)
      }
      const ms = PAUSE.share * (performance.now() - lostAt)
      if (!signal.aborted)
        await sleeper.sleep(Math.min(PAUSE.msMax, Math.max(PAUSE.msMin, ms)), { ref: false })
    }
  }

  /** Uses the connection until it ends. */
  async #follow(connection: Connection, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return connection.close()
    let closed: Promise<void> | undefined
    const forget = onAbort(signal, () => {
      closed = connection.close()
    })
    this.#failure = null
    this.#why = 'the connection has ended'
    this.#use(connection)
    try {
      await connection.ended
    } finally {
      forget()
      if (this.#connection === connection) this.#use(null)
      await closed
    }
  }

  #fail(thrown: unknown, at: number): void {
    const error = thrown instanceof Error ? thrown : new Error(messageOf(thrown))
    const isNew = error.message !== this.#failure?.error.message
    this.#failure = { error, at }
    this.#why = error.message
    this.#wake()
    // Call the listener asynchronously, so that an exception cannot stop the reconnect loop.
    if (isNew) queueMicrotask(() => this.#onError(error))
  }
}

function isUnanswered({ message }: ClientError): boolean {
  return message.includes('DEADLINE_EXCEEDED') || message.includes(NO_CONNECTION)
}

function keepingAlive<T>(work: Promise<T>): Promise<T> {
  const timer = setInterval(() => {}, TIMER_MS_MAX)
  return work.finally(() => clearInterval(timer))
}
