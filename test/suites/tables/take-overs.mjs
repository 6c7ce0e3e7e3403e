// `node test/suites/tables/take-overs.mjs [--rounds 100] [--freeze-ms 5000] [--timeout-ms 15000] [--seed N]`, after a
// build. Four processes write to one directory while its holder is killed, stopped or frozen. No write is lost or
// doubled, no call of another process fails, and after each round all of them write and see each other's writes, and
// jobs run. The timeout is that of calls and claims. A machine with few spare cores needs more than their default.
// With `--mixed`, two of the processes run the last release.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { nextInt, seededRandom } from '../../../dist/base/random.js'
import { LocalProcess, POLL_MS, WAIT_MS_MAX } from '../../../dist/cli/local/process.js'
import { readHolder } from '../../../dist/client/holder.js'
import { openTables, queue, table } from '../../../dist/tables/index.js'
import { buildLastRelease } from '../upgrade/last-release.mjs'

const FAULTS = ['SIGKILL', 'SIGTERM', 'SIGSTOP']
const option = (value) => ({ type: 'string', default: value })
const { values } = parseArgs({
  options: {
    rounds: option('100'),
    'freeze-ms': option('5000'),
    'timeout-ms': option('15000'),
    seed: option('1'),
    mixed: { type: 'boolean' },
  },
})
const random = seededRandom(Number(values.seed))
const root = mkdtempSync(join(tmpdir(), 'quorate-take-overs-'))
const dataDir = join(root, 'data')
const THIS_BUILD = 'quorate/tables'
/** The modules that have held the directory. */
const holders = new Set()
const all = []
const running = () => all.filter(({ process }) => process.alive)

try {
  const released = values.mixed && buildLastRelease(root)
  const other = released ? pathToFileURL(join(released, 'dist/modules/tables.js')).href : THIS_BUILD
  // The release creates the directory, which otherwise would have features that it lacks.
  start(other)
  if (released) await allGoOn()
  for (const module of [other, THIS_BUILD, THIS_BUILD]) start(module)
  await allGoOn()
  const struck = {}
  for (let round = 0; round < Number(values.rounds); round++) {
    const fault = FAULTS[round % FAULTS.length]
    struck[fault] = (struck[fault] ?? 0) + 1
    await strike(fault)
    await allGoOn()
    if (round % 10 === 9) console.log(`${round + 1} rounds`)
  }
  assert.deepEqual(holders, new Set([other, THIS_BUILD]))
  await Promise.all(running().map(({ process }) => process.stop('SIGTERM')))
  requireNoFailure()
  console.log(`take-overs: ${JSON.stringify(struck)}, ${await judge()}`)
} finally {
  await Promise.all(all.map(({ process }) => process.stop('SIGKILL')))
  rmSync(root, { recursive: true, force: true })
}

function start(module) {
  const name = `p${all.length + 1}`
  const command = [
    join(import.meta.dirname, 'sharer.mjs'),
    name,
    JSON.stringify({ dataDir }),
    values['timeout-ms'],
    module,
  ]
  all.push({
    name,
    module,
    process: new LocalProcess([process.execPath, ...command]),
    wasKilled: false,
  })
}

async function strike(fault) {
  const { name } = readHolder(dataDir)
  const holder = running().find(({ process }) => name === `process ${process.child.pid}`)
  holders.add(holder.module)
  await sleep(nextInt(random, 0, 100))
  if (fault === 'SIGSTOP') {
    holder.process.pause()
    await sleep(nextInt(random, 0, Number(values['freeze-ms'])))
    assert.equal(readHolder(dataDir).name, name, 'a frozen holder keeps the directory')
    holder.process.resume()
  } else {
    holder.wasKilled = fault === 'SIGKILL'
    await holder.process.stop(fault)
    start(holder.module)
  }
}

/** Returns the number in the last line with this word. */
function last({ process: { log } }, word) {
  const at = log.lastIndexOf(`${word} `, log.lastIndexOf('\n'))
  return at < 0 ? 0 : Number.parseInt(log.slice(at + word.length), 10)
}

async function allGoOn() {
  const goals = running().map((one) => [one, last(one, 'wrote') + 4])
  await until('each process writes', () => goals.every(([one, goal]) => last(one, 'wrote') >= goal))
  const written = all.reduce((sum, one) => sum + last(one, 'wrote'), 0)
  await until('each live query has these writes', () =>
    running().every((one) => last(one, 'saw') >= written),
  )
  const jobs = running().map((one) => [one, last(one, 'ran')])
  await until('a job runs', () => jobs.some(([one, before]) => last(one, 'ran') > before))
}

async function until(what, isSo) {
  for (const end = performance.now() + WAIT_MS_MAX; !(await isSo()); await sleep(POLL_MS)) {
    requireNoFailure()
    assert.ok(performance.now() < end, `waited in vain until ${what}`)
  }
}

function requireNoFailure() {
  for (const { name, process } of all) {
    assert.equal(process.failure, null, `${name}: ${process.log.slice(-2_000)}`)
    // The claims of a process that was killed run out, and another one reports that.
    const [report] =
      /^(reported (?!JobFailed.*its claim ran out)|\(node:).*/m.exec(process.log) ?? []
    assert.equal(report, undefined, name)
  }
}

async function judge() {
  // The claims of killed processes have run out by then.
  const { now } = Date
  Date.now = () => now() + 3_600_000
  const layout = { counts: table(), orders: table(), mail: queue() }
  const db = openTables({ dataDir }, layout, { onError: () => {} })
  const { all: total, ...counts } = Object.fromEntries(await db.read(({ counts }) => counts.list()))
  for (const one of all) {
    const unacknowledged = counts[one.name] - last(one, 'wrote')
    assert.ok([0, Number(one.wasKilled)].includes(unacknowledged), `${one.name}: ${unacknowledged}`)
  }
  const sumOf = (part) => Object.values(counts).reduce((sum, count) => sum + part(count), 0)
  assert.equal(total, sumOf(Number))
  db.work('mail', (id, job) =>
    job.finish(async ({ orders }) => orders.set(id, (await orders.get(id)) + 1)),
  )
  const orders = () => db.read(({ orders }) => orders.list())
  await until('all jobs have run', async () => (await orders()).every(([, runs]) => runs > 0))
  const runs = (await orders()).map(([, runs]) => runs)
  assert.deepEqual(runs, Array(sumOf((count) => Math.floor(count / 4))).fill(1))
  await db.close()
  return `${total} writes and ${runs.length} jobs, none lost or doubled`
}
