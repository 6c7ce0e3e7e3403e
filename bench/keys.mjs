// Millions of keys on Quorate and then on etcd: memory, lists, a compaction, a backup and a restart. For Quorate also the
// longest turn of any node's event loop in each phase: CPU of its main thread, with the garbage collector. Linux.
//
//   npm run build && node bench/keys.mjs [keys] [members] [quorate|etcd]
import { once } from 'node:events'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import * as rpc from '../dist/gen/etcd/api/etcdserverpb/rpc.js'
import { connect } from '../dist/rpc/channel.js'
import { etcdKv, etcdMaintenance } from '../dist/rpc/etcd-services.js'
import { cpuOf } from './support/cpu.mjs'
import { report } from './support/report.mjs'

const [keys, size] = [Number(process.argv[2] ?? 1_000_000), Number(process.argv[3] ?? 1)]
const systems = process.argv[4] === undefined ? ['quorate', 'etcd'] : [process.argv[4]]
const VALUE = Buffer.alloc(100, 'v')
const PUTS_A_TXN = 100
const TXNS_AT_ONCE = 8
const TIMEOUT_MS = 600_000
const EMPTY = new Uint8Array(0)
const ALL = {
  key: Buffer.from('/registry/bench/key/'),
  rangeEnd: Buffer.from('/registry/bench/key0'),
}
const PUT = rpc.PutRequest.decode(EMPTY)

const OPTIONS = {
  quorate: { execArgv: ['--import', new URL('support/turn-times.mjs', import.meta.url).href] },
  etcd: { program: 'etcd' },
}

/** The system that is measured, and its nodes, each with a channel. */
let system
let members = []
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

/** Keys of 30 bytes. Consecutive numbers are far apart. */
const keyOf = (i) => Buffer.from(`${ALL.key}${String((i * 7919) % keys).padStart(10, '0')}`)

function call({ channel }, method, type, fields, timeoutMs = TIMEOUT_MS) {
  return channel.unary(method, type.encode({ ...type.decode(EMPTY), ...fields }).finish(), {
    timeoutMs,
  })
}

const range = async (member, fields, timeoutMs) =>
  rpc.RangeResponse.decode(await call(member, etcdKv.range, rpc.RangeRequest, fields, timeoutMs))

/** Resolves when the member answers a linearizable read. */
async function start(member) {
  const { child } = member.node.start()
  if (process.env.BENCH_LOG !== undefined) child.stderr.pipe(process.stderr)
  if (child.connected) child.send('begin')
  for (;;) {
    member.channel = connect(member.node.endpoint, { keepaliveTimeoutMs: TIMEOUT_MS })
    if (await range(member, { key: keyOf(0) }, 1_000).catch(() => false)) return
    member.channel.close()
    await sleep(20)
  }
}

async function kill({ channel, node }) {
  channel.close()
  await node.stop('SIGKILL')
}

/** Puts these keys, and returns the longest time of a lone Put meanwhile. */
async function load(count) {
  let [next, longestMs, again] = [0, 0, 0]
  const send = (...request) =>
    call(members[0], ...request).catch(() => ++again && sleep(100).then(() => send(...request)))
  const work = async () => {
    while (next < count) {
      const success = []
      for (const end = Math.min(count, next + PUTS_A_TXN); next < end; next++)
        success.push({
          request: { $case: 'requestPut', value: { ...PUT, key: keyOf(next), value: VALUE } },
        })
      await send(etcdKv.txn, rpc.TxnRequest, { success })
    }
  }
  const alone = async () => {
    for (; next < count; await sleep(50)) {
      const from = performance.now()
      await send(etcdKv.put, rpc.PutRequest, { key: Buffer.from('alone') })
      longestMs = Math.max(longestMs, performance.now() - from)
    }
  }
  await Promise.all([alone(), ...Array.from({ length: TXNS_AT_ONCE }, work)])
  return `longest lone Put ${longestMs.toFixed(0)} ms, ${again} requests repeated`
}

