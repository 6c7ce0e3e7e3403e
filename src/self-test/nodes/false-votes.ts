/**
 * PBFT replicas without client keys maintain a store that fills and drains. A faulty replica casts
 * false maintenance votes, withholds votes, and signs with invalid keys.
 */
import { randomBytes } from 'node:crypto'
import { present } from '../../base/assert.js'
import { toHex } from '../../base/bytes.js'
import type { Steps } from '../../base/steps.js'
import type { Client } from '../../client/client.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import { newGenesis } from '../../consensus/genesis.js'
import { type Subject, signVote } from '../../consensus/maintenance-vote.js'
import { nodeSuite } from '../../crypto/node.js'
import { KvMachine } from '../../machine/kv/kv-machine.js'
import type { ApplyContext, MaintenanceDecision } from '../../machine/state-machine.js'
import { check, Violation } from '../../sim/checkers/violation.js'
import { write } from './clients/keys.js'
import type { Cluster } from './cluster.js'
import type { Member } from './member.js'
import { abandonMember } from './operator.js'
import { FALSE_VOTES } from './plan.js'
import { ReplicaOperator } from './replica-operator.js'

/** Each correct replica draws its own quota, from half of this value up to the whole. */
const QUOTA_BYTES = 64 * 1024
const RETENTION_MS = 2_000
const VOTE_MS = 500

interface Key {
  readonly signer: Signer
  readonly epoch: number
}

export class FalseVotes {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #client: Signer = nodeSuite.signer(randomBytes(32))
  readonly #correct: readonly Member[]
  /** Whether correct replicas compact periodically, instead of only when the store is full. */
  readonly #hasRetention: boolean
  /** The keys with which the faulty replica signs. */
  readonly #keys: Key[] = []
  /** For each revision, a lower bound of the time at which it was written. */
  readonly #writtenAt = new Map<number, number>()
  #faulty: Member
  #phase: 'small' | 'filled' | 'over' = 'small'

  constructor(cluster: Cluster, struck: Map<string, number>) {
    const { members, world } = cluster
    this.#cluster = cluster
    this.#struck = struck
    this.#faulty = cluster.one(...members)
    this.#correct = members.filter((one) => one !== this.#faulty)
    this.#hasRetention = world.chance(0.5)
    const { publicKey } = this.#client
    const file = {
      clients: [{ name: 'root', publicKey }],
      allowAnonymousClients: world.chance(0.3),
      genesis: newGenesis(cluster.one(toHex(publicKey), undefined)),
    }
    for (const member of members) {
      const pbft = { ...present(member.config.pbft), ...file, client: null }
      member.config = { ...member.config, pbft }
    }
    const compaction = this.#hasRetention
      ? ({ autoCompaction: { mode: 'periodic', ms: RETENTION_MS } } as const)
      : { compactWhenFull: true }
    for (const member of this.#correct) {
      const quotaBytes = world.int(QUOTA_BYTES / 2, QUOTA_BYTES)
      const limits = { ...member.config.limits, ...compaction, quotaBytes }
      member.config = { ...member.config, limits }
    }
    this.#keys.push({ signer: present(this.#faulty.config.pbft).signer, epoch: 0 })
    cluster.newMachine = () => this.#watchedStore()
  }

  async work(): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    const client = await cluster.loadedQuorate('c1', undefined, this.#client)
    const put = () => write(cluster, '/small', (value) => client.put('/small', value))
    const succeeds = async () => (await put()) === null
    await cluster.until('a write succeeds', succeeds)
    this.#lie().catch(cluster.runtime.fail)
    const more = cluster.one('nothing', 'nothing', 'former key', 'forgery')
    if (more === 'former key') await this.#replaceKey(client)
    if (more === 'forgery') this.#forge()
    for (let left = world.int(4, 10); left > 0; left--) {
      await cluster.until('a store with space accepts a write', succeeds)
      await cluster.sleep(400)
    }

    this.#phase = 'filled'
    const isRefused = async () => (await put())?.message.includes('space exceeded') === true
    await cluster.until('the store grows', async () => {
      const large = new Uint8Array(QUOTA_BYTES)
      return (await isRefused()) || (await client.put('/large', large))
    })
    const asks = ({ node }: Member) => node?.requests.votes.asksForAlarm === true
    await cluster.until('the correct replicas ask for the alarm', () => this.#correct.every(asks))
    for (let left = 4; left > 0; left--) {
      check(!(await succeeds()), 'no-space', () => 'a full store accepts a write')
      await cluster.sleep(VOTE_MS)
    }
    await cluster.until('a write is refused for space', isRefused)
    cluster.mark('no-space')

    // Delete until nothing is left: a write with an unknown outcome may commit after a deletion.
    const isDrained = async () => (await client.del('/large')).deleted === 0 && (await succeeds())
    await cluster.until('the store drains by itself', isDrained, 2_000)
    cluster.mark(this.#hasRetention ? 'drained-by-retention' : 'drained-when-full')
    this.#phase = 'over'
  }

  async judge(): Promise<void> {
    await this.#cluster.until('the correct replicas have the same state', () => {
      const hashes = this.#correct.map(({ node }) => node?.replica.running?.machine.fullHash())
      return hashes.every((hash) => hash !== undefined && hash === hashes[0])
    })
  }

