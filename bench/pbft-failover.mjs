// How long four PBFT replicas take to acknowledge a write after their primary is killed with SIGKILL.
//
//   npm run build && node bench/pbft-failover.mjs [KILLS] [CHECKOUT]
//
// CHECKOUT: another build. Its replicas are measured in turns with this one's, by the same client.
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { report } from './support/report.mjs'

/** After so many indices the timeouts are back at their defaults. */
const WRITES_BETWEEN = 20
/** Longer than a request timeout, within which only one closed connection counts. */
const REST_MS = 1_200
const PATIENT = { timeoutMs: 60_000 }

const [kills = '20', ...others] = process.argv.slice(2)
const builds = []
try {
  for (const root of [join(import.meta.dirname, '..'), ...others]) {
    const program = resolve(root, 'bin/quorate.js')
    builds.push({
      root,
      cluster: await LocalCluster.start({ protocol: 'pbft', program }),
      times: [],
    })
  }
  for (let kill = 0; kill < Number(kills); kill++)
    for (const { cluster, times } of builds) times.push(await failOver(cluster))
} finally {
  for (const { cluster } of builds) await cluster.close()
}
for (const { root, times } of builds) {
  times.sort((a, b) => a - b)
  const at = (share) => Math.round(times[Math.ceil(share * times.length) - 1])
  console.log(`${root}: median ${at(0.5)} ms, slowest ${at(1)} ms of ${times.length} kills`)
  report({ medianMs: at(0.5), longestMs: at(1) })
}

async function failOver(cluster) {
  for (let i = 0; i < WRITES_BETWEEN; i++) await cluster.client.put('key', 'before', PATIENT)
  await sleep(REST_MS)
  const primary = cluster.node(await cluster.leader())
  const killedAt = performance.now()
  const killed = primary.stop('SIGKILL')
  await cluster.client.put('key', 'after', PATIENT)
  const ms = performance.now() - killedAt
  await killed
  primary.start()
  await cluster.converged()
  return ms
}
