/** Simulates a cluster with an archive. Each restore must yield a real past state, or fail. */
import { present } from '../../../base/assert.js'
import { utf8Encode } from '../../../base/utf8.js'
import type { EtcdClient } from '../../../client/etcd/client.js'
import { BoltReader } from '../../../machine/backup/bolt-reader.js'
import type { Store } from '../../../machine/kv/store.js'
import { NodeError } from '../../../replica/errors.js'
import { check, Violation } from '../../../sim/checkers/violation.js'
// Preload the modules that nodes import lazily, as run.ts does.
import '../../../node/archive/archiver.js'
import '../../../node/archive/start-check.js'
import type { ObjectStore } from '../../../node/archive/objects.js'
import { chainTo, Replay, selectLineage } from '../../../node/archive/replay.js'
import { listArchive } from '../../../node/archive/survey.js'
import type { RestoreTarget } from '../../../node/config.js'
import { attempt, type Cluster } from '../cluster.js'
import { BUCKET_FAULTS, BUCKET_URL, bucketSnapshot, SimBucket } from './bucket.js'
import { describeStore, StateHistory } from './state-history.js'

/** An upper bound on the members' clock skew, and on the time span of a journal batch. */
const SKEW_MS = 350
const SUM_BYTES = 32
const QUICK = { timeoutMs: 1_500 }

export class ArchiveWorkload {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #bucket: SimBucket
  readonly #history: StateHistory
  readonly #keepMs: number
  readonly #beganAt: number
  readonly #leases: string[] = []
  #revision = 1

  /** Configures the members' archive, so create it before they start. */
  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
    this.#bucket = new SimBucket(cluster.runtime)
    this.#history = new StateHistory(cluster.runtime)
    this.#keepMs = cluster.one(2_000, 6_000, 60_000)
    this.#beganAt = this.#now
    const location = { type: 'Folder', url: BUCKET_URL } as const
    const archive = { location, keepMs: this.#keepMs, backupIntervalMs: cluster.one(2_000, 5_000) }
    cluster.newMachine = () => this.#history.newMachine()
    for (const member of cluster.members) {
      member.config = { ...member.config, archive }
      member.archiveOf = (process) => this.#bucket.of(process)
    }
  }

