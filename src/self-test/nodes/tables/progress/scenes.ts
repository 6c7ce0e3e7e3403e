/** Stress scenarios for tables on a healthy store. Each seed runs one beside the steady load. */
import { setTimeout as sleep } from 'node:timers/promises'
import { check } from '../../../../sim/checkers/violation.js'
import { hasKind } from '../../../../tables/api/errors.js'
import type { Tx } from '../../../../tables/index.js'
import { attempt, type Cluster } from '../../cluster.js'
import { CLAIM_MS, type OpenLoopLoad } from './arrivals.js'
import type { LivenessChecks } from './deadlines.js'
import type { Instance, InstanceProcess, LAYOUT } from './instance.js'

export interface ScenarioContext {
  readonly cluster: Cluster
  readonly arrivals: OpenLoopLoad
  readonly deadlines: LivenessChecks
  /** An instance in a separate process, with a high latency to the store. */
  readonly far: Instance
  readonly instances: readonly Instance[]
}

export const STRESS_SCENARIOS = {
  timers,
  stall,
  conflict,
  burst,
  backlog,
  poison,
  deploys,
} as const

/**
 * Time limit for the NOSPACE alarm to clear. That happens 10 s after the store has space, and the
 * compaction may come 5 s after the last deletion.
 */
const WRITES_RETURN_MS = 20_000
const DRAIN_MS = 20_000
const PADDING = 'x'.repeat(8_000)
const BURST_WRITES = 2_400

/** Jobs come due close to each other, and nothing else wakes their workers. */
async function timers({
  cluster,
  arrivals,
  deadlines,
  far,
  instances,
}: ScenarioContext): Promise<void> {
  const { world } = cluster
  // Mostly use a single worker, since a second one could hide that the first missed a due time.
  for (const instance of world.chance(0.75) ? [far] : instances)
    await instance.call(({ db }) => db.work('extra', arrivals.handle, { concurrency: 20 }))
  deadlines.worked.add('extra')
  await far.call(({ db }) => {
    let delayMs = 500
    const jobs = Array.from({ length: 12 }, () => {
      delayMs += cluster.one(world.int(1, 60), world.int(1, 800))
      return arrivals.job('extra', delayMs, 1)
    })
    return arrivals.write(far, db, (tx) => jobs.map((add) => add(tx)))
  })
  await cluster.until('the jobs end', () => deadlines.stored('extra').size === 0)
}

/** The store stalls for longer than the calls' timeout, while calls arrive at a high rate. */
async function stall({ cluster, arrivals, deadlines, far }: ScenarioContext): Promise<void> {
  let isOver = false
  const gapMs = cluster.one(4, 10)
  const arriving = far.call(async ({ db }) => {
    for (; !isOver; await sleep(gapMs)) void arrivals.write(far, db, increment('own'), 2_000)
  })
  await cluster.sleep(500)
  deadlines.keepOnly()
  const ms = cluster.world.int(2_000, 4_000)
  for (const { process } of cluster.members) process?.suspend(ms)
  await cluster.sleep(ms)
  await deadlines.recover()
  await cluster.sleep(2_500)
  isOver = true
  await arriving
}

/** Another client changes a row whenever one transaction reads it. Other work must continue. */
async function conflict(stage: ScenarioContext): Promise<void> {
  const { cluster, far } = stage
  const tool = cluster.etcd('tool')
  const change = () => attempt(() => tool.put('/tables/counters/hot', '{"row":0}'))
  await change()
  await addLongJobs(stage)
  const error = await far.call(({ db }) => {
    const doomed = async (tx: Tx<typeof LAYOUT>): Promise<void> => {
      await increment('hot')(tx)
      cluster.runtime.outside.after(0, change)
    }
    return db.write(doomed, { timeoutMs: 2 * CLAIM_MS }).catch((thrown: unknown) => thrown)
  })
  if (hasKind(error, 'Unavailable', 'Indeterminate')) cluster.mark('write-starved')
  else if (error !== undefined) throw error
}

/** Seconds of writes with a TTL arrive at once. Job claims and expiry must not wait for them. */
async function burst(stage: ScenarioContext): Promise<void> {
  const { arrivals, deadlines, far } = stage
  await addLongJobs(stage)
  deadlines.keepOnly('job-runs-once', 'rows-expire')
  await far.call(({ db }) => {
    const write = () => arrivals.write(far, db, arrivals.hold(200), 15_000)
    return Promise.all(Array.from({ length: BURST_WRITES }, write))
  })
  await deadlines.recover()
}

