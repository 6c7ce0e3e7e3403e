/**
 * Offers a healthy cluster up to four times what its links or disks can carry. Overload may cost
 * latency, but neither throughput nor the leader, and it must leave no backlog.
 */
import { present } from '../../../base/assert.js'
import { ClientError } from '../../../client/errors.js'
import { PUT } from '../../../client/etcd/methods.js'
import { putRequest } from '../../../client/kv.js'
import { WINDOW_BYTES_MIN } from '../../../consensus/send-window.js'
import { Code } from '../../../rpc/status.js'
import { check } from '../../../sim/checkers/violation.js'
import { attempt, type Cluster } from '../cluster.js'
import type { Member } from '../member.js'
import { OVERLOAD } from '../plan.js'
import { Uplink } from '../uplink.js'
import { drawScenario, intervalMsOf, type OverloadScenario } from './scene.js'

/** The required throughput, as a share of what the links and disks can carry. */
const THROUGHPUT_SHARE_MIN = { raft: 0.85, pbft: 0.7 }
/** The most bytes that members may exchange, relative to one copy of each value per receiver. */
const AMPLIFICATION_MAX = { raft: 1.2, pbft: 1.5 }
/** The digest and signature in a PREPARE or COMMIT. */
const VOTE_BYTES = 32 + 64
/** Throughput is measured after this warm-up, when the first requests have timed out. */
const SETTLED_MS = 6_000
/**
 * The warm-up also lasts this many values per writer. Detecting an overload takes two round trips,
 * each with up to two values from every writer. A smaller value counts as a minimum admission
 * window, which every member fills however slow the link is.
 */
const SETTLED_VALUES = 4
/**
 * A Raft client paces its commands from its first timeout on. Those that it has already sent can
 * occupy its link for another timeout, so the warm-up also lasts this long after that.
 */
const BACKLOG_MS = 6_000
/** When the load ends, an overloaded cluster has at least this much work queued. */
const QUEUED_MS = 2_000
/** Responses arrive in batches of up to one admission window, this far apart or one slow value. */
const BATCH_MS_MAX = 1_250
/** A burst contains this much work, which fits into the request timeout of 5 s. */
const BURST_MS = 3_000
/**
 * A PBFT client may reject the end of a burst after one late response. It trusts latencies below
 * 2 s, and adds a quarter, so no write is rejected with more than 2.5 s of its 5 s left.
 */
const BURST_END = { fromMs: 2_500, shareMax: 0.2 }
/** After the last response, a small write has its normal latency within this time. */
const RECOVERY_MS = 1_000
/** Memory per member. The log then has its default limits, and no snapshot competes with it. */
const MEMORY_BYTES = 4 * 1024 ** 3

interface Writer {
  readonly put: (value: Uint8Array) => Promise<unknown>
  /** How often a value has to cross a link between members. */
  readonly copies: number
}

interface Write {
  readonly outcome: 'written' | 'rejected' | 'failed'
  readonly copies: number
  /** When the write ended, relative to the start of the load. */
  readonly endedMs: number
}

export class Overload {
  readonly #cluster: Cluster
  readonly #scene: OverloadScenario
  /** The time that the slower of link and disk needs for one value. */
  readonly #valueMs: number
  /** When the warm-up ends, relative to the start of the load. */
  #settledMs = SETTLED_MS

  constructor(
    cluster: Cluster,
    struck: Map<string, number>,
    scene: OverloadScenario = drawScenario(cluster),
  ) {
    const { world, network, members } = cluster
    this.#cluster = cluster
    this.#scene = scene
    this.#valueMs = intervalMsOf(cluster, scene)
    struck.set(OVERLOAD, 1)
    world.tell(() => JSON.stringify(scene))
    for (const member of members) {
      network.uplinks.set(member.machine, new Uplink(world, scene.uplinkBytesPerMs))
      member.disk.logBytesPerMs = scene.diskBytesPerMs
      member.memoryBytes = MEMORY_BYTES
    }
  }

