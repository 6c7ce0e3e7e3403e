// The CPU of three Quorate nodes and of three etcd nodes, for a sample of all combinations of operation, security,
// interface and size. It prints the worst ratios first. Linux; needs OpenSSL 3, and what bench/etcd-go.mjs needs.
//
//   npm run build && node bench/combinations.mjs [--seed N] [--sample 24] [--rows PATTERN,...] [--profile] [--scale 1]
//
// The seed draws the sample and its sizes. `--rows` replaces the sample: `put/jwt/json/large` is one row, and
// `list/json` is every row with both words. `--profile` also prints the functions in which Quorate spends each row.
// `--scale` multiplies the length of the warm-up and of the turns.
//
// Node optimizes a function only after thousands of calls, so Quorate is warmed up, as a node in service would be:
// each new cluster gets Puts and Gets, and each row first runs with many callers. etcd is compiled ahead of time. Then
// both get the row's data afresh, and the same calls in alternating turns. The first turns only find a turn's length.
//
// Use an idle machine. Other work stretches the turns, which then include more of the nodes' idle CPU.
import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual, parseArgs } from 'node:util'
import { startCluster } from './combinations/cluster.mjs'
import { openLoad } from './combinations/loads.mjs'
import { startProfile } from './combinations/profile.mjs'
import { drawRows, NOTES, SECURITIES, WARM_UP_ROWS } from './combinations/rows.mjs'
import { microseconds } from './figures/cells.mjs'
import { describeMachine, newestEtcd } from './figures/setup.mjs'
import { treeCpuMeter } from './support/cpu.mjs'
import { buildGoClient } from './support/go-client.mjs'

const { values: flags } = parseArgs({
  options: {
    seed: { type: 'string', default: String(randomInt(1e6)) },
    sample: { type: 'string', default: '24' },
    rows: { type: 'string' },
    profile: { type: 'boolean' },
    scale: { type: 'string', default: '1' },
  },
})
const TURNS = 4
/** The CPU that the costlier system uses in one turn. */
const TURN_US = 400_000 * flags.scale
/** A warm-up ends after this many calls, or when Quorate has used this much CPU. */
const CLUSTER_WARM_UP = { calls: 8_000 * flags.scale, us: 15e6 * flags.scale }
const ROW_WARM_UP = { calls: 8_000 * flags.scale, us: 5e6 * flags.scale }
const WARM_UP_CALLERS = 32
/** etcd commits its backend up to 100 ms after a write. That work belongs to the turn. */
const SETTLE_MS = 120
const TURN_MS_MAX = 120_000

const rows = drawRows(flags.seed, Number(flags.sample), flags.rows?.split(','))
const dir = mkdtempSync(join(tmpdir(), 'quorate-combinations-'))
process.once('exit', () => rmSync(dir, { recursive: true, force: true }))
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
const goProgram = buildGoClient(dir, 'combinations')
const etcd = newestEtcd()
console.log(`etcd ${etcd.version}, ${await describeMachine()}; seed ${flags.seed}`)

const results = []
const failures = []
for (const security of SECURITIES) {
  const selected = rows.filter((row) => row.security === security && row.obstacle === undefined)
  if (selected.length === 0) continue
  const clusters = await Promise.all([
    startCluster(security, { dir, etcd: join(etcd.folder, 'etcd') }),
    startCluster(security, { dir, isProfiled: flags.profile }),
  ])
  for (const row of WARM_UP_ROWS) await warmUp(clusters[1], row, CLUSTER_WARM_UP)
  for (const row of selected) {
    try {
      results.push({ ...row, ...(await measure(clusters, row)) })
      console.error(`${results.length}. ${row.name}: ${results.at(-1).ratio.toFixed(2)}`)
    } catch (error) {
      failures.push(`${row.name} FAILED (${row.description}): ${error.message}`)
    }
  }
  await Promise.all(clusters.map((cluster) => cluster.close()))
}
print()
process.exit(failures.length === 0 ? 0 : 1)

