/**
 * Runs two cron jobs on all instances, across a daylight saving change in Paris. The valid run
 * times are computed here, independently of the pattern parser.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { EtcdClient } from '../../../client/etcd/client.js'
import { Violation } from '../../../sim/checkers/violation.js'
import { hasKind } from '../../../tables/api/errors.js'
import { Database } from '../../../tables/database.js'
import { type Job, type Tables, table } from '../../../tables/index.js'
import type { Cluster } from '../cluster.js'
import { optionsOf, rethrowWithoutStack, withLostResponses } from './sources.js'

/** The table `runs` counts how often each scheduled run of a cron job has finished. */
const LAYOUT = { runs: table<number, [cron: string, plannedAt: number]>() }
type Db = Tables<typeof LAYOUT>

const [SPRING, AUTUMN] = [Date.UTC(2030, 2, 31, 1), Date.UTC(2030, 9, 27, 1)]
/** Daily patterns, each with its run within an hour of the daylight saving change, or null. */
const DAILY = [
  { change: SPRING, time: '0 30 2', at: SPRING },
  { change: SPRING, time: '1 0 3', at: SPRING + 1_000 },
  { change: AUTUMN, time: '59 59 2', at: AUTUMN - 1_000 },
  { change: AUTUMN, time: '1 0 2', at: null },
]
/** The overlapping patterns of the frequent cron job. It gets ODD after the faults. */
const [EACH_SECOND, EVEN, ODD] = ['* * 1-3 * * *', '*/2 * 1-3 * * *', '1-59/2 * 1-3 * * *']
const OPTIONS = { timezone: 'Europe/Paris', claimMs: 1_500 }

export class CronWorkload {
  readonly #cluster: Cluster
  readonly #daily: (typeof DAILY)[number]
  readonly #aheadMs: number
  readonly #started = new Set<string>()
  /** Whether an instance has seen the daily job scheduled, in which case it must run. */
  #isPromised = false

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#daily = cluster.one(...DAILY)
    this.#aheadMs = this.#daily.change - cluster.world.int(3_000, 7_000) - Date.now()
  }

  /** Runs the cron jobs on one instance. Must be called in the instance's process. */
  async serve(client: EtcdClient): Promise<void> {
    const cluster = this.#cluster
    const [db, release] = [this.#open(client), this.#open(client)]
    this.#deploy(db)
    while (!cluster.isOver) {
      const daily = (await db.crons().catch(tolerate))?.find(({ name }) => name === 'daily')
      this.#isPromised ||= daily?.nextAt?.getTime() === this.#daily.at
      await sleep(cluster.world.exponential(2_000))
      // A deployment that exits at once still leaves its patterns in the store.
      if (!cluster.isOver) for (const worker of this.#deploy(release)) void worker.close()
    }
  }

  async judge(client: EtcdClient): Promise<void> {
    const cluster = this.#cluster
    const db = this.#open(client)
    const finished = async (cron: string): Promise<number[]> => {
      const rows = await db.read(({ runs }) => runs.list({ prefix: [cron] })).catch(tolerate)
      return rows?.map(([[, plannedAt]]) => plannedAt) ?? []
    }
    const from = db.now()
    await cluster.until('a cron runs at each time of its last pattern', async () => {
      // Store the pattern in each round, since an instance may still overwrite it with its own.
      await db.cron('often', ODD, () => {}, OPTIONS).close()
      await sleep(500)
      const [first = 0, second, third] = (await finished('often')).slice(-3)
      const isOdd = first > from && first % 2_000 === 1_000
      return isOdd && second === first + 2_000 && third === first + 4_000
    })
    if (this.#isPromised) {
      await cluster.until('the daily cron runs', async () => (await finished('daily')).length > 0)
      cluster.mark('cron-at-summer-time')
    }
    await db.close()
  }

  #open(client: EtcdClient): Db {
    const options = { ...optionsOf(this.#cluster), prefix: '/crons/' }
    const now = () => Date.now() + this.#aheadMs
    return new Database(withLostResponses(this.#cluster, client), LAYOUT, options, now)
  }

  #deploy(db: Db) {
    const cluster = this.#cluster
    const start = (name: string, pattern: string, attempts: number) =>
      db.cron(
        name,
        pattern,
        (at, job) => this.#run(db, name, at.getTime(), job).catch(rethrowWithoutStack),
        {
          ...OPTIONS,
          attempts,
        },
      )
    return [
      start('often', cluster.one(EACH_SECOND, EVEN), 2),
      // `*` and `0-6` both mean every day of the week.
      start('daily', `${this.#daily.time} * * ${cluster.one('*', '0-6')}`, 1_000),
    ]
  }

  /** The cron job's handler. It deliberately ignores the job's abort signal. */
  async #run(db: Db, name: string, plannedAt: number, job: Job<typeof LAYOUT>): Promise<void> {
    const cluster = this.#cluster
    // Fail the seed directly: an exception in a handler would only fail the job's attempt.
    const check = (holds: boolean, invariant: string, what: string): void => {
      if (!holds) cluster.runtime.fail(new Violation(invariant, `${job.id} ${what}`))
    }
    const isPlanned = name === 'daily' ? plannedAt === this.#daily.at : plannedAt % 1_000 === 0
    check(isPlanned, 'cron-on-time', 'is no time of its pattern')
    check(db.now() >= plannedAt, 'cron-on-time', 'has started early')
    const start = `${job.id} ${job.attempt}`
    check(!this.#started.has(start), 'cron-once', `has started attempt ${job.attempt} twice`)
    this.#started.add(start)
    if (job.attempt > 1) cluster.mark('cron-repeated')
    await sleep(cluster.isOver ? 1 : cluster.one(1, 1, 100, 1_500))
    if (!cluster.isOver && cluster.world.chance(0.2)) throw new Error('a planned failure')
    let times = 0
    await job.finish(async ({ runs }) => {
      times = ((await runs.get([name, plannedAt])) ?? 0) + 1
      runs.set([name, plannedAt], times)
    })
    check(times === 1, 'cron-once', `has finished ${times} times`)
  }
}

function tolerate(error: unknown): null {
  if (hasKind(error, 'Unavailable', 'Closed')) return null
  throw error
}
