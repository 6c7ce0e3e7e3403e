/**
 * Predicts which operations a transaction will execute, before it is proposed. A prediction can be
 * wrong, and differs between members, so it must not affect how the log is applied.
 */
import { latin1Decode } from '../../base/latin1.js'
import type { TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Store } from './store.js'
import { satisfies } from './txn.js'

/** The memory for the keys of predicted writes. At the limit, all of them are forgotten. */
const WRITTEN_BYTES_MAX = 1024 * 1024
const ENTRY_BYTES = 64

export class BranchPredictor {
  readonly #store: Store
  /**
   * The revision of each key when a write to it was predicted. While the key still has it, that
   * write counts as in flight. Callers that race for one key therefore get only one prediction.
   */
  readonly #written = new Map<string, number>()
  #writtenBytes = 0

  constructor(store: Store) {
    this.#store = store
  }

  /** Whether the transaction should access only single keys. Call it once for each proposal. */
  avoidsRanges(request: TxnRequest): boolean {
    const keys: string[] = []
    if (!this.#follow(request, keys)) return false
    for (const key of keys) this.#noteWrite(key)
    return true
  }

  /** Follows the branches that hold now, and adds the keys that they write to `keys`. */
  #follow({ compare, success, failure }: TxnRequest, keys: string[]): boolean {
    const { versions, visibleRevision } = this.#store
    let succeeds = true
    for (const one of compare) {
      if (one.rangeEnd.length > 0) return false
      const key = latin1Decode(one.key)
      const version = versions.get(key, visibleRevision)
      if (this.#written.get(key) === (version?.mod ?? 0)) return false
      // As in `holds`, a missing key fails every comparison of its value.
      succeeds &&= (version !== null || one.target !== 3) && satisfies(one, version)
    }
    return (succeeds ? success : failure).every(({ request }) => {
      if (request === undefined) return true
      if (request.$case === 'requestTxn') return this.#follow(request.value, keys)
      if (request.$case !== 'requestRange') keys.push(latin1Decode(request.value.key))
      return request.$case === 'requestPut' || request.value.rangeEnd.length === 0
    })
  }

  #noteWrite(key: string): void {
    const { versions, visibleRevision } = this.#store
    if (this.#writtenBytes > WRITTEN_BYTES_MAX) {
      this.#written.clear()
      this.#writtenBytes = 0
    }
    if (!this.#written.has(key)) this.#writtenBytes += ENTRY_BYTES + key.length
    this.#written.set(key, versions.get(key, visibleRevision)?.mod ?? 0)
  }
}
