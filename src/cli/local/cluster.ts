/**
 * A cluster of processes on loopback, for tests and benches: of this build, of another, or of etcd.
 *
 *     const cluster = await LocalCluster.start({ protocol: 'pbft', program: olderBuild })
 *     await cluster.node('n4').restart({ program: QUORATE })
 *     await cluster.client.put('key', 'value')
 *     await cluster.close()
 */

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from '../../client/client.js'
import type { ClientOptions } from '../../client/options.js'
import { newGenesis } from '../../consensus/genesis.js'
import { faultsMax } from '../../consensus/pbft/quorum.js'
import type { ProtocolName } from '../../consensus/protocols.js'
import { type ClusterKeys, readClusterFile } from '../../crypto/cluster-file.js'
import { readKeyFile } from '../../crypto/key-file.js'
import type { StatusResponse } from '../../gen/quorate/v1/quorate.js'
import type { NodeTlsFiles } from '../../node/node-options.js'
import { keyArguments } from '../dev/child.js'
import {
  CLUSTER_FILE,
  type Cluster,
  DEFAULT_NODES,
  type DevNode,
  writeCluster,
} from '../dev/folder.js'
import { keyFileOf, secretFileOf, withKeys } from '../dev/keys.js'
import { LocalNode, type ProgramOptions, QUORATE } from './node.js'
import { type PortBlock, reservePorts, reservePortsAt } from './ports.js'
import { LocalProcess, POLL_MS, WAIT_MS_MAX } from './process.js'

/** Timeout of a status request, after which the node counts as down. */
const STATUS_MS_MAX = 1_500
const COMMAND_MS_MAX = 10_000
const PBFT_TOKEN = 'local'

export interface LocalOptions extends ProgramOptions {
  /** Default: raft. */
  readonly protocol?: ProtocolName
  /** The number of nodes, named n1, n2 and so on. Default: 3, and 4 over PBFT. */
  readonly nodes?: number
  /**
   * TLS with client certificates on both ports. `true` creates certificates for the initial nodes
   * and a client. Otherwise the nodes and the client all use the given files.
   */
  readonly tls?: true | NodeTlsFiles
  /** Raft: the members authenticate each other with a shared secret. */
  readonly secret?: boolean
  /** PBFT: keys supplied by the caller. Default: new keys in `root`, as with `quorate dev`. */
  readonly keys?: { readonly clusterFile: string; readonly flags: (name: string) => string[] }
  /**
   * PBFT: the setup of docs/pbft.md. No replica has a client's key, and authentication is
   * enabled. This cluster's clients sign as `root`; `app` and `other` have no permissions.
   */
  readonly parties?: boolean
  /** PBFT: whether the cluster file lists genesis features. Default: true for this build. */
  readonly firstFeatures?: boolean
  /** A directory to keep, for data and `logs/NAME.log`. Default: temporary, in `parentDir`. */
  readonly root?: string
  readonly parentDir?: string | null
  /** Data directories outside `root`, by name. */
  readonly dataDirs?: Readonly<Record<string, string>>
  /** The cluster's first port, for stored data that contains addresses. Default: free ports. */
  readonly basePort?: number
  /** The default timeout of the methods that wait. */
  readonly waitMsMax?: number
}

export class LocalCluster {
  readonly protocol: ProtocolName
  readonly root: string
  nodes: readonly LocalNode[]
  /** PBFT: the initial keys of the replicas. */
  readonly trust: ClusterKeys | null = null
  /** The TLS files for clients of this cluster, or null for plaintext. */
  readonly tls: NodeTlsFiles | null
  /** A client of the initial nodes, which closes with the cluster. */
  readonly client: Client
  readonly #options: LocalOptions
  readonly #ports: PortBlock
  readonly #removed: LocalNode[] = []
  readonly #spawned: LocalProcess[] = []

  /** Prepares the folder, ports and keys. It starts no node. */
  static async create(options: LocalOptions = {}): Promise<LocalCluster> {
    const { basePort } = options
    const ports = await (basePort === undefined ? reservePorts() : reservePortsAt(basePort))
    return new LocalCluster(options, ports)
  }

