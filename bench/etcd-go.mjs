// Requests through etcd's own Go client, on three nodes of etcd and of Quorate in turns: their rate, and the CPU of all
// three nodes for each. Linux; needs Debian's golang-go, golang-etcd-server-dev and etcd-server.
//
//   npm run build && node bench/etcd-go.mjs [ROUNDS] [LOADS] [OTHER] [--tls [--users]] [--seconds 3] [--warm-up PUTS]
//
// LOADS: numbers of clients that Put (`100,500`), or names from the table below. OTHER: another built checkout, which
// takes its turns too. The warm-up and the first round of each load do not count, as Node is still compiling.
// `--users` enables authentication: the clients' certificate names a user who may access only the keys of the load.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { EXEC_ARGV, TUNABLES } from '../dist/cli/dev/child.js'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { cpuOf } from './support/cpu.mjs'
import { buildGoClient, runGoClient } from './support/go-client.mjs'
import { leaderFirst } from './support/leader-first.mjs'
import { median, report } from './support/report.mjs'
import { enableUsers } from './support/users.mjs'

const LOADS = {
  'range-1': { op: 'range', clients: 1 },
  range: { op: 'range', clients: 100 },
  /** A Put, and its event for 1,000 watchers on ten connections. */
  watch: { op: 'watch', clients: 10 },
  /** 100 Puts. */
  txn: { op: 'txn', clients: 10 },
  '1mb': { op: 'overwrite', clients: 3, valueBytes: 1_000_000 },
}
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    tls: { type: 'boolean' },
    users: { type: 'boolean' },
    seconds: { type: 'string', default: '3' },
    'warm-up': { type: 'string', default: '40000' },
  },
})
if (values.users && !values.tls) throw new Error('--users needs --tls')
const [rounds = '5', loads = '100,500', other] = positionals
const dir = mkdtempSync(join(tmpdir(), 'quorate-go-'))
const program = buildGoClient(dir)

async function openBuild(path) {
  // With the settings that BenchCluster has.
  if (values.tls)
    return open({ program: resolve(path, 'bin/quorate.js'), execArgv: EXEC_ARGV, env: TUNABLES })
  const { BenchCluster } = await import(resolve(path, 'dist/cli/bench/cluster.js'))
  const cluster = await BenchCluster.start('raft', null, resolve(path, 'bin/quorate.js'))
  const pids = (await cluster.status()).map(({ pid }) => pid)
  return { endpoints: cluster.endpoints, pids, close: () => cluster.stop() }
}

async function open(options) {
  const flags = [...(options.flags ?? []), ...(values.users ? ['--client-cert-auth'] : [])]
  const cluster = await LocalCluster.start({ ...options, flags, tls: values.tls })
  if (values.users) await enableUsers(cluster, 'go/')
  const { tls } = cluster
  return {
    endpoints: tls ? cluster.nodes.map(({ clientUrl }) => clientUrl) : cluster.endpoints,
    pids: cluster.pids,
    tls: tls ? ['-cacert', tls.caFile, '-cert', tls.certFile, '-key', tls.keyFile] : undefined,
    close: () => cluster.close(),
  }
}

const sides = [
  ['etcd', await open({ program: 'etcd', flags: ['--logger', 'zap'] })],
  ['quorate', await openBuild(join(import.meta.dirname, '..'))],
]
if (other !== undefined) sides.push(['other', await openBuild(other)])

const sum = (all, key) => all.reduce((total, one) => total + one[key], 0)
/** Unlike the median it includes rare work, such as snapshots. */
const meanUs = (all) => sum(all, 'cpuUs') / sum(all, 'done')

async function measure({ endpoints: all, pids, tls }, load, seconds) {
  // A lone client uses the first endpoint, and a follower would cost it more. So the leader is first on each side.
  const endpoints = tls === undefined ? await leaderFirst(all) : all
  const cpu = []
  const onWindow = () => cpu.push(cpuOf(pids))
  const seen = await runGoClient(program, endpoints, { ...load, seconds, tls, onWindow })
  const cpuUs = cpu[1] - cpu[0]
  return { ...seen, cpuUs, us: cpuUs / seen.done }
}

try {
  for (const [, side] of sides)
    for (let done = 0; done < Number(values['warm-up']);)
      done += (await measure(side, { clients: 100 }, 2)).done
  for (const load of loads.split(',')) {
    const results = new Map(sides.map(([name]) => [name, []]))
    for (let round = 0; round <= Number(rounds); round++)
      for (const [name, side] of sides) {
        const seen = await measure(
          side,
          LOADS[load] ?? { clients: Number(load) },
          round > 0 ? values.seconds : 1,
        )
        if (round > 0) results.get(name).push(seen)
      }
    console.log(load in LOADS ? load : `put-${load}`)
    for (const [name, all] of results) {
      const of = (key) => median(all.map((one) => one[key]))
      const ratio = median(all.map(({ us }, i) => us / results.get('etcd')[i].us))
      const mean = meanUs(all) / meanUs(results.get('etcd'))
      const errors = sum(all, 'errors')
      const rate = sum(all, 'done') / all.length / values.seconds
      report({ load, name, rate, us: meanUs(all), p50Ms: of('p50Ms'), p99Ms: of('p99Ms'), errors })
      console.log(
        `  ${name.padEnd(11)} ${of('us').toFixed(0).padStart(5)} µs of CPU a request, ${ratio.toFixed(2)} of etcd's ` +
          `(mean ${mean.toFixed(2)}); ${of('opsPerSecond')} a second, p50 ${of('p50Ms').toFixed(1)} ms, ${errors} errors`,
      )
    }
  }
} finally {
  for (const [, side] of sides) await side.close()
  rmSync(dir, { recursive: true, force: true })
}
