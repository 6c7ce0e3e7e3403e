/**
 * An operator restores and forces the cluster while its clients keep running. The members crash
 * during that too. No revision may name two states, and no fencing token may fall.
 */
import { present } from '../../base/assert.js'
import { utf8Decode } from '../../base/utf8.js'
import { CompactedError } from '../../client/errors.js'
import type { EtcdClient } from '../../client/etcd/client.js'
import type { OpenBackup } from '../../node/restore/backup-file.js'
import { check } from '../../sim/checkers/violation.js'
import { backupOf, restoreAtNextStart } from './backups.js'
import { attempt, type Cluster } from './cluster.js'
import { stopAndRestart } from './faults.js'
import type { Member } from './member.js'
import { RESTORES } from './plan.js'

const PREFIX = '/r/'
const KEYS = ['a', 'b', 'c'].map((name) => PREFIX + name)

/** Each key's value and revision. */
type State = Map<string, string>

interface KeyValue {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly modRevision: number
}

export class RestoreWorkload {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #backups: OpenBackup[] = []
  readonly #restored = new Set<OpenBackup>()
  /** The state that a client has seen at each revision. */
  readonly #states = new Map<number, string>()
  /** The state that the watcher has built from one list and the events after it. */
  #mirror: State = new Map()
  #highest = 0
  #writes = 0
  /** The highest term that a leader has given its application: before the last recovery, and ever. */
  readonly #terms = { before: -1, ever: -1 }
  #isForced = false
  /** The number of members that the operator has yet to start. */
  #startsPending = 0

  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
  }

  async work(): Promise<void> {
    const cluster = this.#cluster
    void this.#watch(cluster.etcd('watcher')).catch(cluster.runtime.fail)
    const clients = ['c1', 'c2', 'c3'].map((machine) => this.#use(cluster.etcd(machine)))
    await Promise.all([...clients, this.#followTerms(), this.#operate()])
  }

  async judge(): Promise<void> {
    const cluster = this.#cluster
    // A member that started after the judgement would never be stopped.
    await cluster.until('the operator starts every member', () => this.#startsPending === 0)
    const client = cluster.etcd('judge')
    await cluster.until('a write succeeds', () => this.#write(client))
    await cluster.until(
      'the watcher has the current state',
      async () => textOf((await this.#read(client)).state) === textOf(this.#mirror),
    )
  }

  async #use(client: EtcdClient): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(250)) {
      const isStale = cluster.world.chance(0.5)
      await attempt<unknown>(() =>
        cluster.world.chance(0.5) ? this.#write(client) : this.#read(client, isStale),
      )
    }
  }

  async #write(client: EtcdClient): Promise<true> {
    const floor = this.#highest
    const { header } = await client.put(this.#cluster.one(...KEYS), String(++this.#writes))
    const { revision } = present(header)
    check(revision > floor, 'fencing', () => `a write has revision ${revision}, after ${floor}`)
    this.#highest = Math.max(this.#highest, revision)
    this.#cluster.history.operations.ok++
    return true
  }

  async #read(client: EtcdClient, serializable = false) {
    const { header, kvs } = await client.range(PREFIX, { prefix: true, serializable })
    const { revision } = present(header)
    const state: State = new Map(kvs.map(entryOf))
    this.#saw(revision, state)
    return { revision, state }
  }

  #saw(revision: number, state: State): void {
    const text = textOf(state)
    const before = this.#states.get(revision) ?? text
    check(text === before, 'one-state', () => `revision ${revision} is ${before}, and ${text}`)
    this.#states.set(revision, text)
    this.#highest = Math.max(this.#highest, revision)
  }

  /** Lists and then watches, as Kubernetes does. A skipped event gives a revision a second state. */
  async #watch(client: EtcdClient): Promise<void> {
    for (; ; await this.#cluster.sleep(200)) {
      const ended = await attempt(async () => {
        const { revision, state } = await this.#read(client)
        this.#mirror = state
        const watch = client.watch(PREFIX, { prefix: true, startRevision: revision + 1 })
        for await (const { events } of watch)
          for (const { kv } of events) this.#saw(kv.modRevision, state.set(...entryOf(kv)))
      })
      if (ended instanceof CompactedError) this.#cluster.mark('watch-ended-by-restore')
    }
  }

  async #followTerms(): Promise<void> {
    const terms = this.#terms
    while (await this.#cluster.pause(100))
      for (const { node, label } of this.#ready) {
        const term = present(node).requests.raise.fencingTerm
        check(
          term > terms.before,
          'fencing',
          () => `${label} has term ${term}, after ${terms.before}`,
        )
        terms.ever = Math.max(terms.ever, term)
      }
  }

  get #ready(): Member[] {
    return this.#cluster.members.filter(({ node }) => node?.status.notReady() === null)
  }

  async #operate(): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(1_500)) {
      if (this.#ready.length === 0) continue
      const member = cluster.one(...this.#ready)
      const mayForce = cluster.plan.protocol === 'raft' && !this.#isForced
      if (this.#backups.length === 0 || cluster.world.chance(0.3)) this.#save(member)
      else if (mayForce && cluster.world.chance(0.5)) await this.#force(member)
      else this.#restore(cluster.one(...this.#backups))
    }
  }

  #save({ node }: Member): void {
    // A backup fails or never ends if its member crashes.
    backupOf(present(node)).then(
      (backup) => this.#backups.push(backup),
      () => {},
    )
  }

  #restore(backup: OpenBackup): void {
    const cluster = this.#cluster
    cluster.world.tell(() => `the operator restores backup ${this.#backups.indexOf(backup)}`)
    cluster.mark(this.#restored.has(backup) ? 'restored-again' : 'restored')
    this.#restored.add(backup)
    this.#loseCluster()
    this.#isForced = false
    // With the same token, nothing but the revision shows a client that the cluster is another.
    const suffix = cluster.plan.protocol === 'raft' && cluster.world.chance(0.5) ? '' : '+'
    for (const member of cluster.members) {
      const clusterToken = member.config.clusterToken + suffix
      member.config = { ...member.config, clusterToken, forcesNewCluster: false }
      restoreAtNextStart(member, backup)
      void this.#start(member, cluster.one(0, 0, cluster.world.int(0, 3_000)))
    }
  }

  /** Cuts the survivor off first, so that it lags, or has entries that the others have replaced. */
  async #force(survivor: Member): Promise<void> {
    const cluster = this.#cluster
    const { network, members } = cluster
    const heals = members
      .filter((one) => one !== survivor)
      .flatMap(({ machine }) => [
        network.cut(machine, survivor.machine),
        network.cut(survivor.machine, machine),
      ])
    await cluster.sleep(cluster.one(0, 500, 3_000))
    cluster.world.tell(() => `the operator forces ${survivor.label}`)
    cluster.mark('forced')
    this.#loseCluster()
    for (const heal of heals) heal()
    this.#isForced = true
    survivor.config = { ...survivor.config, forcesNewCluster: true }
    void this.#start(survivor, 0)
  }

  #loseCluster(): void {
    this.#struck.set(RESTORES, (this.#struck.get(RESTORES) ?? 0) + 1)
    this.#terms.before = this.#terms.ever
    for (const member of this.#cluster.members) {
      member.isSupervised = false
      member.kill('power')
    }
  }

  /** Starts the member, and may crash it while it restores, or while its raise is pending. */
  async #start(member: Member, afterMs: number): Promise<void> {
    const cluster = this.#cluster
    const { config } = member
    this.#startsPending++
    // The operator takes longer than the members' clocks are apart.
    await cluster.sleep(300 + afterMs)
    this.#startsPending--
    if (member.config !== config) return
    member.isSupervised = true
    member.start()
    const { process } = member
    const crash = cluster.one('none', 'early', 'raise')
    if (crash === 'none') return
    const isDue = () => member.node?.replica.leader != null || member.process !== process
    if (crash === 'raise') while (!isDue()) await cluster.sleep(5)
    await cluster.sleep(cluster.world.int(0, 200))
    if (member.process !== process) return
    if (member.node?.requests.raise.isPending === true) cluster.mark('raise-interrupted')
    stopAndRestart({ cluster, member, ms: 100 }, () => member.kill(cluster.one('power', 'process')))
  }
}

function entryOf({ key, value, modRevision }: KeyValue): [string, string] {
  return [utf8Decode(key), `${utf8Decode(value)}@${modRevision}`]
}

function textOf(state: State): string {
  return [...state].sort().join(' ')
}
