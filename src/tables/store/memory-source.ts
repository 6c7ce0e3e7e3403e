/** An in-memory key-value store for tests: the real state machine without a log, disk or peers. */
import { EventEmitter, on } from 'node:events'
import { Txn } from '../../client/etcd/txn.js'
import type { WatchBatch, WatchEvent } from '../../client/etcd/watch.js'
import { decodeTxn, encodeTxn } from '../../client/kv.js'
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  type TxnRequest,
  type TxnResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import { KvMachine } from '../../machine/kv/kv-machine.js'
import type { Version } from '../../machine/kv/version.js'
import type { Source } from './store.js'

export class MemorySource implements Source {
  readonly #machine = new KvMachine()
  /** Emits a `revision` event with the revision number and the changed keys. */
  protected readonly changes = new EventEmitter().setMaxListeners(0)
  #index = 0

  txn(): Txn {
    return new Txn(async (request) => this.execute(request))
  }

  execute(request: TxnRequest): TxnResponse {
    const next = this.#machine.revision + 1
    const response = decodeTxn(this.#apply(encodeTxn(request)))
    const versions = this.#machine.eventsSince(next, Number.POSITIVE_INFINITY) ?? []
    if (versions.length > 0) this.changes.emit('revision', next, versions)
    return response
  }

  async grant(seconds: number, id = `${this.#index + 1}`): Promise<LeaseGrantResponse> {
    const request = LeaseGrantRequest.encode({ ID: id, TTL: `${seconds}` })
    const result = this.#apply(encodeCommand(CommandTag.LEASE_GRANT, request.finish()))
    return LeaseGrantResponse.decode(result.subarray(1))
  }

  watch(key: Uint8Array, { signal }: { signal: AbortSignal }): ReturnType<Source['watch']> {
    const prefix = Buffer.from(key).toString('latin1')
    const revisions = on(this.changes, 'revision', { signal })
    const isWatched = (version: Version) => version.key.startsWith(prefix)
    return {
      created: Promise.resolve(this.#machine.revision),
      async *[Symbol.asyncIterator](): AsyncGenerator<WatchBatch, undefined> {
        for await (const [revision, versions] of revisions)
          yield { revision, events: versions.filter(isWatched).map(eventOf) }
      },
    }
  }

  #apply(command: Uint8Array): Uint8Array {
    return this.#machine.apply(command, { index: ++this.#index, time: 0 })
  }
}

export function eventOf({ key, value, mod, create, version, lease, deleted }: Version): WatchEvent {
  const revisions = { modRevision: mod, createRevision: create }
  const kv = { key: Buffer.from(key, 'latin1'), value, version, lease, ...revisions }
  return { type: deleted ? 'delete' : 'put', kv, prevKv: null }
}
