// The same work on SQLite, on tables in the holder of a directory, and in a second process. After a build; Linux, Node 24.
//
//     node bench/sqlite.mjs [LOAD...] [--seconds 0.3] [--turns 4] [--warm-up 4] [--old CHECKOUT]
//
// The loads are LOCAL_LOADS of rivals/loads.mjs. `--old` adds the tables of another built checkout.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { keyOf, LOCAL_LOADS } from './rivals/loads.mjs'
import { openSide } from './rivals/sides.mjs'
import { compare, turn } from './rivals/turns.mjs'
import { median, report } from './support/report.mjs'

const option = (value) => ({ type: 'string', default: value })
const { values, positionals } = parseArgs({
  options: {
    seconds: option('0.3'),
    turns: option('4'),
    'warm-up': option('4'),
    old: { type: 'string' },
  },
  allowPositionals: true,
})
const [turnMs, warmUpMs] = [1_000 * values.seconds, 1_000 * values['warm-up']]
const turns = Number(values.turns)
const here = resolve(import.meta.dirname, '..')

const sides = []
for (const kind of ['holder', 'second']) {
  sides.push(await openSide(kind, kind, here))
  if (values.old !== undefined) sides.push(await openSide(`old ${kind}`, kind, resolve(values.old)))
}
sides.push(await openSide('sqlite', 'sqlite', here))
for (const side of sides) await turn(side, 'update-1', warmUpMs)
for (const load of positionals.length > 0 ? positionals : Object.keys(LOCAL_LOADS))
  await compare(sides, load, { turns, turnMs, warmUpMs: warmUpMs / 2 })
for (const side of sides) {
  const { name, kind, versions, pids, folder } = side
  const memory = pids.reduce((sum, pid) => sum + residentBytes(pid), 0)
  // A script is a second process only while another one holds the directory.
  if (kind !== 'second') await side.close()
  const startUs = median(Array.from({ length: turns + 1 }, () => scriptUs(side)))
  const disk = Number.parseInt(execFileSync('du', ['-s', '--block-size=1', folder]), 10)
  const row = { load: 'footprint', name, versions, startUs, memory, disk }
  report(row)
  console.log(row)
}
process.exit()

function residentBytes(pid) {
  return 1_024 * /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]
}

/** The CPU of a new process until it has read a row. */
function scriptUs({ kind, folder, checkout }) {
  const read =
    kind === 'sqlite'
      ? `import { DatabaseSync } from 'node:sqlite'
         new DatabaseSync(dataDir + '/data.sqlite').prepare('SELECT * FROM users WHERE key = ?').get(key).id`
      : `import { openTables, table } from 'quorate/tables'
         await openTables({ dataDir }, { users: table() }).read(async ({ users }) => (await users.get(key)).id)`
  const script = `const [, dataDir, key] = process.argv
    ${read}
    console.log(JSON.stringify(process.cpuUsage()))`
  const words = ['--no-warnings', '--input-type=module', '--eval', script, folder, keyOf(1)]
  const { user, system } = JSON.parse(execFileSync(process.execPath, words, { cwd: checkout }))
  return user + system
}
