/** A simulated operator who changes a Raft cluster's members, and restarts some from bad disks. */
import { randomBytes } from 'node:crypto'
import { latin1Decode } from '../../base/latin1.js'
import type { Client } from '../../client/client.js'
import type { EtcdClient } from '../../client/etcd/client.js'
import { decodeCommitMark } from '../../consensus/commit-mark.js'
import { digest } from '../../crypto/hashing.js'
import { DATA_REFUSED } from '../../replica/errors.js'
import { COMMIT_FILE, WAL_FOLDER } from '../../replica/storage.js'
import { check } from '../../sim/checkers/violation.js'
import { probe } from './clients/probes.js'
import { attempt, type Cluster, DATA_DIR, SPARE_MACHINES } from './cluster.js'
import type { Member } from './member.js'

const LOG = `${DATA_DIR}/${WAL_FOLDER}/`

const ABSENT_MS_MAX = 4_000

export class Operator {
  readonly #cluster: Cluster
  readonly #etcd: EtcdClient
  readonly #quorate: Client
  /** The number of machines that have been used so far. */
  #machines: number

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#etcd = cluster.etcd('operator')
    this.#quorate = cluster.quorate('operator')
    this.#machines = cluster.plan.members
  }

  async work(): Promise<void> {
    const cluster = this.#cluster
    const { members } = cluster
    await cluster.until('the cluster serves', () => this.#etcd.memberList())
    while ((await cluster.pause(2_000)) && this.#machines < cluster.plan.members + SPARE_MACHINES) {
      const member = cluster.one(...members)
      if (members.length < 3) await this.#add(null)
      else if (cluster.world.chance(0.5)) {
        if (await cluster.one(wipe, restoreCopy, loseLogEnd)(cluster, member))
          await this.#add(member)
      } else if (members.length > 3) await this.#remove(member)
      else if (cluster.world.chance(0.6)) await this.#addWithout(member)
      else await this.#add(null)
    }
  }

  /** Returns the member with this URL as the cluster lists it now. */
  async #listed({ peerUrl }: Pick<Member, 'peerUrl'>) {
    const { members } = await this.#etcd.memberList()
    return members.find(({ peerURLs }) => peerURLs.includes(peerUrl)) ?? null
  }

  /** Sends a membership change. In these runs it must never be rejected as too long. */
  async #change(what: string, send: () => Promise<unknown>): Promise<void> {
    this.#cluster.world.tell(() => `operator: ${what}`)
    const answer = await attempt(send)
    if (!(answer instanceof Error)) return
    check(!answer.message.includes('too long'), 'member-list', () => `${what}: ${answer.message}`)
    throw answer
  }

  async #add(replaced: Member | null): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    const n = ++this.#machines
    const initial = Array.from({ length: n }, (_, at) => at + 1)
    const secret = world.chance(0.5) ? randomBytes(32) : null
    const token = secret === null ? {} : { joinToken: { secret, authority: null } }
    const member = cluster.newMember(n, initial, { joins: true, ...token })
    const peerURLs = [member.peerUrl]
    const isLearner = replaced === null && world.chance(0.5)
    const add = () =>
      replaced === null
        ? this.#etcd.memberAdd({ peerURLs, isLearner })
        : this.#quorate.replaceMember(replaced.config.name, peerURLs)
    const { ID } = await cluster.until(`${member.label} is added`, async () => {
      if ((await this.#listed(member)) === null) await this.#change(`add ${member.label}`, add)
      return await this.#listed(member)
    })
    if (secret !== null) {
      const set = () => this.#quorate.setJoinToken(member.peerUrl, digest(secret))
      await cluster.until('its token is set', set)
      if (world.chance(0.3))
        await withoutToken(cluster, cluster.newMember(n, initial, { joins: true }))
    }
    cluster.members.push(member)
    void probe(cluster, member)
    member.start()
    await cluster.until(`${member.label} votes`, async () => {
      if ((await this.#listed(member))?.isLearner === true && isLearner)
        await this.#change(`promote ${member.label}`, () => this.#etcd.memberPromote(ID))
      const replica = member.node?.replica
      const { voters = [], votersOutgoing = [] } =
        replica?.running?.driver.coreStatus.configuration ?? {}
      // A joint configuration still needs a majority of the old voters.
      const isVoter = voters.includes(member.node?.name ?? '') && votersOutgoing.length === 0
      return isVoter && (await this.#listed(member))?.isLearner === false
    })
    if (replaced !== null)
      await cluster.until(`${replaced.label} leaves`, async () => !(await this.#listed(replaced)))
    cluster.mark(
      replaced !== null ? 'member-replaced' : isLearner ? 'member-promoted' : 'member-added',
    )
  }

  /** Adds a member while `absent` is down, and restarts `absent` once the new member leads. */
  async #addWithout(absent: Member): Promise<void> {
    const cluster = this.#cluster
    absent.isSupervised = false
    absent.kill('process')
    const added = this.#add(null)
    const leads = added.then(async () => {
      const name = cluster.members.at(-1)?.config.name ?? ''
      await attempt(() => this.#quorate.transferLeadership(name))
      cluster.mark('addition-missed')
    })
    // Limit the absence: the first membership change waits until the leader has heard every member.
    await Promise.race([leads, cluster.sleep(ABSENT_MS_MAX)])
    absent.isSupervised = true
    absent.start()
    await leads
  }

  async #remove(member: Member): Promise<void> {
    const cluster = this.#cluster
    member.mayEnd = true
    await cluster.until(`${member.label} is removed`, async () => {
      const listed = await this.#listed(member)
      if (listed === null) return true
      await this.#change(`remove ${member.label}`, () => this.#etcd.memberRemove(listed.ID))
      return true
    })
    // The removed member may keep running, and must not disrupt the cluster.
    abandonMember(cluster, member)
    cluster.mark('member-removed')
  }
}

export function abandonMember({ members }: Cluster, member: Member): void {
  member.isSupervised = false
  member.mayEnd = true
  members.splice(members.indexOf(member), 1)
}

async function withoutToken(cluster: Cluster, member: Member): Promise<void> {
  member.mayEnd = true
  member.start()
  await cluster.until('a node without the token ends', () => {
    check(member.node === null, 'join-token', () => `${member.label} has joined without its token`)
    return member.process === null
  })
  cluster.mark('token-needed')
}

/** Checks that a member whose disk has lost synced data exits before it serves, on two starts. */
async function requireRefusal(cluster: Cluster, member: Member, why: string): Promise<true> {
  cluster.world.tell(() => `operator: starts ${member.label} ${why}`)
  abandonMember(cluster, member)
  for (let starts = 0; starts < 2; starts++) {
    member.start()
    await cluster.until(`${member.label} is refused ${why}`, () => {
      const hasStarted = member.node?.status.readiness.hasStarted === true
      check(!hasStarted, 'refused', () => `${member.label} takes part ${why}`)
      return member.process === null
    })
    const { error } = member
    // An added member with an empty disk tries to join again, which fails with another error.
    const isRefused =
      error?.exitCode === DATA_REFUSED || (member.config.joins === true && error !== null)
    check(isRefused, 'refused', () => `${member.label}: ${error?.message}`)
  }
  return true
}

// Wipes the member's disk. Returns whether it did, in which case the member must be replaced.

async function wipe(cluster: Cluster, member: Member): Promise<boolean> {
  // Skip the last initial member: it would wait forever for the peers that its flags list.
  if (!cluster.members.some((one) => one !== member && one.config.joins !== true)) return false
  member.kill('process')
  member.disk.files.wipe()
  await requireRefusal(cluster, member, 'with an empty disk')
  cluster.mark('wiped-refused')
  return true
}

async function restoreCopy(cluster: Cluster, member: Member): Promise<boolean> {
  member.isSupervised = false
  member.kill('process')
  const copy = member.disk.files.snapshotImage()
  member.start()
  // Peers can detect the stale copy only if they have seen a later start of the member.
  await cluster.until(`${member.label} meets the others`, () =>
    cluster.members.every((other) => {
      const met = other.disk.files.content(`${DATA_DIR}/peers.json`)
      const own = member.node?.status.report().incarnation
      return other === member || (met !== null && latin1Decode(met).includes(`: ${own},`))
    }),
  )
  member.kill('process')
  member.disk.files.restoreImage(copy)
  await requireRefusal(cluster, member, 'from an old copy')
  cluster.mark('copy-refused')
  return true
}

/** Drops the last second of the member's synced log. Returns true if it must be replaced. */
async function loseLogEnd(cluster: Cluster, member: Member): Promise<boolean> {
  for (let tries = 0; tries < 3; tries++)
    if (await loseSecond(cluster, member)) {
      await requireRefusal(cluster, member, 'without the end of its log')
      cluster.mark('lost-end-refused')
      return true
    }
  return false
}

/**
 * Kills the member and reverts its log by a second. Returns false, and changes nothing, if the
 * commit mark would not reveal the loss.
 */
async function loseSecond(cluster: Cluster, member: Member): Promise<boolean> {
  const { process, node, disk } = member
  const { files } = disk
  const segments = () => files.paths().filter((path) => path.startsWith(LOG))
  if (node === null || node.replica.running === null) return false
  const { lastIndex } = node.replica.running.driver.coreStatus
  const before = new Map(segments().map((path) => [path, files.content(path)]))
  await cluster.sleep(1_000)
  const marked = files.content(`${DATA_DIR}/${COMMIT_FILE}`)
  const index = (marked === null ? null : decodeCommitMark(marked, 0))?.index ?? 0
  const isSameLog = member.process === process && segments().join() === [...before.keys()].join()
  if (!isSameLog || index <= Math.max(lastIndex, disk.snapshotIndex)) return false
  member.kill('process')
  for (const [path, bytes] of before) if (bytes !== null) files.overwrite(path, bytes)
  return true
}