  /** Casts the faulty replica's false votes. Without quota or retention, it casts no others. */
  async #lie(): Promise<void> {
    const cluster = this.#cluster
    const style = cluster.one('greedy', 'withholding', 'changing')
    for (let round = 1; this.#phase !== 'over'; round++) {
      const { revision = 0, compactRevision = 0 } = this.#faulty.node?.replica.kv ?? {}
      const isGreedy = style === 'greedy' || (style === 'changing' && cluster.world.chance(0.5))
      const subject = cluster.one<Subject>('space', 'space', 'compaction', 'compaction', 'snapshot')
      const ofHistory = isGreedy ? revision + cluster.one(0, 0, 0, 2 ** 52) : compactRevision + 1
      const value = subject === 'space' ? 2 * round + Number(isGreedy) : ofHistory
      for (const key of this.#keys) this.#vote(key, subject, value)
      await cluster.sleep(cluster.world.exponential(VOTE_MS))
    }
  }

  /** Submits the vote locally, so nothing verifies it before the core forwards or proposes it. */
  #vote({ signer, epoch }: Key, subject: Subject, value: number): void {
    const { id: clusterId, world } = this.#cluster
    const { node, process, label } = this.#faulty
    const request = signVote(
      { clusterId, signer },
      { subject, value, epoch },
      world.int(1, 2 ** 30),
    )
    world.tell(() => `fault: ${label} votes for ${subject} ${value}`)
    this.#struck.set(FALSE_VOTES, (this.#struck.get(FALSE_VOTES) ?? 0) + 1)
    process?.after(0, () => node?.requests.submit(request, VOTE_MS, () => {}))
  }

  /** Votes with a client key, and under the public keys of the correct replicas. */
  #forge(): void {
    const others = this.#correct.map(({ config }) => present(config.pbft).signer)
    for (const { publicKey } of [this.#client, ...others]) {
      const sign = (bytes: Uint8Array) => this.#client.sign(bytes)
      this.#vote({ signer: { ...this.#client, publicKey, sign }, epoch: 0 }, 'space', 1)
    }
    this.#cluster.mark('vote-forged')
  }

  /** Replaces the faulty replica's key. Its owner keeps the old one, and so holds f+1 keys. */
  async #replaceKey(client: Client): Promise<void> {
    const cluster = this.#cluster
    const numbers = cluster.members.map((_, at) => at + 1)
    const n = cluster.members.indexOf(this.#faulty) + 1
    const operator = new ReplicaOperator(cluster)
    abandonMember(cluster, this.#faulty)
    this.#faulty.kill('process')
    const pbft = await operator.orderKey(client, n)
    this.#faulty = cluster.newMember(n, numbers, { pbft })
    cluster.members.push(this.#faulty)
    this.#faulty.start()
    await cluster.until(
      'the new replica is ready',
      () => this.#faulty.node?.status.notReady() === null,
    )
    this.#keys.push({ signer: pbft.signer, epoch: 1 })
    cluster.mark('former-key-voted')
  }

  #watchedStore(): KvMachine {
    const { world, runtime } = this.#cluster
    const writtenAt = this.#writtenAt
    const unwanted = (store: KvMachine) => this.#unwanted(store)
    return new (class extends KvMachine {
      override applyInSteps(
        bytes: Uint8Array,
        context: ApplyContext,
      ): Uint8Array | Steps<Uint8Array> {
        if (!writtenAt.has(this.revision + 1)) writtenAt.set(this.revision + 1, world.now)
        return super.applyInSteps(bytes, context)
      }

      override maintain(decision: MaintenanceDecision, context: ApplyContext): void {
        super.maintain(decision, context)
        const what = unwanted(this)
        if (what !== null) runtime.fail(new Violation('wanted', `no correct replica wants ${what}`))
      }
    })()
  }

  /** Describes any maintenance that the settings and the load do not justify, or returns null. */
  #unwanted({ alarms, compactRevision, space }: KvMachine): string | null {
    const isSmall = this.#phase === 'small'
    if (isSmall && alarms.length > 0) return 'the alarm'
    if (isSmall && space.snapshotAsked !== null) return 'a snapshot'
    if (compactRevision < 0) return null
    const ageMs = this.#cluster.world.now - (this.#writtenAt.get(compactRevision) ?? 0)
    const isEarly = this.#hasRetention ? ageMs < RETENTION_MS : isSmall
    return isEarly ? `the compaction of revision ${compactRevision}` : null
  }
}
