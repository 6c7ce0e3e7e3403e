/**
 * Up to f faulty replicas try to starve a PBFT cluster, with random combinations of tactics. Nothing
 * else fails, so they alone are responsible for each outage and each view change.
 */
import { randomBytes } from 'node:crypto'
import { inspect } from 'node:util'
import { present } from '../../../base/assert.js'
import { EtcdClient } from '../../../client/etcd/client.js'
import type { Request } from '../../../consensus/contract.js'
import { pbft } from '../../../consensus/pbft/index.js'
import { faultsMax } from '../../../consensus/pbft/quorum.js'
import { nodeSuite } from '../../../crypto/node.js'
import { check } from '../../../sim/checkers/violation.js'
import type { Replacements } from '../../../tables/simulation/replace.js'
import { recordHistory, write } from '../clients/keys.js'
import type { Cluster } from '../cluster.js'
import type { Member } from '../member.js'
import { BYTES_PER_MS_PER_MBIT, PBFT_VALUE_MS_MAX } from '../overload/scene.js'
import { STARVATION } from '../plan.js'
import { Uplink } from '../uplink.js'
import {
  isLarge,
  type OutageConditions,
  outageMsMax,
  Retransmissions,
  watchPrimaries,
} from './checks.js'
import { FaultyCore } from './faulty-core.js'
import { ModestClient } from './modest-client.js'
import { TACTICS } from './tactics.js'

/** The faulty replicas draw new tactics after this time, but not during an outage. */
const ROUND_MS = 4_000
/** The lowest bandwidth per peer that docs/sizing.md#network allows. */
const MBIT_PER_PEER_MIN = 2
/**
 * A faulty key opens a flow through each of n-f replicas. The primary has to order 128 KiB of each flow
 * within 1.5 s of its relay, which takes this bandwidth.
 */
const MBIT_PER_FLOW = 0.7
/** The idle clients' last writes together take a primary this long to propose. */
const LAST_WRITES_MS = 6_000
/** Each replica's memory: enough for the log to have its default limits. */
const MEMORY_BYTES = 4 * 1024 ** 3

interface Scene extends OutageConditions {
  /** Whether junk requests can saturate the links. A correct primary may then be rotated. */
  readonly hasSlowLinks: boolean
  /** The position of the first faulty replica in the order of primaries. Any others follow it. */
  readonly firstFaulty: number
  /** The bandwidth of each replica's uplink, divided by the number of its peers. */
  readonly mbitPerPeer: number
  /** Multiplies the cost of cryptography on the correct replicas. */
  readonly slowdown: number
  /** The number of writes before the attack, which give faulty replicas entries to request. */
  readonly earlierWrites: number
  /** The number of clients that write once before the attack. Fast links would make that costly. */
  readonly idleClients: number
}

export class Starvation {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #scene: Scene
  readonly #correct: readonly Member[]
  readonly #faulty: readonly Member[]
  readonly #cores = new Map<Member, FaultyCore>()
  #lastWrites: readonly Request[] = []

  constructor(cluster: Cluster, struck: Map<string, number>, replacements: Replacements) {
    const { members, world } = cluster
    const f = faultsMax(members.length)
    const mbitPerPeer = cluster.one(MBIT_PER_PEER_MIN, 6, 30, 300)
    const scene: Scene = {
      firstFaulty: cluster.one(0, 0, 1, members.length - f),
      mbitPerPeer,
      hasSlowLinks: mbitPerPeer < f * (members.length - f) * MBIT_PER_FLOW,
      slowdown: cluster.one(1, 3, 10),
      earlierWrites: cluster.one(4, 20, 60),
      isThroughNode: world.chance(0.25),
      valueBytes: cluster.one(0, 0, 0, 6_000),
      idleClients: mbitPerPeer <= 6 && world.chance(0.4) ? 24 : 0,
    }
    world.tell(() => JSON.stringify(scene))
    this.#cluster = cluster
    this.#struck = struck
    this.#scene = scene
    this.#faulty = members.slice(scene.firstFaulty, scene.firstFaulty + f)
    this.#correct = members.filter((one) => !this.#faulty.includes(one))
    const { recover } = pbft
    replacements.set(pbft, {
      recover: (records, self, options) => {
        const recovered = recover(records, self, options)
        const member = this.#faulty.find(({ config }) => config.name === self.id)
        if (member) this.#cores.set(member, new FaultyCore(cluster, member, recovered.core))
        return recovered
      },
    } satisfies Pick<typeof pbft, 'recover'>)
  }

