/**
 * Each member's process runs tables that read its store directly. Meanwhile learners join and are
 * promoted, leadership moves, and members leave. The history must be strictly serializable.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { localClient } from '../../../node/embedded/local-client.js'
import type { Node } from '../../../node/node.js'
import { hasKind } from '../../../tables/api/errors.js'
import type { TransactionRun } from '../../../tables/commit/run.js'
import { Database } from '../../../tables/database.js'
import type { TransactionFunction } from '../../../tables/engine/transaction.js'
import type { Tables, Tx, View } from '../../../tables/index.js'
import { attempt, type Cluster, SPARE_MACHINES } from '../cluster.js'
import type { Member } from '../member.js'
import { abandonMember } from '../operator.js'
import type { SimProcess } from '../runtime.js'
import { LIST_TABLES, ListHistory, type ListOperation, readList, transactionFor } from './lists.js'
import { optionsOf } from './sources.js'

const LISTS = 4
/** An instance starts no new calls while it has this many pending. */
const OPEN_CALLS_MAX = 4

type Db = Tables<typeof LIST_TABLES>

interface Instance {
  readonly db: Db
  readonly process: SimProcess
  openCalls: number
}

/** Thrown by a transaction to abort it, with the reads that it has made. */
class Declined {
  readonly accesses: ListOperation[]

  constructor(accesses: ListOperation[]) {
    this.accesses = accesses
  }
}

export class DirectReads {
  readonly #cluster: Cluster
  readonly #lists = new ListHistory()
  /** The tables instance of each member. A removed member keeps it for as long as it runs. */
  readonly #instances = new Map<Member, Instance>()
  #lastElement = 0

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  async run(): Promise<void> {
    const cluster = this.#cluster
    for (const member of cluster.members) void this.#embed(member)
    await this.#operate()
    const isBusy = ({ process, openCalls }: Instance) => process.isAlive && openCalls > 0
    await cluster.until('all calls end', () => ![...this.#instances.values()].some(isBusy))
    const db = new Database(cluster.etcd('judge'), LIST_TABLES, optionsOf(cluster), () =>
      Date.now(),
    )
    const all = Array.from({ length: LISTS }, (_, list): ListOperation => ['r', list, null])
    await cluster.until('the lists are read', () => this.#record(all, db.read(reading(all))))
    await db.close()
    this.#lists.check()
  }

  async #embed(member: Member): Promise<void> {
    const cluster = this.#cluster
    for (let served: SimProcess | null = null; await cluster.pause(60);) {
      const { node, process } = member
      if (node === null || process === null || process === served) continue
      served = process
      process.after(0, async () => {
        const instance = { db: new Observed(cluster, node), process, openCalls: 0 }
        this.#instances.set(member, instance)
        for (; !cluster.isOver; await sleep(cluster.world.exponential(500))) {
          const list = cluster.world.int(0, LISTS - 1)
          void this.#call(instance, () =>
            cluster.world.chance(0.7)
              ? this.#append(instance.db, list)
              : this.#read(instance.db, list),
          )
        }
      })
    }
  }

  async #call(instance: Instance, call: () => Promise<unknown>): Promise<void> {
    if (instance.openCalls === OPEN_CALLS_MAX) return
    instance.openCalls++
    await call()
    instance.openCalls--
  }

