/** Reports which paths change. All listeners of a folder share one watch. */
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
  readonly listeners: Set<Listener>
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

  /** Does nothing if it listens already. */
  listen(folder: string, listener: Listener): void {
    const known = this.#folders.get(folder)
    if (this.#isClosed || known?.listeners.has(listener)) return
    const watched = known ?? { listeners: new Set(), revision: 0 }
    this.#folders.set(folder, watched)
    watched.listeners.add(listener)
    if (known === undefined) void this.#watch(folder, watched)
    else void Promise.resolve().then(() => listener({ path: null, revision: known.revision }))
  }

  forget(listener: Listener): void {
    for (const [folder, watched] of this.#folders) {
      if (!watched.listeners.delete(listener) || watched.listeners.size > 0) continue
      this.#folders.delete(folder)
      stop(watched)
    }
  }

  close(): void {
    this.#isClosed = true
    for (const watched of this.#folders.values()) stop(watched)
  }

  async #watch(folder: string, watched: Watched): Promise<void> {
    const store = this.#store
    const tell = (notice: Notice): void => {
      for (const listener of watched.listeners) listener(notice)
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
            tell({ path, revision, isDeletion: type === 'delete' })
            told += watched.listeners.size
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
