/** Starts copies of running members' volumes, and checks that the originals are unaffected. */
import { shuffled } from '../../../base/random.js'
import { EtcdClient } from '../../../client/etcd/client.js'
import { addedAt } from '../../../consensus/ids.js'
import { readMoves } from '../../../node/directory/moves-file.js'
import { check } from '../../../sim/checkers/violation.js'
import { type Cluster, DATA_DIR } from '../cluster.js'
import { stopAndRestart } from '../faults.js'
import type { Member } from '../member.js'
import { AUTO_JOIN_MACHINES } from '../plan.js'
import type { MovesFault } from './moves.js'
import { AddressedMembers } from './site.js'

const POLL_INTERVAL_MS = 50
/**
 * Time limit for a copy to detect that it is one. It exceeds the time in which the copy queries all
 * members, and they query each other.
 */
const FOUND_MS_MAX = 15_000
/** The longest wait for a period without faults. */
const CALM_MS_MAX = 4_000

export class CopyScenarios {
  /** Resolves when the current background scenario has stopped its copies. */
  ended: Promise<void> = Promise.resolve()
  readonly #cluster: Cluster
  readonly #site: AddressedMembers
  readonly #strike: (kind: MovesFault, members: readonly Member[]) => void
  readonly #running = new Set<Member>()
  /** The incarnation ids of all processes that ran on copied volumes. */
  readonly #incarnations = new Set<number>()
  #machines = AUTO_JOIN_MACHINES
  #isBusy = false

  constructor(
    cluster: Cluster,
    site: AddressedMembers,
    strike: (kind: MovesFault, members: readonly Member[]) => void,
  ) {
    this.#cluster = cluster
    this.#site = site
    this.#strike = strike
  }

