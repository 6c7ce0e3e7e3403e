// `node bench/take-over.mjs [--rows 1000,1000000] [--rounds 5] [--processes 2] [--callers 4] [--writes 2000]`, after a build.
//
// Processes share a directory, and update random rows as fast as they can. After up to so many writes the holder gets SIGTERM,
// on which it closes its tables, or SIGKILL. The pause is the longest time between two answers in any other process.
// Its CPU time is that of all threads of the next holder, and says more on a busy machine.
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { openTables, table } from 'quorate/tables'
import { LocalProcess, WAIT_MS_MAX } from '../dist/cli/local/process.js'
import { readHolder } from '../dist/client/holder.js'
import { median, report } from './support/report.mjs'

const WRITER = join(import.meta.dirname, 'support/take-over-writer.mjs')
const ROWS_PER_WRITE = 1_000
const option = (value) => ({ type: 'string', default: value })
const { values } = parseArgs({
  options: {
    rows: option('1000,1000000'),
    rounds: option('5'),
    processes: option('2'),
    callers: option('4'),
    writes: option('2000'),
  },
})

const results = {}
for (const rows of values.rows.split(',').map(Number)) {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-take-over-'))
  const writers = new Set()
  try {
    await fill(dataDir, rows)
    for (const signal of ['SIGTERM', 'SIGKILL']) {
      const rounds = []
      for (let round = 0; round < Number(values.rounds); round++)
        rounds.push(await measure(writers, dataDir, rows, signal))
      const pauses = rounds.map(({ ms }) => Math.round(ms))
      const cpus = rounds.map(({ cpuMs }) => Math.round(cpuMs))
      results[`${rows.toLocaleString('en')} rows, ${signal === 'SIGTERM' ? 'stopped' : 'killed'}`] =
        {
          'median pause, ms': median(pauses),
          'longest, ms': Math.max(...pauses),
          'median CPU, ms': median(cpus),
          'most, ms': Math.max(...cpus),
          'writes a second before': Math.round(median(rounds.map(({ rate }) => rate))),
        }
    }
  } finally {
    await Promise.all([...writers].map((one) => one.stop('SIGKILL')))
    rmSync(dataDir, { recursive: true, force: true })
  }
}
report(results)
console.table(results)
console.log(`Node ${process.version}, load average ${loadavg()[0].toFixed(1)}`)

async function fill(dataDir, rows) {
  const db = openTables({ dataDir }, { users: table() })
  for (let from = 0; from < rows; from += ROWS_PER_WRITE)
    await db.write(
      ({ users }) => {
        for (let key = from; key < Math.min(rows, from + ROWS_PER_WRITE); key++)
          users.set(key, { email: `user-${key}@example.com`, plan: 'free', visits: 0 })
      },
      { timeoutMs: WAIT_MS_MAX },
    )
  await db.close()
}

async function measure(writers, dataDir, rows, signal) {
  while (writers.size < Number(values.processes)) {
    const writer = new LocalProcess([process.execPath, WRITER, dataDir, rows, values.callers])
    writers.add(writer)
    await writer.logs('writing')
  }
  await ask(writers)
  // The number varies, so that the end meets each phase between two checkpoints.
  const [began, goal] = [performance.now(), Number(values.writes) * (0.2 + 0.8 * Math.random())]
  let written = 0
  while (written < goal) {
    await sleep(50)
    for (const { writes } of await ask(writers)) written += writes
  }
  const rate = (1_000 * written) / (performance.now() - began)
  const { name } = readHolder(dataDir)
  const holder = [...writers].find(({ child }) => name === `process ${child.pid}`)
  writers.delete(holder)
  await holder.stop(signal)
  const pauses = []
  // Only a write that follows the first answer is known to have gone through the next holder.
  for (let answered = 0; answered < 3; await sleep(50)) {
    const reports = await ask(writers)
    pauses.push(...reports.map(({ pause }) => pause))
    if (reports.every(({ writes }) => writes > 0)) answered++
  }
  const most = (field) => Math.max(...pauses.map((pause) => pause[field] ?? 0))
  return { ms: most('ms'), cpuMs: most('cpuMs'), rate }
}

function ask(writers) {
  return Promise.all(
    [...writers].map(async (writer) => {
      writer.child.send('report')
      const failed = writer.ended.then(() => Promise.reject(new Error(writer.log)))
      return (await Promise.race([once(writer.child, 'message'), failed]))[0]
    }),
  )
}
