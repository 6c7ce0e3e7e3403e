// `npm run build && node bench/idle.mjs [SECONDS]`: CPU of a three-node cluster that nobody uses, and of etcd's. Linux; needs
// Debian's etcd-server.
import { setTimeout as sleep } from 'node:timers/promises'
import { BenchCluster } from '../dist/cli/bench/cluster.js'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { cpuOf } from './support/cpu.mjs'

const SETTLE_MS = 10_000
const seconds = Number(process.argv[2] ?? 20)
const etcd = await LocalCluster.start({ program: 'etcd', flags: ['--logger', 'zap'] })
const quorate = await BenchCluster.start('raft', null)
try {
  const nodes = new Map([
    ['etcd', etcd.pids],
    ['quorate', (await quorate.status()).map(({ pid }) => pid)],
  ])
  await sleep(SETTLE_MS)
  const before = new Map([...nodes].map(([name, pids]) => [name, cpuOf(pids)]))
  await sleep(seconds * 1_000)
  for (const [name, pids] of nodes) {
    const ms = (cpuOf(pids) - before.get(name)) / 1_000 / seconds / pids.length
    console.log(`${name.padEnd(8)} ${ms.toFixed(1)} ms of CPU a second on each node`)
  }
} finally {
  await quorate.stop()
  await etcd.close()
}
process.exit()
