/**
 * A simulated operator who adds a PBFT replica or replaces a key. It also signs a change that it
 * never submits, and restarts the new replica with an empty disk.
 */
import { randomBytes } from 'node:crypto'
import { present } from '../../base/assert.js'
import { EMPTY } from '../../base/bytes.js'
import type { Client } from '../../client/client.js'
import { replyKeyring } from '../../client/pbft/connect-cluster.js'
import type { ReplicaKeys } from '../../consensus/authentication/replica-keys.js'
import { type KeyChange, keyChangeBytes } from '../../consensus/key-change.js'
import { epochOf, quorum } from '../../consensus/pbft/quorum.js'
import { nodeSuite } from '../../crypto/node.js'
import type { PbftKeys } from '../../node/config.js'
import { DATA_REFUSED } from '../../replica/errors.js'
import { check } from '../../sim/checkers/violation.js'
import { probe } from './clients/probes.js'
import { attempt, type Cluster } from './cluster.js'
import { CLIENT_PORT, type Member, PEER_PORT } from './member.js'
import { abandonMember } from './operator.js'
import { advertiseUncommittedChange } from './unordered-change.js'

/** How long an uncommitted key change is advertised, so that all peers reconnect and see it. */
const SHOWN_MS = 1_000

export class ReplicaOperator {
  readonly #cluster: Cluster
  readonly #initial: PbftKeys
  /** The replicas' keys, as the newest cluster file lists them. */
  readonly #keys: ReplicaKeys

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#initial = present(cluster.members[0]?.config.pbft)
    this.#keys = this.#initialKeyring().replicaKeys
  }

  async work(): Promise<void> {
    const cluster = this.#cluster
    const { world, plan, members } = cluster
    const client = await cluster.loadedQuorate('operator')
    if (world.chance(0.6)) await this.#signOnly()
    const n = cluster.one(plan.members + 1, world.int(1, plan.members))
    const member = await this.#giveKey(client, n, members[n - 1])
    if (world.chance(0.3)) return
    await wipe(cluster, member)
    // Replace the wiped replica, since a lost one would block upgrades of the state machine.
    if (!cluster.isOver || plan.load === 'journal') await this.#giveKey(client, n)
  }

  /** Commits a new key for the replica on machine `n`, and returns that replica's key settings. */
  async orderKey(client: Client, n: number): Promise<PbftKeys> {
    const { signer, change } = this.#sign(n)
    await this.#order(client, change)
    return { ...this.#initial, replicas: this.#keys.newest, changes: this.#keys.changes, signer }
  }

  #initialKeyring() {
    return replyKeyring({ clusterId: this.#cluster.id, replicas: this.#initial.replicas })
  }

  /** Returns a signed change that gives the replica on machine `n` a key. */
  #sign(n: number) {
    const cluster = this.#cluster
    const [replica, machine] = [cluster.nameOf(n), cluster.machineOf(n)]
    const signer = nodeSuite.signer(randomBytes(32))
    const formerKey = this.#keys.at(replica)?.publicKey ?? EMPTY
    const addresses = {
      peerUrls: [`http://${machine}:${PEER_PORT}`],
      endpoint: `${machine}:${CLIENT_PORT}`,
    }
    const body = {
      ...{ epoch: this.#keys.epoch + 1, replica, formerKey, publicKey: signer.publicKey },
      ...(formerKey.length === 0 && { addresses }),
    }
    const signatures = cluster.members
      .slice(0, quorum(this.#keys.newest.length))
      .map(({ config }) => ({
        signer: config.name,
        signature: present(config.pbft).signer.sign(keyChangeBytes(cluster.id, body)),
      }))
    return { signer, change: { ...body, signatures } }
  }

  /**
   * Advertises a signed but uncommitted key change. A replica that accepts it exits, which fails
   * the run.
   */
  async #signOnly(): Promise<void> {
    const cluster = this.#cluster
    const { world, members } = cluster
    const { change } = this.#sign(world.int(1, members.length + 1))
    const faulty = cluster.one(...members.filter(({ config }) => config.name !== change.replica))
    const end = await advertiseUncommittedChange(cluster, faulty, change)
    const keyring = this.#initialKeyring()
    const client = await cluster.loadedQuorate('operator', keyring)
    await cluster.sleep(SHOWN_MS)
    client.close()
    const isBelieved = keyring.replicaKeys.epoch >= change.epoch
    check(!isBelieved, 'proven-change', () => `a client believes the change of ${change.replica}`)
    await end()
  }

  /**
   * Starts a replica with a new key, and resolves once it is ready. The replica that it replaces
   * (`former`) misses the change, restarts, and must exit.
   */
  async #giveKey(client: Client, n: number, former?: Member): Promise<Member> {
    const cluster = this.#cluster
    const { members } = cluster
    await cluster.until('all replicas are ready', () => members.every(isReady))
    if (former !== undefined) abandonMember(cluster, former)
    former?.kill('process')
    const { signer, change } = this.#sign(n)
    await this.#order(client, change)
    if (former !== undefined) {
      former.start()
      await cluster.until(`the former ${former.label} ends`, () => former.process === null)
      cluster.mark('former-key-ended')
    }
    const { newest: replicas, changes } = this.#keys
    const pbft = {
      ...this.#initial,
      replicas,
      changes,
      signer,
      client: nodeSuite.signer(randomBytes(32)),
    }
    const member = cluster.newMember(
      n,
      replicas.map((_, at) => at + 1),
      { pbft },
    )
    members.push(member)
    void probe(cluster, member)
    member.start()
    // Sometimes kill the replica before it has joined, when peers may have recorded its start.
    await cluster.sleep(cluster.world.exponential(150))
    if (cluster.world.chance(0.5)) member.kill('process')
    member.start()
    await cluster.until(`${member.label} is ready`, () => isReady(member))
    cluster.mark(change.addresses === undefined ? 'member-replaced' : 'member-added')
    return member
  }

  async #order(client: Client, change: KeyChange): Promise<void> {
    const cluster = this.#cluster
    cluster.world.tell(() => `operator: a key for ${change.replica}`)
    const hasBegun = ({ node }: Member) => epochOf(node?.replica.term ?? 0) >= change.epoch
    await cluster.until(`epoch ${change.epoch} begins`, async () => {
      if (!cluster.members.some(hasBegun)) await attempt(() => client.changeKey(change))
      return cluster.members.some(hasBegun)
    })
    this.#keys.follow([change])
  }
}

function isReady({ node }: Member): boolean {
  return node?.status.notReady() === null
}

/** Wipes a replica's disk and restarts it, first isolated, then connected. It must never run. */
async function wipe(cluster: Cluster, member: Member): Promise<void> {
  const { world, network, members } = cluster
  world.tell(() => `operator: starts ${member.label} with an empty disk`)
  abandonMember(cluster, member)
  member.kill('process')
  member.disk.files.wipe()
  const heals = members.map(({ machine }) => network.cut(machine, member.machine))
  for (let left = world.int(0, 4); left > 0; left--) {
    member.start()
    await cluster.sleep(150)
    member.kill('process')
  }
  for (const heal of heals) heal()
  member.start()
  await cluster.until(`the wiped ${member.label} is refused`, () => {
    check(
      member.node?.replica.hasRun !== true,
      'refused',
      () => `the wiped ${member.label} takes part`,
    )
    return member.process === null
  })
  const { error } = member
  check(error?.exitCode === DATA_REFUSED, 'refused', () => `${member.label}: ${error?.message}`)
  cluster.mark('wiped-refused')
}
