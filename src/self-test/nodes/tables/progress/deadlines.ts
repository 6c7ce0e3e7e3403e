/**
 * Liveness checks that apply while the store is healthy. They read the newest store directly, so
 * that they wake no worker. All deadlines are far shorter than any periodic rescan.
 */
import { latin1Decode } from '../../../../base/latin1.js'
import { check } from '../../../../sim/checkers/violation.js'
import { messageOf } from '../../../../tables/api/errors.js'
import type { Cluster } from '../../cluster.js'
import type { Instance, Task } from './instance.js'

/** Calls may still fail for this long after the store has recovered. */
const RECOVERY_MS = 3_000
/** Jobs that a fault interrupted may have to wait for a claim to expire, and for a backoff. */
const OLD_JOBS_MS = 30_000
/** Time limit for a due job to start. A distant instance leaves it to others for up to 2 s. */
const START_MS = 3_000
const OVERDUE_MS = 3_000
const LIVE_MS = 2_000
const POLL_INTERVAL_MS = 250

const CHECKS = [
  'calls-succeed',
  'job-starts',
  'job-runs-once',
  'rows-expire',
  'catches-up',
] as const
type Check = (typeof CHECKS)[number]

export class LivenessChecks {
  /** The queues that have a free worker. */
  readonly worked = new Set<'deliveries' | 'extra'>(['deliveries'])
  readonly #cluster: Cluster
  readonly #instances: readonly Instance[]
  /** For each active check, the time since which it applies. */
  readonly #since = new Map<Check, number>()
  /** By job: when it was first seen in the store, and when its handler began. */
  readonly #seenAt = new Map<string, number>()
  readonly #startedAt = new Map<string, number>()
  /** Values of the shared counter, with the times at which they were acknowledged. */
  #counted: { readonly value: number; readonly at: number }[] = []

  constructor(cluster: Cluster, instances: readonly Instance[]) {
    this.#cluster = cluster
    this.#instances = instances
  }

  /** Suspends all checks but these until `recover`. */
  keepOnly(...kept: Check[]): void {
    for (const name of CHECKS) if (!kept.includes(name)) this.#since.delete(name)
  }

  /** Waits until the store is healthy, then re-enables all checks. */
  async recover(): Promise<void> {
    const cluster = this.#cluster
    const { world, members } = cluster
    await cluster.until('the store is healthy', async () => {
      if (world.now < cluster.faultsEndAt) return false
      if (!members.every(({ node }) => node?.status.notReady() === null)) return false
      return (await Promise.all(this.#instances.map((one) => one.reachesStore()))).every(Boolean)
    })
    world.tell(() => 'the store is healthy')
    await cluster.sleep(RECOVERY_MS)
    this.#resume('calls-succeed', 'rows-expire', 'catches-up')
    const old = this.stored('deliveries')
    await this.within(OLD_JOBS_MS, 'job-starts', 'the jobs from before the recovery end', () =>
      [...this.stored('deliveries').keys()].every((id) => !old.has(id)),
    )
    this.#resume('job-starts', 'job-runs-once')
  }

  async within(ms: number, name: string, what: string, isDone: () => boolean): Promise<void> {
    const { world } = this.#cluster
    for (const end = world.now + ms; !isDone(); await this.#cluster.sleep(POLL_INTERVAL_MS))
      check(world.now < end, name, () => `${what}: not within ${ms} ms`)
  }

  /** Returns the values of a table or queue by their encoded keys. */
  stored(folder: string): Map<string, string> {
    const prefix = `/tables/${folder}/`
    const stores = this.#cluster.members.flatMap(({ node }) => node?.replica.kv ?? [])
    const values = new Map<string, string>()
    stores
      .sort((a, b) => b.revision - a.revision)[0]
      ?.browse(prefix, (key, version) => {
        if (!key.startsWith(prefix)) return false
        if (version !== null) values.set(key.slice(prefix.length), latin1Decode(version.value))
        return true
      })
    return values
  }

  callFailed(instance: Instance, calledAt: number, error: unknown): void {
    const message = () => `a call of ${instance.name} from ${calledAt} ms: ${messageOf(error)}`
    check(calledAt < this.#from('calls-succeed'), 'calls-succeed', message)
  }

  counted(value: number): void {
    this.#counted.push({ value, at: this.#cluster.world.now })
  }

  jobStarted(id: string): void {
    this.jobInterrupted(id)
    this.#startedAt.set(id, this.#cluster.world.now)
  }

  jobInterrupted(id: string): void {
    const before = this.#startedAt.get(id) ?? Number.NEGATIVE_INFINITY
    const message = () => `job ${id} has lost the claim that it got at ${before} ms`
    check(before < this.#from('job-runs-once'), 'job-runs-once', message)
  }

  async watch(): Promise<void> {
    for (; ; await this.#cluster.sleep(POLL_INTERVAL_MS)) {
      this.#lookAtJobs()
      this.#lookAtRows()
      this.#lookAtLiveQueries()
    }
  }

  #lookAtJobs(): void {
    const { now } = this.#cluster.world
    if (!this.#since.has('job-starts')) return
    for (const queue of this.worked)
      for (const [id, text] of this.stored(queue)) {
        if (this.#startedAt.has(id)) continue
        const seenAt = this.#seenAt.get(id) ?? now
        this.#seenAt.set(id, seenAt)
        const { dueAt }: Task = JSON.parse(text).data
        const lateMs = now - Math.max(dueAt, seenAt, this.#from('job-starts'))
        check(lateMs <= START_MS, 'job-starts', () => `job ${id} has been due for ${lateMs} ms`)
      }
  }

  #lookAtRows(): void {
    if (this.#cluster.world.now < this.#from('rows-expire') + OVERDUE_MS) return
    const latest = Date.now() - OVERDUE_MS
    const rows = [...this.stored('holds').values()]
    const { length } = rows.filter((text) => Date.parse(JSON.parse(text).expires) < latest)
    check(length === 0, 'rows-expire', () => `${length} rows are overdue by ${OVERDUE_MS} ms`)
  }

  #lookAtLiveQueries(): void {
    const before = this.#cluster.world.now - LIVE_MS
    if (before < this.#from('catches-up')) return
    const least = Math.max(0, ...this.#counted.map(({ value, at }) => (at <= before ? value : 0)))
    this.#counted = this.#counted.filter(({ at }) => at > before)
    for (const { name, life } of this.#instances) {
      const message = () => `${name} shows ${life?.shown}, ${LIVE_MS} ms after ${least} was written`
      check(life === null || life.shown >= least, 'catches-up', message)
    }
  }

  #from(name: Check): number {
    return this.#since.get(name) ?? Number.POSITIVE_INFINITY
  }

  #resume(...names: Check[]): void {
    const { world } = this.#cluster
    world.tell(() => `checked from now on: ${names.join(', ')}`)
    for (const name of names) if (!this.#since.has(name)) this.#since.set(name, world.now)
  }
}
