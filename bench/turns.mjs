// How long each call holds up a node with a million keys: the CPU time of its main thread in the longest turn of the event
// loop, without the garbage collector's pauses. Linux.
//
//   npm run build && node bench/turns.mjs [keys] [other checkout]
import { once } from 'node:events'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import * as rpc from '../dist/gen/etcd/api/etcdserverpb/rpc.js'
import { connect } from '../dist/rpc/channel.js'
import { etcdKv, etcdLease, etcdMaintenance, etcdWatch } from '../dist/rpc/etcd-services.js'

const keys = Number(process.argv[2] ?? 1_000_000)
const program = resolve(process.argv[3] ?? resolve(import.meta.dirname, '..'), 'bin/quorate.js')
const VALUE_BYTES = 100
const PUTS_A_TXN = 100
const TXNS_AT_ONCE = 20
const TIMEOUT_MS = 600_000
const MIB = 1024 * 1024
const EMPTY = new Uint8Array(0)
const LEASE = '7'

const preload = new URL('support/turn-times.mjs', import.meta.url).href
const execArgv = ['--max-old-space-size=6000', '--import', preload]
const [node] = (await LocalCluster.create({ nodes: 1, program, execArgv })).nodes
let channel = null
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

async function start() {
  node.start().child.send('begin')
  channel = connect(node.endpoint, {
    receiveBytesMax: 512 * MIB,
    keepaliveTimeoutMs: TIMEOUT_MS,
  })
  await answers()
}

/** Resolves when everything that was sent before is executed. */
async function answers() {
  const ask = () => call(etcdKv.range, rpc.RangeRequest, { key: bytes('a') })
  while ((await ask().catch(() => null)) === null) {
    if (!node.alive) throw new Error(`${program} has exited`)
    await sleep(50)
  }
}

async function stop() {
  channel.close()
  await node.stop('SIGTERM')
}

const bytes = (text) => Buffer.from(text)
const keyOf = (i) => bytes(`/registry/key/${String(i).padStart(10, '0')}`)
const all = { key: bytes('/registry/key/'), rangeEnd: bytes('/registry/key0') }

/** Sends a message whose fields may be incomplete. */
function call(method, type, fields) {
  const request =
    type === null ? fields : type.encode({ ...type.decode(EMPTY), ...fields }).finish()
  return channel.unary(method, request, { timeoutMs: TIMEOUT_MS })
}

async function fill(lease) {
  let next = 0
  const work = async () => {
    while (next < keys) {
      const success = []
      for (const end = Math.min(keys, next + PUTS_A_TXN); next < end; next++) {
        const value = Buffer.alloc(VALUE_BYTES, next)
        const put = { key: keyOf((next * 7919) % keys), value, lease }
        success.push({
          request: { $case: 'requestPut', value: { ...rpc.PutRequest.decode(EMPTY), ...put } },
        })
      }
      await call(etcdKv.txn, rpc.TxnRequest, { success })
    }
  }
  await Promise.all(Array.from({ length: TXNS_AT_ONCE }, work))
}

async function end(what) {
  node.process.child.send('end')
  const [{ longestMs, collectorMs }] = await once(node.process.child, 'message')
  const collector = `collector ${collectorMs.toFixed(0)} ms`
  console.log(`${what.padEnd(52)} ${longestMs.toFixed(1).padStart(7)} ms   ${collector}`)
}

async function measure(what, task) {
  node.process.child.send('begin')
  await task().catch((error) => {
    console.log(`${what}: ${error.message}`)
    process.exitCode = 1
  })
  // After a timeout the node is still at work.
  await answers()
  await end(what)
}

const range = (fields) => () => call(etcdKv.range, rpc.RangeRequest, { ...all, ...fields })
const rangeOp = (fields) => ({
  request: {
    $case: 'requestRange',
    value: { ...rpc.RangeRequest.decode(EMPTY), ...all, ...fields },
  },
})
const deleteRange = (fields) => () =>
  call(etcdKv.deleteRange, rpc.DeleteRangeRequest, { ...all, ...fields })
const revision = async () =>
  rpc.RangeResponse.decode(await call(etcdKv.range, rpc.RangeRequest, { key: bytes('a') })).header
    .revision

