// What Byzantine fault tolerance costs: a Raft cluster and a PBFT cluster take each load in turns. Linux.
//
//   npm run build && node bench/bearing.mjs [LOADS] [TURNS] [WARM-UP-SECONDS] [VALUE-BYTES]
//
// LOADS are those of `quorate bench --protocol pbft --only`, without the protocol. VALUE-BYTES replaces their size.
// The warm-up is that of the first load, which should have many clients. Later loads get a short one.
import { fileURLToPath } from 'node:url'
import { BenchCluster } from '../dist/cli/bench/cluster.js'
import { median, report } from './support/report.mjs'
import { openSide, takeTurns } from './support/side.mjs'

const LOADS = 'program-100-1kb,100-1kb,1-1kb,1-read'
const LATER_WARM_UP_SECONDS = 2
const [loads = LOADS, turns = '5', warmUp = '20', bytes] = process.argv.slice(2)
const dir = fileURLToPath(new URL('..', import.meta.url))
const changes = bytes === undefined ? {} : { valueBytes: Number(bytes) }

// The loads share the clusters, since a lone client takes minutes to get a node's code compiled.
const clusters = [await BenchCluster.start('raft', null), await BenchCluster.start('pbft', null)]
let warmUpSeconds = Number(warmUp)
for (const load of loads.split(',')) {
  const sides = []
  for (const cluster of clusters)
    sides.push(await openSide(dir, `${cluster.protocol}-${load}`, { cluster, changes }))
  await takeTurns(sides, { turns: Number(turns), warmUpSeconds })
  warmUpSeconds = Math.min(warmUpSeconds, LATER_WARM_UP_SECONDS)
  for (const [at, side] of sides.entries()) {
    print(load, clusters[at].protocol, side)
    await side.close()
  }
}
for (const cluster of clusters) {
  // Throws if a node has failed meanwhile.
  await cluster.status()
  await cluster.stop()
}
process.exit(0)

function print(load, name, { turns }) {
  const rate = median(turns.map((turn) => turn.rate))
  const p50Ms = median(turns.flatMap(({ latenciesMs }) => latenciesMs))
  const errors = turns.reduce((sum, turn) => sum + turn.errors, 0)
  console.log(
    `${load.padEnd(16)} ${name} ${rate.toFixed(0).padStart(6)} a second, p50 ${p50Ms?.toFixed(1)} ms, ${errors} errors`,
  )
  report({ load, name, rate, p50Ms, errors })
}
