/**
 * The machines, settings and volumes of an auto-join cluster. A removed volume is kept, and is
 * restored if the cluster has no majority without it. Every run can therefore end with a working
 * cluster, which must have all acknowledged writes.
 */
import type { Configuration } from '../../../consensus/contract.js'
import { addedAt, type NodeId } from '../../../consensus/ids.js'
import { isVoter, voteResult } from '../../../consensus/quorum.js'
import type { NodeConfig } from '../../../node/config.js'
import { type InitResult, init } from '../../../node/start/init.js'
import { GRANT_MS } from '../../../node/start/permit.js'
import { NodeError } from '../../../replica/errors.js'
import type { DiskImage } from '../../../wal/memory-file-system.js'
import type { Cluster } from '../cluster.js'
import { identityOf } from '../first-start.js'
import { type Member, PEER_PORT } from '../member.js'
import { AUTO_JOIN_MACHINES } from '../plan.js'
import type { JoinChecks } from './checks.js'

/** The shortest and longest time that a cluster lacks a majority before a volume is restored. */
const LOST_MS = [3_000, 15_000] as const

export interface Volume {
  readonly identity: ReturnType<typeof identityOf>
  readonly from: Member
  readonly image: DiskImage
}

export class AutoJoinMachines {
  /** One machine for each member name. */
  readonly machines: readonly Member[]
  /** The number of machines, from the first on, that are configured as peers. */
  size: number
  bootstraps = true
  /** The number of `quorate init` commands that may still take effect. */
  inits = 0
  readonly #cluster: Cluster
  readonly #checks: JoinChecks
  readonly #taken = new Set<Volume>()
  #doubles = 0

  /** Replaces the cluster's members, which have not started, by auto-join machines. */
  constructor(cluster: Cluster, checks: JoinChecks) {
    this.#cluster = cluster
    this.#checks = checks
    this.size = cluster.plan.members
    const length = Math.max(this.size, AUTO_JOIN_MACHINES)
    this.machines = Array.from({ length }, (_, at) => cluster.newMember(at + 1, []))
    cluster.members.splice(0, this.size, ...this.machines)
    for (const member of this.machines) member.isSupervised = false
    this.configure()
  }

  get peers(): Member[] {
    return this.machines.slice(0, this.size)
  }

  /** Updates the peers' settings for their next start. Other machines keep their old settings. */
  configure(): void {
    for (const member of this.peers) member.config = { ...member.config, ...this.#settings() }
  }

  #settings(hostOf = ({ machine }: Member): string => machine): Partial<NodeConfig> {
    const peers = this.peers.map((peer) => ({
      name: peer.config.name,
      address: { host: hostOf(peer), port: PEER_PORT },
    }))
    return { initialCluster: peers, autoJoin: { peers, bootstraps: this.bootstraps } }
  }

