// `npm run build && node bench/start.mjs [ROUNDS]`: the time and the CPU that the only node of an empty cluster needs
// from a restart until it is ready, in turns with etcd. Linux; needs Debian's etcd-server.
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { cpuOf } from './support/cpu.mjs'
import { median, report } from './support/report.mjs'

const rounds = Number(process.argv[2] ?? 9)
const sides = [
  { name: 'etcd', cluster: await LocalCluster.start({ nodes: 1, program: 'etcd' }), starts: [] },
  { name: 'quorate', cluster: await LocalCluster.start({ nodes: 1 }), starts: [] },
]
for (let round = 0; round < rounds; round++)
  for (const { cluster, starts } of sides) {
    const [node] = cluster.nodes
    await node.stop('SIGKILL')
    const from = performance.now()
    node.start()
    await node.ready()
    starts.push({ ms: performance.now() - from, cpuMs: cpuOf(cluster.pids) / 1_000 })
  }
for (const { name, cluster, starts } of sides) {
  const [ms, cpuMs] = ['ms', 'cpuMs'].map((key) => median(starts.map((one) => one[key])))
  console.log(`${name.padEnd(8)} ready after ${ms.toFixed(0)} ms, with ${cpuMs} ms of CPU`)
  report({ name, ms, cpuMs })
  await cluster.close()
}
