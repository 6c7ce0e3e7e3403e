/** Runs a script with whole nodes in simulated time, without faults or users. */
import { seededRandom } from '../../../../src/base/random.js'
import { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import { replaceGlobals } from '../../../../src/self-test/nodes/globals.js'
import { drawPlan, type Plan } from '../../../../src/self-test/nodes/plan.js'
// Loads the protocols before time is simulated.
import '../../../../src/self-test/nodes/run.js'
import { Runtime } from '../../../../src/self-test/nodes/runtime.js'
import { World } from '../../../../src/sim/world.js'

export async function simulated(
  given: Pick<Plan, 'protocol' | 'members'> & Partial<Plan>,
  script: (cluster: Cluster) => Promise<void>,
  seed = 1,
): Promise<void> {
  const { protocol, members: nodes } = given
  const drawn = drawPlan(seededRandom(seed), { protocol, nodes, faults: [] })
  const plan = { ...drawn, tokens: null, ...given }
  const runtime = new Runtime(new World(seed))
  const restore = replaceGlobals(runtime, seededRandom(seed))
  await runtime.run(() => script(new Cluster(runtime, plan))).finally(restore)
  if (runtime.failure !== null) throw runtime.failure.error
}
