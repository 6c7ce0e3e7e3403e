// What the watches of one EtcdClient cost its node, beside another build with its own client. Linux.
//
//   npm run build && node bench/watch-memory.mjs OTHER [watches] [pairs]
//
// OTHER is another checkout, built, with its node_modules. Each measurement has a new node. It fails if a watch misses
// its event.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { cpuOf } from './support/cpu.mjs'
import { median, report } from './support/report.mjs'

/** Includes a heartbeat. */
const SETTLE_MS = 6_000

const [other, watches = '10000', pairs = '3'] = process.argv.slice(2)
if (other === undefined) {
  console.error('usage: node bench/watch-memory.mjs OTHER [watches] [pairs]')
  process.exit(2)
}

const sides = [
  { name: 'this build', checkout: resolve(import.meta.dirname, '..'), runs: [] },
  { name: 'the other', checkout: resolve(other), runs: [] },
]
for (let pair = 0; pair < Number(pairs); pair++)
  for (const { checkout, runs } of sides) runs.push(await measure(checkout))
const [ours, theirs] = sides.map(({ name, runs }) => {
  const [bytes, cpuUs] = ['bytes', 'cpuUs'].map((what) => median(runs.map((run) => run[what])))
  report({ name, watches: Number(watches), bytes, cpuUs })
  const cost = `${(bytes / 1e6).toFixed(0)} MB, ${(cpuUs / 1e6).toFixed(2)} s of CPU`
  console.log(`${name}: ${watches} watches cost the node ${cost}`)
  return bytes
})
console.log(`memory, this build to the other: ${(ours / theirs).toFixed(2)}`)

async function measure(checkout) {
  const { EtcdClient } = await import(pathToFileURL(join(checkout, 'dist/client/index.js')))
  const cluster = await LocalCluster.start({ nodes: 1, program: join(checkout, 'bin/quorate.js') })
  const client = new EtcdClient({ endpoints: cluster.endpoints, requestTimeoutMs: 60_000 })
  try {
    await client.watch('first').created
    await client.put('first', '')
    const before = { bytes: residentBytes(cluster.pids[0]), cpuUs: cpuOf(cluster.pids) }
    const all = Array.from({ length: Number(watches) }, (_, i) => client.watch(`key-${i}`))
    await Promise.all(all.map(({ created }) => created))
    await client.put(`key-${all.length - 1}`, '')
    assert.equal((await all.at(-1).next()).value.events.length, 1)
    await sleep(SETTLE_MS)
    return {
      bytes: residentBytes(cluster.pids[0]) - before.bytes,
      cpuUs: cpuOf(cluster.pids) - before.cpuUs,
    }
  } finally {
    client.close()
    await cluster.close()
  }
}

function residentBytes(pid) {
  return 1024 * Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1])
}
