/** Reports which paths change. All listeners of a folder share one watch. */
import { type Interest, Listeners } from './listeners.js'
import type { Store } from './store.js'
import { nextTurn, pause } from './waiting.js'

const NOTICES_PER_TURN = 20_000

export interface Notice {
  /** Null: any path may have changed up to this revision. A listener gets that first. */
  readonly path: string | null
  readonly revision: number
  readonly isDeletion?: boolean
}

export type Listener = (notice: Notice) => void

interface Watched {
  readonly listeners: Listeners<Listener>
  stream?: AbortController
  isStopped?: true
  /** Of the last notice, or 0. */
  revision: number
}

export class Feed {
  readonly #store: Store
  readonly #folders = new Map<string, Watched>()
  #isClosed = false

  constructor(store: Store) {
    this.#store = store
    // Behind a gateway or a proxy, a watch survives a restore.
    store.onRestore = () => {
      for (const { stream } of this.#folders.values()) stream?.abort()
    }
  }

  /** If it listens already, this only replaces its interest. */
  listen(folder: string, listener: Listener, interest: Interest = null): void {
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
    const tell = (notice: Notice): number => {
      const listeners = watched.listeners.of(notice.path)
      for (const listener of listeners) listener(notice)
      return listeners.length
    }
    const tellAll = (revision: number): void => {
      watched.revision = revision
      tell({ path: null, revision })
    }
    for (let failures = 0, isFirst = true; !watched.isStopped; isFirst = false) {
      const stream = new AbortController()
      const { signal } = stream
      let isCreated = false
      // A watch that continued would stay silent if the store was restored to an earlier revision.
      const onDisconnect = () => isCreated && stream.abort()
      watched.stream = stream
      try {
        const key = store.keyOf(`${folder}/`)
        const watch = store.source.watch(key, { prefix: true, signal, onDisconnect })
        // Its error comes again below.
        const created = await watch.created.catch(() => null)
        isCreated = created !== null
        if (created !== null) {
          tellAll(isFirst ? created : Number.POSITIVE_INFINITY)
          watched.revision = created
          failures = 0
        }
        let told = 0
        for await (const { events } of watch)
          for (const { type, kv } of events) {
            const [path, revision] = [store.pathOf(kv.key), kv.modRevision]
            watched.revision = revision
            store.noteRevision(revision)
            told += 1 + tell({ path, revision, isDeletion: type === 'delete' })
            if (told < NOTICES_PER_TURN) continue
            told = 0
            await nextTurn()
          }
        // The listeners read again, and so learn of a closed client.
        if (!signal.aborted) return tellAll(Number.POSITIVE_INFINITY)
      } catch {
        // Or of a missing permission.
        if (!signal.aborted) tellAll(Number.POSITIVE_INFINITY)
      }
      if (!watched.isStopped) await pause(failures++)
    }
  }
}

function stop(watched: Watched): void {
  watched.isStopped = true
  watched.stream?.abort()
}