/** Reads a watch until it has this many events. */
function watched(startRevision, events, fields = {}) {
  return new Promise((resolve, reject) => {
    const stream = channel.stream(etcdWatch.watch, { timeoutMs: TIMEOUT_MS })
    let seen = 0
    stream.onMessage((response) => {
      seen += response.events.length
      if (response.canceled) reject(new Error(`canceled: ${response.cancelReason}`))
      if (seen >= events) {
        stream.cancel()
        resolve()
      }
    })
    stream.onClose((error) => reject(error ?? new Error('closed')))
    const value = { ...rpc.WatchCreateRequest.decode(EMPTY), ...all, startRevision, ...fields }
    stream.write({ requestUnion: { $case: 'createRequest', value } })
  })
}

await start()
await end('start of an empty node')
await measure(`${keys} Puts in transactions of ${PUTS_A_TXN}`, () => fill('0'))
const filled = await revision()
const half = Math.floor(filled / 2)
await measure('page of 500 keys', range({ limit: 500 }))
await measure('page of 500 keys, of an older revision', range({ limit: 500, revision: half }))
await measure('the last 500 keys', range({ limit: 500, sortOrder: 2 }))
await measure('count', range({ countOnly: true }))
await measure('count at an older revision', range({ countOnly: true, revision: half }))
for (const [name, sortTarget] of Object.entries({ version: 1, create: 2, mod: 3, value: 4 })) {
  await measure(`10 keys, sorted by ${name}`, range({ limit: 10, sortOrder: 2, sortTarget }))
  await measure(`all keys, sorted by ${name}`, range({ sortOrder: 1, sortTarget, keysOnly: true }))
}
await measure('100 keys changed since a revision', range({ limit: 100, minModRevision: half }))
await measure('all keys without values', range({ keysOnly: true }))
await measure('all keys with values', range({}))
await measure('the same in a transaction that reads', () =>
  call(etcdKv.txn, rpc.TxnRequest, { success: [rangeOp({}), rangeOp({ countOnly: true })] }),
)
const putOp = {
  request: { $case: 'requestPut', value: { ...rpc.PutRequest.decode(EMPTY), key: bytes('a') } },
}
await measure('the same in a transaction that writes', () =>
  call(etcdKv.txn, rpc.TxnRequest, { success: [putOp, rangeOp({})] }),
)
const compare = { ...rpc.Compare.decode(EMPTY), ...all, result: 1, target: 2 }
compare.targetUnion = { $case: 'modRevision', value: 0 }
await measure('a transaction that compares all keys', () =>
  call(etcdKv.txn, rpc.TxnRequest, { compare: [compare], success: [putOp] }),
)
await measure('watch from the first revision', () => watched(2, keys))
await measure('hash of the state', () => channel.unary(etcdMaintenance.hash, {}))
await measure('hash of an old revision', () =>
  channel.unary(etcdMaintenance.hashKV, { revision: half }),
)
await measure('status', () => channel.unary(etcdMaintenance.status, {}))
await measure('metrics', () => fetch(`${node.clientUrl}/metrics`).then((r) => r.text()))
await measure('defragment', () => channel.unary(etcdMaintenance.defragment, {}))
await measure('alarms', () => call(etcdMaintenance.alarm, rpc.AlarmRequest, {}))
await measure(
  'backup',
  () =>
    new Promise((resolve, reject) => {
      const stream = channel.stream(etcdMaintenance.snapshot, { timeoutMs: TIMEOUT_MS })
      stream.onMessage(() => {})
      stream.onClose((error) => (error === null ? resolve() : reject(error)))
      stream.write({})
      stream.end()
    }),
)
await measure('compaction of a million changes', async () => {
  await fill('0')
  await call(etcdKv.compact, rpc.CompactionRequest, { revision: await revision() })
  await sleep(5_000)
})
await stop()
await start()
await end('restart: snapshot and log')
await measure('DeleteRange of all keys, watched', async () => {
  const from = (await revision()) + 1
  const seen = watched(from, keys, { fragment: true })
  await deleteRange({})()
  await seen
})
await call(etcdLease.leaseGrant, rpc.LeaseGrantRequest, { ID: LEASE, TTL: '100000' })
await measure('Puts with one lease', () => fill(LEASE))
await measure('keys of the lease', () =>
  call(etcdLease.leaseTimeToLive, rpc.LeaseTimeToLiveRequest, { ID: LEASE, keys: true }),
)
await measure('revocation of the lease', () =>
  call(etcdLease.leaseRevoke, rpc.LeaseRevokeRequest, { ID: LEASE }),
)
await fill('0')
await measure('DeleteRange of all keys, with their values', deleteRange({ prevKv: true }))
await stop()
process.exit()
