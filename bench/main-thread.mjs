// The CPU time that a Put takes on the main thread of the busiest of three Raft nodes. A node runs its JavaScript on that
// thread, so this time bounds the throughput on any number of cores. Prints the table of docs/sizing.md#cpu.
// Linux; needs Debian's golang-go and golang-etcd-server-dev.
//
//   npm run build && node bench/main-thread.mjs [ROUNDS] [--seconds 3] [--warm-up PUTS]
//
// 100 of etcd's Go clients put 256 bytes in a closed loop. The routes take turns, and the results are means over all
// rounds, which include rare work such as snapshots. The warm-up of each route does not count.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { EXEC_ARGV, TUNABLES } from '../dist/cli/dev/child.js'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { number, paragraph, table } from './figures/markdown.mjs'
import { describeMachine, ROOT } from './figures/setup.mjs'
import { mainThreadCpuOf } from './support/cpu.mjs'
import { buildGoClient, runGoClient } from './support/go-client.mjs'
import { leaderFirst } from './support/leader-first.mjs'

/** Each route selects its endpoints from a list that starts with the leader. */
const ROUTES = {
  'all three members': (endpoints) => endpoints,
  'the leader': (endpoints) => endpoints.slice(0, 1),
  'one follower': (endpoints) => endpoints.slice(1, 2),
}
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '3' },
    'warm-up': { type: 'string', default: '40000' },
  },
})
const rounds = Number(positionals[0] ?? 5)
const machine = await describeMachine()
const dir = mkdtempSync(join(tmpdir(), 'quorate-main-thread-'))
process.once('exit', () => rmSync(dir, { recursive: true, force: true }))
const program = buildGoClient(dir)
// With the Node settings of `quorate dev`, like the other benchmarks.
const cluster = await LocalCluster.start({
  program: join(ROOT, 'bin/quorate.js'),
  execArgv: EXEC_ARGV,
  env: TUNABLES,
})

try {
  const routes = Object.entries(ROUTES).map(([name, select]) => ({ name, select, us: 0, puts: 0 }))
  for (const { select } of routes)
    for (let puts = 0; puts < Number(values['warm-up']); ) puts += (await measure(select, 2)).puts
  for (let round = 0; round < rounds; round++)
    for (const route of routes) {
      const { us, puts } = await measure(route.select, values.seconds)
      route.us += us
      route.puts += puts
    }
  const rows = routes.map(({ name, us, puts }) => [
    name,
    `${number(us / puts)} µs`,
    number((1e6 * puts) / us),
  ])
  const head = ['clients connect to', 'busiest main thread, for a Put', 'bound, Puts a second']
  console.log(`${table(head, rows)}\n\n${paragraph(`Measured with ${machine}.`)}`)
} finally {
  await cluster.close()
}

/** Returns the number of Puts, and the µs of the main thread that was busiest meanwhile. */
async function measure(select, seconds) {
  const endpoints = select(await leaderFirst(cluster.endpoints))
  const samples = []
  const onWindow = () => samples.push(cluster.pids.map(mainThreadCpuOf))
  const { done, errors } = await runGoClient(program, endpoints, { seconds, onWindow })
  if (errors > 0 || done === 0) throw new Error(`${done} Puts succeeded, and ${errors} failed`)
  const [before, after] = samples
  return { puts: done, us: Math.max(...after.map((us, i) => us - before[i])) }
}
