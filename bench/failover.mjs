// How long three nodes take to acknowledge a write after their leader has failed, beside etcd.
//
//   npm run build && node bench/failover.mjs [KILLS] [ELECTION-TIMEOUT-MS] [--old CHECKOUT] [--only FAILURE,...]
//
// CHECKOUT: a built earlier release, for the rows of mixed clusters. FAILURE: killed, frozen or lost. Needs Linux, and
// Debian's etcd-server, golang-go, golang-etcd-server-dev, iproute2 and nftables.
//
// For a lost machine each node has a network namespace. The leader is frozen, and all its packets are dropped.
//
// Time counts from the signal to the first acknowledged Put that began after it. All clients measure the same failures.
// Each repeats a Put that fails, and begins another every 50 ms, since etcd loses those that it forwards to a failed
// leader. Idle clusters wait for their timeouts side by side, and no node restarts while any is measured.
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { QUORATE } from '../dist/cli/local/node.js'
import { Client, EtcdClient } from '../dist/client/index.js'
import { buildGoClient } from './support/go-client.mjs'
import { becomeRouter, findAllMachines, leaderAmong, machinesOf } from './support/machines.mjs'
import { report } from './support/report.mjs'

const ANOTHER_PUT_MS = 50
const WRITERS = 50
const LOAD_MS = 500
/** After an outage TCP waits for seconds before it sends again. */
const RECOVERY_MS = 4_000
const FAILOVER_MS_MAX = 30_000
const CLIENTS = ['Go client', 'EtcdClient', 'Client']

becomeRouter()
const { values, positionals } = parseArgs({
  options: { old: { type: 'string' }, only: { type: 'string', default: 'killed,frozen,lost' } },
  allowPositionals: true,
})
const [kills = 20, T = 1_000] = positionals.map(Number)
const flags = ['--election-timeout', String(T), '--heartbeat-interval', String(T / 10)]
const dir = mkdtempSync(join(tmpdir(), 'quorate-go-'))
process.once('exit', () => rmSync(dir, { recursive: true, force: true }))
const goProgram = buildGoClient(dir, 'failover')

const beside = (failure, more) => [
  { failure, name: 'Quorate', programs: [QUORATE, QUORATE, QUORATE], ...more },
  { failure, name: 'etcd', programs: ['etcd', 'etcd', 'etcd'], ...more },
]
const mixed = (values.old === undefined ? [] : [1, 2, 3]).map((count) => ({
  failure: 'killed, idle',
  name: `${count} of 3 old`,
  programs: [0, 1, 2].map((i) => (i < count ? resolve(values.old, 'bin/quorate.js') : QUORATE)),
}))
const isWanted = ({ failure }) => values.only.split(',').some((one) => failure.startsWith(one))
const idle = [
  ...beside('killed, idle'),
  ...mixed,
  ...beside('frozen, idle', { freezes: true }),
  ...beside('lost machine, idle', { freezes: true, isLost: true }),
].filter(isWanted)
const loaded = beside(`killed, ${WRITERS} writers`, { writers: WRITERS }).filter(isWanted)
const rows = [...idle, ...loaded]
// Each cluster cleans up at the exit.
process.setMaxListeners(2 * rows.length)
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

try {
  for (const row of rows) await start(row)
  for (let kill = 1; kill <= kills; kill++) {
    await Promise.all(rows.map(leaderOf))
    if (rows.some(({ isLost }) => isLost)) await sleep(RECOVERY_MS)
    const connected = await Promise.all(idle.map(clientsOf))
    // At different moments, and at any point between two heartbeats.
    const measured = idle.map(async (row, i) => {
      await sleep(150 * i + (Math.random() * T) / 10)
      await fail(row, connected[i])
    })
    await Promise.all(measured)
    for (const row of loaded) {
      const clients = await clientsOf(row)
      await sleep(LOAD_MS + (Math.random() * T) / 10)
      await fail(row, clients)
    }
    await findAllMachines()
    for (const row of rows) revive(row)
    console.error(
      `${kill} of ${kills}, ms: ${rows.map(({ times }) => times.at(-1)[0].toFixed(0)).join(' ')}`,
    )
  }
} finally {
  for (const { cluster } of rows) await cluster?.close()
}

