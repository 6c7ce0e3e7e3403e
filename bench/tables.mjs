// `node bench/tables.mjs [rates] [sizes] [--seconds 3] [--turns 3] [--callers 32] [--rows 1000000]`, after a build.
// Linux, with etcd.
//
// rates: three processes increment counters on three members, with tables and with the STM of npm etcd3.
// sizes: the CPU of a commit and of a job on one embedded node, with so many rows and waiting jobs, and with a tenth.
// The sides take turns, so that a busy machine slows all of them.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { reservePorts } from '../dist/cli/local/ports.js'
import { cpuOf } from './support/cpu.mjs'
import { report } from './support/report.mjs'

const option = (value) => ({ type: 'string', default: value })
const { values, positionals } = parseArgs({
  options: {
    seconds: option('3'),
    turns: option('3'),
    callers: option('32'),
    rows: option('1000000'),
  },
  allowPositionals: true,
})
const [ms, turns, callers] = [1_000 * values.seconds, Number(values.turns), Number(values.callers)]
const PARTS = { rates, sizes }
const parts = positionals.length > 0 ? positionals : Object.keys(PARTS)
assert(parts.every((part) => part in PARTS) && ms * turns * callers > 0, 'see the first line')
const root = mkdtempSync(join(tmpdir(), 'quorate-tables-'))
const children = []
process.on('exit', () => {
  stopInstances()
  rmSync(root, { recursive: true, force: true, maxRetries: 5 })
})
for (const part of parts) await PARTS[part]()
console.log(`Node ${process.version}, load average ${loadavg()[0].toFixed(1)}`)
process.exit()

async function rates() {
  const etcd = await LocalCluster.start({ program: 'etcd' })
  const quorate = await LocalCluster.start()
  const { from } = await reservePorts()
  const peers = Object.fromEntries([0, 1, 2].map((n) => [`n${n}`, `127.0.0.1:${from + n}`]))
  const nodes = Object.entries(peers).map(([name, listenPeer]) => ({
    node: { name, listenPeer, peers, dataDir: join(root, name) },
  }))
  const clients = ({ endpoints }, more) => endpoints.map(() => ({ endpoints, ...more }))
  const sides = [
    await sideOf('STM of etcd3, on etcd', clients(etcd, { isStm: true }), etcd.pids),
    await sideOf('tables, client of etcd', clients(etcd), etcd.pids),
    await sideOf('tables, client of Quorate', clients(quorate), quorate.pids),
    await sideOf('tables, embedded', nodes),
  ]
  await compare('scattered keys', sides, () => ['increment', { keys: 1_000_000, ms, callers }])
  const totals = await compare('one counter', sides, () => ['increment', { keys: 1, ms, callers }])
  for (const [at, { name, instances }] of sides.entries())
    assert.equal(await ask(instances[0], 'counter'), totals[at], `the counter of ${name}`)
  stopInstances()
  await Promise.all([etcd.close(), quorate.close()])
}

async function sizes() {
  const sides = []
  for (const keys of [values.rows / 10, Number(values.rows)]) {
    const side = await sideOf(keys.toLocaleString('en'), [
      { node: { dataDir: join(root, `${keys}`) } },
    ])
    await ask(side.instances[0], 'fill', keys)
    sides.push({ ...side, keys })
  }
  await compare('commits, by rows', sides, ({ keys }) => ['increment', { keys, ms, callers }])
  // All turns together finish a fifth of the smaller side's jobs.
  const jobs = Math.ceil(sides[0].keys / 5 / (turns + 1))
  await compare('jobs claimed and finished, by waiting jobs', sides, () => [
    'work',
    { jobs, callers },
  ])
  stopInstances()
}

/** The first turn warms up. Returns the operations of each side, including those. */
async function compare(title, sides, requestOf) {
  const sums = sides.map(() => ({ all: 0, count: 0, ms: 0, us: 0 }))
  for (let turn = 0; turn <= turns; turn++)
    for (const [at, side] of sides.entries()) {
      const [beganAt, usBefore, sum] = [performance.now(), cpuOf(side.pids), sums[at]]
      const counts = await Promise.all(side.instances.map((one) => ask(one, ...requestOf(side))))
      const count = counts.reduce((a, b) => a + b)
      sum.all += count
      if (turn === 0) continue
      sum.count += count
      sum.ms += performance.now() - beganAt
      sum.us += cpuOf(side.pids) - usBefore
    }
  const rows = sums.map(({ count, ms, us }) => ({ rate: (1_000 * count) / ms, us: us / count }))
  const cells = ({ rate, us }) => ({
    'a second': Math.round(rate),
    'times the first': Number((rate / rows[0].rate).toPrecision(3)),
    'CPU of each, µs': Math.round(us),
  })
  report({ sides: sides.map(({ name }, at) => ({ name, ...rows[at] })) })
  console.log(title)
  console.table(Object.fromEntries(sides.map(({ name }, at) => [name, cells(rows[at])])))
  return sums.map(({ all }) => all)
}

async function sideOf(name, setups, serverPids = []) {
  const instances = setups.map(() => fork(new URL('support/tables-instance.mjs', import.meta.url)))
  children.push(...instances)
  for (const one of instances) one.on('exit', () => assert(one.killed, `${name} has failed`))
  await Promise.all(instances.map((one, at) => ask(one, 'open', setups[at])))
  return { name, instances, pids: [...serverPids, ...instances.map(({ pid }) => pid)] }
}

async function ask(instance, ...request) {
  instance.send(request)
  return (await once(instance, 'message'))[0]
}

function stopInstances() {
  for (const child of children.splice(0)) child.kill('SIGKILL')
}
