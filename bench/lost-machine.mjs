// What a program with default options sees after the loss of a follower's or a leader's machine, beside etcd.
//
//   npm run build && node bench/lost-machine.mjs [LOSSES] [SECONDS]
//
// Needs what bench/failover.mjs needs, and loses a machine as that does. All clients of a cluster meet the same loss.
// A caller awaits each call, and has a client of its own. Each member has a watch and an idle worker, and the latest
// counts. Their changes and jobs are written through a member that stays. The bench fails if a write ran twice.
import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { QUORATE } from '../dist/cli/local/node.js'
import { Client, EtcdClient } from '../dist/client/index.js'
import { openTables, queue, table } from '../dist/tables/index.js'
import { buildGoClient } from './support/go-client.mjs'
import { becomeRouter, findAllMachines, leaderAmong, machinesOf } from './support/machines.mjs'
import { median, report } from './support/report.mjs'

const BETWEEN_CALLS_MS = 50
const BETWEEN_CHANGES_MS = 4_000
/** A call that takes longer is part of a pause. */
const DELAYED_MS = 250
/** The clusters run side by side, but no two of them fail over at once. */
const BETWEEN_CLUSTERS_MS = 3_000
/** After an outage TCP waits for seconds before it sends again. */
const RECOVERY_MS = 4_000
const LAYOUT = { rows: table(), jobs: queue() }

becomeRouter()
const [losses = 3, seconds = 30] = process.argv.slice(2).map(Number)
const dir = mkdtempSync(join(tmpdir(), 'quorate-go-'))
process.once('exit', () => rmSync(dir, { recursive: true, force: true }))
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
const goProgram = buildGoClient(dir, 'lost-machine')
const sides = ['Quorate', 'etcd'].flatMap((name) =>
  ['follower', 'leader'].map((role) => ({ name, role, rounds: [] })),
)

try {
  for (const side of sides) await start(side)
  for (let loss = 1; loss <= losses; loss++) {
    await sleep(RECOVERY_MS)
    const programs = await Promise.all(sides.map((side) => programOf(side, `/${loss}/`)))
    await Promise.all(sides.map((side, i) => measure(side, programs[i], i * BETWEEN_CLUSTERS_MS)))
    await findAllMachines()
    for (const { cluster } of sides)
      for (const node of cluster.nodes) node.process.child.kill('SIGCONT')
    for (const { opened } of programs) for (const one of opened) await one.close()
    console.error(`${loss} of ${losses}`)
  }
} finally {
  for (const { cluster } of sides) await cluster?.close()
}

const rows = sides.flatMap(({ name, role, rounds }) =>
  Object.keys(rounds[0]).map((client) => {
    const all = (field) => rounds.map((round) => Math.round(round[client][field] ?? 0))
    const [longestMs, pauses, failed] = ['ms', 'pauses', 'failed'].map((field) =>
      Math.max(...all(field)),
    )
    return { name, role, client, seconds, medianMs: median(all('ms')), longestMs, pauses, failed }
  }),
)
console.table(rows)
for (const row of rows) report(row)
process.exit(0)

async function start(side) {
  const program = side.name === 'etcd' ? 'etcd' : QUORATE
  side.cluster = await LocalCluster.create({ program, secret: program !== 'etcd' })
  side.machines = await machinesOf(side.cluster, program)
  side.endpoints = side.machines.map(({ endpoint }) => endpoint)
  for (const [i, node] of side.cluster.nodes.entries()) node.start(side.machines[i].start)
}

/** Connects all clients. A caller has the prefix of the key that it writes, a listener its times by change. */
async function programOf({ name, cluster, endpoints }, prefix) {
  await leaderAmong(cluster, endpoints)
  const opened = []
  const open = (one) => opened[opened.push(one) - 1]
  const orders = endpoints.map((_, i) => [...endpoints.slice(i), ...endpoints.slice(0, i)])
  const listeners = {}
  const listen = (client, begin) => {
    listeners[client] = orders.map((order, i) => {
      const times = []
      const seen = (change) => {
        times[Number(change)] ??= performance.now()
      }
      begin(seen, order, i)
      return times
    })
  }
  const go = open(startGo(prefix, endpoints))
  const callers = {
    'Go get': { call: () => go.call('get') },
    'Go put': { call: () => go.call('put'), key: `${prefix}go` },
  }
  listen('Go watch', (seen, _, i) => go.lines.on(`watch${i}`, seen))
  for (const Kind of name === 'etcd' ? [] : [EtcdClient, Client]) {
    const [reader, writer] = [1, 2].map(() => open(new Kind({ endpoints })))
    const key = prefix + Kind.name
    callers[`${Kind.name} get`] = { call: () => reader.get(key) }
    callers[`${Kind.name} put`] = { call: () => writer.put(key, 'value'), key }
  }
  if (name !== 'etcd') {
    const db = open(openTables({ endpoints }, LAYOUT, { prefix }))
    const count = async ({ rows }) => void rows.set('n', ((await rows.get('n')) ?? 0) + 1)
    callers['tables write'] = { call: () => db.write(count), key: `${prefix}rows/` }
    listen('EtcdClient watch', async (seen, order) => {
      for await (const { events } of open(new EtcdClient({ endpoints: order })).watch(
        `${prefix}watched`,
      ))
        for (const { kv } of events) seen(kv.value.toString())
    })
    listen('tables work', (seen, order, i) =>
      open(openTables({ endpoints: order }, LAYOUT, { prefix: `${prefix}${i}/` })).work(
        'jobs',
        seen,
      ),
    )
  }
  for (const { call } of Object.values(callers)) for (const _ of endpoints) await call()
  return { prefix, callers, listeners, opened }
}

