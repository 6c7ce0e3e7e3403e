/**
 * Simulates instances of one application that share an archive. They overlap, restart on old disks,
 * are copied, keep stale restore settings, and crash. The operator does only what their error
 * messages advise.
 */
import { present } from '../../../base/assert.js'
import { forgetBranch } from '../../../node/archive/retention.js'
import { locationOf } from '../../../node/rules/location.js'
import { check, Violation } from '../../../sim/checkers/violation.js'
import type { Cluster } from '../cluster.js'
import { SimProcess } from '../runtime.js'
import { ArchiveAuditor, type ListedLineage } from './auditor.js'
import { BUCKET_URL, SimBucket } from './bucket.js'
import {
  ArchivingInstance,
  type InstanceSetup,
  newJournal,
  type RestoreSettings,
} from './instance.js'

export const WRITERS_FAULTS = [
  'new-disk',
  'overlap',
  'spare',
  'old-disk',
  'copy',
  'undo',
  'crash',
] as const

const MINUTE_MS = 60_000
/** The documented deadline for reporting a fork, plus time for the requests. */
const REPORT_MS_MAX = 2 * MINUTE_MS + 10_000
/**
 * The request budget for ten minutes, derived from the archive's documented cost. A leader polls
 * and uploads at fixed intervals, so the requests at both ends of that time can count.
 */
const REQUESTS_MAX = { idle: 15 + 2, busy: 680 + 9 }

export class SharedArchiveWorkload {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #site: InstanceSetup
  readonly #auditor: ArchiveAuditor
  readonly #instances: ArchivingInstance[] = []
  /** The restore settings of new instances, until an error message says to remove them. */
  #settings: RestoreSettings = {}
  /**
   * The archive's newest object when each restore setting was first used. Using the setting again
   * must not undo later writes.
   */
  readonly #askedAt = new Map<RestoreSettings, string | undefined>()
  #writes = 0
  #requests = 0
  /** The process that sends the bucket request with this number is killed right after it. */
  #crashAt = 0

  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
    const bucket = new SimBucket(cluster.runtime)
    const isWhole = cluster.world.chance(0.3)
    const archive = {
      location: locationOf(BUCKET_URL, 'the archive'),
      keepMs: cluster.one(8_000, 1_440 * MINUTE_MS),
      backupIntervalMs: isWhole ? 1_000 : cluster.one(5_000, null),
    }
    this.#site = { cluster, bucket, archive, isWhole, restored: (...all) => this.#restored(...all) }
    this.#auditor = new ArchiveAuditor(bucket)
    if (isWhole) cluster.newMachine = newJournal
    // Aim some crashes at the first startup, which is too short for random crashes to hit.
    let fatalObjects = cluster.one(1, 2, 3, -1, -1, -1)
    bucket.onRequest = (process) => {
      if (bucket.objects.size === fatalObjects) {
        fatalObjects = -1
        this.#crashAt = this.#requests + 1
      }
      if (++this.#requests !== this.#crashAt) return
      const victim = this.#instances.find(({ member }) => member.process === process)?.member
      cluster.world.tell(() => `${victim?.label ?? 'the command'} crashes`)
      victim?.kill('process')
      process.isAlive = false
    }
  }

  async run(forMs: number): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    // Treat the cluster as healed from the start, since this workload's faults are instantaneous.
    cluster.healedAt = 0
    await this.#deploy()
    await this.#work()
    while (world.now < forMs) {
      const fault = cluster.one(...WRITERS_FAULTS)
      world.tell(() => `fault: ${fault}`)
      this.#struck.set(fault, (this.#struck.get(fault) ?? 0) + 1)
      await this.#strike(fault)
      await this.#work()
    }
    this.#crashAt = 0
    await this.#requireReports()
    await this.#outliveFork()
    await this.#requireSound()
    if (this.#site.archive.keepMs < MINUTE_MS) await this.#fillBucket()
    else if (world.chance(0.4)) await this.#overtakeIdle()
    if (this.#auditor.hasUndone) cluster.mark('undone')
    await this.#stop()
  }

  get #running(): ArchivingInstance[] {
    return this.#instances.filter(({ isUp }) => isUp)
  }