  /** Starts a cluster, and waits until all nodes are ready. On failure, closes it and throws. */
  static async start(options: LocalOptions = {}): Promise<LocalCluster> {
    const cluster = await LocalCluster.create(options)
    try {
      for (const node of cluster.nodes) node.start()
      await Promise.all(cluster.nodes.map((node) => node.ready(options.waitMsMax)))
      return cluster
    } catch (error) {
      await cluster.close()
      throw error
    }
  }

  private constructor(options: LocalOptions, ports: PortBlock) {
    const { protocol = 'raft', nodes = DEFAULT_NODES[protocol], keys } = options
    this.protocol = protocol
    this.#options = options
    this.#ports = ports
    const members: DevNode[] = []
    for (let i = 1; i <= nodes; i++) members.push(this.#allocatePorts(`n${i}`, members))
    this.root = options.root ?? mkdtempSync(join(options.parentDir ?? tmpdir(), 'quorate-local-'))
    if (options.root !== undefined) mkdirSync(join(this.root, 'logs'), { recursive: true })
    this.tls = this.#tlsOf('client')
    this.nodes = members.map((member) => this.#newNode(member, members, []))
    process.once('exit', this.#destroy)
    const plan = { version: 1 as const, protocol, token: PBFT_TOKEN, nodes: members }
    if (protocol === 'pbft') {
      if (keys === undefined) writeCluster(this.root, this.#withSigningKeys(plan))
      this.trust = readClusterFile(this.clusterFile)
    } else if (options.secret === true) withKeys(this.root, plan)
    if (options.tls === true) this.#makeCertificates()
    this.client = this.newClient({ commandTimeoutMs: COMMAND_MS_MAX })
  }

  get clusterFile(): string {
    return this.#options.keys?.clusterFile ?? join(this.root, CLUSTER_FILE)
  }

  /** PBFT: the private key of a replica or client. */
  keyFile(name: string): string {
    return keyFileOf(this.root, name)
  }

  /** PBFT: the flags with which a command acts as this client. */
  flagsOf(client: string): string[] {
    return ['--cluster-file', this.clusterFile, '--signing-key', this.keyFile(client)]
  }

  get names(): string[] {
    return this.nodes.map(({ name }) => name)
  }

  get endpoints(): string[] {
    return this.nodes.map(({ endpoint }) => endpoint)
  }

  get pids(): number[] {
    return this.nodes.flatMap((node) => (node.alive ? (node.process.child.pid ?? []) : []))
  }

  /** One line for each unexpected exit of a current or removed node. */
  get failures(): string[] {
    return [...this.#removed, ...this.nodes].flatMap(({ name, processes }) =>
      processes.flatMap(({ failure }) => (failure === null ? [] : `${name} ${failure}`)),
    )
  }

  node(name: string): LocalNode {
    const node = this.nodes.find((one) => one.name === name)
    if (node === undefined) throw new Error(`no node ${name}`)
    return node
  }

  endpoint(name: string): string {
    return this.node(name).endpoint
  }

  /** Creates a node on the lowest free ports. The caller adds it as a member and starts it. */
  add(name: string, flags: readonly string[] = []): LocalNode {
    const member = this.#allocatePorts(name, this.nodes)
    const node = this.#newNode(member, [...this.nodes, member], flags)
    this.nodes = [...this.nodes, node]
    return node
  }

  /** Frees the ports and deletes the data of a stopped node. */
  remove(name: string): void {
    const node = this.node(name)
    if (node.alive) throw new Error(`${name} still runs`)
    this.nodes = this.nodes.filter((one) => one !== node)
    this.#removed.push(node)
    rmSync(node.dataDir, { recursive: true, force: true })
  }

  /** Runs another program in `root`. It is killed when the cluster closes. */
  spawn(program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): LocalProcess {
    const started = new LocalProcess([program, ...args], { cwd: this.root, env })
    this.#spawned.push(started)
    return started
  }

  /** Returns a client of all nodes, which the caller closes. */
  newClient(options: Partial<ClientOptions> = {}): Client {
    const own = this.#options.parties === true && { signer: readKeyFile(this.keyFile('root')) }
    return new Client({
      endpoints: this.endpoints,
      ...(this.trust === null ? {} : { pbft: { cluster: this.trust, ...own } }),
      ...(this.tls === null ? {} : { tls: this.tls }),
      ...options,
    })
  }

  /** Returns a node's status, or null. etcd lacks this RPC, so waits for a leader fail with it. */
  async statusOf(name: string): Promise<StatusResponse | null> {
    const { running, endpoint } = this.node(name)
    if (!running) return null
    return await this.client.status(endpoint, { timeoutMs: STATUS_MS_MAX }).catch(() => null)
  }

  /** Returns the status of the nodes that respond. */
  async status(names: readonly string[] = this.names): Promise<StatusResponse[]> {
    const all = await Promise.all(names.map((name) => this.statusOf(name)))
    return all.filter((status) => status !== null)
  }

  /** Returns the node that claims to lead in the highest term or view, without waiting for one. */
  async currentLeader(): Promise<LocalNode | null> {
    const all = await Promise.all(this.names.map((name) => this.statusOf(name)))
    const leader = leaderOf(all)
    return leader === undefined ? null : (this.nodes[all.indexOf(leader)] ?? null)
  }

  /** Waits for a leader that a majority follows, including every live node in `among`. */
  leader(among: readonly string[] = this.names): Promise<string> {
    return this.until(`a leader among ${among.join(', ')}`, () => this.#agreedLeader(among, 0))
  }

  /** Waits for a primary that all but f replicas follow. A lone replica may have left the view. */
  primary(): Promise<string> {
    return this.until('a primary', () =>
      this.#agreedLeader(this.names, faultsMax(this.nodes.length)),
    )
  }

  /** Waits until every node responds and there is a leader. Throws at once if a node has exited. */
  async healthy(): Promise<void> {
    const exceptions = this.protocol === 'pbft' ? faultsMax(this.nodes.length) : 0
    await this.until('an answer of every node, and one leader', async () => {
      const down = this.nodes.find((node) => !node.alive)
      if (down !== undefined)
        throw new Error(`${down.name} ${down.process.failure ?? 'is stopped'}`)
      if ((await this.status()).length < this.nodes.length) return null
      return await this.#agreedLeader(this.names, exceptions)
    })
  }

  /** Waits until these nodes have applied their whole logs and have one state; returns its hash. */
  converged(names: readonly string[] = this.names, msMax?: number): Promise<string> {
    const commonHash = async () => {
      const all = await this.status(names)
      const [first] = all
      if (first === undefined || all.length < names.length) return null
      const isSame = ({ stateHash, appliedIndex, lastIndex }: StatusResponse) =>
        stateHash === first.stateHash &&
        appliedIndex === first.appliedIndex &&
        lastIndex === appliedIndex
      return all.every(isSame) ? first.stateHash : null
    }
    return this.until(`equal state on ${names.join(', ')}`, commonHash, msMax)
  }

  /** Polls `ask` until it returns a value. On timeout, throws with `what` and all statuses. */
  async until<T>(
    what: string,
    ask: () => Promise<T | null>,
    msMax = this.#options.waitMsMax ?? WAIT_MS_MAX,
  ): Promise<T> {
    for (const end = performance.now() + msMax; ; await sleep(POLL_MS)) {
      const answer = await ask()
      if (answer !== null) return answer
      if (performance.now() > end) break
    }
    const lines = await Promise.all(this.nodes.map((node) => this.#describe(node)))
    throw new Error(`waited ${msMax} ms for ${what}: ${lines.join('; ')}`)
  }

  /** Kills all processes, and deletes the temporary directory. Process exit does the same. */
  async close(): Promise<void> {
    this.client.close()
    await Promise.all(this.#processes.map((one) => one.stop('SIGKILL')))
    this.#destroy()
  }

  readonly #destroy = (): void => {
    process.removeListener('exit', this.#destroy)
    for (const { child } of this.#processes) child.kill('SIGKILL')
    this.#ports.release()
    if (this.#options.root === undefined)
      rmSync(this.root, { recursive: true, force: true, maxRetries: 3 })
  }

  get #processes(): LocalProcess[] {
    return [...this.#spawned, ...this.nodes.flatMap(({ processes }) => processes)]
  }

  async #agreedLeader(among: readonly string[], exceptions: number): Promise<string | null> {
    const all = await Promise.all(among.map((name) => this.statusOf(name)))
    const leader = leaderOf(all)
    if (leader === undefined) return null
    const alive = among.filter((name) => this.node(name).alive).length
    const followers = all.filter((status) => status?.leader === leader.name).length
    if (followers < alive - exceptions || followers <= this.nodes.length / 2) return null
    return among[all.indexOf(leader)] ?? null
  }

  async #describe({ name, alive, running }: LocalNode): Promise<string> {
    if (!running) return `${name} ${alive ? 'paused' : 'down'}`
    const status = await this.statusOf(name)
    if (status === null) return `${name} silent`
    const { role, term, leader, lastIndex, commitIndex, appliedIndex, stateHash } = status
    return (
      `${name} ${role} term ${term} leader ${leader} last ${lastIndex} commit ${commitIndex} applied ${appliedIndex} ` +
      `hash ${stateHash.slice(0, 8)} blocks [${status.blocked.join()}] faults ${status.faults.length}`
    )
  }

  #allocatePorts(name: string, taken: readonly DevNode[]): DevNode {
    for (let port = this.#ports.from; port + 1 < this.#ports.end; port += 2)
      if (!taken.some(({ clientPort }) => clientPort === port))
        return { name, clientPort: port, peerPort: port + 1 }
    throw new Error(`a local cluster has ports for ${taken.length} nodes`)
  }

  #newNode(
    member: DevNode,
    initialCluster: readonly DevNode[],
    flags: readonly string[],
  ): LocalNode {
    const options = this.#options
    const { name } = member
    return new LocalNode(member, {
      ...options,
      initialCluster,
      dataDir: options.dataDirs?.[name] ?? join(this.root, name),
      logFile: options.root === undefined ? null : join(this.root, 'logs', `${name}.log`),
      tls: this.tls,
      flags: [
        ...this.#keyFlags(name),
        ...tlsFlags(this.#tlsOf(name)),
        ...(options.flags ?? []),
        ...flags,
      ],
    })
  }

  #withSigningKeys(plan: Cluster): Cluster {
    const { parties, program = QUORATE, firstFeatures = program === QUORATE } = this.#options
    if (parties !== true)
      return { ...withKeys(this.root, plan), ...(firstFeatures && newGenesis()) }
    const listed = withKeys(this.root, plan, ['root', 'app', 'other'])
    const genesis = newGenesis(listed.clients?.[0]?.publicKey)
    return { ...listed, allowAnonymousClients: false, ...genesis }
  }

  #keyFlags(name: string): string[] {
    const { keys, secret, parties } = this.#options
    if (this.protocol === 'raft')
      return secret === true ? ['--cluster-secret-file', secretFileOf(this.root)] : []
    if (keys === undefined && parties !== true)
      return ['--protocol', 'pbft', ...keyArguments(this.root, name)]
    const own = keys?.flags(name) ?? ['--signing-key-file', this.keyFile(name)]
    return ['--protocol', 'pbft', '--cluster-file', this.clusterFile, ...own]
  }

  #tlsOf(name: string): NodeTlsFiles | null {
    const { tls = null } = this.#options
    if (tls !== true) return tls
    const file = (last: string) => join(this.root, 'tls', last)
    return {
      caFile: file('ca.crt'),
      certFile: file(`${name}.crt`),
      keyFile: file(`${name}.tls.key`),
    }
  }

  #makeCertificates(): void {
    execFileSync(process.execPath, [
      ...[QUORATE, 'pki', '--dir', join(this.root, 'tls'), '--protocol', 'raft'],
      ...['--nodes', this.names.join(), '--clients', 'client'],
      ...(this.trust === null ? [] : ['--token', this.trust.token]),
    ])
  }
}

function leaderOf(all: readonly (StatusResponse | null)[]): StatusResponse | undefined {
  return all
    .filter((status) => status !== null)
    .filter(({ role, formed }) => formed && (role === 'leader' || role === 'primary'))
    .sort((a, b) => b.term - a.term)[0]
}

function tlsFlags(tls: NodeTlsFiles | null): string[] {
  if (tls === null) return []
  return ['--', '--peer-'].flatMap((prefix) => [
    ...[`${prefix}cert-file`, tls.certFile, `${prefix}key-file`, tls.keyFile],
    ...[`${prefix}trusted-ca-file`, tls.caFile],
  ])
}