  async run(forMs: number): Promise<void> {
    const cluster = this.#cluster
    cluster.healedAt = cluster.world.now
    for (const member of cluster.members) member.start()
    const writers = await this.#connect()
    const normalMs = await this.#smallWriteMs(writers)
    const [terms, bytesBefore, revision] = [this.#terms(), this.#sentBytes(), this.#revision()]
    const voteBytesBefore = this.#voteBytes()

    const windowMs = this.#valueMs * Math.max(1, WINDOW_BYTES_MIN / this.#scene.valueBytes)
    this.#settledMs = Math.max(SETTLED_MS, SETTLED_VALUES * writers.length * windowMs)
    const measuredMs = forMs - SETTLED_MS
    const writes = await this.#offer(writers, measuredMs)
    await cluster.sleep(RECOVERY_MS)
    const [sentBytes, committed] = [this.#sentBytes() - bytesBefore, this.#revision() - revision]
    const voteBytes = this.#voteBytes() - voteBytesBefore
    const afterMs = await this.#smallWriteMs(writers)

    this.#check('keeps-leader', this.#terms() === terms, `terms ${terms}, then ${this.#terms()}`)
    this.#checkThroughput(writes, measuredMs)
    this.#checkBytes(writes, committed, sentBytes - voteBytes)
    const latencies = `a small write took ${normalMs} ms before the load, and ${afterMs} ms after it`
    this.#check('drains', afterMs <= 2 * normalMs + 200, latencies)
  }

  async #connect(): Promise<Writer[]> {
    const cluster = this.#cluster
    const { members } = cluster
    const leads = ({ node }: Member): boolean => node?.replica.leads === true
    const writerAt = (member: Member): Writer => {
      const channel = cluster.dialFrom('c1')(member.endpoint)
      return {
        put: (value) => channel.unary(PUT, putRequest('/key', value, {})),
        copies: members.length - Number(leads(member)),
      }
    }
    // Write through every member first, so that each opens its sessions before the measurement.
    await Promise.all(
      members.map(writerAt).map(({ put }) => {
        const write = () => Promise.all([1, 2, 3, 4].map((byte) => put(Uint8Array.of(byte))))
        return cluster.until('a write succeeds', write)
      }),
    )
    const { target } = this.#scene
    if (target === 'all') return members.map(writerAt)
    if (target !== 'client')
      return [writerAt(present(members.find((one) => leads(one) === (target === 'leader'))))]
    const client = await cluster.loadedQuorate('c1')
    return [{ put: (value) => client.put('/key', value), copies: members.length - 1 }]
  }

  /** Starts writes without waiting for responses. Resolves when all have ended. */
  async #offer(writers: readonly Writer[], measuredMs: number): Promise<Write[]> {
    const { world, history, plan } = this.#cluster
    const { load, valueBytes, target } = this.#scene
    const [value, beganAt] = [new Uint8Array(valueBytes), world.now]
    let isUnpaced = plan.protocol === 'raft' && target === 'client'
    const write = async ({ put, copies }: Writer): Promise<Write> => {
      const error = await attempt(() => put(value).then(() => null))
      const isShed = error instanceof ClientError && error.kind === 'Overloaded'
      const failure = isShed || error?.code === Code.RESOURCE_EXHAUSTED ? 'rejected' : 'failed'
      if (error === null) history.operations.ok++
      else world.tell(() => `a write ${failure}: ${error.message}`)
      const endedMs = world.now - beganAt
      if (error !== null && isUnpaced) {
        isUnpaced = false
        this.#settledMs = Math.max(this.#settledMs, endedMs + BACKLOG_MS)
      }
      return { outcome: error === null ? 'written' : failure, copies, endedMs }
    }
    const workMs = (): number =>
      load === 'burst' ? BURST_MS : load * (this.#settledMs + measuredMs)
    const writes: Promise<Write>[] = []
    for (let i = 0; i < Math.max(1, Math.floor(workMs() / this.#valueMs)); i++) {
      writes.push(write(present(writers[i % writers.length])))
      if (load !== 'burst') await this.#cluster.sleep(this.#valueMs / load)
    }
    isUnpaced = false
    return Promise.all(writes)
  }

  #checkThroughput(writes: readonly Write[], measuredMs: number): void {
    const cluster = this.#cluster
    const { load } = this.#scene
    const count = (outcome: Write['outcome'], among = writes): number =>
      among.filter((one) => one.outcome === outcome).length
    const outcomes = `${count('written')} written, ${count('rejected')} rejected, ${count('failed')} failed`
    if (count('rejected') > 0) cluster.mark('load-shed')
    if (load === 'burst') cluster.mark('burst-queued')
    if (this.#valueMs > cluster.plan.timing.electionTimeoutMs) cluster.mark('long-transfer')
    if (load === 'burst' || load < 1) {
      const isAdmitted = count('written') + this.#excusedRejections(writes) === writes.length
      return this.#check('admits', isAdmitted, outcomes)
    }

    // Measure from one batch of responses to another, or the edges would decide a whole batch.
    const batchMs = Math.max(BATCH_MS_MAX, this.#valueMs)
    const endMs = this.#settledMs + measuredMs + QUEUED_MS * Number(load > 1)
    const fromMs = lastBatchMs(writes, this.#settledMs, batchMs)
    const untilMs = lastBatchMs(writes, endMs, batchMs)
    const settled = writes.filter(({ endedMs }) => endedMs > fromMs && endedMs <= untilMs)
    const possible = (untilMs - fromMs) / this.#valueMs
    const written = count('written', settled)
    const least = Math.floor(THROUGHPUT_SHARE_MIN[cluster.plan.protocol] * possible)
    this.#check(
      'throughput',
      written >= least,
      `${written} of ${possible.toFixed(1)} possible writes; in all ${outcomes}`,
    )
  }

  /** Counts the writes that a PBFT client may reject (docs/internals/overload.md#clients). */
  #excusedRejections(writes: readonly Write[]): number {
    const { load, target } = this.#scene
    if (this.#cluster.plan.protocol !== 'pbft' || target !== 'client' || load !== 'burst') return 0
    const end = writes.slice(writes.length - Math.floor(BURST_END.shareMax * writes.length))
    return end.filter((one) => one.outcome === 'rejected' && one.endedMs >= BURST_END.fromMs).length
  }

  #checkBytes(writes: readonly Write[], committed: number, sentBytes: number): void {
    // Also count writes that committed after their timeout. The throughput check covers those.
    const written = writes.filter(({ outcome }) => outcome === 'written')
    const copies = committed * (written.reduce((sum, one) => sum + one.copies, 0) / written.length)
    const ratio = sentBytes / (copies * this.#scene.valueBytes)
    const max = AMPLIFICATION_MAX[this.#cluster.plan.protocol]
    this.#check('amplification', ratio <= max, `${ratio.toFixed(2)} times the necessary bytes`)
  }

  /** Returns the time in which all writers complete one small write. */
  async #smallWriteMs(writers: readonly Writer[]): Promise<number> {
    const cluster = this.#cluster
    const beganAt = cluster.world.now
    await cluster.until('a small write succeeds', () =>
      Promise.all(writers.map(({ put }) => put(Uint8Array.of(0)))),
    )
    return Math.round(cluster.world.now - beganAt)
  }

  /** Returns the bytes of PBFT's votes so far. With small values they are a third of all bytes. */
  #voteBytes(): number {
    const { members, plan } = this.#cluster
    if (plan.protocol !== 'pbft') return 0
    const indices = Math.max(...members.map(({ node }) => node?.replica.core?.commitIndex ?? 0))
    const n = members.length
    return indices * ((n - 1) ** 2 + n * (n - 1)) * VOTE_BYTES
  }

  #revision(): number {
    return Math.max(...this.#cluster.members.map(({ node }) => node?.replica.kv?.revision ?? 0))
  }

  /** Returns the terms or views, less the transfers away from a leader with a slow disk. */
  #terms(): string {
    const { members } = this.#cluster
    const transfers = members.reduce((sum, one) => sum + one.slowDiskTransfers, 0)
    return members.map(({ node }) => (node?.replica.term ?? 0) - transfers).join()
  }

  #sentBytes(): number {
    return [...this.#cluster.network.uplinks.values()].reduce((sum, one) => sum + one.sentBytes, 0)
  }

  #check(invariant: string, holds: boolean, measured: string): void {
    this.#cluster.world.tell(() => `${invariant}: ${measured}`)
    check(holds, invariant, () => `${measured}, with ${JSON.stringify(this.#scene)}`)
  }
}

/** Returns when a write last succeeded before `atMs`, or `atMs` if that is longer ago than a batch. */
function lastBatchMs(writes: readonly Write[], atMs: number, batchMs: number): number {
  const times = writes.flatMap(({ outcome, endedMs }) =>
    outcome === 'written' && endedMs <= atMs && endedMs >= atMs - batchMs ? endedMs : [],
  )
  return times.length === 0 ? atMs : Math.max(...times)
}