console.log(`${kills} failures a row, T = ${T} ms: median (longest) in ms\n`)
console.log(`| leader | cluster | ${CLIENTS.join(' | ')} | median to etcd's, Go client |`)
console.log('|---|---|---|---|---|---|')
for (const row of rows) {
  const etcd = rows.find(({ name, failure }) => name === 'etcd' && failure === row.failure)
  const cells = CLIENTS.map((_, i) =>
    i < row.times[0].length ? `${at(row, i, 0.5).toFixed(0)} (${at(row, i, 1).toFixed(0)})` : '',
  )
  const ratio = (at(row, 0, 0.5) / at(etcd, 0, 0.5)).toFixed(2)
  console.log(`| ${[row.failure, row.name, ...cells, ratio].join(' | ')} |`)
  const clients = row.times[0].map((_, i) => ({
    medianMs: at(row, i, 0.5),
    longestMs: at(row, i, 1),
  }))
  report({ failure: row.failure, name: row.name, clients })
}
// A single failure is only a trial, and has no percentile.
if (kills === 1) process.exit(0)
const isInTime = (row) => at(row, 0, 0.95) <= 2 * T && at(row, 0, 1) <= 4 * T
process.exit(rows.filter(({ name }) => name === 'Quorate').every(isInTime) ? 0 : 1)

function at({ times }, client, share) {
  const sorted = times.map((ms) => ms[client]).sort((a, b) => a - b)
  return sorted[Math.ceil(share * sorted.length) - 1]
}

async function start(row) {
  row.times = []
  const secret = row.isLost === true && row.name !== 'etcd'
  row.cluster = await LocalCluster.create({ program: row.programs[0], flags, secret })
  row.machines = row.isLost ? await machinesOf(row.cluster, row.programs[0]) : []
  row.endpoints = row.isLost ? row.machines.map((one) => one.endpoint) : row.cluster.endpoints
  revive(row)
}

function revive({ cluster, programs, machines }) {
  for (const [i, node] of cluster.nodes.entries()) {
    if (!node.alive) node.start({ program: programs[i], ...machines[i]?.start })
    else node.process.child.kill('SIGCONT')
  }
}

function leaderOf({ cluster, endpoints }) {
  return leaderAmong(cluster, endpoints)
}

/** New ones for each failure, as the last ones would still avoid the node that has restarted. */
async function clientsOf({ endpoints, name, writers = 0 }) {
  const args = ['-endpoints', endpoints.join(), '-writers', String(writers)]
  const go = spawn(goProgram, args, { stdio: ['pipe', 'pipe', 'ignore'] })
  const lines = createInterface(go.stdout)[Symbol.asyncIterator]()
  const nextLine = async () => {
    if ((await lines.next()).done) throw new Error('the Go client has ended')
  }
  const ours = (name === 'etcd' ? [EtcdClient] : [EtcdClient, Client]).map(
    (Kind) => new Kind({ endpoints }),
  )
  for (const client of ours) for (const _ of endpoints) await untilWritten(client)
  await nextLine()
  const put = () => {
    go.stdin.write('\n')
    return nextLine()
  }
  return [{ put, close: () => go.stdin.end() }, ...ours]
}

async function fail(row, clients) {
  const { at } = await leaderOf(row)
  const leader = row.cluster.nodes[at]
  const began = performance.now()
  const signalled = row.freezes ? leader.process.child.kill('SIGSTOP') : leader.stop('SIGKILL')
  const lost = row.machines[at]?.lose()
  const timed = clients.map((client) => untilWritten(client).then(() => performance.now() - began))
  row.times.push(await Promise.all(timed))
  for (const client of clients) client.close()
  await Promise.all([signalled, lost])
}

function untilWritten(client) {
  let isOver = false
  let timers = []
  return new Promise((written, failed) => {
    const put = () => {
      if (!isOver) client.put('key', 'value').then(written, () => setTimeout(put, 1))
    }
    const late = () => failed(new Error(`no write within ${FAILOVER_MS_MAX} ms`))
    timers = [setInterval(put, ANOTHER_PUT_MS), setTimeout(late, FAILOVER_MS_MAX)]
    put()
  }).finally(() => {
    isOver = true
    timers.forEach(clearTimeout)
  })
}
