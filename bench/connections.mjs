// What it costs over PBFT that 100 clients have their own connections instead of shared ones: both loads in turns.
// `node bench/connections.mjs [turns] [OTHER]`: OTHER is another checkout, built, that takes its turns too. Linux.
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { percentile } from '../dist/cli/bench/load.js'
import { openSide, takeTurns } from './support/side.mjs'

const [turns = '11', ...others] = process.argv.slice(2)
const builds = []
for (const dir of [
  fileURLToPath(new URL('..', import.meta.url)),
  ...others.map((one) => resolve(one)),
])
  builds.push({
    dir,
    own: await openSide(dir, 'pbft-100-1kb'),
    shared: await openSide(dir, 'pbft-program-100-1kb'),
  })
const sides = builds.flatMap(({ own, shared }) => [own, shared])
await takeTurns(sides, { turns: Number(turns), warmUpSeconds: 20 })

function median(values) {
  const sorted = values.toSorted((a, b) => a - b)
  return percentile(sorted, 0.5).toFixed(0)
}

for (const { dir, own, shared } of builds) {
  const rateOf = (side) => median(side.turns.map(({ rate }) => rate))
  const more = (of) => median(own.turns.map((turn, i) => of(turn) - of(shared.turns[i])))
  console.log(dir)
  console.log(`  writes/s: ${rateOf(own)} with own connections, ${rateOf(shared)} with shared ones`)
  console.log(
    `  a write takes ${more(({ rate }) => 1e6 / rate)} µs more, and ${more(({ us }) => us)} µs more CPU`,
  )
}
for (const side of sides) await side.close()
process.exit(0)