  async watch(): Promise<void> {
    for (; ; await this.#cluster.sleep(POLL_INTERVAL_MS)) this.look()
  }

  look(): void {
    for (const { node } of this.#running) if (node) this.#incarnations.add(node.self.incarnation)
    const clusters = new Set<string>()
    for (const { node, label, config } of this.#cluster.members) {
      if (node === null) continue
      const { refused } = node.dataDir.identity
      // A successor may be rejected if the lost member's late message cancels its admission. It
      // then joins again.
      const givesWay = node.members.list.some(
        ({ id, name }) => name === config.name && addedAt(id) < addedAt(node.name),
      )
      check(
        refused === undefined || givesWay,
        'original-stays',
        () => `${label} is refused: ${refused}`,
      )
      const isAlarmed = node.status.problems.secondCluster.isThere
      check(!isAlarmed, 'one-cluster', () => `${label} reports a second cluster`)
      clusters.add(node.members.clusterId)
      for (const { id } of node.members.list) {
        const { incarnation = 0 } = node.members.forming.copyDetector.newestStartOf(id) ?? {}
        const isCopy = this.#incarnations.has(incarnation)
        check(!isCopy, 'copy-unheard', () => `${label} has recorded a start of a copy of ${id}`)
      }
    }
    check(clusters.size <= 1, 'one-cluster', () => `the members are in ${[...clusters].join()}`)
  }

  /** Runs a scenario in the background, unless another one is running. */
  async beside(scene: () => Promise<void>): Promise<void> {
    if (this.#isBusy) return
    await this.#site.untilReady()
    this.#isBusy = true
    this.ended = scene().then(() => {
      this.#isBusy = false
    }, this.#cluster.runtime.fail)
    // Give the scenario time to copy its volumes.
    await this.#cluster.sleep(1_000)
  }

  /**
   * Simulates a restore rehearsal: starts copies whose peer list names only the copies. If `waits`,
   * they must not run until `quorate relocate` tells them to.
   */
  async drill(waits: boolean): Promise<void> {
    const cluster = this.#cluster
    const { world, members } = cluster
    const count = cluster.one(members.length, members.length, (members.length >> 1) + 1)
    const originals = shuffled(world.random, members).slice(0, waits ? count : members.length)
    const revision = cluster.history.highest
    this.#strike('drill', originals)
    const copies: Member[] = []
    for (const original of originals) {
      copies.push(this.#copyOf(original))
      // Stagger the copies only if `relocate` may run: nothing else makes the newest copy lead.
      if (waits) await cluster.sleep(cluster.one(0, world.int(0, 180)))
    }
    const site = new AddressedMembers(cluster, copies, this.#site.joinsByItself)
    // A copy may exit: if its member list lags behind its log, it contacts the originals.
    for (const copy of copies) copy.mayEnd = !waits
    await site.start(copies)
    await cluster.sleep(world.int(200, 2_000))
    for (const { node, label } of waits ? copies : [])
      check(node === null, 'waits', () => `the copy ${label} takes part without a command`)
    const marked = copies.find((copy) => isMarked(copy))
    if (waits && marked !== undefined) await this.#requireNotMoved(site, marked, copies)
    if (waits && world.chance(0.6)) await this.#makeCluster(site, copies, revision)
    this.#end(copies)
  }

  async #requireNotMoved(
    site: AddressedMembers,
    marked: Member,
    copies: readonly Member[],
  ): Promise<void> {
    this.#cluster.mark('copy-found')
    if (this.#cluster.world.chance(0.5)) return
    await site.relocate('moved', marked)
    for (const { node, label } of copies)
      check(node === null, 'waits', () => `the copy ${label} is taken for a moved member`)
  }

  /** Turns the copies into a new cluster, which must have all writes up to this revision. */
  async #makeCluster(
    site: AddressedMembers,
    copies: readonly Member[],
    revision: number,
  ): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    if (world.chance(0.4)) {
      const strike = { cluster, member: cluster.one(...copies), ms: world.int(10, 1_000) }
      void cluster
        .sleep(world.int(0, 400))
        .then(() => stopAndRestart(strike, () => strike.member.kill('power')))
    }
    await cluster.until('the copies become a cluster', async () => {
      const commands = Array.from({ length: cluster.one(1, 1, 2) }, () => cluster.one(...copies))
      await Promise.all(commands.map((at) => site.relocate('copy', at)))
      return site.isReady
    })
    await cluster.until('the copies have only their own addresses', () => site.isRecorded())
    const ids = new Set(copies.map(({ node }) => node?.members.clusterId))
    check(ids.size === 1 && !ids.has(cluster.id), 'new-cluster', () => `ids: ${[...ids].join()}`)
    const endpoints = copies.map(({ endpoint }) => endpoint)
    const client = new EtcdClient({ ...cluster.clientOptions('drill'), endpoints })
    const last = await cluster.until('the copies take a write', () => client.put('/drill', 'x'))
    const at = last.header?.revision ?? 0
    check(at > revision, 'new-cluster', () => `the copies write at ${at}, after ${revision}`)
    const hashes = new Set<number>()
    for (const endpoint of endpoints)
      hashes.add((await cluster.until('a copy has a hash', () => client.hashKv(endpoint, at))).hash)
    check(hashes.size === 1, 'same-store', () => `the copies differ at revision ${at}`)
    client.close()
    cluster.mark('copies-served')
  }

  /** Runs a copy with its original's settings, as on a cloned machine, and keeps restarting it. */
  async clone(original: Member): Promise<void> {
    const cluster = this.#cluster
    this.#strike('clone', [original])
    const copy = this.#copyOf(original)
    copy.mayEnd = true
    for (let looks = cluster.world.int(2, 12); looks > 0; looks--) {
      copy.start()
      await cluster.sleep(300)
      if (original.isSupervised && cluster.world.chance(0.1))
        stopAndRestart({ cluster, member: original, ms: 300 }, () => original.kill('process'))
    }
    if (isMarked(copy)) cluster.mark('clone-stopped')
    this.#end([copy])
  }

  /**
   * Runs a copy that is configured like a moved member. At least one member reaches the original,
   * though the copy and the others may not. The original must still be able to restart afterwards.
   */
  async poseAsMoved(original: Member): Promise<void> {
    const [cluster, site] = [this.#cluster, this.#site]
    const { world, network, members } = cluster
    const isCalm = () => world.now > cluster.faultsEndAt && site.isReady && site.isRecorded()
    for (const until = world.now + CALM_MS_MAX; !isCalm(); await cluster.sleep(POLL_INTERVAL_MS))
      if (world.now > until) return
    if (this.#isBusy) return
    for (const member of members) member.isSupervised = false
    this.#strike('copy-as-moved', [original])
    const copy = this.#copyOf(original)
    const own = new AddressedMembers(cluster, [copy], false).entryOf(copy)
    site.list(
      copy,
      members.map((one) => (one === original ? own : site.entryOf(one))),
    )
    const others = members.filter((one) => one !== original)
    const [witness = original, ...rest] = shuffled(world.random, others)
    const pairs = cluster.one<(readonly [Member, Member])[]>(
      [],
      [[copy, original]],
      [[copy, original], [copy, witness], ...rest.map((one) => [one, original] as const)],
    )
    const heals = pairs.flatMap(([a, b]) => [
      network.cut(a.machine, b.machine),
      network.cut(b.machine, a.machine),
    ])
    copy.start()
    for (
      const until = world.now + FOUND_MS_MAX;
      !isMarked(copy);
      await cluster.sleep(POLL_INTERVAL_MS)
    ) {
      const isWaiting = copy.node === null && world.now < until
      check(isWaiting, 'copy-unheard', () => `${copy.label} has not found that it is a copy`)
    }
    cluster.mark('copy-found')
    for (const heal of heals) heal()
    original.kill('process')
    copy.kill('process')
    copy.start()
    await cluster.sleep(world.int(0, 1_500))
    check(copy.node === null, 'copy-unheard', () => `${copy.label} has taken the original's place`)
    await site.start(members)
    this.#end([copy])
  }

  /** Returns a member on a new machine, with a copy of the original's current volume. */
  #copyOf(original: Member): Member {
    const cluster = this.#cluster
    const copy = cluster.newMember(++this.#machines, [])
    const { listenPeers, listenClients } = copy.config
    copy.config = { ...original.config, listenPeers, listenClients }
    copy.disk.files.restoreImage(original.disk.files.snapshotImage())
    this.#running.add(copy)
    return copy
  }

  #end(copies: readonly Member[]): void {
    this.look()
    for (const copy of copies) {
      copy.isSupervised = false
      copy.kill('process')
      this.#running.delete(copy)
    }
  }
}

function isMarked({ disk }: Member): boolean {
  return readMoves(DATA_DIR, disk).whyCopy !== ''
}