async function phase(what, task) {
  const running = () =>
    members.map(({ node }) => node.process).filter(({ child }) => child.connected)
  for (const { child } of running()) child.send('begin')
  const from = performance.now()
  const note = (await task()) ?? ''
  const ms = performance.now() - from
  const time = ms < 1_000 ? `${ms.toFixed(0)} ms` : `${(ms / 1_000).toFixed(1)} s`
  const turns = running().map(async ({ child }) => {
    child.send('end')
    return (await once(child, 'message'))[0]
  })
  const seen = await Promise.all(turns)
  const most = (name) => Math.max(...seen.map((one) => one[name])).toFixed(0)
  report({ name: system, what, ms, turnMs: Number(most('withCollectorMs')) })
  const turn =
    seen.length === 0
      ? ''
      : `turn ${most('withCollectorMs')} ms (${most('longestMs')} without the collector)`
  console.log(
    `  ${what.padEnd(34)} ${time.padStart(7)}  ${[turn, note].filter(Boolean).join('; ')}`,
  )
}

function sizes() {
  const [{ node }] = members
  const { dataDir } = node
  const status = readFileSync(`/proc/${node.process.child.pid}/status`, 'latin1')
  const bytes = (name) => 1024 * Number(new RegExp(`${name}:\\s+(\\d+)`).exec(status)[1])
  const sizeOf = (name) => statSync(join(dataDir, name), { throwIfNoEntry: false })?.size ?? 0
  const disk = readdirSync(dataDir, { recursive: true }).reduce(
    (sum, name) => sum + sizeOf(name),
    0,
  )
  report({ name: system, what: 'sizes', keys, nodes: size, memory: bytes('VmRSS'), disk })
  const mb = (count) => `${(count / 1e6).toFixed(0)} MB`
  const each = (bytes('VmRSS') / keys).toFixed(0)
  console.log(
    `  memory ${mb(bytes('VmRSS'))}, ${each} B a key, at most ${mb(bytes('VmHWM'))}; disk ${mb(disk)}`,
  )
}

function backup({ channel }) {
  return new Promise((resolve, reject) => {
    const stream = channel.stream(etcdMaintenance.snapshot, { timeoutMs: TIMEOUT_MS })
    stream.onMessage(() => {})
    stream.onClose((error) => (error === null ? resolve() : reject(error)))
    stream.write({})
    stream.end()
  })
}

async function counted(member) {
  const { count } = await range(member, { ...ALL, countOnly: true })
  if (count !== keys) throw new Error(`${count} keys instead of ${keys}`)
}

for (system of systems) {
  console.log(`${system}, ${keys} keys, ${size} ${size === 1 ? 'member' : 'members'}`)
  const flags = ['--quota-backend-bytes', String(8 * 2 ** 30)]
  const cluster = await LocalCluster.create({ ...OPTIONS[system], nodes: size, flags })
  members = cluster.nodes.map((node) => ({ node, channel: null }))
  await Promise.all(members.map(start))
  const [first] = members
  const last = members.at(-1)
  await phase('load', async () => {
    const note = await load(keys)
    const us = cpuOf(cluster.pids) / keys
    return `${note}, ${us.toFixed(0)} µs of CPU a key`
  })
  sizes()
  await kill(last)
  await phase('restart after SIGKILL at once', () => start(last))
  await phase('the next ten seconds', () => sleep(10_000))
  await phase('page of 500 keys', async () => void (await range(first, { ...ALL, limit: 500 })))
  await phase('count', () => counted(first))
  if (size > 1) await kill(last)
  await phase('a tenth of the keys again', () => load(keys / 10))
  if (size > 1) {
    // More than any member keeps in its log.
    await phase('all keys again, one member down', () => load(keys))
    await phase('that member catches up', () => start(last))
  }
  await phase('compaction', async () => {
    const { revision } = (await range(first, { key: keyOf(0) })).header
    await call(first, etcdKv.compact, rpc.CompactionRequest, { revision })
    // It goes on in the background, until the member is idle again.
    for (let busyUs = 1e6; busyUs > 150_000;) {
      const before = cpuOf([first.node.process.child.pid])
      await sleep(1_000)
      busyUs = cpuOf([first.node.process.child.pid]) - before
    }
  })
  await phase('backup', () => backup(first))
  // A checkpoint is at most this old, unless little was written since. etcd has none to wait for.
  if (system === 'quorate') await phase('the next half minute', () => sleep(30_000))
  await kill(last)
  await phase('restart after SIGKILL', () => start(last))
  await phase('count', () => counted(last))
  for (const member of members) await kill(member)
  await cluster.close()
}
process.exit()
