/**
 * Sends writes with large responses beside the costly reads. Some responses fill a member's
 * session, so that it resends the writes of other callers while the leader changes. The history
 * checks that each write is executed at most once.
 */
import { EMPTY } from '../../base/bytes.js'
import { utf8Encode } from '../../base/utf8.js'
import type { Client } from '../../client/client.js'
import { ClientError } from '../../client/errors.js'
import type { EtcdClient } from '../../client/etcd/client.js'
import { op } from '../../client/etcd/txn.js'
import { PutRequest, PutResponse, type TxnResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { decodeCall } from '../../machine/auth/caller.js'
import { CommandTag, decodeCommand, encodeCommand } from '../../machine/kv/commands.js'
import { MACHINE_LIMITS } from '../../machine/limits.js'
import type { Node } from '../../node/node.js'
import { check } from '../../sim/checkers/violation.js'
import { write } from './clients/keys.js'
import type { Cluster } from './cluster.js'

const LARGE_KEY = '/large'
const VALUE_BYTES = 140_000
/** A transaction that returns the large key this often fills a session. */
const FILLING_RANGES = Math.ceil(MACHINE_LIMITS.sessionAnswerBytesMax / VALUE_BYTES)
/** Enough puts for two in each of a member's sessions. */
const NEIGHBOURS = 8

export class LargeWrites {
  readonly #cluster: Cluster
  readonly #watched = new WeakSet<Node>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  async run(): Promise<void> {
    const cluster = this.#cluster
    const client = cluster.etcd('writer')
    await cluster.until('the large key is written', () =>
      client.put(LARGE_KEY, 'large'.padEnd(VALUE_BYTES)),
    )
    await Promise.all([
      this.#fillSessions(client),
      this.#writeOften(cluster.etcd('writer')),
      cluster.loadedQuorate('writer').then((own) => this.#writeOften(own)),
    ])
    await cluster.until(
      'a patient large write is served',
      async () => (await this.#write(client, 2, 10_000)) === null,
    )
  }

  async #writeOften(client: EtcdClient | Client): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(200))
      await this.#write(client, cluster.one(1, 4, 10), cluster.one(10, 150, 1_000))
    client.close()
  }

  async #fillSessions(client: EtcdClient): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(1_000)) {
      for (const { node } of cluster.members) if (node !== null) this.#watch(node)
      await this.#write(client, FILLING_RANGES, cluster.one(100, 2_000))
    }
  }

  /** Puts a key, and returns the large key `ranges` times. */
  #write(client: EtcdClient | Client, ranges: number, timeoutMs: number): Promise<Error | null> {
    const cluster = this.#cluster
    // A member cannot estimate the response for single keys, and reserves it only afterwards.
    const get = op.get(LARGE_KEY, { prefix: cluster.world.chance(0.8) })
    return write(cluster, '/n/large', async (value) => {
      const success = [op.put('/n/large', value), ...Array.from({ length: ranges }, () => get)]
      const response = await ('watch' in client
        ? client
            .txn({ timeoutMs })
            .success(...success)
            .commit()
        : client.txn({ compare: [], success, failure: [] }, { timeoutMs }))
      check(valueBytesOf(response) === ranges * VALUE_BYTES, 'read', () => `${value} lacks values`)
      cluster.mark('large-write-answered')
      return response
    })
  }

  /** Submits a put at this node, as its etcd API does. */
  #putAt({ requests }: Node, key: string): Promise<Error | null> {
    return write(this.#cluster, key, async (value) => {
      const request = {
        ...PutRequest.decode(EMPTY),
        key: utf8Encode(key),
        value: utf8Encode(value),
      }
      const command = encodeCommand(CommandTag.PUT, PutRequest.encode(request).finish())
      const outcome = await requests.ownClient.submit(command, requests.commandTimeoutMs)
      if (outcome.type === 'Indeterminate') throw new ClientError('Indeterminate', outcome.reason)
      const isWritten = outcome.type === 'Result' && outcome.result[0] === 0
      return isWritten ? PutResponse.decode(outcome.result.subarray(1)) : null
    })
  }

  /**
   * Sends puts right behind a transaction that fills a session. When the node resends one of them,
   * the leader often hands over.
   */
  #watch(node: Node): void {
    if (this.#watched.has(node)) return
    this.#watched.add(node)
    const cluster = this.#cluster
    const sent = new Set<string>()
    node.requests.client.watchers.add((command, { session, seq }) => {
      if (session === 0) return
      if (!sent.has(`${session} ${seq}`)) {
        sent.add(`${session} ${seq}`)
        if (!isFilling(command)) return
        for (let at = 0; at < NEIGHBOURS; at++) setImmediate(() => this.#putAt(node, `/n/${at}`))
        return
      }
      cluster.mark('write-resent')
      const leader = cluster.members.find((one) => one.node?.replica.leads === true)
      if (cluster.isOver || cluster.world.chance(0.5)) return
      leader?.process?.after(0, () => {
        if (leader.node?.replica.running?.handOver() != null)
          cluster.mark('leader-changed-under-retry')
      })
    })
  }
}

function isFilling(bytes: Uint8Array): boolean {
  const command = decodeCommand(decodeCall(bytes).command)
  return command.type === 'Txn' && command.request.success.length > FILLING_RANGES
}

function valueBytesOf({ responses }: TxnResponse): number {
  let bytes = 0
  for (const { response } of responses)
    if (response?.$case === 'responseRange') bytes += response.value.kvs[0]?.value.length ?? 0
  return bytes
}