  async run(forMs: number): Promise<void> {
    const cluster = this.#cluster
    const { world, runtime, measures } = cluster
    const client = await this.#start()
    const retransmissions = new Retransmissions(cluster)
    for (const sender of this.#correct)
      for (const receiver of this.#faulty) retransmissions.watch(sender, receiver)
    let deposed = 0
    watchPrimaries(cluster, (description) => {
      check(this.#scene.hasSlowLinks, 'keeps-primary', () => description)
      deposed++
    }).catch(runtime.fail)
    const writes = client.run(outageMsMax(cluster, this.#scene)).catch(runtime.fail)

    for (const endsAt = world.now + forMs; world.now < endsAt;) {
      const endRound = this.#beginRound()
      await cluster.sleep(Math.min(ROUND_MS, endsAt - world.now))
      await client.served()
      endRound()
    }
    client.stop()
    await writes
    measures.set('longest-outage-ms', client.longestOutageMs)
    measures.set('failed-writes-percent', 100 * client.failedShare)
    measures.set('primaries-deposed', deposed)
    measures.set('resent-per-second', retransmissions.perSecondMax)
    await this.#requireSameState()
  }

  async #start(): Promise<ModestClient> {
    const cluster = this.#cluster
    const { world, network } = cluster
    const { slowdown, earlierWrites, isThroughNode, valueBytes } = this.#scene
    cluster.healedAt = world.now
    for (const member of cluster.members) {
      network.uplinks.set(member.machine, new Uplink(world, this.#uplinkBytesPerMs))
      member.memoryBytes = MEMORY_BYTES
      member.isByzantine = this.#faulty.includes(member)
      member.start()
      if (!member.isByzantine) present(member.process).slowdown = slowdown
    }
    const etcd = (machine: string): EtcdClient => {
      const endpoints = [cluster.one(...this.#correct).endpoint]
      return new EtcdClient({ endpoints, dial: cluster.dialFrom(machine) })
    }
    void recordHistory(cluster, etcd('observer'))
    const client = isThroughNode
      ? etcd('modest')
      : await cluster.loadedQuorate('modest', undefined, nodeSuite.signer(randomBytes(32)))
    for (let i = 0; i < earlierWrites; i++)
      await cluster.until('a write succeeds', async () => {
        return (await write(cluster, '/earlier', (value) => client.put('/earlier', value))) ?? true
      })
    await cluster.until('all replicas run', () => cluster.members.every(({ node }) => node))
    if (this.#scene.idleClients > 0) await this.#writeOnce()
    const put = (key: string, value: string) => client.put(key, value.padEnd(valueBytes))
    const modest = new ModestClient(cluster, put)
    // The primary's limit for a large request exceeds the client's timeout.
    if (isLarge(this.#scene)) modest.countLateWrites()
    return modest
  }

  get #uplinkBytesPerMs(): number {
    return this.#scene.mbitPerPeer * BYTES_PER_MS_PER_MBIT * (this.#cluster.members.length - 1)
  }

  /** Has each idle client write one value, which the faulty replicas keep. */
  async #writeOnce(): Promise<void> {
    const cluster = this.#cluster
    const { idleClients, mbitPerPeer } = this.#scene
    const bytes = (LAST_WRITES_MS * mbitPerPeer * BYTES_PER_MS_PER_MBIT) / idleClients
    for (let i = 0; i < idleClients; i++) {
      const client = await cluster.loadedQuorate(
        'idle',
        undefined,
        nodeSuite.signer(randomBytes(32)),
      )
      await cluster.until('a write succeeds', async () => {
        const put = (value: string) => client.put('/idle', value.padEnd(bytes))
        return (await write(cluster, '/idle', put)) ?? true
      })
      client.close()
    }
    const [core] = this.#cores.values()
    const requests = [...present(core).lastRequests.values()]
    this.#lastWrites = requests.filter(({ command }) => command.length >= bytes)
    // Use up the one late copy that a replica ignores, so that later replays arrive at full speed.
    const victims = this.#correct.map(({ config }) => config.name)
    for (const request of this.#lastWrites) {
      present(core).send(victims, { type: 'Forward', requests: [request] })
      await cluster.sleep((1.1 * victims.length * bytes) / this.#uplinkBytesPerMs)
    }
  }

  /** Draws new tactics for the faulty replicas, and returns a function that ends them. */
  #beginRound(): () => void {
    const cluster = this.#cluster
    const { world, network } = cluster
    const victims = this.#correct.map(({ config }) => config.name)
    const requestBytesMax = PBFT_VALUE_MS_MAX * this.#scene.mbitPerPeer * BYTES_PER_MS_PER_MBIT
    const drawn = TACTICS.filter(({ share }) => world.chance(share))
    const ignoresClient = world.chance(0.2)
    world.tell(() => `fault: a new round ${JSON.stringify({ ignoresClient })}`)
    this.#struck.set(STARVATION, (this.#struck.get(STARVATION) ?? 0) + 1)
    for (const [{ label }, core] of this.#cores)
      core.tactics = drawn.map(({ mark, create }) =>
        create({
          ...{ cluster, core, victims, requestBytesMax },
          uplinkBytesPerMs: this.#uplinkBytesPerMs,
          lastWrites: this.#lastWrites,
          acted: () => cluster.mark(mark),
          describe: (parameters) =>
            world.tell(
              () =>
                `fault: ${label} ${mark} ${inspect(parameters, { breakLength: Infinity, compact: true })}`,
            ),
        }),
      )
    if (ignoresClient) for (const { machine } of this.#faulty) network.cut(machine, 'modest')
    return () => {
      for (const core of this.#cores.values()) core.tactics = []
      network.heal()
    }
  }

  async #requireSameState(): Promise<void> {
    const cluster = this.#cluster
    const { history } = cluster
    await cluster.until(
      'the watch reaches the last write',
      () => history.revision >= history.highest,
    )
    await cluster.until('the correct replicas have the same state', () => {
      const hashes = this.#correct.map(({ node }) => node?.replica.running?.machine.fullHash())
      return hashes.every((hash) => hash !== undefined && hash === hashes[0])
    })
  }
}