  async work(): Promise<void> {
    const cluster = this.#cluster
    const compacts = cluster.world.chance(0.6)
    const change = async (client: EtcdClient): Promise<void> => {
      while (await cluster.pause(cluster.one(50, 200, 500)))
        await attempt(() => this.#change(client, compacts))
    }
    const audit = async (): Promise<void> => {
      while (await cluster.pause(2_000)) await this.#audit(2)
    }
    await Promise.all([
      change(cluster.etcd('c1')),
      change(cluster.etcd('c2')),
      this.#strike(),
      audit(),
    ])
  }

  async judge(): Promise<void> {
    const cluster = this.#cluster
    const { members, plan } = cluster
    const client = cluster.etcd('judge')
    const write = async () => {
      const { header } = await cluster.until('a write succeeds', () => client.put('/last', 'x'))
      this.#revision = present(header).revision
    }
    const headIs = async () =>
      ((await listArchive(this.#objects)).lineages[0]?.head.revision ?? 0) >= this.#revision
    await cluster.sleep(Math.max(0, cluster.faultsEndAt - cluster.world.now))
    await write()
    await cluster.until('the archive has the last write', headIs, 500)
    await this.#audit(8)
    const [lone] = members
    if (lone === undefined || plan.members > 1) return this.#empty()
    await cluster.until(
      'the archive is quiet',
      () => lone.node?.data.archiver?.status().behindMs === 0,
    )
    const image = lone.disk.files.snapshotImage()
    // Add latency, or the last upload would arrive even if the shutdown did not wait for it.
    this.#bucket.latencyMs = 300
    await write()
    await write()
    lone.stop()
    await cluster.until('it stops', () => lone.process === null)
    check(await headIs(), 'last-piece', () => 'a node has stopped without sending its last changes')
    this.#bucket.latencyMs = 0

    // Restart the node from an old copy of its directory.
    const original = selectLineage(this.#objects, await listArchive(this.#objects), undefined)
    this.#history.isRecording = false
    lone.disk.files.restoreImage(image)
    lone.mayEnd = true
    lone.start()
    await cluster.until('an old copy is refused', () => lone.error?.kind === 'DataRefused')
    lone.mayEnd = false
    // During an outage the copy cannot know that it is behind, so it starts, and later forks.
    this.#bucket.fault = 'bucket-down'
    lone.start()
    await write()
    this.#bucket.fault = null
    for (let i = 0; i < 8; i++) await write().then(() => cluster.sleep(800))
    const isReported = () =>
      lone.node?.status.problems.list().some(({ kind }) => kind === 'archive-forked')
    await cluster.until('the fork is reported', () => isReported() === true)
    const guessed = await this.#restore(this.#objects, {})
    check(guessed instanceof Error, 'fork-asks', () => 'a restore has chosen a branch of a fork')
    const kept = await this.#restore(this.#objects, { branch: original.branch.id })
    const isKept = !(kept instanceof Error) && this.#history.firstAt.has(describeStore(kept))
    check(isKept, 'fork-kept', () => `a copy has damaged the history of its original: ${kept}`)
    cluster.mark('archive-forked')
  }

  get #isLossReported(): boolean {
    return this.#cluster.members.some(({ node }) =>
      node?.status.problems.list().some(({ what }) => what.includes('has lost objects')),
    )
  }

  get #now(): number {
    return this.#cluster.runtime.outside.wall
  }

  get #objects(): ObjectStore {
    return bucketSnapshot(this.#bucket.objects)
  }

  /** Deletes all objects while no client writes, and expects the leader to refill the archive. */
  async #empty(): Promise<void> {
    const cluster = this.#cluster
    // The leader checks the bucket twice per retention period, so skip runs with a long period.
    if (this.#keepMs > 6_000) return
    this.#bucket.objects.clear()
    const isBack = async () => {
      const store = await this.#restore(this.#objects, {})
      if (store instanceof Error) return false
      this.#requireReal(store, {})
      return store.revision >= this.#revision
    }
    await cluster.until('an emptied archive has the newest state again', isBack, 500)
    cluster.mark('archive-emptied')
  }

  async #change(client: EtcdClient, compacts: boolean): Promise<unknown> {
    const cluster = this.#cluster
    const { world } = cluster
    const key = `/k/${world.int(0, 11)}`
    const lease = this.#leases.at(-world.int(1, 3)) ?? '0'
    const [user, role] = [cluster.one('ann', 'bob'), cluster.one('readers', 'writers')]
    const kind = world.int(0, 99)
    if (kind < 50) {
      const options = kind < 15 ? { ...QUICK, lease } : QUICK
      const { header } = await client.put(key, String(world.int(0, 1e6)), options)
      this.#revision = Math.max(this.#revision, header?.revision ?? 0)
      return
    }
    if (kind < 58) return client.delete(key, { ...QUICK, prefix: true })
    if (kind < 72) return this.#leases.push((await client.grant(cluster.one(2, 3, 60))).ID)
    if (kind < 78) return client.revoke(lease, QUICK)
    if (kind < 82 && compacts) return client.compact(this.#revision - cluster.one(0, 0, 5), QUICK)
    const right = { permType: 0, key: utf8Encode(key), rangeEnd: new Uint8Array(0) } as const
    return cluster.one<() => Promise<unknown>>(
      () => client.userAdd(user, key),
      () => client.userDelete(user),
      () => client.roleAdd(role),
      () => client.roleDelete(role),
      () => client.userGrantRole(user, role),
      () => client.roleGrantPermission(role, right),
    )()
  }

  async #strike(): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    while (await cluster.pause(2_000)) {
      const fault = cluster.one(...BUCKET_FAULTS)
      const ms = world.int(100, cluster.one(2_000, 6_000, 14_000))
      world.tell(() => `fault: ${fault} for ${ms} ms`)
      this.#struck.set(fault, (this.#struck.get(fault) ?? 0) + 1)
      this.#bucket.fault = fault
      for (const end = world.now + ms; world.now < end && !cluster.isOver;) await cluster.sleep(100)
      this.#bucket.fault = null
    }
  }