  /** Creates a duplicate of a member: a node with the same name on a new machine. */
  newDouble(of: Member, hasOwnAddress: boolean): Member {
    const cluster = this.#cluster
    const n = this.machines.length + ++this.#doubles
    const settings = this.#settings((peer) =>
      peer === of && hasOwnAddress ? cluster.machineOf(n) : peer.machine,
    )
    return cluster.newMember(n, [], { name: of.config.name, ...settings })
  }

  /**
   * Whether these members may be wiped. With `bootstrap` enabled, or while `init` runs, peers that
   * are all empty look like a new installation. One of them must therefore keep its directory.
   */
  mayLose(lost: readonly Member[]): boolean {
    this.#checks.look()
    const { committed } = this.#checks
    if ((!this.bootstraps && this.inits === 0) || committed === null) return true
    return this.peers.some((peer) => {
      const { uid, formed } = identityOf(peer.disk)
      const isMember = committed.members.some((one) => one.uid === uid)
      return !lost.includes(peer) && isMember && formed === true
    })
  }

  /** Runs `quorate init` against one peer. Resolves with null if it fails or times out. */
  async init(at: Member, timeoutMs: number): Promise<InitResult['outcome'] | null> {
    const cluster = this.#cluster
    this.inits++
    const result = await init({
      secret: at.config.peerAuth.secret,
      way: { network: cluster.networkOf('operator') },
      endpoints: [`${at.machine}:${PEER_PORT}`],
      ...{ restoreFrom: '', timeoutMs },
    }).catch((error: unknown) => {
      if (!(error instanceof NodeError)) throw error
      return { outcome: null, message: error.message }
    })
    cluster.world.tell(() => `init at ${at.label}: ${result.message}`)
    // Keep counting the command, since the bootstrap permits that it granted outlive it.
    void cluster.sleep(GRANT_MS).then(() => this.inits--)
    return result.outcome
  }

  /** Kills the process, and leaves its machine with an empty disk. */
  takeVolume(from: Member): Volume {
    this.#checks.look()
    from.kill(this.#cluster.one('process', 'process', 'power'))
    this.#checks.requireNothingDeleted(from)
    const volume = { identity: identityOf(from.disk), from, image: from.disk.files.snapshotImage() }
    this.#taken.add(volume)
    from.disk.files.wipe()
    return volume
  }

  /** Restores the volume to the machine of its member and starts it. Does so at most once. */
  putBack(volume: Volume): void {
    const { from, image, identity } = volume
    const member = this.machines.find(({ config }) => config.name === from.config.name)
    if (member === undefined || !this.#taken.delete(volume)) return
    this.#cluster.world.tell(() => `${member.label} gets the directory ${identity.uid} back`)
    this.takeVolume(member)
    member.disk.files.restoreImage(image)
    // The cluster may know a duplicate's directory under the duplicate's address.
    if (from !== member) this.#cluster.network.hosts.set(from.machine, member.machine)
    member.start()
  }

  /** Restores removed volumes, after a delay, whenever the cluster lacks a majority. */
  async restoreMajorities(): Promise<void> {
    const cluster = this.#cluster
    for (; ; await cluster.sleep(200)) {
      if (this.#missed() === undefined) continue
      await cluster.sleep(cluster.world.int(...LOST_MS))
      const volume = this.#missed()
      if (volume === undefined) continue
      cluster.mark('majority-lost')
      this.putBack(volume)
    }
  }

  /** Returns a voter's removed volume if the mounted volumes do not form a majority. */
  #missed(): Volume | undefined {
    const { members } = this.#cluster
    for (const configuration of this.#deciding()) {
      const ids = members.map(({ disk }) => voterOf(configuration, identityOf(disk)))
      if (voteResult(configuration, (id) => ids.includes(id)) === 'won') continue
      // Skip volumes whose machine runs another voter: a member and its successor cannot share one.
      const names = members.filter((_, at) => ids[at] !== null).map(({ config }) => config.name)
      return [...this.#taken].find(
        ({ identity, from }) =>
          voterOf(configuration, identity) !== null && !names.includes(from.config.name),
      )
    }
    return undefined
  }

  /** The committed configuration and those after it, each of which an election may need. */
  #deciding(): Configuration[] {
    const { committed, committedAt } = this.#checks
    const later = this.#cluster.members
      .flatMap(({ node }) => node?.replica.core ?? [])
      .filter(({ configuredAt = 0 }) => configuredAt > committedAt)
      .map(({ configuration }) => configuration)
    return committed === null ? later : [committed, ...later]
  }
}

/** Returns the id with which a directory can vote, or null. */
function voterOf(configuration: Configuration, { uid, formed }: Volume['identity']): NodeId | null {
  const member = configuration.members.find((one) => one.uid === uid)
  if (member === undefined || !isVoter(configuration, member.id)) return null
  // An initial member can complete its bootstrap only until the first change (docs/auto-join.md).
  const isTooLate = formed !== true && addedAt(member.id) === 1 && member.details !== undefined
  return isTooLate ? null : member.id
}
