/** A running cluster in simulated time, and clients whose traffic is recorded. */
import { dialEndpoint } from '../../../../src/client/dial.js'
import { Client, type ClientOptions, EtcdClient } from '../../../../src/client/index.js'
import { PROBE } from '../../../../src/client/liveness.js'
import { STATUS } from '../../../../src/client/methods.js'
import type { Channel } from '../../../../src/rpc/types.js'
import { type Cluster, ROOT } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import type { Plan } from '../../../../src/self-test/nodes/plan.js'
import { simulated } from './simulated.js'

export const LAN = { latencyMs: 0.2, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 }

export const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

export class Scene {
  readonly cluster: Cluster
  readonly leader: Member
  readonly follower: Member
  /** Each call, and each message of a stream but the subscriptions of PBFT. */
  readonly sent: { endpoint: string; path: string; at: number }[] = []
  /** What the clients have written to their sockets. */
  sentBytes = 0
  /** By endpoint: added to the round trip. */
  readonly delaysMs = new Map<string, number>()
  closedConnections = 0
  movedWatches = 0

  constructor(cluster: Cluster, leader: Member) {
    this.cluster = cluster
    this.leader = leader
    this.follower = cluster.members.find((one) => one !== leader)!
  }

  options(first: Member = this.follower): ClientOptions {
    const { members, plan } = this.cluster
    const endpoints = [...new Set([first, ...members])].map(({ endpoint }) => endpoint)
    return { endpoints, dial: (to) => this.#dial(to), ...(plan.tokens && { user: ROOT }) }
  }

  async client(more: Partial<ClientOptions> = {}): Promise<Client> {
    const replicas = this.leader.config.pbft?.replicas
    const pbft = replicas && { pbft: { cluster: { clusterId: this.cluster.id, replicas } } }
    const client = new Client({ ...this.options(), ...pbft, ...more })
    const first = client.get('key')
    await this.cluster.runtime.real(() => import('../../../../src/client/pbft/engine.js'))
    await first
    return client
  }

  async watch(at?: Member) {
    const onDisconnect = () => void this.movedWatches++
    const watch = new EtcdClient(this.options(at)).watch('watched', { onDisconnect })
    await watch.created
    return watch
  }

  /** Probes do not count, nor does the question with which a PBFT client connects again. */
  callsTo({ endpoint }: Member, since: number): number {
    const calls = this.sent.filter(
      ({ path, at }) => ![PROBE.path, STATUS.path].includes(path) && at >= since,
    )
    return calls.filter((one) => one.endpoint === endpoint).length
  }

  #dial(endpoint: string): Channel {
    const { dial } = this.cluster.networkOf('client')
    let open = 0
    const counted: typeof dial = (...values) => {
      const socket = dial(...values)
      let hasReceived = false
      const onData = socket.onData.bind(socket)
      socket.onData = (callback) =>
        onData((bytes) => {
          hasReceived = true
          callback(bytes)
        })
      open++
      socket.onClose(() => {
        const isLosingHedge = --open > 0 && !hasReceived
        if (!isLosingHedge) this.closedConnections++
      })
      const write = socket.write.bind(socket)
      socket.write = (bytes) => {
        this.sentBytes += bytes.length
        const delayMs = this.delaysMs.get(endpoint)
        if (delayMs === undefined) return write(bytes)
        setTimeout(write, delayMs, Buffer.from(bytes))
        return true
      }
      return socket
    }
    const channel = dialEndpoint(endpoint, { network: { dial: counted } })
    const [unary, stream] = [channel.unary.bind(channel), channel.stream.bind(channel)]
    const note = (path: string) => this.sent.push({ endpoint, path, at: performance.now() })
    channel.unary = (method, ...rest) => {
      note(method.path)
      return unary(method, ...rest)
    }
    channel.stream = (method, options) => {
      const opened = stream(method, options)
      const write = opened.write.bind(opened)
      opened.write = (message) => {
        if ((message as { commands?: unknown[] }).commands?.length !== 0) note(method.path)
        return write(message)
      }
      return opened
    }
    return channel
  }
}

export function played(
  { memoryBytes, ...plan }: Partial<Plan> & { readonly memoryBytes?: number },
  script: (scene: Scene) => Promise<void>,
): Promise<void> {
  const { protocol = 'raft', members = protocol === 'raft' ? 3 : 4 } = plan
  const timing = { electionTimeoutMs: 1_000, heartbeatMs: 100, tickMs: 20 }
  const plain = { nameLength: 0, syncMs: 1, hasPriorities: false, timing, network: LAN }
  return simulated({ ...plain, load: 'light', protocol, members, ...plan }, async (cluster) => {
    for (const member of cluster.members) {
      member.memoryBytes = memoryBytes ?? member.memoryBytes
      member.start()
    }
    await sleep(4_000)
    const leader = cluster.members.find(({ node }) => node?.status.numbers().isLeader)
    await script(new Scene(cluster, leader!))
  })
}

export async function timed(work: Promise<unknown>): Promise<number> {
  const from = performance.now()
  await work
  return performance.now() - from
}