/** Jobs fill the store while no worker runs. A new process then drains the backlog. */
async function backlog({ cluster, arrivals, deadlines, far }: ScenarioContext): Promise<void> {
  const { world, members } = cluster
  arrivals.mayBeFull = true
  await far.call(async ({ db }) => {
    const add = () => arrivals.write(far, db, arrivals.job('extra', 0, 1, PADDING))
    await arrivals.write(far, db, arrivals.hold(1_000))
    while ((await Promise.all(Array.from({ length: 8 }, add))).every((error) => error === null));
  })
  cluster.mark('no-space')
  for (const end = world.now + 2_000; world.now < end; await cluster.sleep(500))
    await far.call(({ db }) => arrivals.read(far, db, 'holds'))
  // Jobs that the killed process has claimed are retried only when their claims expire.
  deadlines.keepOnly('calls-succeed', 'rows-expire')
  far.start()
  await far.call(({ db }) => db.work('extra', arrivals.handle, { concurrency: 8 }))
  const isDrained = () => deadlines.stored('extra').size === 0
  await deadlines.within(DRAIN_MS, 'drains', 'the backlog is worked off', isDrained)
  const hasSpace = () => members.every(({ node }) => node?.replica.kv?.alarms.length === 0)
  await deadlines.within(WRITES_RETURN_MS, 'drains', 'the alarm ends', hasSpace)
  arrivals.mayBeFull = false
  await deadlines.recover()
}

/** One job kills each process that runs it. Only that job may end up dead. */
async function poison(stage: ScenarioContext): Promise<void> {
  const { cluster, arrivals, deadlines, far } = stage
  deadlines.keepOnly()
  await far.call(({ db }) => {
    const jobs = [1, 2, 3].map(() => arrivals.job('extra', 0, 600))
    return arrivals.write(far, db, (tx) => {
      for (const add of jobs) add(tx)
      tx.extra.add({ dueAt: 0, ms: 100 }, { id: cluster.one('a-poison', 'z-poison') })
    })
  })
  await workInEachProcess(far, ({ db }) => {
    const options = { concurrency: 4, attempts: 3, claimMs: CLAIM_MS }
    db.work(
      'extra',
      async ({ ms }, { id }) => {
        await sleep(ms)
        if (id.endsWith('poison')) await new Promise(() => far.start())
      },
      options,
    )
  })
  await judgeDead(stage, 1)
}

/** Each deployment interrupts the running job, which must not use up its attempts. */
async function deploys(stage: ScenarioContext): Promise<void> {
  const { arrivals, deadlines, far } = stage
  const attempts = 2
  let [deploysLeft, running] = [attempts, 0]
  deadlines.keepOnly()
  await far.call(({ db }) => arrivals.write(far, db, arrivals.job('extra', 0, 60_000)))
  await workInEachProcess(far, ({ db }) => {
    db.work(
      'extra',
      async ({ ms }, { signal }) => {
        running++
        if (deploysLeft > 0) await sleep(ms, null, { signal })
      },
      { attempts, claimMs: CLAIM_MS },
    )
  })
  while (deploysLeft > 0) {
    await deadlines.within(DRAIN_MS, 'job-starts', 'the job starts again', () => running > 0)
    running = 0
    await far.call(({ db }) => db.close())
    deploysLeft--
    far.start()
  }
  await judgeDead(stage, 0)
}

function workInEachProcess(
  instance: Instance,
  work: (life: InstanceProcess) => void,
): Promise<void> {
  instance.duties.push(work)
  return instance.call(work)
}

async function judgeDead({ deadlines }: ScenarioContext, poisoned: number): Promise<void> {
  const areOver = () => deadlines.stored('extra').size === 0
  await deadlines.within(10 * CLAIM_MS, 'job-starts', 'the jobs end', areOver)
  const dead = [...deadlines.stored('extra~dead').keys()]
  const isRight = dead.length === poisoned && dead.every((id) => id.endsWith('poison'))
  check(isRight, 'job-survives', () => `these jobs are dead: ${dead.join(', ') || 'none'}`)
  await deadlines.recover()
}

/** Gives the distant instance jobs that it must renew and finish during the scenario. */
async function addLongJobs({ cluster, arrivals, far, instances }: ScenarioContext): Promise<void> {
  let started = 0
  const handle: OpenLoopLoad['handle'] = (task, job) => {
    started++
    return arrivals.handle(task, job)
  }
  const work = ({ db }: InstanceProcess) =>
    db.work('extra', handle, { concurrency: 4, claimMs: CLAIM_MS })
  await far.call(({ db }) => {
    const jobs = [2_000, 2 * CLAIM_MS].map((ms) => arrivals.job('extra', 0, ms))
    return arrivals.write(far, db, (tx) => jobs.map((add) => add(tx)))
  })
  await far.call(work)
  await cluster.until('the long jobs start', () => started === 2)
  // Start workers on the other instances too, which take over a job if its claim expires.
  for (const instance of instances) if (instance !== far) await instance.call(work)
}

function increment(name: string) {
  return async ({ counters }: Tx<typeof LAYOUT>): Promise<void> =>
    counters.set(name, ((await counters.get(name)) ?? 0) + 1)
}
