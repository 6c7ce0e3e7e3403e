/**
 * The cluster of one cell, set up as docs/operating.md says. Its last member is the program's `home`:
 * a way in that has a node of its own runs that member, and all others are servers.
 */
import { join } from 'node:path'
import { dialEndpoint } from '../../src/client/dial.js'
import { Client, EtcdClient, type PbftTrust } from '../../src/client/index.js'
import type { ProtocolName } from '../../src/consensus/protocols.js'
import { readClusterFile } from '../../src/crypto/cluster-file.js'
import { readKeyFile } from '../../src/crypto/key-file.js'
import { HealthCheckResponse_ServingStatus } from '../../src/gen/grpc/health/v1/health.js'
import type { NodeOptions } from '../../src/index.js'
import { health } from '../../src/rpc/services.js'
import type { Program } from './program.js'
import { type Flags, type Site, until } from './site.js'

export interface Way {
  /** Where the member `home` runs. `alone`: in the program, and it has no peers. */
  readonly home: 'server' | 'program' | 'alone'
  /** Over PBFT it signs with its own key, so the replicas have no client's key. */
  readonly signs?: true
  /** It needs the locks and sockets of a real directory. */
  readonly needsProcesses?: true
  open(scene: Scene): Promise<Program>
}

/** What a promise changes of the defaults, for a server and for a program. */
export interface Settings {
  readonly flags?: Flags
  readonly options?: Partial<NodeOptions>
}

export class Scene {
  readonly site: Site
  readonly protocol: ProtocolName
  readonly way: Way
  /** The members beside `home`. */
  readonly others: readonly string[]
  readonly home: string
  settings: Settings = {}
  /** What a remote program is given. */
  endpoints: readonly string[]
  login: { readonly user?: { name: string; password: string } } = {}
  readonly #pki: string
  readonly #atEnd: (() => unknown)[] = []
  #isHomeAdded = false

  /** `pki`: a folder of `quorate pki`, with the clients `app` and `admin`. */
  constructor(site: Site, protocol: ProtocolName, way: Way, pki: string) {
    this.site = site
    this.protocol = protocol
    this.way = way
    this.#pki = pki
    const others = protocol === 'raft' ? ['n1', 'n2'] : ['n1', 'n2', 'n3']
    this.others = way.home === 'alone' ? [] : others
    this.home = `n${this.others.length + 1}`
    this.endpoints = this.servers.map((name) => site.seat(name).client)
  }

  get servers(): readonly string[] {
    return this.way.home === 'program' ? this.others : [...this.others, this.home]
  }

  get clientOptions() {
    return { endpoints: this.endpoints, ...this.site.reach, ...this.login }
  }

  get homeOptions(): NodeOptions {
    const { home: name, protocol } = this
    const { peer: listenPeer, dataDir } = this.site.seat(name)
    const clusterFile = this.file('cluster.json')
    const keys = { keyFile: this.file(`${name}.key`), clientKeyFile: this.file('app.key') }
    return {
      ...{ name, dataDir, listenPeer, peers: Object.fromEntries(this.#peersOf(name)) },
      ...(protocol === 'pbft' && { protocol, pbft: { clusterFile, ...keys } }),
      ...(this.#isHomeAdded && { clusterState: 'existing' }),
      ...this.settings.options,
    }
  }

  /** The keys with which a `Client` signs. */
  get trust(): { readonly pbft?: PbftTrust } {
    if (this.protocol === 'raft') return {}
    const cluster = readClusterFile(this.file('cluster.json'))
    return { pbft: { cluster, signer: readKeyFile(this.file('app.key')) } }
  }

  file(name: string): string {
    return join(this.#pki, name)
  }

  /** Starts all members, and resolves with the program once it is served. */
  async start(settings: Settings = {}): Promise<Program> {
    this.settings = settings
    for (const name of this.others) this.serve(name)
    const program = await this.startHome()
    await this.untilReady(this.others)
    await until('the program to be ready', () => program.isReady())
    return program
  }

  /** Raft: starts a cluster without `home`, and adds that member. */
  async addHome(as: 'voter' | 'learner'): Promise<void> {
    this.#isHomeAdded = true
    for (const name of this.others) this.serve(name)
    await this.untilReady(this.others)
    const peerURLs = [`http://${this.site.seat(this.home).peer}`]
    await this.operate(({ etcd }) => etcd.memberAdd({ peerURLs, isLearner: as === 'learner' }))
  }

  startHome(): Promise<Program> {
    if (this.way.home === 'server') this.serve(this.home)
    return this.way.open(this)
  }

  serve(name: string, flags: Flags = this.settings.flags ?? {}): void {
    const { peer, client, dataDir } = this.site.seat(name)
    const peers = this.#peersOf(name).map(([one, address]) => `${one}=http://${address}`)
    this.site.serve(name, {
      ...{ name, dataDir, initialCluster: peers.join() },
      ...{ listenPeerUrls: `http://${peer}`, listenClientUrls: `http://${client}` },
      ...(this.#isHomeAdded && name === this.home && { initialClusterState: 'existing' }),
      ...(this.protocol === 'pbft' && {
        protocol: 'pbft',
        clusterFile: this.file('cluster.json'),
        signingKeyFile: this.file(`${name}.key`),
        ...(!this.way.signs && { clientSigningKeyFile: this.file('app.key') }),
      }),
      ...flags,
    })
  }

  /**
   * Gives the work clients of the servers. A directory without peers is served for that time. That
   * server lacks the promise's settings, so it cannot make up for what the program has left undone.
   */
  async operate<T>(work: (clients: { client: Client; etcd: EtcdClient }) => Promise<T>) {
    const isAlone = this.way.home === 'alone'
    if (isAlone) {
      this.serve(this.home, {})
      await this.untilReady([this.home])
    }
    const endpoints = this.servers.map((name) => this.site.seat(name).client)
    const options = { ...this.clientOptions, endpoints }
    const [client, etcd] = [new Client({ ...options, ...this.trust }), new EtcdClient(options)]
    try {
      return await work({ client, etcd })
    } finally {
      client.close()
      etcd.close()
      if (isAlone) await this.site.kill(this.home)
    }
  }

  async untilReady(names: readonly string[]): Promise<void> {
    for (const name of names)
      await until(`${name} to be ready`, () => this.isReady(this.site.seat(name).client))
  }

  /** The manual's test of readiness for a client port. */
  async isReady(endpoint: string): Promise<boolean> {
    const channel = (this.site.reach.dial ?? dialEndpoint)(endpoint)
    const { status } = await channel
      .unary(health.check, { service: 'quorate.v1.Quorate' }, { timeoutMs: 1_000 })
      .finally(() => channel.close())
    return status === HealthCheckResponse_ServingStatus.SERVING
  }

  /** Closes it at the end of the cell. */
  own<T extends { close(): unknown }>(thing: T): T {
    this.#atEnd.push(() => thing.close())
    return thing
  }

  async close(): Promise<void> {
    for (const end of this.#atEnd.toReversed()) await end()
  }

  #peersOf(name: string): [string, string][] {
    const knowsHome = !this.#isHomeAdded || name === this.home
    const names = knowsHome ? [...this.others, this.home] : this.others
    return names.map((one) => [one, this.site.seat(one).peer])
  }
}
