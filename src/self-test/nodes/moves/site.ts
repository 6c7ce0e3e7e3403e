/** A set of members and their peer addresses. The host names can be pointed at other machines. */
import type { InitialMember } from '../../../node/config.js'
import { relocate } from '../../../node/start/relocate.js'
import { NodeError } from '../../../replica/errors.js'
import type { Cluster } from '../cluster.js'
import { type Member, PEER_PORT } from '../member.js'

/** The poll interval. It is shorter than a tick, in which a leader takes one step of a change. */
const POLL_INTERVAL_MS = 20
const HIDDEN_MS = 2_000
const COMMAND_MS_MAX = 4_000
/** Machines that abandoned host names point to. One refuses connections, and one has no power. */
const [EMPTY, DEAD] = ['empty', 'dead']

export class AddressedMembers {
  joinsByItself: boolean
  readonly #cluster: Cluster
  readonly #members: readonly Member[]
  /** All host names that each member has had. The last is the current one. */
  readonly #hosts = new Map<Member, string[]>()

  constructor(cluster: Cluster, members: readonly Member[], joinsByItself: boolean) {
    this.#cluster = cluster
    this.#members = members
    this.joinsByItself = joinsByItself
    cluster.network.off.add(DEAD)
    for (const member of members) this.#lead(`peer-0.${member.label}`, member)
    this.configure(members)
  }

  urlOf(member: Member): string {
    return `http://${this.entryOf(member).address.host}:${PEER_PORT}`
  }

  /** Returns the member's name and address. With `isStale`, it is the previous address. */
  entryOf(member: Member, isStale = false) {
    const hosts = this.#hosts.get(member) ?? []
    const host = (isStale ? hosts.at(-2) : undefined) ?? hosts.at(-1) ?? ''
    return { name: member.config.name, address: { host, port: PEER_PORT } }
  }

  /** Sets the peer list for the next start of `some`. It has the outdated address of `stale`. */
  configure(some: readonly Member[], stale: Member | null = null): void {
    const peers = this.#members.map((one) => this.entryOf(one, one === stale))
    for (const member of some) this.list(member, peers)
  }

  list(member: Member, peers: readonly InitialMember[]): void {
    const autoJoin = this.joinsByItself ? { autoJoin: { peers, bootstraps: false } } : {}
    member.config = { ...member.config, initialCluster: peers, ...autoJoin }
  }

  /** Gives stopped members new addresses. With `swaps`, each gets the address of the next. */
  move(moved: readonly Member[], swaps = false): void {
    const cluster = this.#cluster
    const before = moved.map((member) => this.entryOf(member).address.host)
    for (const host of before) cluster.network.hosts.set(host, cluster.one(EMPTY, EMPTY, DEAD))
    for (const [at, member] of moved.entries()) {
      const fresh = `peer-${this.#hosts.get(member)?.length}.${member.label}`
      this.#lead((swaps && before[(at + 1) % before.length]) || fresh, member)
    }
  }

  /** Stops the members, and resolves when they have exited. Faults no longer restart them. */
  async stop(some: readonly Member[]): Promise<void> {
    const cluster = this.#cluster
    for (const member of some) {
      member.isSupervised = false
      // Stop gracefully only while no fault is active, as one may break the shutdown deadline.
      const isCalm = cluster.world.now > cluster.faultsEndAt && !member.isStopping
      if (isCalm && cluster.world.chance(0.3)) member.stop()
      else member.kill(cluster.one('process', 'power'))
    }
    await cluster.until('they stop', () => some.every(({ process }) => process === null))
  }

  async start(some: readonly Member[]): Promise<void> {
    const cluster = this.#cluster
    for (const member of some) {
      await cluster.sleep(cluster.one(0, cluster.world.int(0, 500)))
      member.isSupervised = true
      member.start()
    }
  }

  get isReady(): boolean {
    return this.#members.every(({ node }) => node?.status.notReady() === null)
  }

  /** Resolves as soon as all members are ready, so that the next step follows immediately. */
  async untilReady(): Promise<void> {
    const cluster = this.#cluster
    const why = () =>
      this.#members.map(({ node }) => node?.status.notReady() ?? (node ? '' : 'down'))
    await cluster.until(
      () => `all members are ready (${why().join('; ')})`,
      () => this.isReady,
      POLL_INTERVAL_MS,
    )
  }

  /**
   * Resolves when all members are ready and use the current addresses. A connection from a stale
   * DNS result hides a move for as long as it lasts, so such connections are reset.
   */
  async untilFound(): Promise<void> {
    const { world, network } = this.#cluster
    const wanted = new Map(this.#members.map((one) => [one.config.name, this.urlOf(one)]))
    const knows = ({ node }: Member) =>
      node?.members.list.every(({ name, peerUrls }) =>
        peerUrls.every((url) => url === wanted.get(name)),
      )
    let breakAt = world.now + HIDDEN_MS
    const areFound = (): boolean => {
      if (this.isReady && this.#members.every(knows)) return true
      if (world.now < breakAt) return false
      breakAt = world.now + HIDDEN_MS
      for (const stream of [...network.streams]) {
        const machine = network.hosts.get(stream.remote.replace(/:\d+$/, ''))
        if (machine === undefined || stream.reached === null) continue
        if (!stream.reached.authority.startsWith(`[${machine}]`)) stream.reset()
      }
      return false
    }
    await this.#cluster.until(
      'all members are ready at their addresses',
      areFound,
      POLL_INTERVAL_MS,
    )
  }

  /** Whether the log of each member has exactly the members, at their present addresses. */
  isRecorded(): boolean {
    const wanted = this.#members.map((member) => this.urlOf(member)).sort()
    return this.#members.every(({ node }) => {
      const { configuration, configuredAt = 0, commitIndex = 0 } = node?.replica.core ?? {}
      const urls = configuration?.members.flatMap(({ details }) => details?.peerUrls ?? [])
      return configuredAt <= commitIndex && urls?.sort().join() === wanted.join()
    })
  }

  /** Runs `quorate relocate`, and resolves with its output or its error message. */
  async relocate(kind: 'moved' | 'copy', at: Member): Promise<string> {
    const cluster = this.#cluster
    const said = await relocate({
      kind,
      endpoints: [`${this.entryOf(at).address.host}:${PEER_PORT}`],
      secret: at.config.peerAuth.secret,
      way: { network: cluster.networkOf('operator') },
      timeoutMs: COMMAND_MS_MAX,
    }).catch((error: unknown) => {
      if (error instanceof NodeError) return error.message
      throw error
    })
    cluster.world.tell(() => `operator: relocate ${kind}: ${said}`)
    return said
  }

  #lead(host: string, member: Member): void {
    this.#hosts.set(member, [...(this.#hosts.get(member) ?? []), host])
    this.#cluster.network.hosts.set(host, member.machine)
  }
}
