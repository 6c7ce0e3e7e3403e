// `node test/suites/benchmarks/run.mjs [NAME...]`, after a build, with Node 24: runs every benchmark in bench/ at a tiny
// size, and discards the results. NAME is a section of `npm run figures`, or the file name of another benchmark.
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runOnce } from '../../../bench/figures/run.mjs'
import { SECTIONS } from '../../../bench/figures/sections.mjs'
import { installTools, newestEtcd, ROOT } from '../../../bench/figures/setup.mjs'

/** Most benchmarks spend their time in fixed waits. */
const CONCURRENCY = 3
const MINUTES_MAX = 6
/** What benchmarks write by default. */
const RECORDS = [
  'README.md',
  'docs/reference/performance.md',
  'costly.json',
  'maintenance.json',
  'overload.json',
]

/**
 * The arguments of the benchmarks that `npm run figures` does not run. `..` is this checkout, and RESULTS is a
 * temporary file.
 */
const OTHERS = {
  checker: '16 300',
  commands: '300 100 1',
  combinations:
    '--seed 1 --scale 0.01 --profile --rows txn/token/small,watch/token/json/small,lock/token/go/small',
  costly: '--scale 0.02 --results RESULTS',
  crypto: '10',
  elections: '1',
  figures: 'transport --trial',
  machine: '2 200 1',
  'machine-watches': '10 1',
  'main-thread': '1 --seconds 1 --warm-up 0',
  maintenance: '--store empty --results RESULTS',
  overload:
    '--mbit 10 --rtt 2 --size small --via follower --load 0.5 --seconds 1 --results RESULTS',
  pairs: '.. pbft-1-1kb 1 0',
  'pbft-burst': '20',
  'pbft-faults': '--seconds 1',
  profile: 'put 2 1',
  'range-stream': '20',
  recorder: 'raft',
  'tables-batches': '--rows 2000',
  'tables-dashboard': '2000',
  trace: '1',
  turns: '2000',
  'watch-memory': '.. 100 1',
}
const ENTRIES = [
  ...Object.entries(SECTIONS).map(([name, { benches, render }]) => ({
    name,
    commands: benches.map(({ trial }) => trial),
    render,
  })),
  ...Object.entries(OTHERS).map(([name, args]) => ({
    name: `${name}.mjs`,
    commands: [`${name}.mjs ${args}`],
  })),
]

const covered = ENTRIES.flatMap(({ commands }) => commands.map((one) => one.split(' ')[0]))
const missing = readdirSync(join(ROOT, 'bench')).filter(
  (file) => /\.[cm]?[jt]s$/.test(file) && !covered.includes(file),
)
if (missing.length > 0) fail(`add ${missing.join(', ')} to OTHERS in ${import.meta.filename}`)
const known = ENTRIES.map(({ name }) => name)
const names = process.argv.length > 2 ? process.argv.slice(2) : known
for (const name of names) if (!known.includes(name)) fail(`no entry ${name}; there are ${known}`)

const scratch = mkdtempSync(join(tmpdir(), 'quorate-benchmarks-'))
process.once('exit', () => rmSync(scratch, { recursive: true, force: true }))
// The handlers of `exit` then kill the running benchmarks.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
installTools()
const etcd = newestEtcd()
const recordsBefore = RECORDS.map(contentOf)
const selected = ENTRIES.filter(({ name }) => names.includes(name))
const waiting = [...selected]
let failed = 0
await Promise.all(
  Array.from({ length: CONCURRENCY }, async () => {
    while (waiting.length > 0) if (!(await passes(waiting.shift()))) failed++
  }),
)
console.log(`benchmarks: ${selected.length - failed} passed, ${failed} failed`)
const changed = RECORDS.filter((file, i) => contentOf(file) !== recordsBefore[i])
if (changed.length > 0) fail(`the run changed ${changed.join(', ')}`)
process.exit(failed === 0 ? 0 : 1)

/** Runs the commands of an entry, and renders its tables in memory. Prints the output only after a failure. */
async function passes({ name, commands, render }) {
  const folder = mkdtempSync(join(scratch, `${name}-`))
  const [log, resultsFile] = [join(folder, 'log'), join(folder, 'results.json')]
  const output = openSync(log, 'a')
  const options = { etcdFolder: etcd.folder, minutesMax: MINUTES_MAX, output }
  const began = performance.now()
  let failure = null
  try {
    const results = []
    for (const command of commands) {
      const args = command.split(' ').map((word) => (word === 'RESULTS' ? resultsFile : word))
      results.push(await runOnce(args, options))
    }
    render?.(results)
  } catch (error) {
    failure = error
  }
  closeSync(output)
  const seconds = ((performance.now() - began) / 1_000).toFixed(0)
  console.log(`${failure === null ? 'ok' : 'FAILED'} ${name} (${seconds} s)`)
  if (failure !== null) console.log(`${readFileSync(log, 'utf8')}${failure.stack}`)
  return failure === null
}

function contentOf(file) {
  return existsSync(join(ROOT, file)) ? readFileSync(join(ROOT, file), 'utf8') : null
}

function fail(message) {
  console.error(`benchmarks: ${message}`)
  process.exit(1)
}
