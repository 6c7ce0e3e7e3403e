/** Tracks the configurations of an auto-join cluster, and checks each admission and removal. */
import type { Configuration, CoreStatus } from '../../../consensus/contract.js'
import { addedAt, type NodeId } from '../../../consensus/ids.js'
import { IDENTITY_FILE } from '../../../node/directory/files.js'
import type { RunningNode } from '../../../node/start-node.js'
import { WAL_FOLDER } from '../../../replica/storage.js'
import { check } from '../../../sim/checkers/violation.js'
import type { Cluster } from '../cluster.js'
import type { Member } from '../member.js'

/** The poll interval. It is shorter than a tick, in which a leader takes one step of a change. */
const POLL_INTERVAL_MS = 25
/**
 * A member that was connected for this long must not be replaced. A newer connection may have
 * opened after the leader's decision.
 */
const CONNECTED_MS_MIN = 2_000

export class JoinChecks {
  /** The newest configuration that is committed. Null until the cluster has had a leader. */
  committed: Configuration | null = null
  committedAt = 0
  /** The names that the operator has asked to remove. */
  readonly leaving: Set<string> = new Set()
  /** The names in `leaving` whose removal was acknowledged. */
  readonly unwanted: Set<string> = new Set()
  readonly #cluster: Cluster
  /** The uids of all data directories that the original cluster has ever listed as members. */
  readonly #listed = new Set<string>()
  readonly #uidOfId = new Map<NodeId, string>()
  /** By machine: the uids of the data directories on its volume that have held log entries. */
  readonly #used = new Map<Member, Set<string>>()
  /** Each leader's configuration at the last poll, and since when each voter has been connected. */
  readonly #leaders = new WeakMap<RunningNode, Lead>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  async watch(): Promise<void> {
    for (; ; await this.#cluster.sleep(POLL_INTERVAL_MS)) this.look()
  }

  look(): void {
    for (const member of this.#cluster.members) {
      const { node } = member
      const core = node?.replica.core
      if (node === null || core === undefined) continue
      this.#requireOneCluster(member, node, core)
      const { isThere } = node.status.problems.secondCluster
      check(!isThere, 'one-cluster', () => `${member.label} reports a second cluster`)
      if (core.role === 'leader') this.#requireConnectedStay(node, core)
      else this.#leaders.delete(node)
    }
    for (const name of this.committed === null ? [] : namesIn(this.committed))
      check(!this.unwanted.has(name), 'stays-out', () => `${name} is a member, and is not wanted`)
  }

  /** Checks that no data directory was deleted. Call before removing a volume, and at the end. */
  requireNothingDeleted(member: Member): void {
    const { disk, label } = member
    const used = [...(this.#used.get(member) ?? [])]
    this.#used.delete(member)
    const paths = disk.files.paths()
    const identities = paths.filter((path) => path.endsWith(`/${IDENTITY_FILE}`))
    const logs = new Set(paths.flatMap((path) => path.split(`/${WAL_FOLDER}/`).slice(0, -1)))
    const isKept = (uid: string) => identities.some((path) => disk.readNow(path).includes(uid))
    check(
      used.every(isKept) && logs.size >= used.length,
      'nothing-deleted',
      () => `${label} has been ${used.length} members, and has only ${paths.join(', ')}`,
    )
    if (used.length > 1) this.#cluster.mark('moved-aside')
  }

  #requireOneCluster(member: Member, node: RunningNode, core: CoreStatus): void {
    const { configuration } = core
    const { uid } = node.dataDir.identity
    const leads = core.role === 'leader'
    if (leads) this.committed ??= this.#list(configuration)
    // Check an added member only once it leads, as a poll may have missed the entry that added it.
    if (!this.#listed.has(uid) && (leads || addedAt(node.name) === 1)) {
      const answers = this.committed !== null && (leads || core.leader !== null)
      return check(!answers, 'one-cluster', () => `${member.label} is in a second cluster`)
    }
    this.#bind(node.name, uid)
    // Also ask leaderless members: a leader that removes itself steps down when that commits.
    if (core.leader !== null || this.#listed.has(uid)) this.#noteCommitted(core)
    if (core.leader === null) return
    this.#list(configuration)
    if (core.settled !== undefined)
      this.#used.set(member, (this.#used.get(member) ?? new Set<string>()).add(uid))
  }

  #noteCommitted({ configuration, configuredAt = 0, commitIndex }: CoreStatus): void {
    if (configuredAt > commitIndex || configuredAt <= this.committedAt) return
    this.committed = configuration
    this.committedAt = configuredAt
    for (const one of configuration.members) if (one.uid !== '') this.#bind(one.id, one.uid)
    this.#cluster.world.tell(() => `committed at ${configuredAt}: ${JSON.stringify(configuration)}`)
  }

  #list(configuration: Configuration): Configuration {
    for (const { uid } of configuration.members) this.#listed.add(uid)
    return configuration
  }

  #bind(id: NodeId, uid: string): void {
    const first = this.#uidOfId.get(id) ?? uid
    check(first === uid, 'one-directory', () => `${id} has the directories ${first} and ${uid}`)
    this.#uidOfId.set(id, uid)
  }

  #requireConnectedStay(node: RunningNode, { configuration }: CoreStatus): void {
    const cluster = this.#cluster
    const { now } = cluster.world
    const before = this.#leaders.get(node) ?? { configuration, since: new Map<NodeId, number>() }
    const since = new Map<NodeId, number>()
    for (const id of before.configuration.voters) {
      if (node.members.isConnected(id)) since.set(id, before.since.get(id) ?? now)
      if (configuration === before.configuration) continue
      if (this.leaving.has(nameIn(before.configuration, id))) continue
      const isOut = !configuration.voters.includes(id)
      const [had, has] = [hasSuccessor(before.configuration, id), hasSuccessor(configuration, id)]
      if (had && !has) cluster.mark(isOut ? 'member-replaced' : 'successor-dropped')
      const ms = now - (since.get(id) ?? now)
      check(
        ms < CONNECTED_MS_MIN || !(isOut || (has && !had)),
        'connected-stays',
        () =>
          `${node.name} replaces ${id}, which has been connected to it for ${Math.round(ms)} ms`,
      )
    }
    this.#leaders.set(node, { configuration, since })
  }
}

interface Lead {
  readonly configuration: Configuration
  readonly since: ReadonlyMap<NodeId, number>
}

function hasSuccessor({ members }: Configuration, id: NodeId): boolean {
  return members.some(({ details }) => details?.replaces === id)
}

function nameIn({ members }: Configuration, id: NodeId): string {
  return members.find((one) => one.id === id)?.details?.name ?? id
}

function namesIn(configuration: Configuration): string[] {
  return configuration.members.map(({ id }) => nameIn(configuration, id))
}
