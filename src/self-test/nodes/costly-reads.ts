/**
 * Callers abandon long and large reads, while the store is compacted and leaders change. Each
 * response must match one revision, and afterwards no member may hold resources for any caller.
 */
import { isDeepStrictEqual } from 'node:util'
import { latin1Decode } from '../../base/latin1.js'
import type { Steps } from '../../base/steps.js'
import type { Client } from '../../client/client.js'
import type { EtcdClient } from '../../client/etcd/client.js'
import { op } from '../../client/etcd/txn.js'
import type { RangeResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { KvMachine } from '../../machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../machine/kv/limits.js'
import { THIS_NODE } from '../../rpc/work-queue.js'
import { check } from '../../sim/checkers/violation.js'
import { useKeys, write } from './clients/keys.js'
import { attempt, type Cluster } from './cluster.js'
import { withoutPadding } from './history.js'
import { LargeWrites } from './large-writes.js'
import type { Member } from './member.js'
import { COSTLY_READS } from './plan.js'

const PREFIX = '/c/'
/** The store reads one key per step, so a range over all these keys takes many steps. */
const KEYS = Array.from({ length: 120 }, (_, at) => `${PREFIX}${100 + at}`)
/** Pads each value, so that a range over all keys has a large response. */
const PADDING = ' '.repeat(600)
const STEP_MS = 0.2
const READERS = 5

export class CostlyReads {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>

  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
    cluster.newMachine = (member) => slowStore(cluster, member)
  }

  async run(): Promise<void> {
    const cluster = this.#cluster
    const writer = cluster.etcd('c1')
    const puts = KEYS.map((key) => op.put(key, `first${PADDING}`))
    await cluster.until('the keys are written', () =>
      writer
        .txn()
        .success(...puts)
        .commit(),
    )
    const readers = Array.from({ length: READERS }, (_, at) => cluster.etcd(`reader${at % 2}`))
    await Promise.all([
      useKeys(cluster, writer),
      this.#change(writer),
      new LargeWrites(cluster).run(),
      this.#compact(cluster.etcd('operator')),
      this.#takeBudgets(),
      this.#moveLeadership(),
      ...readers.map((client) => this.#read(client)),
      cluster.loadedQuorate('reader2').then((client) => this.#read(client)),
    ])
    await cluster.until('a patient caller is served', () => this.#list(writer, 10_000))
    const holds = (): string[] => cluster.members.flatMap(heldBy)
    await cluster.until(
      () => `nothing is held for callers that have left (${holds().join(', ')})`,
      () => holds().length === 0,
    )
  }

  async #change(client: EtcdClient): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(100)) {
      const key = cluster.one(...KEYS)
      await write(cluster, key, (value) => client.put(key, value + PADDING))
    }
  }

  async #compact(client: EtcdClient): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(300)) await attempt(() => client.compact(cluster.history.revision))
  }

  /** Exhausts a member's memory budget for reads for a while, as clients do that stop reading. */
  async #takeBudgets(): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(500)) {
      const { node, process } = cluster.one(...cluster.members)
      if (node === null || process === null) continue
      const { reads } = node.requests.queues
      process.after(0, () => {
        for (const job of [reads.open(THIS_NODE), reads.open(THIS_NODE)]) {
          reads.resize(job, node.host.memory.maxBytes)
          process.after(200, () => reads.abort(job))
        }
      })
    }
  }

  async #moveLeadership(): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(1_000)) {
      const isBusy = ({ node }: Member) => (node?.requests.queues.reads.waiting ?? 0) > 0
      while (!cluster.isOver && !cluster.members.some(isBusy)) await cluster.sleep(10)
      if (cluster.isOver) return
      const leader = cluster.members.find(({ node }) => node?.replica.leads === true)
      leader?.process?.after(0, () => {
        if (leader.node?.replica.running?.handOver() != null)
          cluster.mark('leader-changed-under-reads')
      })
    }
  }

  async #read(client: EtcdClient | Client): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(100)) {
      const timeoutMs = cluster.one(10, 40, 150, 1_000)
      const isTxn = 'watch' in client && cluster.world.chance(0.3)
      const outcome = await attempt(() =>
        isTxn ? this.#listTwice(client, timeoutMs) : this.#list(client, timeoutMs),
      )
      if (!(outcome instanceof Error)) continue
      cluster.history.operations.failed++
      this.#struck.set(COSTLY_READS, (this.#struck.get(COSTLY_READS) ?? 0) + 1)
    }
    client.close()
  }

  async #list(client: EtcdClient | Client, timeoutMs: number): Promise<true> {
    const floor = this.#cluster.history.highest
    const order = this.#cluster.one(
      {},
      { sortOrder: 'descend' } as const,
      { sortOrder: 'ascend', sortTarget: 'mod' } as const,
    )
    const response = await client.range(PREFIX, { prefix: true, timeoutMs, ...order })
    this.#judge(response, response.header?.revision ?? 0, floor)
    return true
  }

  /**
   * Lists the keys twice in one transaction. Both ranges must have the transaction's revision, even
   * if the read is restarted.
   */
  async #listTwice(client: EtcdClient, timeoutMs: number): Promise<true> {
    const floor = this.#cluster.history.highest
    const all = op.get(PREFIX, { prefix: true })
    const { header, responses } = await client.txn({ timeoutMs }).success(all, all).commit()
    for (const { response } of responses)
      if (response?.$case === 'responseRange')
        this.#judge(response.value, header?.revision ?? 0, floor)
    return true
  }

  #judge({ kvs }: RangeResponse, revision: number, floor: number): void {
    const { history } = this.#cluster
    const found = kvs
      .map(({ key, value }) => `${latin1Decode(key)}=${withoutPadding(value)}`)
      .sort()
    history.operations.ok++
    check(revision >= floor, 'linearizable', () => `a list has ${revision}, after ${floor}`)
    history.at(revision, () => {
      const wanted = KEYS.map((key) => `${key}=${history.lastOf(key, revision)?.value}`)
      check(isDeepStrictEqual(found, wanted), 'read', () => `a list is not that of ${revision}`)
    })
  }
}

/** Returns a store whose queries take simulated time. */
function slowStore(cluster: Cluster, { process }: Member): KvMachine {
  if (process !== null) process.slowdown = 1
  function* slowly(store: KvMachine, steps: Steps<Uint8Array>): Steps<Uint8Array> {
    let isDone = false
    try {
      for (yield; ; yield) {
        process?.compute(STEP_MS)
        if (store.isHeldBack) cluster.mark('read-across-compaction')
        const step = steps.next()
        isDone = step.done === true
        if (step.done === true) return step.value
      }
    } finally {
      if (!isDone) cluster.mark('read-dropped')
      steps.return(new Uint8Array(0))
    }
  }
  return new (class extends KvMachine {
    override queryInSteps(...query: Parameters<KvMachine['queryInSteps']>) {
      const begun = super.queryInSteps(...query)
      if (ArrayBuffer.isView(begun)) return begun
      const steps = slowly(this, begun)
      steps.next()
      return steps
    }
  })({ ...KV_LIMITS, stepKeys: 1, collectedBytesMax: 20_000 })
}

function heldBy({ label, node }: Member): string[] {
  if (node === null) return [`${label} is down`]
  const { waiting, reservedBytes } = node.requests.queues.reads
  return Object.entries({ pins: node.replica.kv?.pins, waiting, reservedBytes })
    .filter(([, count]) => count !== 0)
    .map(([what, count]) => `${label} has ${count} ${what}`)
}
