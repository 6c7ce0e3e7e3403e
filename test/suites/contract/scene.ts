/**
 * The cluster of one cell, set up as docs/first-start.md says, and over PBFT as docs/pbft.md
 * does. Its last member is the program's `home`: a way in that has a node of its own runs that
 * member, and all others are servers.
 */

import { join } from 'node:path'
import { toHex } from '../../../src/base/bytes.js'
import { SILENT } from '../../../src/base/log.js'
import { dialEndpoint } from '../../../src/client/dial.js'
import { Client, EtcdClient, type PbftTrust } from '../../../src/client/index.js'
import { clientTls } from '../../../src/client/tls.js'
import type { ProtocolName } from '../../../src/consensus/protocols.js'
import { readClusterFile } from '../../../src/crypto/cluster-file.js'
import { readKeyFile } from '../../../src/crypto/key-file.js'
import { Permission_Type } from '../../../src/gen/etcd/api/authpb/auth.js'
import { HealthCheckResponse_ServingStatus } from '../../../src/gen/grpc/health/v1/health.js'
import type { NodeOptions } from '../../../src/index.js'
import { CommandTag, encodeCommand } from '../../../src/machine/kv/commands.js'
import { etcdAuth } from '../../../src/rpc/etcd-services.js'
import { health } from '../../../src/rpc/services.js'
import type { Program } from './program.js'
import { type Flags, type GatewayName, type Site, until } from './site.js'

export interface Way {
  readonly api: 'Client' | 'EtcdClient' | 'tables' | 'command'
  /** Where the member `home` runs. `alone`: in the program, and it has no peers. */
  readonly home: 'server' | 'program' | 'alone'
  /** Over PBFT it trusts the servers, which have its key. Otherwise none has a client's key. */
  readonly trustsServers?: true
  /** It needs the locks and sockets of a real directory. */
  readonly needsProcesses?: true
  open(scene: Scene): Promise<Program>
}

/** What a promise changes of the defaults, for a server and for a program. */
export interface Settings {
  readonly gatewayFlags?: Flags
  readonly flags?: Flags
  readonly options?: Partial<NodeOptions>
}

