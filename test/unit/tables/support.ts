import { onTestFinished, vi } from 'vitest'
import { Txn } from '../../../src/client/index.js'
import type { TxnRequest, TxnResponse } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { Database } from '../../../src/tables/database.js'
import { startingWith } from '../../../src/tables/format/paths.js'
import type { Layout } from '../../../src/tables/index.js'
import { MemorySource } from '../../../src/tables/store/memory-source.js'
import { Store } from '../../../src/tables/store/store.js'
import { nextTurn } from '../../../src/tables/store/waiting.js'

type Hook = (execute: () => TxnResponse, request: TxnRequest) => TxnResponse | Promise<TxnResponse>

export const isCommit = ({ success, failure }: TxnRequest): boolean =>
  failure.length > 0 && success[0]?.request?.$case === 'requestTxn'

/** A store for several instances, whose requests a test can delay, repeat or fail. */
export class SharedStore extends MemorySource {
  /** Each takes the place of one commit. */
  readonly commitHooks: Hook[] = []
  readonly errors: Error[] = []
  onRequest: Hook = (execute) => execute()
  requests = 0
  commits = 0
  readonly #store = new Store(this, '/tables/')

  override txn(): Txn {
    return new Txn(async (request) => {
      this.requests++
      if (isCommit(request)) this.commits++
      const hook = (isCommit(request) ? this.commitHooks.shift() : undefined) ?? this.onRequest
      return hook(() => this.execute(request), request)
    })
  }

  open<L extends Layout>(layout: L, now = () => Date.now()): Database<L> {
    const db = new Database(this, layout, { onError: (error) => this.errors.push(error) }, now)
    onTestFinished(async () => {
      const closed = db.close({ graceMs: 0 })
      if (vi.isFakeTimers()) await pass(20_000, 5_000)
      await closed
    })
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

/** Stops the clocks and timers for this test. The event loop keeps turning. */
export function stopTime(): void {
  const timers = ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] as const
  vi.useFakeTimers({ toFake: [...timers, 'performance', 'Date'] })
  onTestFinished(() => void vi.useRealTimers())
}

/** Lets tables in memory do all that they can do without time passing. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 40; turn++) await nextTurn()
}

/** Moves stopped time on in steps, and settles after each. */
export async function pass(ms: number, stepMs = ms): Promise<void> {
  await settle()
  for (let left = ms; left > 0; left -= stepMs) {
    vi.advanceTimersByTime(Math.min(left, stepMs))
    await settle()
  }
}

/** Returns the warnings of the process from now on, which are not printed. */
export function warnings() {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  return warn.mock.calls
}
