/** Reports which paths change. All listeners of a folder share one watch. */
import type { Store } from './store.js'
import { pause } from './waiting.js'

export interface Notice {
  /** Null: any path may have changed up to this revision. A listener gets that first. */
  readonly path: string | null
  readonly revision: number
  readonly isDeletion?: boolean
}

export type Listener = (notice: Notice) => void

interface Watched {
  readonly listeners: Set<Listener>
  readonly stop: AbortController
  /** Of the last notice, or 0. */
  revision: number
}

export class Feed {
  readonly #store: Store
  readonly #folders = new Map<string, Watched>()
  #isClosed = false

  constructor(store: Store) {
    this.#store = store
  }

  /** Does nothing if it listens already. */
  listen(folder: string, listener: Listener): void {
    const known = this.#folders.get(folder)
    if (this.#isClosed || known?.listeners.has(listener)) return
    const watched = known ?? { listeners: new Set(), stop: new AbortController(), revision: 0 }
    this.#folders.set(folder, watched)
    watched.listeners.add(listener)
    if (known === undefined) void this.#watch(folder, watched)
    else queueMicrotask(() => listener({ path: null, revision: known.revision }))
  }

  forget(listener: Listener): void {
    for (const [folder, { listeners, stop }] of this.#folders) {
      if (!listeners.delete(listener) || listeners.size > 0) continue
      this.#folders.delete(folder)
      stop.abort()
    }
  }

  close(): void {
    this.#isClosed = true
    for (const { stop } of this.#folders.values()) stop.abort()
  }

  async #watch(folder: string, watched: Watched): Promise<void> {
    const store = this.#store
    const { signal } = watched.stop
    const tell = (notice: Notice): void => {
      watched.revision = notice.revision
      for (const listener of watched.listeners) listener(notice)
    }
    for (let failures = 0, isOver = false; !isOver; ) {
      try {
        const watch = store.source.watch(store.keyOf(`${folder}/`), { prefix: true, signal })
        // Its error comes again below.
        tell({ path: null, revision: await watch.created.catch(() => 0) })
        for await (const { events } of watch)
          for (const { type, kv } of events) {
            const isDeletion = type === 'delete'
            tell({ path: store.pathOf(kv.key), revision: kv.modRevision, isDeletion })
          }
        isOver = true
      } catch {
        await pause(failures++)
        isOver = signal.aborted
      }
      // The listeners read again, and so learn of a closed client or a missing permission.
      tell({ path: null, revision: Number.POSITIVE_INFINITY })
    }
  }
}
