/**
 * A simulated operator who wipes a disk or moves members as soon as all members report ready. It
 * also starts copies of their volumes. It never restores a volume, and runs a command only where
 * the manual requires one.
 */
import { shuffled } from '../../../base/random.js'
import type { EtcdClient } from '../../../client/etcd/client.js'
import { MEMBERS_FILE } from '../../../node/directory/files.js'
import { check } from '../../../sim/checkers/violation.js'
import { type Cluster, DATA_DIR } from '../cluster.js'
import type { Member } from '../member.js'
import { CopyScenarios } from './copies.js'
import { AddressedMembers } from './site.js'

export const MOVES_FAULTS = [
  'renewed',
  'moved',
  'moved-by-update',
  'moved-majority',
  'moved-before-change',
  'stale-list',
  'drill',
  'clone',
  'copy-as-moved',
] as const
export type MovesFault = (typeof MOVES_FAULTS)[number]

export class RelocationWorkload {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #site: AddressedMembers
  readonly #copies: CopyScenarios
  readonly #etcd: EtcdClient
  /** Whether a membership change has committed, which records the members' addresses in the log. */
  #hasChanged = false

  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
    this.#site = new AddressedMembers(cluster, cluster.members, false)
    this.#copies = new CopyScenarios(cluster, this.#site, (kind, some) => this.#strike(kind, some))
    this.#etcd = cluster.etcd('operator')
  }

  async run(): Promise<void> {
    const [cluster, site, copies] = [this.#cluster, this.#site, this.#copies]
    const { world, members } = cluster
    for (const member of members) member.start()
    await site.untilReady()
    // Auto-join is enabled after the bootstrap, which it would delay by seven seconds.
    if (world.chance(0.75)) {
      site.joinsByItself = true
      site.configure(members)
      await site.stop(members)
      await site.start(members)
      await site.untilReady()
    }
    void copies.watch().catch(cluster.runtime.fail)
    if (world.chance(0.7)) await this.#change(cluster.one(...members))
    do {
      const member = cluster.one(...members)
      await cluster.one<() => unknown>(
        () => (site.joinsByItself ? this.#renew() : this.#move(member)),
        () => (site.joinsByItself ? this.#renew() : this.#moveMajority()),
        () => this.#move(member),
        () => this.#move(member),
        () => this.#moveMajority(),
        () => copies.beside(() => copies.drill(this.#isKnownToAll())),
        () => copies.beside(() => copies.clone(member)),
        () => this.#isKnownToAll() && copies.poseAsMoved(member),
      )()
    } while (await cluster.pause(cluster.one(100, 1_500)))
    await copies.ended
    await site.untilReady()
    await cluster.until('the log has the addresses', () => !this.#hasChanged || site.isRecorded())
    copies.look()
  }

  #strike(kind: MovesFault, members: readonly Member[]): void {
    this.#cluster.world.tell(() => `fault: ${kind} ${members.map(({ label }) => label).join()}`)
    this.#struck.set(kind, (this.#struck.get(kind) ?? 0) + 1)
  }

  /** Whether every data directory has recorded a membership change in its members file. */
  #isKnownToAll(): boolean {
    const file = `${DATA_DIR}/${MEMBERS_FILE}`
    return this.#cluster.members.every(({ disk }) => disk.files.content(file) !== null)
  }

  /** Runs `quorate member update` with the member's current or next address. */
  async #change(member: Member, url = this.#site.urlOf(member)): Promise<void> {
    await this.#cluster.until(`${member.label} is recorded at ${url}`, async () => {
      const { members } = await this.#etcd.memberList()
      const listed = members.find(({ name }) => name === member.config.name)
      return listed !== undefined && (await this.#etcd.memberUpdate(listed.ID, [url]))
    })
    this.#hasChanged = true
  }

  async #renew(): Promise<void> {
    const [cluster, site] = [this.#cluster, this.#site]
    const turn = shuffled(cluster.world.random, cluster.members).slice(0, cluster.one(1, 2, 3))
    for (const [at, member] of turn.entries()) {
      await site.untilReady()
      if (at > 0 && cluster.isOver) return
      if (at > 0) cluster.mark('renewed-in-turn')
      this.#strike('renewed', [member])
      member.kill(cluster.one('process', 'process', 'power'))
      member.disk.files.wipe()
      this.#hasChanged = true
      site.configure([member])
      member.start()
    }
  }

  async #move(member: Member): Promise<void> {
    const [cluster, site] = [this.#cluster, this.#site]
    const { world, members } = cluster
    const others = members.filter((one) => one !== member)
    await site.untilReady()
    if (!this.#hasChanged && world.chance(0.5)) return await this.#moveBeforeChange([member])
    await site.stop([member])
    // Make the first membership change now, so that the stopped member misses it.
    if (!this.#hasChanged) await this.#change(cluster.one(...others))
    const isByUpdate = this.#isKnownToAll() && world.chance(0.2)
    this.#strike(isByUpdate ? 'moved-by-update' : 'moved', [member])
    site.move([member])
    const updated = others.filter(() => world.chance(0.5))
    if (isByUpdate || updated.length < others.length) this.#strike('stale-list', members)
    site.configure(updated)
    if (isByUpdate) await this.#change(member)
    else site.configure([member], world.chance(0.3) ? cluster.one(...others) : null)
    const absent = world.chance(0.3) ? [cluster.one(...others)] : []
    await site.stop(absent)
    await site.start([member])
    if (absent.length > 0) await cluster.sleep(world.int(0, 4_000))
    await site.start(absent)
    await site.untilFound()
    cluster.mark('moved-by-itself')
  }

  /** Moves members before any membership change, by restarting all with the new peer list. */
  async #moveBeforeChange(moved: readonly Member[]): Promise<void> {
    const { members } = this.#cluster
    this.#strike('moved-before-change', moved)
    await this.#site.stop(members)
    this.#site.move(moved)
    this.#site.configure(members)
    await this.#site.start(members)
  }

  async #moveMajority(): Promise<void> {
    const [cluster, site] = [this.#cluster, this.#site]
    const { world, members } = cluster
    const count = cluster.one(members.length, (members.length >> 1) + 1)
    const moved = shuffled(world.random, members).slice(0, count)
    await site.untilReady()
    if (!this.#hasChanged) return await this.#moveBeforeChange(moved)
    await cluster.until('all know their members', () => this.#isKnownToAll() && site.isRecorded())
    this.#strike('moved-majority', moved)
    await site.stop(moved)
    const [movedAt, formerHosts] = [world.now, moved.map((one) => site.entryOf(one).address.host)]
    site.move(moved, world.chance(0.25))
    site.configure([...moved, ...members.filter(() => world.chance(0.5))])
    await site.start(moved)
    await cluster.sleep(world.int(0, 3_000))
    // Moved members must wait for the command, unless peers still reach one under its old name, by
    // a stale DNS result. That proves that it is not a copy.
    const isProven =
      formerHosts.some((host) => cluster.network.dns.hasHung(host, movedAt)) ||
      moved.some(({ machine }) => cluster.network.wasOpenedAcross(machine, movedAt))
    for (const { node, label } of isProven ? [] : moved)
      check(node === null, 'waits', () => `${label} takes part, and may be one of a set of copies`)
    await cluster.until('the members are told that they have moved', async () => {
      const said = await site.relocate('moved', cluster.one(...moved))
      check(!said.includes('is a copy'), 'original-stays', () => said)
      return moved.every(({ node }) => node !== null)
    })
    await site.untilFound()
    cluster.mark('moved-by-command')
  }
}
