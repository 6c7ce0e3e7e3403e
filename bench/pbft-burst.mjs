// The latency of a new PBFT client's first burst of small writes, in simulated time (docs/internals/overload.md#clients).
// The result does not depend on the machine.
//
//     npm run build && node bench/pbft-burst.mjs [WRITES]
import { randomBytes } from 'node:crypto'
import { seededRandom } from '../dist/base/random.js'
import { nodeSuite } from '../dist/crypto/node.js'
import { Cluster } from '../dist/self-test/nodes/cluster.js'
import { replaceGlobals } from '../dist/self-test/nodes/globals.js'
import { drawPlan, withOverload } from '../dist/self-test/nodes/plan.js'
// Loads the protocols before time is simulated.
import '../dist/self-test/nodes/run.js'
import { Runtime } from '../dist/self-test/nodes/runtime.js'
import { World } from '../dist/sim/world.js'
import { median } from './support/report.mjs'

const ROUND_TRIP_MS = 150
const writes = Number(process.argv[2] ?? 500)

const random = seededRandom(1)
const drawn = withOverload(drawPlan(random, { protocol: 'pbft', nodes: 4, faults: [] }), random)
const network = { ...drawn.network, latencyMs: ROUND_TRIP_MS / 2, jitterMs: 2 }
const world = new World(1)
const runtime = new Runtime(world)
const restore = replaceGlobals(runtime, seededRandom(1))
const cluster = new Cluster(runtime, { ...drawn, syncMs: 1, network })
let result
await runtime.run(async () => {
  cluster.healedAt = world.now
  for (const member of cluster.members) {
    member.memoryBytes = 2 ** 32
    member.start()
  }
  const client = await cluster.loadedQuorate('burst', undefined, nodeSuite.signer(randomBytes(32)))
  await cluster.until('a write succeeds', () => client.put('/first', ''))
  const medianMsOf = async (length) => {
    const beganAt = world.now
    const put = (_, i) => client.put(`/burst/${i}`, 'v').then(() => world.now - beganAt)
    return median(await Promise.all(Array.from({ length }, put))).toFixed(0)
  }
  result = `one write: ${await medianMsOf(1)} ms; median of ${writes}: ${await medianMsOf(writes)} ms`
})
restore()
if (runtime.failure !== null) throw runtime.failure.error
console.log(result)
