/**
 * Bootstraps a Raft cluster from a majority. Some members start late. Processes with empty disks
 * use a member's name: they replace it, run beside it, or have another cluster's token.
 *
 * One schedule is excluded, as it is indistinguishable from a new cluster (docs/reference/membership.md):
 * processes without the member list are never a majority while faults may isolate them.
 */
import { shuffled } from '../../base/random.js'
import type { NodeConfig } from '../../node/config.js'
import { DATA_REFUSED } from '../../replica/errors.js'
import { check } from '../../sim/checkers/violation.js'
import { type Cluster, DATA_DIR } from './cluster.js'
import type { Member } from './member.js'
import type { Plan } from './plan.js'

export const FIRST_START_FAULTS = ['late', 'wiped', 'doubled', 'foreign'] as const
type Kind = (typeof FIRST_START_FAULTS)[number]

const LATE_MS_MAX = 10_000
const FOREIGN_MS_MAX = 4_000

export function withFirstStart(plan: Plan): Plan {
  const members = Math.max(3, plan.members)
  return { ...plan, members, load: 'mixed', changesMembers: false }
}

export class FirstStart {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #numbers: readonly number[]

  /** Replaces the cluster's unstarted members by members that bootstrap from a majority. */
  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
    this.#numbers = cluster.members.map((_, at) => at + 1)
    const members = this.#numbers.map((n) => this.#newMember(n))
    cluster.members.splice(0, members.length, ...members)
  }

  /** Resolves when all members have joined, and every log records their data directories. */
  async run(): Promise<void> {
    const cluster = this.#cluster
    const { members, world, plan } = cluster
    const late = shuffled(world.random, members).slice(0, world.int(0, (members.length - 1) >> 1))
    const starts = members.map(async (member) => {
      member.isSupervised = false
      if (late.includes(member)) await this.#delay(member)
      else await cluster.sleep(world.int(0, plan.lateMsMax))
      member.isSupervised = true
      member.start()
    })
    while (await cluster.pause(3_000)) await this.#impersonate(cluster.one(...members))
    await Promise.all(starts)
    await cluster.until('every log binds all members', () =>
      members.every((one) => bindsAll(one, members)),
    )
    await cluster.until('the warnings end', () =>
      members.every(
        ({ node }) =>
          node?.status.problems.list().some(({ kind }) => kind === 'not-joined') === false,
      ),
    )
  }

  #newMember(n: number, more: Partial<NodeConfig> = {}): Member {
    return this.#cluster.newMember(n, this.#numbers, { firstStart: 'majority', ...more })
  }

  #strike(kind: Kind, { label }: Member): void {
    this.#cluster.world.tell(() => `fault: ${kind} ${label}`)
    this.#struck.set(kind, (this.#struck.get(kind) ?? 0) + 1)
  }

  async #delay(member: Member): Promise<void> {
    const cluster = this.#cluster
    const { world, members, plan } = cluster
    this.#strike('late', member)
    if (world.chance(0.4)) {
      this.#strike('foreign', member)
      const foreign = this.#newMember(members.indexOf(member) + 1, { clusterToken: 'another' })
      foreign.start()
      await cluster.sleep(world.int(0, FOREIGN_MS_MAX))
      check(!hasFormed(foreign), 'refused', () => `${member.label} of another cluster has formed`)
      foreign.kill('process')
    }
    await cluster.sleep(world.int(0, LATE_MS_MAX))
    if (plan.faults.length > 0 || cluster.isOver) return
    await cluster.until('a majority forms without the late members', () => members.some(hasFormed))
  }

  /** Starts a process with the member's name and an empty disk. It must never join the cluster. */
  async #impersonate(member: Member): Promise<void> {
    const cluster = this.#cluster
    const { members, plan, world } = cluster
    const withoutList = members.filter((one) => !hasFormed(one)).length + 1
    const isAmbiguous = 2 * withoutList > members.length && plan.faults.length > 0
    if (!hasFormed(member) || members.filter(hasFormed).length < 2 || isAmbiguous) return
    const isWiped = world.chance(0.5)
    this.#strike(isWiped ? 'wiped' : 'doubled', member)
    const n = members.indexOf(member) + 1
    const elsewhere = { name: member.config.name }
    const impostor = isWiped ? this.#newMember(n) : this.#newMember(members.length + 1, elsewhere)
    if (isWiped) {
      member.isSupervised = false
      member.kill('process')
    }
    impostor.mayEnd = true
    impostor.start()
    // Limit the wait. If the peers' member lists are outdated, only a leader can reject the
    // impostor, and there may be none while the real member is down.
    const until = world.now + LATE_MS_MAX
    while (impostor.process !== null && world.now < until) await cluster.sleep(20)
    const { error } = impostor
    const isRefused = !hasFormed(impostor) && (error === null || error.exitCode === DATA_REFUSED)
    check(isRefused, 'refused', () => `a second ${member.label} takes part: ${error?.message}`)
    impostor.kill('process')
    member.isSupervised = true
    member.start()
  }
}

function hasFormed({ disk }: Member): boolean {
  return identityOf(disk).formed === true
}

export function identityOf(disk: Member['disk']): {
  readonly formed?: boolean
  readonly uid?: string
} {
  const file = `${DATA_DIR}/node.json`
  return disk.files.content(file) === null ? {} : JSON.parse(disk.readNow(file))
}

function bindsAll({ node }: Member, members: readonly Member[]): boolean {
  return members.every(
    ({ config, disk }) => node?.members.uidOf(config.name) === identityOf(disk).uid,
  )
}