  async #strike(fault: (typeof WRITERS_FAULTS)[number]): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    const old = cluster.one(...this.#instances.slice(-4))
    switch (fault) {
      case 'new-disk':
        await this.#stop()
        return void (await this.#deploy())
      case 'overlap': {
        const before = this.#running
        await this.#deploy()
        await this.#work()
        return this.#stop(before.slice(0, cluster.one(-1, before.length)))
      }
      case 'spare':
        return (await this.#deploy()).stop()
      case 'old-disk':
        if (world.chance(0.6)) await this.#stop()
        return old.start()
      case 'copy': {
        const original = cluster.one(old, ...this.#running)
        if (!original.isFilled) return
        const copy = this.#add()
        copy.member.disk.files.restoreImage(original.member.disk.files.snapshotImage())
        copy.isFilled = true
        if (world.chance(0.5)) await copy.runAhead(Array.from({ length: 8 }, () => ++this.#writes))
        if (world.chance(0.7)) await this.#work()
        if (world.chance(0.3)) await this.#stop([original])
        return world.chance(0.7) ? copy.start() : undefined
      }
      case 'undo':
        if (world.chance(0.8)) await this.#stop()
        await this.#chooseRestoreTarget()
        return void (await this.#deploy())
      case 'crash':
        this.#crashAt = this.#requests + world.int(1, cluster.one(3, 30))
    }
  }

  async #chooseRestoreTarget(): Promise<void> {
    const cluster = this.#cluster
    const [lineage] = await this.#auditor.audit()
    if (lineage === undefined) return
    const { head } = lineage
    const first = present(lineage.backups[0])
    const at = cluster.world.int(first.time, Math.max(first.time, head.time))
    const restoreRevision = Math.max(1, head.revision - cluster.world.int(0, 3))
    this.#settings = cluster.one<RestoreSettings>(
      { restoreAt: at },
      { restoreAt: `${Math.max(1, Date.now() - at)}ms ago` },
      { restoreRevision },
    )
  }

  async #restored(settings: RestoreSettings, writes: readonly number[] | null): Promise<void> {
    const { cluster, bucket } = this.#site
    if (writes === null && bucket.objects.size > 0) cluster.mark('first-start-repeated')
    if (writes === null || Object.keys(settings).length === 0) return
    const head = (await this.#auditor.audit())[0]?.head.name
    if (!this.#askedAt.has(settings)) this.#askedAt.set(settings, head)
    if (this.#askedAt.get(settings) === head) await this.#auditor.undoesTo(writes)
  }

  async #work(): Promise<void> {
    const cluster = this.#cluster
    for (let left = cluster.world.int(1, 4); left > 0; left--) {
      for (const one of this.#running)
        if (cluster.world.chance(0.55)) await one.write(++this.#writes)
      await cluster.sleep(cluster.one(50, 600, 1_300))
      await this.#auditor.audit()
    }
  }

  #add(): ArchivingInstance {
    const instance = new ArchivingInstance(this.#site, this.#instances.length + 1, this.#settings)
    this.#instances.push(instance)
    return instance
  }

  async #stop(instances = this.#running): Promise<void> {
    await Promise.all(instances.map((one) => one.stop()))
    await this.#auditor.audit()
  }

  /** Starts an instance on a new disk, following the advice of each error. It may crash. */
  async #deploy(): Promise<ArchivingInstance> {
    const cluster = this.#cluster
    for (let refusals = 0; ; refusals++) {
      const instance = this.#add()
      await instance.start()
      const message = instance.member.error?.message
      if (message === undefined) return instance
      check(refusals < 4, 'way-on', () => `the starts are refused again and again: ${message}`)
      if (message.includes('quorate snapshot forget')) {
        await this.#stop()
        await this.#keepOnly(cluster.one(...(await this.#auditor.audit())))
      } else if (/remove that setting/i.test(message)) {
        cluster.mark('undo-refused')
        this.#settings = {}
      } else if (/does not (know|have revision)|nothing as old/.test(message)) this.#settings = {}
      else throw new Violation('way-on', `a refusal names no step: ${message}`)
    }
  }

  /** Runs `snapshot forget` for every other lineage, and reruns it if it crashes. */
  async #keepOnly(kept: ListedLineage): Promise<void> {
    const { cluster, bucket } = this.#site
    for (;;) {
      const other = (await this.#auditor.audit()).find(({ branch }) => branch.id !== kept.branch.id)
      if (other === undefined) return cluster.mark('fork-ended')
      cluster.world.tell(() => `the operator forgets ${other.branch.id}`)
      this.#auditor.keepsOnly(kept)
      const command = new SimProcess(cluster.runtime)
      void forgetBranch(bucket.of(command), other.branch.id).then(() => {
        command.isAlive = false
      })
      await cluster.until('the command ends', () => !command.isAlive)
      // The command's last requests may still be in flight.
      await cluster.sleep(100)
    }
  }

  /** After writes stop, each instance must report any fork, or that it lacks archived writes. */
  async #requireReports(): Promise<void> {
    const cluster = this.#cluster
    for (let waitedMs = 0; ; waitedMs += 5_000) {
      await cluster.sleep(5_000)
      const [lineage, other] = await this.#auditor.audit()
      const lacks = ({ writes }: ArchivingInstance) =>
        lineage?.writes.some((n) => !writes.includes(n))
      const due = this.#running.filter((one) => other !== undefined || lacks(one))
      const silent = due.find(({ fork }) => fork === undefined)
      if (silent === undefined) return due.some(lacks) ? cluster.mark('behind-reported') : undefined
      check(
        waitedMs < REPORT_MS_MAX,
        'reported',
        () => `${silent.member.label} reports no second writer`,
      )
    }
  }

  /** Resolves a fork in favour of a running instance, using the branch that it reports. */
  async #outliveFork(): Promise<void> {
    const cluster = this.#cluster
    const right = this.#running.at(-1)
    await this.#stop(this.#running.slice(0, -1))
    const shown = await this.#auditor.audit()
    const own = shown.find(({ branch }) => right?.fork?.next.includes(branch.id))
    if (right === undefined || own === undefined) return
    const isIts = right.writes.every((n) => own.writes.includes(n))
    check(isIts, 'way-on', () => `${right.member.label} names the branch of another store`)
    await this.#keepOnly(own)
    await cluster.sleep(5_000)
    await cluster.until('the report of the fork ends', () => right.fork === undefined, 2_000)
    await this.#requireArchived(right)
    cluster.mark('fork-outlived')
  }

  /** Two deploys without overlap must succeed, whatever state the faults have left. */
  async #requireSound(): Promise<void> {
    const { cluster, archive } = this.#site
    for (let i = 0; i < 2; i++) {
      await this.#stop()
      await this.#requireArchived(await this.#deploy())
    }
    const hasDefaults = archive.keepMs > MINUTE_MS && archive.backupIntervalMs === null
    if (hasDefaults && cluster.world.chance(0.5))
      await this.#countRequests(present(this.#running[0]))
  }

  /** Lets two instances idle until they only poll. Then one writes, and the other must notice. */
  async #overtakeIdle(): Promise<void> {
    const cluster = this.#cluster
    const next = await this.#deploy()
    if (cluster.world.chance(0.5)) await next.write(++this.#writes)
    await cluster.sleep(REPORT_MS_MAX)
    const writer = cluster.one(...this.#running)
    await writer.write(++this.#writes)
    await cluster.sleep(2_000)
    await writer.stop()
    await this.#requireReports()
  }

  /** A new leader must prune an expired backup to make space in a full bucket. */
  async #fillBucket(): Promise<void> {
    const { cluster, bucket, archive } = this.#site
    const instance = present(this.#running[0])
    await this.#stop()
    if ((await this.#auditor.audit())[0]?.backups.length === 1) return
    await cluster.sleep(archive.keepMs)
    bucket.isFull = true
    await instance.start()
    await this.#requireArchived(instance)
    cluster.mark('full-bucket-pruned')
  }

  async #requireArchived(instance: ArchivingInstance): Promise<void> {
    const n = ++this.#writes
    await instance.write(n)
    const hasIt = async () => (await this.#auditor.audit()).some(({ writes }) => writes.includes(n))
    await this.#cluster.until(`write ${n} is archived`, hasIt, 500)
    const isSound = (await this.#auditor.audit()).length === 1 && instance.fork === undefined
    check(isSound, 'way-on', () => `${instance.member.label} is the only writer, and has a fork`)
  }

  async #countRequests(instance: ArchivingInstance): Promise<void> {
    const { cluster, bucket } = this.#site
    bucket.pageKeys = 1_000
    await cluster.sleep(3 * MINUTE_MS)
    for (const day of ['idle', 'busy'] as const) {
      const before = this.#requests
      for (const end = cluster.world.now + 10 * MINUTE_MS; cluster.world.now < end;) {
        if (day === 'busy') await instance.write(++this.#writes)
        await cluster.sleep(900)
      }
      const count = this.#requests - before
      cluster.world.tell(() => `${count} requests in ten ${day} minutes`)
      check(count <= REQUESTS_MAX[day], 'few-requests', () => `${count} in ten ${day} minutes`)
    }
    cluster.mark('requests-counted')
  }
}
