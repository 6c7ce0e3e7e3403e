// `node bench/tables-dashboard.mjs [ROWS]`, after a build: how long the requests of the tab "Tables" and a scrape of the
// metrics take, with a million rows and a tenth as many jobs.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { createNode } from 'quorate'
import { op } from 'quorate/client'
import { indexed, openTables, queue, table } from 'quorate/tables'
import { pathOf } from '../dist/tables/format/paths.js'
import { timerOf } from '../dist/tables/format/timers.js'

const [RUNS, BATCH, PUTS, INDEXED] = [11, 2_000, 120, 500]
const MAIN = fileURLToPath(new URL('../bin/quorate.js', import.meta.url))
const rows = Number(process.argv[2] ?? 1_000_000)
const REQUESTS = [
  ['the first line', 'cluster', {}],
  ['all counts', 'tables', {}],
  ['a page of rows', 'rows', { table: 'users' }],
  ['the last page', 'rows', { table: 'users', isReversed: true }],
  ['a search by key', 'rows', { table: 'users', search: String(Math.floor(rows / 200)) }],
  ['a search by index', 'rows', { table: 'users', index: 'team', search: 'team7' }],
  ['a page of waiting jobs', 'jobs', { queue: 'mail', state: 'waiting' }],
  ['a page of delayed jobs', 'jobs', { queue: 'mail', state: 'delayed' }],
]

const dataDir = mkdtempSync(join(tmpdir(), 'quorate-tables-dashboard-'))
process.on('exit', () => rmSync(dataDir, { recursive: true, force: true }))
const node = await createNode({ dataDir, listenClient: '127.0.0.1:0' })
const db = openTables(node, { users: indexed(table(), { team: { on: ['team'] } }), mail: queue() })
await fill()
const command = spawn(
  process.execPath,
  [MAIN, 'tables', 'dashboard', '--data-dir', dataDir, '--command-timeout', '1m'],
  {
    stdio: ['ignore', 'pipe', 'inherit'],
  },
)
try {
  const [printed] = await once(createInterface(command.stdout), 'line')
  const pages = { node: new URL(`http://${node.clientEndpoint}/`), command: new URL(printed) }
  const { tables, queues } = await post(pages.node, 'tables', {})
  console.log(JSON.stringify({ rows: tables[0].rows, ...queues[0] }))
  for (const [title, path, fields] of REQUESTS)
    for (const [name, url] of Object.entries(pages))
      await measure(`${title}, from the ${name}`, () => post(url, path, fields))
  await measure('db.metrics()', async () => assert.match(await db.metrics(), /tables_jobs/))
  await measure('all of /metrics', async () => {
    assert.match(await (await fetch(new URL('metrics', pages.node))).text(), /tables_jobs/)
  })
} finally {
  command.kill()
  await once(command, 'exit')
  await db.close()
  await node.close()
}

/** Rows without the indexed field, and jobs, are put in the stored format, which takes less time. */
async function fill() {
  const timeoutMs = 120_000
  const first = ({ users }) => {
    for (let n = 0; n < INDEXED; n++) users.set(n, { name: `User ${n}`, team: `team${n % 9}` })
  }
  await db.write(first, { timeoutMs })
  await db.read(({ users }) => users.by.team.count(), { timeoutMs })
  for (let from = 0; from < rows; from += BATCH) {
    const puts = []
    const put = (path, text) => puts.push(op.put(`/tables/${path}`, text))
    for (let n = from; n < from + BATCH; n++) {
      const row = { email: `user${n}@example.org`, name: `User ${n}` }
      if (n >= INDEXED) put(pathOf('users', n), JSON.stringify({ row }))
      if (n % 10 !== 0) continue
      const due = new Date(Date.now() + (n % 20 === 0 ? 0 : 86_400_000))
      const [path, job] = [pathOf('mail', `job${n}`), JSON.stringify({ due, data: row })]
      put(path, job)
      put(timerOf(path, job), '')
    }
    const commits = []
    while (puts.length > 0)
      commits.push(
        node.client
          .txn({ timeoutMs })
          .success(...puts.splice(0, PUTS))
          .commit(),
      )
    await Promise.all(commits)
  }
}

async function post(url, path, fields) {
  const response = await fetch(new URL(`dashboard/${path}`, url), {
    method: 'POST',
    headers: { 'x-quorate-dashboard': url.searchParams.get('key') ?? '1' },
    body: JSON.stringify({ prefix: '/tables/', ...fields }),
  })
  const answer = await response.json()
  assert.ok(response.ok && (answer.rows ?? answer.jobs)?.length !== 0, JSON.stringify(answer))
  return answer
}

async function measure(title, run) {
  const [times, before] = [[], process.cpuUsage()]
  while (times.length < RUNS) {
    const startedAt = performance.now()
    await run()
    times.push(performance.now() - startedAt)
  }
  const [first, median] = [times[0], times.sort((a, b) => a - b)[RUNS >> 1]]
  const { user, system } = process.cpuUsage(before)
  const cpu = `${((user + system) / 1_000 / RUNS).toFixed(1)} ms of CPU in the node's process`
  console.log(`${title}: ${median.toFixed(1)} ms, ${first.toFixed(0)} ms the first time; ${cpu}`)
}
