// `node bench/tables-batches.mjs [--rows N] [--heap MB]`, after a build: imports a JSON array of a million objects, sorted
// and unsorted, and rewrites the rows. It does the same with a tenth of them. A program holds the directory, and keeps
// adding rows between the others. It fails if a row or a write is lost, or if ten times the rows take over 15 times the CPU.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { openTables, table } from 'quorate/tables'

const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '1000000' },
    heap: { type: 'string', default: '256' },
    order: { type: 'string' },
  },
})
const [WRITE_PAUSE_MS, RATIO_MAX, PRIME] = [50, 15, 2_654_435_761]
const MAIN = fileURLToPath(new URL('../bin/quorate.js', import.meta.url))
const REPORT =
  'data:text/javascript,process.on("exit",()=>console.error(JSON.stringify(process.cpuUsage())))'
const rows = Number(values.rows)
const node = (...args) =>
  promisify(execFile)(process.execPath, [`--max-old-space-size=${values.heap}`, ...args])

if (values.order === undefined) await compare()
else console.log(JSON.stringify(await program(values.order)))

async function compare() {
  for (const order of ['sorted', 'unsorted']) {
    const [small, large] = [await measure(order, Math.floor(rows / 10)), await measure(order, rows)]
    for (const step of Object.keys(large)) {
      const [time, cpu] = ['seconds', 'cpuSeconds'].map((of) => large[step][of] / small[step][of])
      console.log(
        `${step}: ten times the rows take ${time.toFixed(1)} times as long, and ${cpu.toFixed(1)} times the CPU`,
      )
      if (cpu > RATIO_MAX) process.exitCode = 1
    }
  }
}

async function measure(order, count) {
  const { stdout } = await node(
    fileURLToPath(import.meta.url),
    `--order=${order}`,
    `--rows=${count}`,
    `--heap=${values.heap}`,
  )
  const steps = JSON.parse(stdout)
  for (const [step, { seconds, cpuSeconds, writes, slowestMs }] of Object.entries(steps))
    console.log(
      `  ${step} of ${count} rows: ${seconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU; ${writes} other writes, the slowest in ${Math.round(slowestMs)} ms`,
    )
  return steps
}

async function program(order) {
  const scratch = mkdtempSync(join(tmpdir(), 'quorate-tables-batches-'))
  process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))
  const [dataDir, file] = [join(scratch, 'data'), join(scratch, 'users.json')]
  writeObjects(file, order)
  const db = openTables({ dataDir }, { users: table() })
  await db.open()
  const steps = {}
  steps[`${order} import`] = await besideWrites(db, async () => {
    const flags = ['--table=users', '--key=id', `--data-dir=${dataDir}`]
    const { stderr } = await node('--import', REPORT, MAIN, 'tables', 'import', file, ...flags)
    return JSON.parse(stderr.trimEnd().split('\n').at(-1))
  })
  if (order === 'unsorted')
    steps.rewrite = await besideWrites(db, async () => {
      const change = ({ mail, ...rest }) =>
        mail === undefined ? undefined : { ...rest, email: mail }
      assert.equal((await db.rewrite('users', { change })).changed, rows)
    })
  const found = { rows: 0, writes: 0 }
  for await (const [, user] of db.each('users')) {
    found.rows += Number((steps.rewrite ? 'email' : 'mail') in user)
    found.writes += user.visits ?? 0
  }
  assert.deepEqual(found, {
    rows,
    writes: Object.values(steps).reduce((sum, { writes }) => sum + writes, 0),
  })
  await db.close()
  return steps
}

/** Their keys are even. */
function writeObjects(file, order) {
  let text = '['
  for (let n = 0; n < rows; n++) {
    const id = 2 * (order === 'sorted' ? n : (n * (PRIME % rows)) % rows)
    text += `${n === 0 ? '' : ',\n'}${JSON.stringify({ id, mail: `user${id}@example.org`, name: `User ${id}` })}`
    if (text.length < 1e6) continue
    appendFileSync(file, text)
    text = ''
  }
  appendFileSync(file, `${text}]\n`)
}

/** `work` returns the CPU that another process has used for it. */
async function besideWrites(db, work) {
  const [before, startedAt] = [process.cpuUsage(), performance.now()]
  let [isDone, writes, slowestMs] = [false, 0, 0]
  const write = async () => {
    for (; !isDone; await sleep(WRITE_PAUSE_MS)) {
      const [key, sentAt] = [2 * Math.floor(Math.random() * rows) + 1, performance.now()]
      await db.write(async ({ users }) =>
        users.set(key, { visits: ((await users.get(key))?.visits ?? 0) + 1 }),
      )
      writes++
      slowestMs = Math.max(slowestMs, performance.now() - sentAt)
    }
  }
  const done = work().finally(() => {
    isDone = true
  })
  const [other = { user: 0, system: 0 }] = await Promise.all([done, write()])
  const { user, system } = process.cpuUsage(before)
  const cpuSeconds = (user + system + other.user + other.system) / 1e6
  return { seconds: (performance.now() - startedAt) / 1_000, cpuSeconds, writes, slowestMs }
}
