// `npm run build && node bench/etcd-go.mjs [ROUNDS] [LOADS] [OTHER]`: requests through etcd's own Go client, on a three-node
// etcd and on Quorate in turns. LOADS: numbers of clients that Put (`100,500`), or names from the table below. Gives the CPU
// of all three nodes for each request, and its ratio to etcd's. OTHER: another checkout, built, that takes its turns too; or `tls`, for both with
// TLS. What comes first does not count, for Node has not compiled yet what is hot. Linux; needs Debian's golang-go,
// golang-etcd-server-dev, etcd-server.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { TUNABLES } from '../dist/cli/dev/child.js'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { connect } from '../dist/rpc/channel.js'
import { etcdMaintenance } from '../dist/rpc/etcd-services.js'
import { cpuOf } from './support/cpu.mjs'
import { buildGoClient, runGoClient } from './support/go-client.mjs'

/** On each side. A busy machine takes longer. */
const WARM_UP_PUTS = 40_000
const LOADS = {
  range: { op: 'range', clients: 100 },
  /** A Put, and its event for 1,000 watchers on ten connections. */
  watch: { op: 'watch', clients: 10 },
  /** 100 Puts. */
  txn: { op: 'txn', clients: 10 },
  '1mb': { op: 'overwrite', clients: 3, valueBytes: 1_000_000 },
}
const [rounds = '5', loads = '100,500', other] = process.argv.slice(2)
const dir = mkdtempSync(join(tmpdir(), 'quorate-go-'))
const program = buildGoClient(dir)

async function openBuild(path) {
  const { BenchCluster } = await import(resolve(path, 'dist/cli/bench/cluster.js'))
  const cluster = await BenchCluster.start('raft', null, resolve(path, 'bin/quorate.js'))
  const pids = (await cluster.status()).map(({ pid }) => pid)
  return { endpoints: cluster.endpoints, pids, close: () => cluster.stop() }
}

async function openWithTls(server) {
  // As `quorate dev` and the bench's other nodes have it.
  const env = { ...TUNABLES, NODE_OPTIONS: '--max-semi-space-size=32' }
  const cluster = await LocalCluster.start({ program: server, tls: true, env })
  const { caFile, certFile, keyFile } = cluster.tls
  return {
    endpoints: cluster.nodes.map(({ clientUrl }) => clientUrl),
    pids: cluster.pids,
    tls: ['-cacert', caFile, '-cert', certFile, '-key', keyFile],
    close: () => cluster.close(),
  }
}

const etcd = await LocalCluster.start({ program: 'etcd', flags: ['--logger', 'zap'] })
const sides = [
  ['etcd', { endpoints: etcd.endpoints, pids: etcd.pids, close: () => etcd.close() }],
  ['quorate', await openBuild(join(import.meta.dirname, '..'))],
]
if (other === 'tls') {
  sides.push(['etcd-tls', await openWithTls('etcd')])
  sides.push(['quorate-tls', await openWithTls(join(import.meta.dirname, '../bin/etcd'))])
} else if (other !== undefined) sides.push(['other', await openBuild(other)])

function median(numbers) {
  const sorted = numbers.toSorted((a, b) => a - b)
  return sorted[Math.floor(sorted.length / 2)]
}

const meanUs = (all) => all.reduce((sum, { us }) => sum + us, 0) / all.length

/** A lone client uses the first endpoint, and a follower would cost it more. So the leader is first on each side. */
async function leaderFirst(endpoints) {
  for (const endpoint of endpoints) {
    const channel = connect(endpoint)
    const { leader, header } = await channel.unary(
      etcdMaintenance.status,
      {},
      { timeoutMs: 10_000 },
    )
    channel.close()
    if (leader === header.memberId) return [...new Set([endpoint, ...endpoints])]
  }
  return endpoints
}

async function measure({ endpoints: all, pids, tls }, load) {
  const endpoints = tls === undefined ? await leaderFirst(all) : all
  const cpu = []
  const onWindow = () => cpu.push(cpuOf(pids))
  const seen = await runGoClient(program, endpoints, { ...load, seconds: 3, tls, onWindow })
  return { ...seen, us: (cpu[1] - cpu[0]) / seen.done }
}

try {
  for (const [, side] of sides)
    for (let done = 0; done < WARM_UP_PUTS; ) done += (await measure(side, { clients: 100 })).done
  for (const load of loads.split(',')) {
    const results = new Map(sides.map(([name]) => [name, []]))
    for (let round = 0; round <= Number(rounds); round++)
      for (const [name, side] of sides) {
        const seen = await measure(side, LOADS[load] ?? { clients: Number(load) })
        // The first is the first with this load.
        if (round > 0) results.get(name).push(seen)
      }
    console.log(load in LOADS ? load : `put-${load}`)
    for (const [name, all] of results) {
      const of = (key) => median(all.map((one) => one[key]))
      const ratio = median(all.map(({ us }, i) => us / results.get('etcd')[i].us))
      // Unlike the median it includes rare work, such as snapshots.
      const mean = meanUs(all) / meanUs(results.get('etcd'))
      const errors = all.reduce((sum, one) => sum + one.errors, 0)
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