/** Returns the µs of CPU that each system needs for a call. It is a mean, so it includes rare work such as snapshots. */
async function measure(clusters, row) {
  const busy = { ...row, callers: Math.max(row.callers, WARM_UP_CALLERS) }
  await warmUp(clusters[1], busy, ROW_WARM_UP)
  return await withLoads(clusters, row, async (sides) => {
    const calls = await callsPerTurn(sides, row.callers)
    const printProfile = flags.profile && startProfile(clusters[1].pids, dir)
    let [etcdUs, quorateUs] = [0, 0]
    for (let turn = 0; turn < TURNS; turn++) {
      const us = await takeTurns(sides, calls, turn % 2 === 1)
      etcdUs += us[0] / calls / TURNS
      quorateUs += us[1] / calls / TURNS
    }
    if (printProfile) await printProfile(row.name)
    return { etcdUs, quorateUs, ratio: quorateUs / etcdUs }
  })
}

async function withLoads(clusters, row, use) {
  const sides = []
  try {
    for (const cluster of clusters) {
      await cluster.reset(row)
      sides.push({ cluster, load: await openLoad(row, cluster.access, goProgram) })
    }
    return await use(sides)
  } finally {
    for (const { load } of sides) await load.close()
  }
}

function warmUp(cluster, row, limit) {
  return withLoads([cluster], row, async ([side]) => {
    const done = { calls: 0, us: 0 }
    while (done.calls < limit.calls && done.us < limit.us) {
      // Quadruple the total, but stop at the nearer limit.
      const affordable = done.calls === 0 ? 0 : ((limit.us - done.us) / done.us) * done.calls
      const calls = Math.ceil(Math.min(3 * done.calls, limit.calls - done.calls, affordable)) + 16
      done.us += (await takeTurn(side, calls)).us
      done.calls += calls
    }
  })
}

async function callsPerTurn(sides, callers) {
  for (let calls = Math.max(callers, 8); ; calls *= 4) {
    const us = Math.max(...(await takeTurns(sides, calls)))
    if (us > TURN_US / 4) return Math.max(callers, Math.ceil((calls * TURN_US) / us))
  }
}

/** Runs the calls on one system after the other, and returns the µs of CPU of each. Throws if their work differs. */
async function takeTurns(sides, calls, isReversed = false) {
  const turns = []
  for (const i of isReversed ? [1, 0] : [0, 1]) turns[i] = await takeTurn(sides[i], calls)
  const work = turns.map((turn) => turn.work)
  if (!isDeepStrictEqual(...work)) throw new Error(`unequal work: ${JSON.stringify(work)}`)
  return turns.map(({ us }) => us)
}

async function takeTurn({ cluster, load }, calls) {
  const revision = await cluster.revision()
  const usedUs = treeCpuMeter(cluster.pids)
  const timeout = sleep(TURN_MS_MAX).then(() => Promise.reject(new Error('a turn timed out')))
  const received = await Promise.race([load.run(calls), timeout]).catch((error) => {
    throw new Error(`${cluster.name}: ${error.message}`)
  })
  await sleep(SETTLE_MS)
  const us = usedUs()
  return { us, work: { ...received, revisions: (await cluster.revision()) - revision } }
}

function print() {
  const line = (name, ratio, theirs, ours, sizes) =>
    console.log(name.padEnd(36), ratio.padStart(5), theirs.padStart(9), ours.padStart(9), '', sizes)
  console.log()
  line('CPU of three nodes for a call', 'ratio', 'etcd', 'Quorate', 'sizes')
  results.sort((a, b) => b.ratio - a.ratio)
  for (const { name, ratio, etcdUs, quorateUs, description } of results)
    line(name, ratio.toFixed(2), microseconds(etcdUs), microseconds(quorateUs), description)
  const skipped = rows.flatMap(({ name, obstacle }) => (obstacle ? `${name}: ${obstacle}` : []))
  const notes = new Set(
    results.flatMap(({ api, operation }) => [api, operation].flatMap((word) => NOTES[word] ?? [])),
  )
  const selection = flags.rows ? `--rows ${flags.rows}` : `--sample ${flags.sample}`
  const command = `node bench/combinations.mjs --seed ${flags.seed} ${selection} --scale ${flags.scale}`
  console.log(['', ...failures, ...skipped, ...notes, `To repeat this run: ${command}`].join('\n'))
}
