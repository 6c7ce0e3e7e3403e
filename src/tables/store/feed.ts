/** Notifies listeners of changed keys. All listeners of a key prefix (folder) share one watch. */
import { Listeners, type WatchedKeys } from './listeners.js'
import type { Store } from './store.js'
import { nextTurn, pause } from './waiting.js'

const NOTICES_PER_TURN = 20_000

export interface ChangeNotice {
  /** The changed key. Null if any key may have changed, as in each listener's first notice. */
  readonly path: string | null
  readonly revision: number
  readonly isDeletion?: boolean
}

export type Listener = (notice: ChangeNotice) => void

interface Watched {
  readonly listeners: Listeners<Listener>
  stream?: AbortController
  isStopped?: true
  /** The revision of the last change that the listeners were notified of, or 0. */
  revision: number
}

export class ChangeFeed {
  readonly #store: Store
  readonly #folders = new Map<string, Watched>()
  #isClosed = false

  constructor(store: Store) {
    this.#store = store
    // Restart all watches after a restore, because a gateway or proxy would keep them open.
    store.onRestore = () => {
      for (const { stream } of this.#folders.values()) stream?.abort()
    }
  }

  /** Registers a listener for a key prefix, or replaces the keys and ranges that it follows. */
  listen(folder: string, listener: Listener, interest: WatchedKeys = null): void {
    if (this.#isClosed) return
    const known = this.#folders.get(folder)
    const watched = known ?? { listeners: new Listeners<Listener>(), revision: 0 }
    const isNew = !watched.listeners.has(listener)
    this.#folders.set(folder, watched)
    watched.listeners.set(listener, interest)
    if (known === undefined) void this.#watch(folder, watched)
    else if (isNew)
      void Promise.resolve().then(() => listener({ path: null, revision: known.revision }))
  }

  forget(folder: string, listener: Listener): void {
    const watched = this.#folders.get(folder)
    watched?.listeners.delete(listener)
    if (watched?.listeners.size !== 0) return
    this.#folders.delete(folder)
    stop(watched)
  }

  close(): void {
    this.#isClosed = true
    for (const watched of this.#folders.values()) stop(watched)
  }

  async #watch(folder: string, watched: Watched): Promise<void> {
    const store = this.#store
    const notify = (notice: ChangeNotice): number => {
      const listeners = watched.listeners.of(notice.path)
      for (const listener of listeners) listener(notice)
      return listeners.length
    }
    const notifyAll = (revision: number): void => {
      watched.revision = revision
      notify({ path: null, revision })
    }
    for (let failures = 0, isFirst = true; !watched.isStopped; isFirst = false) {
      const stream = new AbortController()
      const { signal } = stream
      let isCreated = false
      // After a disconnect, start a new watch instead of resuming. A resumed watch would miss
      // changes if the store was restored to an older revision.
      const onDisconnect = () => isCreated && stream.abort()
      watched.stream = stream
      try {
        const key = store.keyOf(`${folder}/`)
        const watch = store.source.watch(key, { prefix: true, signal, onDisconnect })
        // Ignore a failure here: the iterator below throws the same error.
        const created = await watch.created.catch(() => null)
        isCreated = created !== null
        if (created !== null) {
          notifyAll(isFirst ? created : Number.POSITIVE_INFINITY)
          watched.revision = created
          failures = 0
        }
        let notified = 0
        for await (const { events } of watch)
          for (const { type, kv } of events) {
            const [path, revision] = [store.pathOf(kv.key), kv.modRevision]
            watched.revision = revision
            store.noteRevision(revision)
            notified += 1 + notify({ path, revision, isDeletion: type === 'delete' })
            if (notified < NOTICES_PER_TURN) continue
            notified = 0
            await nextTurn()
          }
        // The client was closed. Make the listeners read again, so that they get the error.
        if (!signal.aborted) return notifyAll(Number.POSITIVE_INFINITY)
      } catch {
        // The watch failed, e.g. for lack of permission. Listeners must reread to get the error.
        if (!signal.aborted) notifyAll(Number.POSITIVE_INFINITY)
      }
      if (!watched.isStopped) await pause(failures++)
    }
  }
}

function stop(watched: Watched): void {
  watched.isStopped = true
  watched.stream?.abort()
}
