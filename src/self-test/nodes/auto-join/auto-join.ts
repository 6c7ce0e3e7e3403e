/**
 * Bootstraps an auto-join Raft cluster, and then wipes, duplicates, scales and removes its nodes.
 * No step waits for the cluster to recover from the previous one, and nobody runs `member add`.
 */
import { shuffled } from '../../../base/random.js'
import type { Client } from '../../../client/client.js'
import type { EtcdClient } from '../../../client/etcd/client.js'
import { addedAt } from '../../../consensus/ids.js'
import { check } from '../../../sim/checkers/violation.js'
import type { Cluster } from '../cluster.js'
import { stopAndRestart } from '../faults.js'
import { identityOf } from '../first-start.js'
import type { Member } from '../member.js'
import { JoinChecks } from './checks.js'
import { AutoJoinMachines } from './fleet.js'

export const AUTO_JOIN_FAULTS = [
  'wiped',
  'wiped-forming',
  'wiped-joining',
  'wiped-majority',
  'wiped-first',
  'crashed-joining',
  'volume-returned',
  'doubled',
  'doubled-elsewhere',
  'cut-off',
  'scaled-up',
  'scaled-down',
  'removed',
  'bootstrap-off',
  'init',
  'init-twice',
  'init-ended',
  'init-repeated',
] as const
type Kind = (typeof AUTO_JOIN_FAULTS)[number]

/**
 * Maximum lifetime of a duplicate node or a partition. It suffices for connections to time out and
 * for the member to be replaced.
 */
const DOUBLED_MS_MAX = 14_000
/** The maximum wait for a fault's trigger condition. The bootstrap takes the longest. */
const WAIT_MS_MAX = 12_000

