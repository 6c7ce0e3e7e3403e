// `node test/suites/tables/export.mjs [--rows N] [--keep DIR]`, after a build: counts, exports and imports a million
// rows and 100,000 jobs with `quorate tables`, and a tenth of that. It fails unless the imported store has the same
// keys. The commands get a heap that could not hold the rows. `--keep` leaves the larger store in that directory.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { createNode } from 'quorate'
import { indexed, openTables, PermanentError, queue, table } from 'quorate/tables'
import { Inspector } from '../../../dist/tables/tools/inspector.js'

const { values } = parseArgs({
  options: { rows: { type: 'string', default: '1000000' }, keep: { type: 'string' } },
})
const [BATCH, DEAD, YEAR_MS, HEAP_MB] = [1_000, 100, 365 * 86_400_000, 128]
const MAIN = fileURLToPath(new URL('../../../bin/quorate.js', import.meta.url))
const REPORT =
  'data:text/javascript,process.on("exit",()=>console.error(JSON.stringify({...process.cpuUsage(),rss:process.memoryUsage.rss()})))'
/** These only tell how the tables came to be so. */
const HISTORY = /^\/tables\/(~writers|~turns|~indexes\/fence|[^/]*~deleted$)/
const layout = { users: indexed(table(), { team: { on: ['team', 'createdAt'] } }), mail: queue() }
const scratch = mkdtempSync(join(tmpdir(), 'quorate-tables-export-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))

const rows = Number(values.rows)
const small = await measure(rows / 10, join(scratch, 'small'))
const large = await measure(rows, values.keep ?? join(scratch, 'large'))
for (const step of ['export', 'import'])
  console.log(
    `${step}: ten times the rows take ${(large[step] / small[step]).toFixed(1)} times the CPU`,
  )

async function measure(rows, dataDir) {
  const [file, copyDir] = [join(scratch, `${rows}.jsonl`), join(scratch, `copy-${rows}`)]
  const node = await createNode({ dataDir })
  await fill(node, rows)
  console.log(`${rows} rows and ${rows / 10} jobs`)
  const {
    tables,
    queues: [mail],
  } = (await quorate('counts', '--data-dir', dataDir)).result
  assert.deepEqual(tables, [{ name: 'users', rows }])
  assert.deepEqual([mail.waiting + mail.delayed, mail.dead], [rows / 10 - DEAD, DEAD])
  console.log(`  the counts without the start of a command: ${await overviewMs(node)} ms`)
  const exported = await quorate('export', 'export', file, '--data-dir', dataDir)
  console.log(`  the file has ${Math.round(statSync(file).size / 1e6)} MB`)
  const wanted = await digestOf(node)
  await node.close()
  const copy = await createNode({ dataDir: copyDir })
  const imported = await quorate('import', 'import', file, '--data-dir', copyDir)
  assert.deepEqual(await digestOf(copy), wanted)
  console.log(`  both stores have the same ${wanted.keys} keys`)
  await copy.close()
  return { export: exported.cpuSeconds, import: imported.cpuSeconds }
}

async function fill(node, rows) {
  const db = openTables(node, layout, { onError() {} })
  await db.write(({ mail }) => {
    for (let n = 0; n < DEAD; n++) mail.add({ to: `nobody${n}@example.org` })
  })
  const worker = db.work('mail', () => Promise.reject(new PermanentError('no such mailbox')), {
    concurrency: DEAD,
  })
  for await (const { dead } of db.watch(({ mail }) => mail.counts())) if (dead === DEAD) break
  await worker.close()
  db.cron('digest', '0 8 29 2 *', () => {})
  for (let from = 0; from < rows; from += BATCH)
    await db.write(
      ({ users, mail }) => {
        for (let n = from; n < from + BATCH; n++) {
          const user = { email: `user${n}@example.org`, name: `User ${n}`, visits: n % 1_000 }
          const inTeam = { team: `team${n % 99}`, createdAt: new Date(n * 1_000) }
          // A tenth of the rows has a Date, an entry in the index, and an expiry.
          if (n % 10 === 0) users.set(n, { ...user, ...inTeam }, { ttlMs: YEAR_MS })
          else users.set(n, user)
          if (n % 10 === 0 && n >= 10 * DEAD)
            mail.add({ to: user.email }, n % 20 === 0 ? {} : { at: new Date(db.now() + YEAR_MS) })
        }
      },
      { timeoutMs: 300_000 },
    )
  await db.close()
}

/** The CPU is that of the command and of the node, which runs in this process. */
async function quorate(step, ...args) {
  const [before, startedAt] = [process.cpuUsage(), performance.now()]
  // With a young generation as large as the limit, V8 would collect the whole heap again and again.
  const heap = [`--max-old-space-size=${HEAP_MB}`, `--max-semi-space-size=${HEAP_MB / 8}`]
  const flags = [...heap, '--import', REPORT]
  const words = [...flags, MAIN, 'tables', ...args, '--json', '--command-timeout', '5m']
  const { stdout, stderr } = await promisify(execFile)(process.execPath, words)
  const own = JSON.parse(stderr.trimEnd().split('\n').at(-1))
  const { user, system } = process.cpuUsage(before)
  const cpuSeconds = (user + system + own.user + own.system) / 1e6
  const seconds = (performance.now() - startedAt) / 1_000
  console.log(
    `  ${step}: ${seconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU; the command ends with ${Math.round(own.rss / 1e6)} MB`,
  )
  return { result: JSON.parse(stdout), cpuSeconds }
}

async function overviewMs({ client }) {
  const times = []
  while (times.length < 21) {
    const startedAt = performance.now()
    await new Inspector(client).overview()
    times.push(performance.now() - startedAt)
  }
  return times.sort((a, b) => a - b)[10].toFixed(1)
}

async function digestOf({ client }) {
  const hash = createHash('sha256')
  let keys = 0
  for await (const { kvs } of client.rangeStream('/tables/', { prefix: true, timeoutMs: 300_000 }))
    for (const { key, value } of kvs) {
      if (HISTORY.test(Buffer.from(key).toString())) continue
      // An import leaves the check of its indexes to an application with a schema.
      const text = Buffer.from(value).toString('latin1').replaceAll(',"coverage":"unchecked"', '')
      hash.update(`${key.length} ${text.length} `).update(key).update(text, 'latin1')
      keys++
    }
  return { keys, digest: hash.digest('hex') }
}
