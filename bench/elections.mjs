// How many elections three nodes hold although none of them fails, beside etcd.
//
//   npm run build && node bench/elections.mjs [SECONDS] [--old CHECKOUT]
//
// CHECKOUT: a built earlier release. Needs Linux, and Debian's etcd-server, golang-go, iproute2 and nftables.
//
// Each node has a network namespace. All clusters meet each condition at the same time, while one client writes to
// each. The elections are the terms that began. Those that a slow leader began by a hand-over are also counted apart.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { QUORATE } from '../dist/cli/local/node.js'
import { EtcdClient } from '../dist/client/index.js'
import { becomeRouter, delayBy, dropPercent, leaderAmong, machinesOf } from './support/machines.mjs'

const BLOCKED_MS = 700
const RUNNING_MS = 300
const WRITE_PAUSE_MS = 200
/** The round trip changes once, since members need 15 s to learn it. */
const CONDITIONS = [
  { name: '5 % of packets lost', loss: 5 },
  { name: `leader blocked for ${BLOCKED_MS} ms of each second`, blocks: true },
  { name: 'round trip of 150 ms', beginsDelayMs: 75 },
  { name: 'all three', loss: 5, blocks: true },
]

becomeRouter()
const { values, positionals } = parseArgs({
  options: { old: { type: 'string' } },
  allowPositionals: true,
})
const [seconds = 60] = positionals.map(Number)
const dir = mkdtempSync(join(tmpdir(), 'quorate-go-'))
process.once('exit', () => rmSync(dir, { recursive: true, force: true }))
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

const sides = [
  { name: 'Quorate', program: QUORATE },
  ...(values.old === undefined
    ? []
    : [{ name: 'old', program: resolve(values.old, 'bin/quorate.js') }]),
  { name: 'etcd', program: 'etcd' },
]
for (const side of sides) await start(side)

console.log(`elections in ${seconds} s (hand-overs among them)\n`)
console.log(
  `| condition | ${sides.map(({ name }) => name).join(' | ')} | Quorate's probes (unanswered) |`,
)
console.log(`|---|${'---:|'.repeat(sides.length + 1)}`)
for (const { name, loss = 0, blocks, beginsDelayMs } of CONDITIONS) {
  await Promise.all(sides.map(leaderOf))
  if (beginsDelayMs !== undefined) await delayBy(beginsDelayMs, dir)
  const before = await probesOf(sides[0])
  await dropPercent(loss)
  const cells = await Promise.all(sides.map((side) => electionsOf(side, blocks)))
  await dropPercent(0)
  const [probes, unanswered] = (await probesOf(sides[0])).map((count, i) => count - before[i])
  console.log(`| ${[name, ...cells, `${probes} (${unanswered})`].join(' | ')} |`)
}
for (const { cluster } of sides) await cluster.close()
process.exit(0)

async function start(side) {
  const { program } = side
  side.cluster = await LocalCluster.create({ program, secret: program !== 'etcd' })
  const machines = await machinesOf(side.cluster, program)
  side.endpoints = machines.map(({ endpoint }) => endpoint)
  side.handOvers = 0
  for (const [i, node] of side.cluster.nodes.entries()) {
    const { child } = node.start(machines[i].start)
    for (const output of [child.stdout, child.stderr])
      output.on('data', (text) => {
        side.handOvers += String(text).split('"event":"transfer-started"').length - 1
      })
  }
  await leaderOf(side)
  void keepWriting(new EtcdClient({ endpoints: side.endpoints }))
}

function leaderOf({ cluster, endpoints }) {
  return leaderAmong(cluster, endpoints)
}

async function keepWriting(client) {
  for (; ; await sleep(WRITE_PAUSE_MS)) await client.put('key', 'value').catch(() => {})
}

async function electionsOf(side, blocks) {
  const { term } = await leaderOf(side)
  side.handOvers = 0
  for (const end = performance.now() + 1_000 * seconds; performance.now() < end;) {
    if (blocks) {
      const { child } = side.cluster.nodes[(await leaderOf(side)).at].process
      child.kill('SIGSTOP')
      await sleep(BLOCKED_MS)
      child.kill('SIGCONT')
    }
    await sleep(RUNNING_MS)
  }
  return `${(await leaderOf(side)).term - term} (${side.handOvers})`
}

async function probesOf({ endpoints }) {
  const pages = endpoints.map(async (one) => (await fetch(`http://${one}/metrics`)).text())
  const text = (await Promise.all(pages)).join('')
  return ['probes', 'probes_unanswered'].map((name) => {
    const lines = text.matchAll(new RegExp(`^quorate_peer_${name}_total (\\d+)`, 'gm'))
    return [...lines].reduce((sum, [, count]) => sum + Number(count), 0)
  })
}
