// How long `quorate put --trace` takes beside 100 writing clients, and whether it causes an election.
//
//   npm run build && node bench/trace.mjs [TRACES]
//
// Traced and untraced commands take turns. Their times include the start of the command line. A PBFT cluster also
// changes its primary by plan, after half a minute at the earliest.
import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { BenchCluster } from '../dist/cli/bench/cluster.js'
import { openLoad, PBFT_SCENARIOS } from '../dist/cli/bench/scenarios.js'
import { QUORATE } from '../dist/cli/local/node.js'
import { median, report } from './support/report.mjs'

const [traces = 8] = process.argv.slice(2).map(Number)
const WARM_UP_MS = 2_000
const KEYS = 10_000

async function put({ endpoints }, ...flags) {
  const fromMs = performance.now()
  const args = [
    QUORATE,
    'put',
    'hello',
    'world',
    '--json',
    '--endpoints',
    endpoints.join(),
    ...flags,
  ]
  const { stdout, code = 0 } = await promisify(execFile)(process.execPath, args).catch(
    (failed) => failed,
  )
  return {
    ms: Math.round(performance.now() - fromMs),
    code,
    trace: JSON.parse(stdout || '{}').trace,
  }
}

async function measure(cluster) {
  const scenario = PBFT_SCENARIOS.find(({ name }) => name === `${cluster.protocol}-100-0b`)
  const load = openLoad(scenario, cluster.clientOptions)
  await load.open()
  let [writes, failedWrites, isOver] = [0, 0, false]
  const writers = Array.from({ length: scenario.concurrency }, async () => {
    while (!isOver) await load.operation(writes++ % KEYS).catch(() => failedWrites++)
  })
  try {
    await sleep(WARM_UP_MS)
    const termNow = async () => Math.max(...(await cluster.status()).map(({ term }) => term))
    const before = { term: await termNow(), writes, ms: performance.now() }
    const [untraced, traced] = [[], []]
    for (let i = 0; i < traces; i++) {
      untraced.push(await put(cluster))
      traced.push(await put(cluster, '--trace'))
    }
    return {
      untracedMs: median(untraced.map(({ ms }) => ms)),
      tracedMs: median(traced.map(({ ms }) => ms)),
      tracedMsMax: Math.max(...traced.map(({ ms }) => ms)),
      incomplete: traced.filter(({ trace }) => trace?.command?.missing.length !== 0).length,
      failedCommands: [...untraced, ...traced].filter(({ code }) => code !== 0).length,
      elections: (await termNow()) - before.term,
      writesPerSecond: Math.round(
        (1_000 * (writes - before.writes)) / (performance.now() - before.ms),
      ),
      failedWrites,
    }
  } finally {
    isOver = true
    await Promise.all(writers)
    load.close()
  }
}

const rows = {}
for (const protocol of ['raft', 'pbft']) {
  const cluster = await BenchCluster.start(protocol, null)
  rows[protocol] = await measure(cluster).finally(() => cluster.stop())
  report({ protocol, ...rows[protocol] })
}
console.table(rows)