  /** Checks restores. Takes no simulated time, so it sees a consistent state of the bucket. */
  async #audit(restores: number): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    const [objects, unpruned] = [this.#objects, bucketSnapshot(this.#bucket.everPut)]
    const [found, whole] = [await listArchive(objects), await listArchive(unpruned)]
    check(!this.#isLossReported, 'no-loss', () => 'a leader reports objects as lost')
    check(found.lineages.length <= 1, 'no-fork', () => 'the archive of one cluster is forked')
    const [[lineage], [unprunedLineage]] = [found.lineages, whole.lineages]
    if (unprunedLineage === undefined) return
    if (lineage?.head.sequence !== unprunedLineage.head.sequence)
      throw new Violation('kept', 'the newest state was pruned')
    if (found.late.length > 0) cluster.mark('archive-late')
    if (lineage.backups.length < unprunedLineage.backups.length) cluster.mark('archive-pruned')
    if (
      unprunedLineage.ranges.some(
        ({ branch }) => !unprunedLineage.backups.some((one) => one.branch === branch.id),
      )
    )
      cluster.mark('archive-continued')

    const newest = await this.#restore(objects, {})
    if (newest instanceof Error) throw new Violation('newest', `it is refused: ${newest.message}`)
    this.#requireReal(newest, {})
    const oldestKept = Math.max(this.#beganAt, this.#now - this.#keepMs + SKEW_MS)
    for (const at of [oldestKept, world.int(oldestKept, this.#now)]) {
      const had = await refusalOr(chainTo(unpruned, unprunedLineage, { at }))
      const has = await refusalOr(chainTo(objects, lineage, { at }))
      check(had instanceof Error || !(has instanceof Error), 'kept', () => `a kept moment: ${has}`)
    }
    for (let i = 0; i < restores; i++) {
      const wanted = world.chance(0.5)
        ? { at: world.int(this.#beganAt, lineage.head.time + SKEW_MS) }
        : { revision: world.int(1, lineage.head.revision) }
      const store = await this.#restore(unpruned, wanted)
      if (store instanceof Error) {
        if (store.message.includes('does not know')) cluster.mark('archive-gap')
        const isDamage = /damaged|lacks|missing|does not lead|not there/.test(store.message)
        check(!isDamage, 'undamaged', () => store.message)
        continue
      }
      cluster.mark(wanted.at === undefined ? 'restored-revision' : 'restored-time')
      this.#requireReal(store, wanted)
      if (wanted.at === undefined || lineage.branch.isWhole) continue
      const least = Math.min(lineage.head.revision, this.#history.settledAt(wanted.at - SKEW_MS))
      check(
        store.revision >= least,
        'on-time',
        () => `a restore to ${wanted.at} lacks revision ${least}`,
      )
    }
  }

  #requireReal(
    store: Store,
    { at = Number.POSITIVE_INFINITY, revision = store.revision }: RestoreTarget,
  ): void {
    const state = describeStore(store)
    const firstAt = this.#history.firstAt.get(state)
    if (firstAt === undefined) throw new Violation('real-state', `no member has had ${state}`)
    check(
      revision === store.revision,
      'on-time',
      () => `${store.revision} is restored for ${revision}`,
    )
    check(firstAt <= at + SKEW_MS, 'on-time', () => `a restore to ${at} has a write of ${firstAt}`)
  }

  #restore(objects: ObjectStore, wanted: RestoreTarget): Promise<Store | NodeError> {
    const restore = async (): Promise<Store> => {
      const lineage = selectLineage(objects, await listArchive(objects), wanted.branch)
      const chain = await chainTo(objects, lineage, wanted)
      const bytes = await objects.get(chain.backup.name, 0, chain.backup.bytes - SUM_BYTES)
      const read = (at: number, length: number) => bytes.subarray(at, at + length)
      const replay = new Replay(objects, chain, new BoltReader({ bytes: bytes.length, read }))
      await replay.run(wanted)
      return replay.finish({ users: true, leasesRest: false })
    }
    return refusalOr(restore())
  }
}

function refusalOr<T>(result: Promise<T>): Promise<T | NodeError> {
  return result.catch((error: unknown) => {
    if (error instanceof NodeError) return error
    throw error
  })
}
