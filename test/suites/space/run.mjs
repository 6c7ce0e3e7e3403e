// Fills a cluster until it refuses writes and empties it by etcd's recipe, again and again, while other
// clients work. Each member has an enforced memory limit and a small disk, and none may end.
//
//     node test/suites/space/run.mjs [--protocol pbft] [--nodes 3] [--memory MIB] [--disk MIB] [KEY:VALUE...]
//
// Each KEY:VALUE is a round with keys and values of so many bytes.
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { LocalCluster } from '../../../dist/cli/local/cluster.js'
import { EtcdClient, op } from '../../../dist/client/index.js'
import { limitMemory, mountDisk } from './confinement.mjs'

const MIB = 2 ** 20
const WAIT_MS = 180_000
const text = (value) => ({ type: 'string', default: value })
const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { protocol: text('raft'), nodes: text('3'), memory: text('300'), disk: text('500') },
})
const rounds =
  positionals.length > 0 ? positionals : ['30:100', '150:30', '1000:30', '30:100000', '30:100']

const root = mkdtempSync(join(tmpdir(), 'quorate-space-'))
const names = Array.from({ length: Number(options.nodes) }, (_, i) => `n${i + 1}`)
const disks = names.map((name) => mountDisk(join(root, name), options.disk * MIB))
const groups = names.map((name) =>
  limitMemory(`quorate-${process.pid}-${name}`, options.memory * MIB),
)
const dataDirs = Object.fromEntries(names.map((name) => [name, join(root, name, 'data')]))
const cluster = await LocalCluster.create({
  protocol: options.protocol,
  nodes: names.length,
  dataDirs,
  waitMsMax: WAIT_MS,
})
const { endpoints } = cluster
const etcd = new EtcdClient({ endpoints, requestTimeoutMs: WAIT_MS, attemptTimeoutMs: WAIT_MS })
let isOver = false
let peak = 0

/** The largest of the members, in MiB. Memory is what the kernel cannot take back. */
function usage() {
  const anonymous = (pid) =>
    Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0)
  const memory = Math.max(...cluster.pids.map(anonymous)) >> 10
  peak = Math.max(peak, memory)
  return { memory, disk: Math.round(Math.max(...disks.map((one) => one.usedBytes())) / MIB) }
}

async function report(moment) {
  assert.deepEqual(cluster.failures, [])
  const store = Math.round((await etcd.status(endpoints[0])).dbSize / MIB)
  const { memory, disk } = usage()
  console.log(`  ${moment}: store ${store}, memory ${memory} (at most ${peak}), disk ${disk} MiB`)
  peak = 0
  return { store, memory, disk }
}

/** Reads and writes beside the rounds. Returns the last acknowledged value. */
async function work() {
  let acknowledged = 0
  for (let n = 1; !isOver; n++, await sleep(20)) {
    usage()
    if (await etcd.put('beside', `${n}`).catch(() => false)) acknowledged = n
    await etcd.range('k/', { prefix: true, limit: 10 }).catch(() => {})
  }
  return acknowledged
}

async function fill(keyBytes, valueBytes) {
  const value = 'v'.repeat(valueBytes)
  const length = Math.min(128, Math.ceil(128_000 / (keyBytes + valueBytes)))
  let keys = 0
  const put = () =>
    op.put(`k/${(Math.imul(keys++, 0x9e37_79b1) >>> 0).toString(16)}`.padEnd(keyBytes, '.'), value)
  const write = async () => {
    for (;;) {
      assert.deepEqual(cluster.failures, [])
      const txn = etcd.txn().success(...Array.from({ length }, put))
      const error = await txn.commit().then(() => null, String)
      assert.doesNotMatch(error ?? '', /closed/)
      if (error?.includes('space exceeded') && (await etcd.alarms()).alarms.length > 0) return
    }
  }
  await Promise.all([write(), write(), write()])
}

async function compactAndDefragment() {
  await etcd.compact((await etcd.range('beside')).header.revision)
  for (const endpoint of endpoints) await etcd.defragment(endpoint)
}

async function round(sizes) {
  console.log(`keys and values of ${sizes.replace(':', ' and ')} bytes`)
  await fill(...sizes.split(':').map(Number))
  const full = await report('full')
  // A member answers at its deadline, and goes on deleting.
  await etcd
    .delete('k/', { prefix: true })
    .catch((error) => assert.match(error.message, /timed out/))
  const isEmpty = ({ count }) => (Number(count) === 0 ? true : null)
  await cluster.until('the deletion', () =>
    etcd.range('k/', { prefix: true, countOnly: true }).then(isEmpty, () => null),
  )
  await compactAndDefragment().catch((error) => {
    // On a full disk there may be no room for the deletions that stay until the next compaction.
    assert.match(error.message, /put one key/)
    assert.ok(options.disk - full.disk < 110)
    console.log(`  ${error.message}`)
  })
  await etcd.disarm()
  await etcd.put('after', sizes)
  await report('after the recipe')
  await compactAndDefragment()
  const empty = await report('after the next compaction')
  assert.equal(empty.store, 0)
  assert.ok(empty.memory <= full.memory - full.store / 2, 'the memory is not back')
  assert.ok(empty.disk <= 50, 'the disk is not back')
}

// The calls that fail then end the run, which removes its disks.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => etcd.close())

try {
  for (const [i, node] of cluster.nodes.entries()) node.start({ wrapper: groups[i].wrapper })
  await Promise.all(cluster.nodes.map((node) => node.ready(WAIT_MS)))
  const working = work()
  for (const sizes of rounds) await round(sizes)
  isOver = true
  const acknowledged = await working
  const [stored] = (await etcd.range('beside')).kvs
  assert.ok(Number(Buffer.from(stored.value).toString()) >= acknowledged, 'a write is lost')
  await cluster.converged()
} catch (error) {
  for (const { name, log } of cluster.nodes)
    console.error(
      `${name}: ${log
        .split('\n')
        .filter((line) => !line.includes('request stats'))
        .slice(-10)
        .join('\n')}`,
    )
  throw error
} finally {
  isOver = true
  etcd.close()
  await cluster.close()
  for (const one of [...groups, ...disks]) one.remove()
  rmSync(root, { recursive: true })
}
