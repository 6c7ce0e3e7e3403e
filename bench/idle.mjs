// `npm run build && node bench/idle.mjs [SECONDS] [--against CHECKOUT] [--protocol pbft] [--profile]`: CPU of a cluster that nobody
// uses, beside etcd's and that of another build. `--profile` then shows where the time goes. Linux; needs Debian's etcd-server.
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { cpuOf } from './support/cpu.mjs'
import { median, report } from './support/report.mjs'

/** V8 shrinks the heap of a new process within this time. */
const SETTLE_MS = 30_000
const PROFILE_ROWS = 30

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    against: { type: 'string', multiple: true, default: [] },
    protocol: { type: 'string', default: 'raft' },
    profile: { type: 'boolean' },
  },
})
const seconds = Number(positionals[0] ?? 20)
const { protocol } = values
const clusters = new Map()
let profiled = null
try {
  clusters.set('etcd', await LocalCluster.start({ program: 'etcd', flags: ['--logger', 'zap'] }))
  clusters.set('quorate', await LocalCluster.start({ protocol }))
  for (const other of values.against)
    clusters.set(
      other,
      await LocalCluster.start({ protocol, program: resolve(other, 'bin/quorate.js') }),
    )
  if (values.profile) {
    const execArgv = ['--cpu-prof', `--cpu-prof-dir=${profiles()}`]
    // Not bundled, so that the profile names each module.
    const program = join(import.meta.dirname, '../dist/cli/main.js')
    profiled = await LocalCluster.start({ protocol, program, execArgv })
  }
  await sleep(SETTLE_MS)
  const before = new Map([...clusters].map(([name, { pids }]) => [name, usageOf(pids)]))
  await sleep(seconds * 1_000)
  for (const [name, { pids }] of clusters) {
    const [ms, wakeUps] = usageOf(pids).map(
      (n, i) => (n - before.get(name)[i]) / seconds / pids.length,
    )
    const bytes = median(pids.map(residentBytes))
    report({ name, ms, bytes })
    console.log(
      `${name.padEnd(12)} ${ms.toFixed(1)} ms of CPU and ${wakeUps.toFixed(0)} wake-ups a second on each node, ${(bytes / 1e6).toFixed(0)} MB`,
    )
  }
  if (profiled !== null) {
    await Promise.all(profiled.nodes.map((node) => node.stop('SIGTERM')))
    printProfiles()
  }
} finally {
  for (const cluster of [...clusters.values(), profiled]) await cluster?.close()
}
process.exit()

function profiles() {
  return join(clusters.get('quorate').root, 'profiles')
}

function residentBytes(pid) {
  return 1024 * Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1])
}

/** CPU (ms), and how often a thread has waited. */
function usageOf(pids) {
  const waits = pids
    .flatMap((pid) =>
      readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}/status`),
    )
    .map((file) => Number(/^voluntary_ctxt_switches:\s*(\d+)/m.exec(readFileSync(file, 'utf8'))[1]))
  return [cpuOf(pids) / 1_000, waits.reduce((sum, n) => sum + n, 0)]
}

/** The share of each module in the measured seconds, without the last one, in which the nodes stop. */
function printProfiles() {
  const counts = new Map()
  for (const file of readdirSync(profiles())) {
    const { nodes, samples, timeDeltas } = JSON.parse(readFileSync(join(profiles(), file), 'utf8'))
    const frames = new Map(nodes.map(({ id, callFrame }) => [id, callFrame]))
    for (let i = samples.length - 1, us = 0; us < seconds * 1e6; us += timeDeltas[i--]) {
      const { url, functionName } = frames.get(samples[i])
      const name = url.split('/dist/').at(-1) || functionName
      if (us > 1e6 && name !== '(idle)') counts.set(name, (counts.get(name) ?? 0) + 1)
    }
  }
  const all = [...counts.values()].reduce((sum, n) => sum + n, 0)
  for (const [name, n] of [...counts].sort((a, b) => b[1] - a[1]).slice(0, PROFILE_ROWS))
    console.log(`${((100 * n) / all).toFixed(1).padStart(5)} %  ${name}`)
}