function startGo(prefix, endpoints) {
  const child = spawn(goProgram, [prefix, ...endpoints], { stdio: ['pipe', 'pipe', 'ignore'] })
  const lines = new EventEmitter()
  createInterface(child.stdout).on('line', (line) => lines.emit(...line.split(' ')))
  child.once('exit', (code) => {
    if (code !== 0) throw new Error('the Go client has failed')
  })
  const call = async (name) => {
    child.stdin.write(`${name}\n`)
    const [outcome] = await once(lines, name)
    if (outcome !== 'ok') throw new Error(`the Go client's ${name} has failed`)
  }
  return { lines, call, close: () => child.stdin.end() }
}

async function measure(side, { prefix, callers, listeners }, delayMs) {
  const { cluster, endpoints, machines, role } = side
  // At any point between two probes of an idle watch.
  await sleep(delayMs + 1_000 + 1_000 * Math.random())
  const { at: leader } = await leaderAmong(cluster, endpoints)
  const lost = role === 'leader' ? leader : (leader + 1) % 3
  const control = new EtcdClient({ endpoints: [endpoints[(lost + 2) % 3]] })
  const queues = (listeners['tables work'] ?? []).map((_, i) =>
    openTables(control, LAYOUT, { prefix: `${prefix}${i}/` }),
  )
  cluster.nodes[lost].process.child.kill('SIGSTOP')
  const endsAt = performance.now() + 1_000 * seconds
  const round = {}
  const [changedAt] = await Promise.all([
    changeUntil(endsAt, control, `${prefix}watched`, queues),
    machines[lost].lose(),
    ...Object.entries(callers).map(async ([client, { call }]) => {
      round[client] = await callUntil(endsAt, call)
    }),
  ])
  for (const [client, all] of Object.entries(listeners)) {
    const delays = all.flatMap((times) => changedAt.map((at, n) => (times[n] ?? Infinity) - at))
    round[client] = { ms: Math.min(1_000 * seconds, Math.max(...delays)) }
  }
  for (const [client, { key }] of Object.entries(callers)) {
    if (key === undefined) continue
    const ran = (await control.range(key, { prefix: true })).kvs[0].version - endpoints.length
    const { calls, failed } = round[client]
    if (ran > calls || ran < calls - failed)
      throw new Error(`${client}: ${ran} writes ran for ${calls} calls, of which ${failed} failed`)
  }
  for (const one of [...queues, control]) await one.close()
  side.rounds.push(round)
}

/** `ms` is the sum of all pauses, or the longest call if there was none. */
async function callUntil(endsAt, call) {
  const counts = { calls: 0, failed: 0, pauses: 0 }
  let [pausedMs, longestMs, isPaused] = [0, 0, false]
  for (; performance.now() < endsAt; await sleep(BETWEEN_CALLS_MS)) {
    const from = performance.now()
    counts.calls++
    await call().catch(() => counts.failed++)
    const ms = Math.min(performance.now(), endsAt) - from
    if (ms > DELAYED_MS && !isPaused) counts.pauses++
    isPaused = ms > DELAYED_MS
    if (isPaused) pausedMs += ms
    longestMs = Math.max(longestMs, ms)
  }
  return { ...counts, ms: Math.max(pausedMs, longestMs) }
}

/** Changes the key, and adds a job to each queue. Returns when each such change began. */
async function changeUntil(endsAt, control, key, queues) {
  const changedAt = []
  // etcd loses a write that it forwards to a lost leader.
  const put = (n) =>
    control.put(key, `${n}`, { timeoutMs: 500 }).catch((error) => {
      if (performance.now() > endsAt) throw error
      return put(n)
    })
  do {
    const n = changedAt.push(performance.now()) - 1
    await Promise.all([put(n), ...queues.map((db) => db.write(({ jobs }) => jobs.add(n)))])
    await sleep(BETWEEN_CHANGES_MS)
  } while (performance.now() + BETWEEN_CHANGES_MS < endsAt)
  return changedAt
}
