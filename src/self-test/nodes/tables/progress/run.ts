/** The `--progress` workload: up to three instances run through faults and a stress scenario. */
import { check } from '../../../../sim/checkers/violation.js'
import { type Cluster, QUOTA_BYTES } from '../../cluster.js'
import { embedInMember } from '../sources.js'
import { OpenLoopLoad } from './arrivals.js'
import { LivenessChecks } from './deadlines.js'
import { Instance } from './instance.js'
import { STRESS_SCENARIOS } from './scenes.js'

const NAMES = Object.keys(STRESS_SCENARIOS) as (keyof typeof STRESS_SCENARIOS)[]

/** Runs the workload and its checks. Call it before the members start. */
export async function checkProgress(cluster: Cluster): Promise<void> {
  const { world, members } = cluster
  const scene = cluster.one(...NAMES)
  if (scene === 'backlog')
    for (const member of members) {
      const limits = { ...member.config.limits, quotaBytes: QUOTA_BYTES }
      member.config = { ...member.config, limits }
    }
  const far = new Instance(cluster, 'c1', cluster.one(20, 40))
  const near = ['c2', 'c3']
    .slice(cluster.one(0, 0, 1, 2))
    .map((one) => new Instance(cluster, one, 0))
  const instances = [far, ...near]
  const deadlines = new LivenessChecks(cluster, instances)
  const arrivals = new OpenLoopLoad(cluster, deadlines)
  for (const instance of instances) {
    instance.duties.push((life) => arrivals.serve(instance, life))
    if (instance.name === 'c3' && world.chance(0.5)) {
      const goesOn = () => cluster.sleep(100).then(() => !arrivals.isOver)
      void embedInMember(cluster, cluster.one(...members), instance.serve.bind(instance), goesOn)
    } else {
      instance.start()
      void strike(cluster, instance)
    }
  }
  void deadlines.watch()
  while (await cluster.pause(100));
  // Wait for a write, since only the first one turns on the store's automatic compaction.
  await cluster.until('a write succeeds', () => arrivals.hasWritten)
  await deadlines.recover()

  world.tell(() => `the scene begins: ${scene}`)
  await STRESS_SCENARIOS[scene]({ cluster, arrivals, deadlines, far, instances })
  cluster.mark(`scene-${scene}`)
  await cluster.sleep(1_000)

  arrivals.isOver = true
  await cluster.sleep(1_000)
  await deadlines.within(10_000, 'job-starts', 'all jobs and rows end', () =>
    ['deliveries', 'extra', 'holds'].every((folder) => deadlines.stored(folder).size === 0),
  )
  const dead = [...deadlines.stored('deliveries~dead').keys()]
  check(dead.length === 0, 'job-survives', () => `these jobs are dead: ${dead.join(', ')}`)
  arrivals.checkCounter()
  deadlines.keepOnly()
}

async function strike(cluster: Cluster, instance: Instance): Promise<void> {
  const { world, plan } = cluster
  while (await cluster.pause(1_000))
    if (plan.faults.includes('suspend') && world.chance(0.1)) {
      const ms = world.int(10, 4_000)
      instance.life?.process.suspend(ms)
      cluster.faultsEndAt = Math.max(cluster.faultsEndAt, world.now + ms)
    } else if (plan.faults.includes('kill') && world.chance(0.1)) {
      world.tell(() => `${instance.name} is killed`)
      instance.start()
    }
}
