/** A watch that builds the state from the changes it gets, and checks that none is missing. */
import type { EtcdClient, Watch } from '../../../../src/client/index.js'

interface Seen {
  readonly version: number
  readonly create: number
  readonly value: string
}

export class WatchedState {
  readonly keys = new Map<string, Seen>()
  /** Everything up to this revision is in `keys`. */
  revision: number
  events = 0
  readonly #watch: Watch
  /** Rejects if a change is missing, repeated or out of order, or the watch ends. */
  readonly ended: Promise<void>

  constructor(client: EtcdClient, prefix: string, revision: number) {
    this.revision = revision
    this.#watch = client.watch(prefix, {
      prefix: true,
      startRevision: revision + 1,
      progressNotify: true,
    })
    this.ended = this.#read()
    // Awaited later.
    this.ended.catch(() => {})
  }

  close(): void {
    this.#watch.close()
  }

  async #read(): Promise<void> {
    for await (const { revision, events } of this.#watch) {
      for (const { type, kv } of events) {
        const key = Buffer.from(kv.key).toString()
        const before = this.keys.get(key)
        const { modRevision, version, createRevision } = kv
        const what = `the watch got ${type} ${key} of revision ${modRevision}, version ${version}`
        if (modRevision <= this.revision)
          throw new Error(`${what} after everything up to ${this.revision}`)
        if (type === 'delete') {
          if (before === undefined) throw new Error(`${what}, which did not exist`)
          this.keys.delete(key)
        } else {
          const follows =
            before === undefined
              ? version === 1 && createRevision === modRevision
              : version === before.version + 1 && createRevision === before.create
          if (!follows) throw new Error(`${what} after version ${before?.version ?? 0}`)
          const value = Buffer.from(kv.value).toString()
          this.keys.set(key, { version, create: createRevision, value })
        }
        this.events++
      }
      this.revision = Math.max(this.revision, revision)
    }
  }
}
