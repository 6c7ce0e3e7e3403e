/**
 * The `adversary` workload. The adversary holds one replica key and one client key. The correct
 * replicas must serve clients during the attack, after it, and after they have all restarted.
 */
import { randomBytes } from 'node:crypto'
import { present } from '../../../base/assert.js'
import { toHex } from '../../../base/bytes.js'
import { utf8Encode } from '../../../base/utf8.js'
import { Client } from '../../../client/client.js'
import { EtcdClient } from '../../../client/etcd/client.js'
import { compare, op } from '../../../client/etcd/txn.js'
import type { Signer } from '../../../consensus/authentication/suite.js'
import { newGenesis } from '../../../consensus/genesis.js'
import { nodeSuite } from '../../../crypto/node.js'
import { Permission_Type } from '../../../gen/etcd/api/authpb/auth.js'
import { check } from '../../../sim/checkers/violation.js'
import { recordHistory, useKeys, write } from '../clients/keys.js'
import { attempt, type Cluster } from '../cluster.js'
import type { Member } from '../member.js'
import { abandonMember } from '../operator.js'
import { ADVERSARY } from '../plan.js'
import { ReplicaOperator } from '../replica-operator.js'
import { Adversary } from './adversary.js'
import { AdminChangeSigners } from './parties.js'

/** The key prefix that the adversary's client may write, in runs that grant it permissions. */
const OWN_PREFIX = '/adversary/'
/** Progress requires several consecutive writes, as one may succeed between two view changes. */
const WRITES_IN_A_ROW = 3
/**
 * The number of final message bursts, sent when the corpus is largest and no restart can hide their
 * effect.
 */
const LAST_BURSTS = 80
const RECORDER_BYTES = 256 * 1024

export class AdversaryLoad {
  readonly #cluster: Cluster
  readonly #root: Signer = nodeSuite.signer(randomBytes(32))
  readonly #stolen: Signer = nodeSuite.signer(randomBytes(32))
  readonly #adversary: Adversary
  readonly #parties: AdminChangeSigners
  readonly #correct: readonly Member[]
  #faulty: Member

