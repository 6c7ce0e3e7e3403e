// The CPU time that a Put takes on the main thread of the busiest of three Raft nodes. A node runs its JavaScript on that
// thread, so this time bounds the throughput on any number of cores. Prints the table of docs/sizing.md#cpu.
// Linux; needs Debian's golang-go and golang-etcd-server-dev.
//
//   npm run build && node bench/main-thread.mjs [ROUNDS] [--seconds 3] [--warm-up PUTS]
//
// 100 of etcd's Go clients put 256 bytes in a closed loop. The routes take turns, and the results are means over all
// rounds, which include rare work such as snapshots. The warm-up of each route does not count. With mutual TLS, the
// clients' certificate names a user who may access only the keys of the load.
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
import { enableUsers } from './support/users.mjs'

/** Member 0 is the leader. By default, each client has its own connection. */
const ROUTES = [
  { name: 'all three members', members: [0, 1, 2] },
  { name: 'the leader', members: [0] },
  { name: 'the leader, sharing 10 connections', members: [0], connections: 10 },
  { name: 'one follower', members: [1] },
]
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

const [plain, secure] = [await measureRoutes(false), await measureRoutes(true)]
const cell = ({ us, puts }) => `${number((1e6 * puts) / us)} (${number(us / puts)} µs)`
const rows = ROUTES.map(({ name }, i) => [name, cell(plain[i]), cell(secure[i])])
const head = ['clients connect to', 'without security', 'mutual TLS and users']
console.log(`${table(head, rows)}\n\n${paragraph(`Measured with ${machine}.`)}`)

/** Returns the totals of each route, on a new cluster. */
async function measureRoutes(isSecure) {
  // With the Node settings of `quorate dev`, like the other benchmarks.
  const cluster = await LocalCluster.start({
    program: join(ROOT, 'bin/quorate.js'),
    execArgv: EXEC_ARGV,
    env: TUNABLES,
    ...(isSecure && { tls: true, flags: ['--client-cert-auth'] }),
  })
  try {
    if (isSecure) await enableUsers(cluster, 'go/')
    for (const route of ROUTES)
      for (let puts = 0; puts < Number(values['warm-up']);)
        puts += (await measure(cluster, route, 2)).puts
    const totals = ROUTES.map(() => ({ us: 0, puts: 0 }))
    for (let round = 0; round < rounds; round++)
      for (const [i, route] of ROUTES.entries()) {
        const { us, puts } = await measure(cluster, route, values.seconds)
        totals[i].us += us
        totals[i].puts += puts
      }
    return totals
  } finally {
    await cluster.close()
  }
}

/** Returns the number of Puts, and the µs of the main thread that was busiest meanwhile. */
async function measure(cluster, { members, connections }, seconds) {
  const leader = await cluster.leader()
  const nodes = cluster.nodes.toSorted((a, b) => (b.name === leader) - (a.name === leader))
  const endpoints = members.map((i) => nodes[i].clientUrl)
  const { caFile, certFile, keyFile } = cluster.tls ?? {}
  const tls = caFile && ['-cacert', caFile, '-cert', certFile, '-key', keyFile]
  const samples = []
  const onWindow = () => samples.push(cluster.pids.map(mainThreadCpuOf))
  const load = { seconds, connections, tls, onWindow }
  const { done, errors } = await runGoClient(program, endpoints, load)
  if (errors > 0 || done === 0) throw new Error(`${done} Puts succeeded, and ${errors} failed`)
  const [before, after] = samples
  return { puts: done, us: Math.max(...after.map((us, i) => us - before[i])) }
}
