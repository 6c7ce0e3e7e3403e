/** The simulated cluster: its members, their settings and keys, and helpers for workloads. */
import { createSecretKey, randomBytes } from 'node:crypto'
import { pick } from '../../base/random.js'
import { Client } from '../../client/client.js'
import { ClientError } from '../../client/errors.js'
import { EtcdClient } from '../../client/etcd/client.js'
import type { User } from '../../client/etcd/login.js'
import type { ClientOptions, Dial } from '../../client/options.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import { clusterIdOf } from '../../crypto/cluster-id.js'
import { nodeSuite } from '../../crypto/node.js'
import { KvMachine } from '../../machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../machine/kv/limits.js'
import type { StateMachine } from '../../machine/state-machine.js'
import {
  DEFAULT_HTTP,
  DEFAULT_LIMITS,
  DEFAULT_USERS,
  type NodeConfig,
  type UsersConfig,
} from '../../node/config.js'
import type { Network } from '../../rpc/byte-stream.js'
import { connect } from '../../rpc/channel.js'
import { RpcError } from '../../rpc/status.js'
import { Violation } from '../../sim/checkers/violation.js'
import { SMALL_PAGES } from '../../sim/limits.js'
import type { World } from '../../sim/world.js'
import { History } from './history.js'
import type { NodeMark } from './marks.js'
import { CLIENT_PORT, Member, PEER_PORT } from './member.js'
import { SimNetwork } from './network.js'
import { AUTO_JOIN_MACHINES, type Plan } from './plan.js'
import { checkReadiness } from './ready-check.js'
import type { Runtime } from './runtime.js'

export const ROOT: User = { name: 'root', password: 'first' }
export const QUOTA_BYTES: number = 512 * 1024
/** This path cannot exist, so a node that uses the real disk by mistake fails. */
export const DATA_DIR = '/dev/null/data'
/** Number of machines for added members. Clients know their addresses from the start. */
export const SPARE_MACHINES = 3
const TOKEN = 'simulated'
/** The time limit for each step of the recovery after the faults have ended. */
const HEALED_MS_MAX = 60_000

type ClientLimits = Pick<ClientOptions, 'inflightMax'>

export class Cluster {
  readonly runtime: Runtime
  readonly world: World
  readonly plan: Plan
  readonly network: SimNetwork
  readonly history: History = new History()
  /** The members that should be running when the run ends. */
  readonly members: Member[] = []
  readonly marks: Map<string, number> = new Map()
  /** Results of the run for its summary, by name. */
  readonly measures: Map<string, number> = new Map()
  readonly clientMachines: Set<string> = new Set()
  /** When fault injection stopped. Clients still complete their current operations. */
  healedAt: number | null = null
  /** When the effect of the last fault ends, which may be after `healedAt`. */
  faultsEndAt = 0
  /** Creates the state machine at each start of a member. */
  newMachine: (member: Member) => StateMachine = () =>
    new KvMachine({ ...KV_LIMITS, ...(this.plan.load === 'mixed' ? SMALL_PAGES : {}) })
  readonly #secret: Uint8Array | null
  readonly #users: UsersConfig
  readonly #signers = new Map<string, Signer>()

  constructor(runtime: Runtime, plan: Plan) {
    this.runtime = runtime
    this.world = runtime.world
    this.plan = plan
    this.network = new SimNetwork(runtime.world, plan.network)
    this.#secret = plan.hasSecret ? randomBytes(32) : null
    this.#users = usersOf(plan)
    const numbers = Array.from({ length: plan.members }, (_, at) => at + 1)
    if (plan.protocol === 'pbft')
      for (const n of numbers) this.#signers.set(this.nameOf(n), nodeSuite.signer(randomBytes(32)))
    for (const n of numbers) this.members.push(this.newMember(n, numbers))
  }

  get isOver(): boolean {
    return this.healedAt !== null
  }

  get id(): string {
    const names = Array.from({ length: this.plan.members }, (_, at) => this.nameOf(at + 1))
    return clusterIdOf(TOKEN, names)
  }

  machineOf(n: number): string {
    return `n${n}`.padEnd(this.plan.nameLength, '.example-host')
  }

  nameOf(n: number): string {
    return this.machineOf(n).slice(0, 57)
  }

