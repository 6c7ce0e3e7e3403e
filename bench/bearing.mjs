// What Byzantine fault tolerance costs: a Raft cluster and a PBFT cluster take each load in turns. Linux.
//
//   npm run build && node bench/bearing.mjs [LOADS] [TURNS] [WARM-UP-SECONDS] [VALUE-BYTES]
//
// LOADS are those of `quorate bench --protocol pbft --only`, without the protocol. VALUE-BYTES replaces their size.
import { fileURLToPath } from 'node:url'
import { BenchCluster } from '../dist/cli/bench/cluster.js'
import { PBFT_SCENARIOS } from '../dist/cli/bench/scenarios.js'
import { median, report } from './support/report.mjs'
import { openSide, takeTurns } from './support/side.mjs'

const all = PBFT_SCENARIOS.flatMap(({ name }) => (name.startsWith('pbft-') ? name.slice(5) : []))
const [loads = all.join(), turns = '5', warmUp = '4', bytes] = process.argv.slice(2)
const dir = fileURLToPath(new URL('..', import.meta.url))
const changes = bytes === undefined ? {} : { valueBytes: Number(bytes) }

// The loads share the clusters, since a lone client takes minutes to get a node's code compiled.
const clusters = [await BenchCluster.start('raft', null), await BenchCluster.start('pbft', null)]
const sides = []
for (const load of loads.split(','))
  for (const cluster of clusters) {
    const name = cluster.protocol
    sides.push({ load, name, ...(await openSide(dir, `${name}-${load}`, { cluster, changes })) })
  }
await takeTurns(sides, { turns: Number(turns), warmUpSeconds: Number(warmUp) })
// Throws if a node has failed meanwhile.
for (const cluster of clusters) await cluster.status()
for (const { load, name, turns } of sides) {
  const rate = median(turns.map((turn) => turn.rate))
  const p50Ms = median(turns.flatMap(({ latenciesMs }) => latenciesMs))
  const errors = turns.reduce((sum, turn) => sum + turn.errors, 0)
  console.log(
    `${load.padEnd(16)} ${name} ${rate.toFixed(0).padStart(6)} a second, p50 ${p50Ms?.toFixed(1)} ms, ${errors} errors`,
  )
  report({ load, name, rate, p50Ms, errors })
}
for (const side of sides) await side.close()
process.exit(0)