export class AutoJoinWorkload {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #checks: JoinChecks
  readonly #fleet: AutoJoinMachines
  readonly #etcd: EtcdClient
  readonly #quorate: Client

  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
    this.#checks = new JoinChecks(cluster)
    this.#fleet = new AutoJoinMachines(cluster, this.#checks)
    this.#etcd = cluster.etcd('operator')
    this.#quorate = cluster.quorate('operator')
  }

  /** Resolves when exactly the wanted nodes are members, and all of them are voters. */
  async run(): Promise<void> {
    const [cluster, fleet] = [this.#cluster, this.#fleet]
    const { world } = cluster
    void this.#checks.watch()
    void fleet.restoreMajorities()
    fleet.bootstraps = world.chance(0.4)
    fleet.configure()
    await this.#install()
    if (fleet.bootstraps && world.chance(0.4)) {
      this.#strike('bootstrap-off')
      fleet.bootstraps = false
      fleet.configure()
    }
    if (fleet.size === 1) await this.#growAndWipeFirst()
    while (await cluster.pause(cluster.one(300, 3_000))) {
      const member = cluster.one(...fleet.peers)
      await cluster.one<() => unknown>(
        () => this.#wipe('wiped', [member]),
        () => this.#wipe('wiped', [member]) && this.#interruptJoin(member),
        () => this.#wipeMajority(),
        () => this.#swapVolume(member),
        () => this.#double(member, true),
        () => this.#double(member, false),
        () => this.#scale(cluster.one(3, 5)),
        () => this.#scale(world.int(1, fleet.machines.length)),
        () => this.#remove(member),
        () => this.#repeatInit(member),
      )()
    }
    await this.#settle()
  }

  get #wanted(): Member[] {
    return this.#fleet.peers.filter(({ config }) => !this.#checks.leaving.has(config.name))
  }

  #strike(kind: Kind, members: readonly Member[] = []): void {
    this.#cluster.world.tell(() => `fault: ${kind} ${members.map(({ label }) => label).join()}`)
    this.#struck.set(kind, (this.#struck.get(kind) ?? 0) + 1)
  }

  /** Returns whether the condition held before the timeout. */
  async #waitFor(hasCome: () => boolean): Promise<boolean> {
    const { world } = this.#cluster
    const until = world.now + WAIT_MS_MAX
    while (!hasCome() && world.now < until) await this.#cluster.sleep(5)
    return hasCome()
  }

  #startWithin(ms: number, member: Member): void {
    const cluster = this.#cluster
    member.isSupervised = true
    void cluster.sleep(cluster.world.int(0, ms)).then(async () => {
      while (member.isStopping) await cluster.sleep(50)
      if (member.isSupervised) member.start()
    })
  }

  async #install(): Promise<void> {
    const cluster = this.#cluster
    const { peers } = this.#fleet
    for (const member of peers) this.#startWithin(cluster.plan.lateMsMax, member)
    if (!this.#fleet.bootstraps) {
      const isTwice = cluster.world.chance(0.5)
      this.#strike(isTwice ? 'init-twice' : 'init')
      for (let count = isTwice ? 2 : 1; count > 0; count--) void this.#initUntilFormed()
    }
    if (peers.length > 1 && cluster.world.chance(0.1))
      await this.#double(cluster.one(...peers), cluster.world.chance(0.5), DOUBLED_MS_MAX)
    while (this.#checks.committed === null && cluster.world.chance(0.5)) {
      const step = cluster.one('uid', 'formed')
      await this.#waitFor(() => peers.some(({ disk }) => identityOf(disk)[step]))
      await cluster.sleep(cluster.one(0, cluster.world.int(0, 300)))
      this.#wipe('wiped-forming', [cluster.one(...peers)])
      if (cluster.world.chance(0.3)) this.#crash(cluster.one(...peers))
    }
    await cluster.until('the cluster forms', () => this.#etcd.get('/').then(() => true))
  }

  /** Retries `quorate init` until the cluster has had a leader. Some attempts are interrupted. */
  async #initUntilFormed(): Promise<void> {
    const [cluster, fleet] = [this.#cluster, this.#fleet]
    await cluster.sleep(cluster.one(0, cluster.world.int(0, 8_000)))
    while (this.#checks.committed === null) {
      const outcome = await fleet.init(
        cluster.one(...fleet.peers),
        cluster.one(1, 300, WAIT_MS_MAX),
      )
      if (outcome === null) this.#strike('init-ended')
      await cluster.sleep(cluster.world.int(100, 2_000))
    }
  }

  /** Reruns `quorate init`, perhaps with most disks lost. It must not form a new cluster. */
  async #repeatInit(at: Member): Promise<void> {
    const fleet = this.#fleet
    fleet.inits++
    const isSafe = fleet.mayLose([])
    fleet.inits--
    if (!isSafe) return
    this.#strike('init-repeated', [at])
    const ended = fleet.init(at, WAIT_MS_MAX)
    if (this.#cluster.world.chance(0.5)) await this.#wipeMajority()
    const outcome = await ended
    check(outcome !== 'formed', 'one-cluster', () => `init at ${at.label} reports a new cluster`)
  }

  async #growAndWipeFirst(): Promise<void> {
    const first = this.#fleet.peers
    await this.#scale(3)
    const voters = this.#cluster.one(2, 3, 3)
    await this.#waitFor(() => (this.#checks.committed?.voters.length ?? 0) >= voters)
    if (this.#wipe('wiped-first', first) && this.#cluster.world.chance(0.5))
      for (const member of first) this.#cutOff(member)
  }

  #wipe(kind: Kind, members: readonly Member[]): boolean {
    if (!this.#fleet.mayLose(members)) return false
    this.#strike(kind, members)
    for (const member of members) {
      this.#fleet.takeVolume(member)
      this.#startWithin(this.#cluster.one(50, 2_000), member)
    }
    return true
  }

  /** Wipes a majority. The surviving members may also be cut off from the empty nodes. */
  async #wipeMajority(): Promise<void> {
    const { world } = this.#cluster
    const { peers, size } = this.#fleet
    const left = world.chance(0.5) ? peers : shuffled(world.random, peers)
    const lost = left.splice(0, world.chance(0.2) ? size : (size >> 1) + 1)
    if (!this.#wipe('wiped-majority', lost)) return
    if (world.chance(0.5)) for (const member of left) this.#cutOff(member)
    await this.#cluster.pause(3_000)
  }

  /** Wipes or crashes a node just after it is added, or when its files begin to change. */
  async #interruptJoin(member: Member): Promise<void> {
    const cluster = this.#cluster
    const { uid } = identityOf(member.disk)
    const { renamedAt } = member.disk
    const isAdded = ({ node }: Member): boolean => {
      const core = node?.replica.core
      return core?.role === 'leader' && core.configuration.learners.length > 0
    }
    const moment = cluster.one(
      () => cluster.members.some(isAdded),
      () => identityOf(member.disk).uid !== uid,
      () => member.disk.renamedAt !== renamedAt || addedAt(member.node?.name ?? '') > 1,
    )
    if (!(await this.#waitFor(moment))) return
    await cluster.sleep(cluster.one(0, cluster.world.int(0, 100)))
    if (cluster.world.chance(0.4)) return void this.#wipe('wiped-joining', [member])
    const victim = cluster.one(member, member, cluster.members.find(isAdded) ?? member)
    this.#strike('crashed-joining', [victim])
    this.#crash(victim)
  }

  #crash(member: Member): void {
    const cluster = this.#cluster
    const how = cluster.one('process', 'power')
    stopAndRestart({ cluster, member, ms: cluster.world.int(10, 2_000) }, () => member.kill(how))
  }

  #cutOff(member: Member): void {
    const { world, network, members } = this.#cluster
    this.#strike('cut-off', [member])
    const ms = world.int(1_000, DOUBLED_MS_MAX)
    for (const { machine } of members.filter((one) => one !== member)) {
      world.after(ms, network.cut(machine, member.machine))
      world.after(ms, network.cut(member.machine, machine))
    }
  }

  /** Starts the node without its volume, and returns the volume before or after a replacement. */
  async #swapVolume(member: Member): Promise<void> {
    const [cluster, fleet] = [this.#cluster, this.#fleet]
    if (!fleet.mayLose([member])) return
    this.#strike('wiped', [member])
    const volume = fleet.takeVolume(member)
    member.start()
    await this.#waitFor(() => (this.#checks.committed?.learners.length ?? 0) > 0)
    await cluster.sleep(cluster.one(0, cluster.world.int(0, 3_000)))
    if (!fleet.mayLose([member])) return
    this.#strike('volume-returned', [member])
    fleet.putBack(volume)
  }

  /** Runs a second process with the member's name. A shared address may resolve to either. */
  async #double(member: Member, hasOwnAddress: boolean, ms?: number): Promise<void> {
    const [cluster, fleet] = [this.#cluster, this.#fleet]
    const { world, network, members } = cluster
    if (!fleet.mayLose([member])) return
    const double = fleet.newDouble(member, hasOwnAddress)
    this.#strike(hasOwnAddress ? 'doubled-elsewhere' : 'doubled', [member, double])
    if (!hasOwnAddress && world.chance(0.7)) network.hosts.set(member.machine, double.machine)
    members.push(double)
    double.start()
    if (world.chance(0.4)) this.#cutOff(member)
    else if (world.chance(0.5)) this.#crash(member)
    await cluster.sleep(ms ?? world.int(500, cluster.one(3_000, DOUBLED_MS_MAX)))
    cluster.mark(double.node === null ? 'double-waited' : 'double-admitted')
    world.tell(() => `the double ${double.label} ends`)
    double.isSupervised = false
    fleet.takeVolume(double)
    members.splice(members.indexOf(double), 1)
    network.hosts.delete(member.machine)
  }

  /** Scales the cluster. Removed nodes keep their directories, and some keep running. */
  async #scale(size: number): Promise<void> {
    const [cluster, fleet] = [this.#cluster, this.#fleet]
    const { leaving, unwanted } = this.#checks
    const [staying, others] = [fleet.machines.slice(0, size), fleet.machines.slice(size)]
    const added = staying.filter((one) => !this.#wanted.includes(one))
    // Skip a resize that would keep none of the current members.
    if (added.length === size) return
    if (added.length > 0) this.#strike('scaled-up', added)
    if (size < fleet.size) this.#strike('scaled-down', fleet.peers.slice(size))
    const names = staying.map(({ config }) => config.name)
    for (const name of names) unwanted.delete(name)
    for (const { config } of others) leaving.add(config.name)
    fleet.size = Math.max(fleet.size, size)
    fleet.configure()
    for (const member of added) this.#startWithin(1_000, member)
    await cluster.until(`the cluster is scaled to ${size}`, () => this.#quorate.scale(names))
    for (const name of names) leaving.delete(name)
    this.#keepOut(others)
    fleet.size = size
    fleet.configure()
    for (const member of others.filter(() => cluster.world.chance(0.5))) {
      member.isSupervised = false
      member.stop()
    }
    if (added.length > 0 && cluster.world.chance(0.5))
      await this.#interruptJoin(cluster.one(...added))
  }

  /** Runs `member remove` while the node keeps running. */
  async #remove(member: Member): Promise<void> {
    const { name } = member.config
    if (this.#wanted.length < 3) return
    await this.#cluster.until(`${member.label} is removed`, async () => {
      const { members } = await this.#etcd.memberList()
      const listed = members.filter((one) => one.name === name)
      if (listed.length === 0) return true
      if (!this.#checks.leaving.has(name)) this.#strike('removed', [member])
      this.#checks.leaving.add(name)
      // A successor has the name of the lost member, and rejoins for as long as that is listed.
      for (const { ID } of listed) await this.#etcd.memberRemove(ID)
      return false
    })
    if (this.#checks.leaving.has(name)) this.#keepOut([member])
  }

  #keepOut(members: readonly Member[]): void {
    for (const { config } of members) this.#checks.unwanted.add(config.name)
  }

  async #settle(): Promise<void> {
    const cluster = this.#cluster
    const wanted = this.#wanted
    await cluster.until(
      `only ${wanted.map(({ label }) => label).join()} are members, and vote`,
      () => wanted.every((member) => votesAmong(member, wanted)),
    )
    for (const member of this.#fleet.machines) this.#checks.requireNothingDeleted(member)
    const others = this.#fleet.machines.filter((one) => !wanted.includes(one))
    for (const member of others) {
      if (member.process !== null) cluster.mark('unwanted-waited')
      member.isSupervised = false
      member.stop()
    }
    await cluster.until('the others stop', () => others.every(({ process }) => process === null))
    cluster.members.splice(0, cluster.members.length, ...wanted)
  }
}

function votesAmong({ node }: Member, wanted: readonly Member[]): boolean {
  const configuration = node?.replica.core?.configuration
  if (node === null || configuration === undefined || node.status.notReady() !== null) return false
  const { members, voters, votersOutgoing } = configuration
  return (
    members.length === wanted.length &&
    votersOutgoing.length === 0 &&
    wanted.every((one) => voters.includes(one.node?.name ?? ''))
  )
}