  constructor(cluster: Cluster, struck: Map<string, number>) {
    const { members, world } = cluster
    const count = () => void struck.set(ADVERSARY, (struck.get(ADVERSARY) ?? 0) + 1)
    this.#cluster = cluster
    // Prefer the first two replicas, which are the primaries in most runs.
    this.#faulty = cluster.one(...members, ...members.slice(0, 2))
    this.#correct = members.filter((one) => one !== this.#faulty)
    this.#parties = new AdminChangeSigners(cluster, this.#correct)
    this.#adversary = new Adversary(cluster, this.#stolen, this.#parties, count)
    const file = {
      clients: [
        { name: 'root', publicKey: this.#root.publicKey },
        { name: 'stolen', publicKey: this.#stolen.publicKey },
      ],
      allowAnonymousClients: world.chance(0.3),
      genesis: newGenesis(toHex(this.#root.publicKey)),
    }
    const recorderBytes = cluster.one(0, RECORDER_BYTES)
    for (const member of members) {
      const { config } = member
      const client = member === this.#faulty ? this.#stolen : this.#root
      const pbft = { ...present(config.pbft), ...file, client }
      member.config = { ...config, pbft, limits: { ...config.limits, recorderBytes } }
    }
    this.#adversary.control(this.#faulty)
    for (const member of this.#correct) this.#adversary.listenTo(member)
    cluster.history.listeners.add(({ key, value }) => {
      const isOfRoot = value === null || /^v\d+$/.test(value)
      check(isOfRoot || key.startsWith(OWN_PREFIX), 'rights', () => `the adversary wrote ${key}`)
    })
  }

  async work(): Promise<void> {
    const cluster = this.#cluster
    const { world, runtime } = cluster
    void recordHistory(cluster, this.#etcd('observer'))
    this.#attack().catch(runtime.fail)
    const client = await cluster.loadedQuorate('c1', undefined, this.#root)
    await Promise.all([
      useKeys(cluster, client),
      useKeys(cluster, this.#etcd('c2')),
      this.#useStolenKey(),
      world.chance(0.5) && this.#grantOwnPrefix(),
      this.#govern(client),
    ])
  }

  async judge(): Promise<void> {
    const cluster = this.#cluster
    const { history } = cluster
    const client = await cluster.loadedQuorate('judge', undefined, this.#root)
    await this.#requireProgress(client, 'beside the adversary')
    await this.#parties.applyChange(client)
    for (let i = 0; i < LAST_BURSTS; i++) {
      this.#adversary.burst()
      await cluster.sleep(5)
    }
    abandonMember(cluster, this.#faulty)
    this.#faulty.kill('process')
    await this.#requireProgress(client, 'without the adversary')
    await this.#requireStableView()
    for (const member of this.#correct) member.kill(cluster.one('process', 'power'))
    for (const member of this.#correct) member.start()
    await this.#requireProgress(client, 'after a restart')
    await cluster.until(
      'the watch reaches the last write',
      () => history.revision >= history.highest,
    )
    await cluster.until('the correct replicas have the same state', () => {
      const hashes = this.#correct.map(({ node }) => node?.replica.running?.machine.fullHash())
      return hashes.every((hash) => hash !== undefined && hash === hashes[0])
    })
    this.#checkPermissions()
  }

  /** Makes signed administrative changes one at a time, as a new epoch voids a pending change. */
  async #govern(client: Client): Promise<void> {
    const cluster = this.#cluster
    if (cluster.world.chance(0.2)) {
      if (cluster.world.chance(0.5)) await this.#parties.applyChange(client)
      await this.#replaceKey(client)
      this.#parties.epoch++
    }
    while (await cluster.pause(1_000)) await this.#parties.applyChange(client)
  }

  #checkPermissions(): void {
    this.#parties.checkReplicas()
    const [root, stolen] = [toHex(this.#root.publicKey), toHex(this.#stolen.publicKey)]
    for (const { node } of this.#correct)
      for (const { name, roles } of node?.replica.kv?.auth.capture().users ?? []) {
        const isGranted = name === root || (name === stolen && roles.every((one) => one === 'own'))
        check(isGranted, 'rights', () => `the adversary gave ${name} the roles [${roles}]`)
      }
  }

  /** Sends mutated messages for as long as the faulty node runs, even after other faults end. */
  async #attack(): Promise<void> {
    const cluster = this.#cluster
    const pauseMs = cluster.one(60, 200)
    for (;;) {
      await cluster.sleep(cluster.world.exponential(pauseMs))
      this.#checkPermissions()
      this.#adversary.burst()
    }
  }

  async #requireProgress(client: Client, when: string): Promise<void> {
    const cluster = this.#cluster
    await cluster.until(`writes succeed ${when}`, async () => {
      for (let i = 0; i < WRITES_IN_A_ROW; i++) {
        const error = await write(cluster, '/last', (value) => client.put('/last', value))
        if (error !== null) throw error
      }
      return true
    })
  }

  /**
   * Waits until view changes stop. A request that can never be executed would cause them forever,
   * even if writes succeed.
   */
  async #requireStableView(): Promise<void> {
    const cluster = this.#cluster
    const views = () => this.#correct.map(({ node }) => node?.replica.term).join()
    await cluster.until('the view stops changing', async () => {
      const before = views()
      await cluster.sleep(2 * cluster.plan.timing.electionTimeoutMs)
      return views() === before
    })
  }

  /** Gives the adversary sessions of its own, so that the store executes its mutated commands. */
  async #useStolenKey(): Promise<void> {
    const cluster = this.#cluster
    const client = await cluster.loadedQuorate('c3', undefined, this.#stolen)
    const key = `${OWN_PREFIX}key`
    const txn = {
      compare: [compare.version(key, '>', 0)],
      success: [op.put(key, 'b')],
      failure: [],
    }
    const calls: (() => Promise<unknown>)[] = [
      () => client.put(key, 'a'),
      () => client.del(key),
      () => client.txn(txn),
      () => Client.submitSigned(client, this.#parties.forgery(this.#faulty)),
    ]
    while (await cluster.pause(500)) await attempt(cluster.one(...calls))
  }

  /** Grants the adversary's client its key prefix. It is harmless if a fault interrupts this. */
  async #grantOwnPrefix(): Promise<void> {
    const root = this.#etcd('operator')
    const [key, rangeEnd] = [utf8Encode(OWN_PREFIX), utf8Encode(`${OWN_PREFIX}~`)]
    const user = toHex(this.#stolen.publicKey)
    await attempt(async () => {
      await root.userAdd(user, null)
      await root.roleAdd('own')
      await root.roleGrantPermission('own', { permType: Permission_Type.READWRITE, key, rangeEnd })
      await root.userGrantRole(user, 'own')
      this.#cluster.mark('adversary-is-user')
    })
  }

  /** Replaces the faulty replica's key. The adversary gets it, and keeps its old messages. */
  async #replaceKey(client: Client): Promise<void> {
    const cluster = this.#cluster
    const numbers = cluster.members.map((_, at) => at + 1)
    const n = cluster.members.indexOf(this.#faulty) + 1
    const operator = new ReplicaOperator(cluster)
    // Also stop waiting when the faults end: the clients stop then, even if nothing succeeded.
    await cluster.until(
      'a request succeeds',
      () => cluster.isOver || cluster.history.operations.ok > 0,
    )
    if (cluster.world.chance(0.7)) this.#adversary.hideCheckpoints()
    const keys = await operator.orderKey(client, n)
    abandonMember(cluster, this.#faulty)
    this.#faulty.kill('process')
    this.#faulty = cluster.newMember(n, numbers, { pbft: { ...keys, client: this.#stolen } })
    this.#adversary.control(this.#faulty)
    cluster.members.push(this.#faulty)
    this.#faulty.start()
    cluster.mark('member-replaced')
  }

  /** Returns an etcd client. It trusts its endpoint, so it connects only to correct replicas. */
  #etcd(machine: string): EtcdClient {
    const endpoints = this.#correct.map(({ endpoint }) => endpoint)
    return new EtcdClient({ endpoints, dial: this.#cluster.dialFrom(machine) })
  }
}