  /** Creates a stopped member on machine `n`. `initial` lists its initial cluster's machines. */
  newMember(n: number, initial: readonly number[], more: Partial<NodeConfig> = {}): Member {
    const { runtime, network, plan } = this
    const [machine, name] = [this.machineOf(n), this.nameOf(n)]
    const signer = this.#signers.get(name)
    const config: NodeConfig = {
      name,
      protocol: plan.protocol,
      dataDir: DATA_DIR,
      listenPeers: [{ host: machine, port: PEER_PORT }],
      listenClients: [{ host: machine, port: CLIENT_PORT }],
      listenMetrics: [],
      advertiseClients: [],
      initialCluster: initial.map((one) => ({
        name: this.nameOf(one),
        address: { host: this.machineOf(one), port: PEER_PORT },
      })),
      clusterToken: TOKEN,
      enableFaultInjection: false,
      stateCheckMs: 4_000,
      http: DEFAULT_HTTP,
      dashboard: 'off',
      pbft:
        signer === undefined
          ? null
          : {
              ...{ replicas: this.#replicas, clients: [], allowAnonymousClients: true, signer },
              client: nodeSuite.signer(randomBytes(32)),
            },
      peerAuth: { secret: this.#secret, mode: null },
      timing: plan.timing,
      leaderPriority: plan.hasPriorities ? n : 0,
      limits: {
        ...DEFAULT_LIMITS,
        snapshotEntries: plan.snapshotEntries,
        keepEntries: plan.snapshotEntries / 4,
        segmentBytes: ['bulk', 'overload', 'starvation'].includes(plan.load)
          ? 1024 * 1024
          : 64 * 1024,
        quotaBytes: plan.load === 'quota' || plan.load === 'emptied' ? QUOTA_BYTES : null,
        recorderBytes: 0,
      },
      users: this.#users,
      ...more,
    }
    return new Member({
      runtime,
      network,
      label: `n${n}`,
      machine,
      config,
      syncMs: plan.syncMs,
      onStart: (member) => void checkReadiness(this, member),
      newMachine: (member) => this.newMachine(member),
    })
  }

  get #replicas() {
    return [...this.#signers].map(([name, { publicKey }]) => ({ name, publicKey }))
  }

  networkOf(machine: string): Network {
    this.clientMachines.add(machine)
    return this.network.of(machine, this.runtime.outside)
  }

  dialFrom(machine: string): Dial {
    const network = this.networkOf(machine)
    return (endpoint) => connect(endpoint, { receiveBytesMax: 64 * 1024 * 1024 }, { network })
  }

  /** Returns an etcd client with all endpoints. It logs in if authentication is enabled. */
  etcd(machine: string, user: User | null = ROOT): EtcdClient {
    return new EtcdClient(this.clientOptions(machine, user))
  }

  /** Returns a client of the native `quorate.v1` API. */
  quorate(machine: string, keyring?: Keyring, signer?: Signer, limits?: ClientLimits): Client {
    const cluster = { clusterId: this.id, replicas: this.#replicas }
    // List only the initial replicas. The client discovers those that are added.
    const endpoints = cluster.replicas.map((_, at) => `${this.machineOf(at + 1)}:${CLIENT_PORT}`)
    return new Client({
      ...this.clientOptions(machine, ROOT),
      ...limits,
      transport: this.one('unary', 'stream'),
      ...(this.plan.protocol === 'pbft'
        ? { pbft: { cluster, ...(keyring && { keyring }), ...(signer && { signer }) }, endpoints }
        : {}),
    })
  }

  /** Returns a native client once its PBFT module is imported, which takes real time. */
  async loadedQuorate(
    machine: string,
    keyring?: Keyring,
    signer?: Signer,
    limits?: ClientLimits,
  ): Promise<Client> {
    await this.sleep(0)
    const client = this.quorate(machine, keyring, signer, limits)
    const first = attempt(() => client.get('/'))
    await this.runtime.real(() => import('../../client/pbft/engine.js'))
    await first
    return client
  }

  clientOptions(machine: string, user: User | null = ROOT) {
    const { members, changesMembers, tokens, load } = this.plan
    const least = load === 'light' ? AUTO_JOIN_MACHINES : 0
    const count = Math.max(least, members + (changesMembers ? SPARE_MACHINES : 0))
    const first = this.world.int(0, count - 1)
    const endpoints = Array.from(
      { length: count },
      (_, at) => `${this.machineOf(1 + ((first + at) % count))}:${CLIENT_PORT}`,
    )
    const login = tokens === null || user === null ? {} : { user }
    return { endpoints, dial: this.dialFrom(machine), ...login }
  }

  one<T>(...items: T[]): T {
    return pick(this.world.random, items)
  }

  mark(what: NodeMark): void {
    this.marks.set(what, (this.marks.get(what) ?? 0) + 1)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.runtime.outside.after(ms, resolve))
  }

  /** Waits for a random time with this mean. Returns false once the faults have ended. */
  async pause(meanMs: number): Promise<boolean> {
    await this.sleep(this.world.exponential(meanMs))
    return !this.isOver
  }

  /** Retries a step until it returns a value. Fails the run if a healed cluster takes too long. */
  async until<T>(
    what: string | (() => string),
    step: () => Promise<T | null | false> | T | null | false,
    pauseMs = 100,
  ): Promise<T> {
    const beganAt = this.world.now
    for (;;) {
      const result = await attempt(async () => step())
      if (!(result instanceof Error) && result !== null && result !== false) return result
      if (this.world.now > Math.max(beganAt, this.healedAt ?? this.world.now) + HEALED_MS_MAX) {
        const why = result instanceof Error ? `: ${result.message}` : ''
        const text = typeof what === 'string' ? what : what()
        throw new Violation('recovers', `${text}: not within ${HEALED_MS_MAX} ms${why}`)
      }
      await this.sleep(pauseMs)
    }
  }
}

/** Returns a request's result, or its error if clients must expect that error. Throws any other. */
export async function attempt<T>(request: () => Promise<T>): Promise<T | ClientError | RpcError> {
  try {
    return await request()
  } catch (error) {
    if (error instanceof ClientError || error instanceof RpcError) return error
    throw error
  }
}

function usersOf({ tokens }: Plan): UsersConfig {
  if (tokens === null) return DEFAULT_USERS
  const users = { ...DEFAULT_USERS, rootPassword: ROOT.password }
  if (tokens === 'simple') return users
  const key = createSecretKey(randomBytes(32))
  const jwt = { algorithm: 'HS256', signingKey: key, verifyingKey: key, ttlMs: users.tokenTtlMs }
  return { ...users, jwt }
}