  /**
   * Appends to a list, then makes other instances read it. Stale reads are most likely just after a
   * write, or when a suspended process resumes.
   */
  async #append(db: Db, list: number): Promise<void> {
    const { world } = this.#cluster
    const accesses: ListOperation[] = [['append', list, ++this.#lastElement]]
    if (world.chance(0.5)) accesses.push(['r', world.int(0, LISTS - 1), null])
    if (!(await this.#record(accesses, db.write(transactionFor(accesses), this.#options())))) return
    for (const other of this.#instances.values())
      if (world.chance(0.7))
        other.process.after(0, () => void this.#call(other, () => this.#read(other.db, list)))
  }

  /** Reads through `read`, through a `write` without changes, or through a `write` that throws. */
  #read(db: Db, list: number): Promise<boolean> {
    const accesses: ListOperation[] = [['r', list, null]]
    const way = this.#cluster.one('read', 'read', 'read', 'write', 'throw')
    if (way !== 'throw') return this.#record(accesses, db[way](reading(accesses), this.#options()))
    const decline = async (tx: Tx<typeof LIST_TABLES>): Promise<never> => {
      throw new Declined(await reading(accesses)(tx))
    }
    const declined = db.write(decline, this.#options()).catch((error: unknown) => {
      if (error instanceof Declined) return error.accesses
      throw error
    })
    return this.#record(accesses, declined)
  }

  #options() {
    return { timeoutMs: this.#cluster.one(300, 3_000) }
  }

  /** Records a call in the history. Resolves with false after an error that faults may cause. */
  async #record(accesses: ListOperation[], call: Promise<ListOperation[]>): Promise<boolean> {
    const { operations } = this.#cluster.history
    try {
      await this.#lists.record(accesses, call)
      operations.ok++
      return true
    } catch (error) {
      if (hasKind(error, 'Indeterminate')) operations.unknown++
      else if (hasKind(error, 'Unavailable', 'Closed')) operations.failed++
      else throw error
      return false
    }
  }

  async #operate(): Promise<void> {
    const cluster = this.#cluster
    const { members, plan, world } = cluster
    const [etcd, quorate] = [cluster.etcd('operator'), cluster.quorate('operator')]
    const listed = async ({ peerUrl }: Member) =>
      (await etcd.memberList()).members.find(({ peerURLs }) => peerURLs.includes(peerUrl))
    await cluster.until('the cluster serves', () => etcd.memberList())
    for (let n = plan.members; await cluster.pause(600);) {
      const some = cluster.one(...members)
      if (n < plan.members + SPARE_MACHINES && world.chance(members.length < 3 ? 0.7 : 0.4)) {
        const initial = Array.from({ length: ++n }, (_, at) => at + 1)
        const learner = cluster.newMember(n, initial, { joins: true })
        const { ID } = await cluster.until(`${learner.label} is added`, async () => {
          const found = await listed(learner)
          if (found === undefined)
            await etcd.memberAdd({ peerURLs: [learner.peerUrl], isLearner: true })
          return found ?? null
        })
        members.push(learner)
        learner.start()
        void this.#embed(learner)
        await cluster.pause(1_500)
        await cluster.until(`${learner.label} is promoted`, async () => {
          if ((await listed(learner))?.isLearner === false) return true
          return etcd.memberPromote(ID).then(() => null)
        })
        cluster.mark('member-promoted')
      } else if (members.length > 1 && world.chance(0.6)) {
        some.mayEnd = true
        await cluster.until(`${some.label} is removed`, async () => {
          const found = await listed(some)
          return found === undefined || etcd.memberRemove(found.ID).then(() => null)
        })
        abandonMember(cluster, some)
        cluster.mark('member-removed')
      } else await attempt(() => quorate.transferLeadership(some.config.name))
    }
  }
}

const reading = (accesses: readonly ListOperation[]) => (view: View<typeof LIST_TABLES>) =>
  Promise.all(accesses.map(([, list]) => readList(view, list)))

/** A database that counts a coverage mark for the node's role at each read of its local store. */
class Observed extends Database<typeof LIST_TABLES> {
  readonly #cluster: Cluster
  readonly #node: Node

  constructor(cluster: Cluster, node: Node) {
    super(localClient(node), LIST_TABLES, optionsOf(cluster), () => Date.now())
    this.#cluster = cluster
    this.#node = node
  }

  protected override bind<R>(
    change: (tx: Tx<typeof LIST_TABLES>) => R | Promise<R>,
  ): TransactionFunction<R> {
    const bound = super.bind(change)
    return (transaction) =>
      Promise.resolve(bound(transaction)).finally(() => this.#mark(transaction.run))
  }

  #mark({ snapshot }: TransactionRun): void {
    const cluster = this.#cluster
    const { core } = this.#node.replica
    if (!snapshot.isDirect || core === undefined) return
    if (snapshot.isUnconfirmed) return cluster.mark('write-unconfirmed')
    const { voters, votersOutgoing, learners } = core.configuration
    if (votersOutgoing.length > 0) cluster.mark('read-in-change')
    else if (learners.includes(this.#node.name)) cluster.mark('read-at-learner')
    else if (voters.length === 1) cluster.mark('read-at-only-voter')
    else cluster.mark(core.role === 'leader' ? 'read-at-leader' : 'read-at-follower')
  }
}
