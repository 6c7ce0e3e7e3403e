import { onTestFinished } from 'vitest'
import { Txn } from '../../../src/client/index.js'
import type { TxnRequest, TxnResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { Database } from '../../../src/tables/database.js'
import type { Layout } from '../../../src/tables/index.js'
import { MemorySource } from '../../../src/tables/memory-source.js'
import { startingWith } from '../../../src/tables/paths.js'
import { Store } from '../../../src/tables/store.js'

type Hook = (execute: () => TxnResponse, request: TxnRequest) => TxnResponse | Promise<TxnResponse>

/** A store for several instances, whose requests a test can delay, repeat or fail. */
export class SharedStore extends MemorySource {
  /** Each takes the place of one commit. */
  readonly commitHooks: Hook[] = []
  readonly errors: Error[] = []
  onRequest: Hook = (execute) => execute()
  commits = 0
  readonly #store = new Store(this, '/tables/')

  override txn(): Txn {
    return new Txn(async (request) => {
      const isCommit =
        request.compare.length > 0 && request.success[0]?.request?.$case === 'requestTxn'
      if (isCommit) this.commits++
      const hook = (isCommit ? this.commitHooks.shift() : undefined) ?? this.onRequest
      return hook(() => this.execute(request), request)
    })
  }

  open<L extends Layout>(layout: L, now = () => Date.now()): Database<L> {
    const db = new Database(this, layout, { onError: (error) => this.errors.push(error) }, now)
    onTestFinished(() => db.close())
    return db
  }

  /** As another tool would. */
  async set(path: string, text: string | undefined): Promise<void> {
    await this.#store.txn({ success: [this.#store.set(path, text)] })
  }

  async dump(from = ''): Promise<Record<string, string>> {
    const { responses } = await this.#store.txn({ success: [this.#store.get(startingWith(from))] })
    const entries = this.#store.entriesOf(responses[0])
    return Object.fromEntries(entries.map(({ path, text }) => [path, text]))
  }
}

export function deferred<T = void>() {
  let resolve: (value: T) => void = () => {}
  const promise = new Promise<T>((settle) => {
    resolve = settle
  })
  return { promise, resolve }
}