/** Raft: the user of `asOtherApplication`, once authentication is enabled. */
export const ROOT = { name: 'root', password: 'secret' }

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
  /** Whether the members' ports use TLS. Only real machines support it. */
  hasTls = false
  /** What the tables have reported to `onError`. An `Error` would keep them alive in its stack. */
  readonly reported: string[] = []
  /** The callbacks that the application passes. The promises cause problems, so these are quiet. */
  callbacks = this.#newCallbacks()
  /** The endpoints of the running gateways. */
  readonly gateways = new Map<GatewayName, Promise<string>>()
  readonly #pki: string
  readonly #owned: { close(): unknown }[] = []
  #turn = 0
  #isHomeAdded = false

  /** `pki`: a folder of `quorate pki`, with the clients `app` and `admin`, which is root. */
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
    return { endpoints: this.endpoints, ...this.site.reach, ...this.login, ...this.#tlsOf('app') }
  }

  /** Starts the gateway unless it runs, and resolves with the options of its clients. */
  async throughGateway(name: GatewayName = 'gateway') {
    const { tls } = this.#tlsOf('app')
    if (!this.gateways.has(name)) {
      const started = this.site.gateway(name, {
        clusterFile: this.file('cluster.json'),
        signingKeyFile: this.file(name === 'gateway' ? 'app.key' : 'admin.key'),
        endpoints: this.endpoints.join(),
        ...(tls && {
          cacert: tls.caFile,
          clientCertFile: tls.certFile,
          clientKeyFile: tls.keyFile,
        }),
        ...this.settings.gatewayFlags,
      })
      this.gateways.set(name, started)
    }
    return { endpoints: [await this.gateways.get(name)!], ...this.site.reach }
  }

  /** Gives the work a new etcd client of another application, which has all permissions. */
  async asOtherApplication<T>(work: (etcd: EtcdClient) => Promise<T>): Promise<T> {
    const first = this.#turn++ % this.endpoints.length
    const endpoints = [...this.endpoints.slice(first), ...this.endpoints.slice(0, first)]
    const etcd = new EtcdClient(
      this.protocol === 'pbft'
        ? await this.throughGateway('admin-gateway')
        : { ...this.clientOptions, endpoints, ...(this.login.user && { user: ROOT }) },
    )
    return work(etcd).finally(() => etcd.close())
  }

  get homeOptions(): NodeOptions {
    const { home: name, protocol } = this
    const { listenPeer, dataDir } = this.site.seat(name)
    const clusterFile = this.file('cluster.json')
    const keys = { keyFile: this.file(`${name}.key`), clientKeyFile: this.file('app.key') }
    return {
      ...{ name, dataDir, listenPeer, peers: Object.fromEntries(this.#peersOf(name)) },
      ...(protocol === 'pbft' && { protocol, pbft: { clusterFile, ...keys } }),
      ...(this.#isHomeAdded && { clusterState: 'existing' }),
      ...this.#tlsOf(name),
      ...this.settings.options,
    }
  }

  /** The keys with which a `Client` signs. */
  trustOf(client: 'app' | 'admin'): { readonly pbft?: PbftTrust } {
    if (this.protocol === 'raft') return {}
    const cluster = readClusterFile(this.file('cluster.json'))
    return { pbft: { cluster, signer: readKeyFile(this.file(`${client}.key`)) } }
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
    if (this.protocol === 'pbft') await this.addUser()
    await until('the program to be ready', () => program.isReady())
    return program
  }

  /** PBFT: gives the program's key a role, which does not cover all keys. */
  async addUser(): Promise<void> {
    const [name, role] = [this.#user, 'app']
    const user = { name, password: '', hashedPassword: '', options: { noPassword: true } }
    const perm = {
      permType: Permission_Type.READWRITE,
      key: Buffer.from('/'),
      rangeEnd: Buffer.from('~'),
    }
    await this.#asRoot([
      [CommandTag.ROLE_ADD, etcdAuth.roleAdd.request.encode({ name: role })],
      [
        CommandTag.ROLE_GRANT_PERMISSION,
        etcdAuth.roleGrantPermission.request.encode({ name: role, perm }),
      ],
      [CommandTag.USER_ADD, etcdAuth.userAdd.request.encode(user)],
      [CommandTag.USER_GRANT_ROLE, etcdAuth.userGrantRole.request.encode({ user: name, role })],
    ])
  }

  /** PBFT: takes the rights of the program's key. */
  deleteUser(): Promise<void> {
    return this.#asRoot([
      [CommandTag.USER_DELETE, etcdAuth.userDelete.request.encode({ name: this.#user })],
    ])
  }

  get #user(): string {
    return toHex(readKeyFile(this.file('app.key')).publicKey)
  }

  /** The command line cannot reach a simulated site. */
  #asRoot(commands: readonly [CommandTag, Uint8Array][]): Promise<void> {
    return this.operate(async ({ client }) => {
      for (const [tag, request] of commands) {
        const result = await client.submit(encodeCommand(tag, request), { timeoutMs: 60_000 })
        if (result[0] !== 0) throw new Error(Buffer.from(result.subarray(1)).toString())
      }
    })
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
    const { listenPeer, client, dataDir } = this.site.seat(name)
    const { tls } = this.#tlsOf(name)
    const scheme = tls ? 'https' : 'http'
    const peers = this.#peersOf(name).map(([one, address]) => `${one}=${scheme}://${address}`)
    this.site.serve(name, {
      ...{ name, dataDir, initialCluster: peers.join() },
      ...{ listenPeerUrls: `${scheme}://${listenPeer}`, listenClientUrls: `${scheme}://${client}` },
      ...(tls && {
        ...{ certFile: tls.certFile, keyFile: tls.keyFile, trustedCaFile: tls.caFile },
        ...{ peerCertFile: tls.certFile, peerKeyFile: tls.keyFile, peerTrustedCaFile: tls.caFile },
      }),
      ...(this.#isHomeAdded && name === this.home && { initialClusterState: 'existing' }),
      ...(this.protocol === 'pbft' && {
        protocol: 'pbft',
        clusterFile: this.file('cluster.json'),
        signingKeyFile: this.file(`${name}.key`),
        ...(this.way.trustsServers && { clientSigningKeyFile: this.file('app.key') }),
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
    const [client, etcd] = [
      new Client({ ...options, ...this.trustOf('admin') }),
      new EtcdClient(options),
    ]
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
    const { tls } = this.#tlsOf('app')
    const channel = tls
      ? dialEndpoint(`https://${endpoint}`, { tls: clientTls(tls) })
      : (this.site.reach.dial ?? dialEndpoint)(endpoint)
    const { status } = await channel
      .unary(health.check, { service: 'quorate.v1.Quorate' }, { timeoutMs: 1_000 })
      .finally(() => channel.close())
    return status === HealthCheckResponse_ServingStatus.SERVING
  }

  /** Closes it at the end of the cell. */
  own<T extends { close(): unknown }>(thing: T): T {
    this.#owned.push(thing)
    return thing
  }

  get owned(): readonly object[] {
    return this.#owned
  }

  /** Closes what the scene owns, and drops its references to that and to the callbacks. */
  async close(): Promise<void> {
    for (const thing of this.#owned.splice(0).reverse()) await thing.close()
    this.callbacks = this.#newCallbacks()
  }

  #newCallbacks() {
    return { log: { ...SILENT }, onError: (error: Error) => void this.reported.push(error.message) }
  }

  #tlsOf(name: string): { readonly tls?: Record<'caFile' | 'certFile' | 'keyFile', string> } {
    if (!this.hasTls) return {}
    const [certFile, keyFile] = [this.file(`${name}.crt`), this.file(`${name}.tls.key`)]
    return { tls: { caFile: this.file('ca.crt'), certFile, keyFile } }
  }

  #peersOf(name: string): [string, string][] {
    const knowsHome = !this.#isHomeAdded || name === this.home
    const names = knowsHome ? [...this.others, this.home] : this.others
    return names.map((one) => [one, this.site.seat(one).peer])
  }
}
