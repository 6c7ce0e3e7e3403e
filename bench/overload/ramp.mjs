// A child process of bench/overload.mjs: takes one cluster through rising loads, and sends a point for each.
import { randomBytes } from 'node:crypto'
import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { EtcdClient } from '../../dist/client/index.js'
import { cpuOf } from '../support/cpu.mjs'
import { median } from '../support/report.mjs'
import { startCluster } from './cluster.mjs'
import { offer, openWriter, TIMEOUT_MS } from './load.mjs'
import { limitOf, minimumBytesOf, valueBytesOf } from './matrix.mjs'
import { bytesPerSecond } from './uplink.mjs'

const SETTLE_MS_MIN = 2_000
/** The queue has drained when all members together use less than this share of one uplink for QUIET_MS. */
const QUIET_SHARE = 0.1
const QUIET_MS = 300
const DRAIN_MS_MAX = 60_000
const STATUS_MS_MAX = 20_000

// The cluster kills its members when this process exits.
for (const event of ['SIGINT', 'SIGTERM', 'SIGHUP', 'disconnect'])
  process.once(event, () => process.exit(1))

const ramp = JSON.parse(process.argv[2])
const { cluster, sentBytes } = await startCluster(ramp)
const observer = new EtcdClient({ endpoints: cluster.endpoints })
const value = randomBytes(valueBytesOf(ramp))
const limit = limitOf(ramp)
const idleWriteMs = await withWriter((writer) => smallWriteMs(writer, 5))
if (idleWriteMs === null) throw new Error('a write failed before any load: is the machine busy?')
for (const load of ramp.loads) {
  const point = await withWriter((writer) => measure(writer, load))
  if (cluster.failures.length > 0) throw new Error(cluster.failures.join('\n'))
  await new Promise((resolve) => process.send(point, resolve))
}
process.exit(0)

async function measure(writer, load) {
  const settleMs = settleMsOf(load)
  const loadMs = settleMs + 1_000 * ramp.seconds
  const before = await clusterCounters()
  const [calls, from, to] = await Promise.all([
    offer(() => writer.put(value), load * limit, loadMs),
    sleep(settleMs).then(sample),
    sleep(loadMs).then(sample),
  ])
  const drainMs = await drainedAfterMs(to.at)
  const after = await clusterCounters()
  const drainedWriteMs = drainMs === null ? null : await smallWriteMs(writer, 1)

  const ms = to.at - from.at
  const shareOfLimit = (writes) => (1_000 * writes) / ms / limit
  const counted = calls.filter(({ endedAt }) => endedAt >= from.at && endedAt < to.at)
  const acknowledged = summarize(counted, 'acknowledged')
  // Bytes count from one empty queue to the next, so that none belongs to a write that commits later.
  const minimumBytes = (after.revision - before.revision) * minimumBytesOf(ramp)
  return {
    load,
    valueBytes: value.length,
    limit,
    throughput: shareOfLimit(acknowledged.count),
    committed: shareOfLimit(to.revision - from.revision),
    amplification: minimumBytes > 0 ? (after.sentBytes - before.sentBytes) / minimumBytes : null,
    elections: after.term - before.term,
    acknowledged,
    rejected: summarize(counted, 'rejected'),
    timedOut: summarize(counted, 'timedOut'),
    failed: summarize(counted, 'failed'),
    drainMs,
    idleWriteMs,
    drainedWriteMs,
    cores: (to.cpuUs - from.cpuUs) / 1_000 / ms,
    idleShare: (to.idleMs - from.idleMs) / ms / cpus().length,
  }
}

/**
 * Returns when an unbounded queue begins to time out. A call that starts at t ends at t * load, so until then
 * even a system that is about to collapse acknowledges writes at the link's limit.
 */
function settleMsOf(load) {
  return load > 1 ? (TIMEOUT_MS * load) / (load - 1) : SETTLE_MS_MIN
}

function summarize(calls, outcome) {
  const some = calls.filter((call) => call.outcome === outcome)
  const times = some.map(({ ms }) => ms).sort((a, b) => a - b)
  return {
    count: some.length,
    p50Ms: median(times),
    longestMs: times.at(-1),
    example: some[0]?.message,
  }
}

async function sample() {
  return {
    at: performance.now(),
    cpuUs: cpuOf([process.pid, ...cluster.pids]),
    // Processes of low priority use only what the cluster leaves.
    idleMs: cpus().reduce((sum, { times }) => sum + times.idle + times.nice, 0),
    ...(await clusterCounters()),
  }
}

/** Each committed Put raises the revision by one. Over PBFT, the term is the view. */
async function clusterCounters() {
  const all = await statuses()
  return {
    sentBytes: sentBytes(),
    revision: Math.max(...all.map(({ header }) => Number(header.revision))),
    term: Math.max(...all.map(({ raftTerm }) => Number(raftTerm))),
  }
}

function statuses() {
  return Promise.all(
    cluster.endpoints.map((one) => observer.status(one, { timeoutMs: STATUS_MS_MAX })),
  )
}

/** Chooses the member each time, because the last load may have changed the leader. */
async function withWriter(use) {
  const writer = openWriter(await chooseEndpoint())
  return await use(writer).finally(() => writer.close())
}

function chooseEndpoint() {
  return cluster.until('a leader', async () => {
    const leads = (await statuses()).map(({ leader, header }) => leader === header.memberId)
    return leads.includes(true) ? cluster.endpoints[leads.indexOf(ramp.via === 'leader')] : null
  })
}

/** Returns the time since `from` at which the links were found quiet, or null if they stay busy. */
async function drainedAfterMs(from) {
  const quietBytes = (QUIET_SHARE * bytesPerSecond(ramp.mbit) * QUIET_MS) / 1_000
  for (let ms = performance.now() - from; ms < DRAIN_MS_MAX; ms = performance.now() - from) {
    const before = sentBytes()
    await sleep(QUIET_MS)
    if (sentBytes() - before < quietBytes) return ms
  }
  return null
}

/** Returns the median latency of so many writes of one byte, or null if one fails. */
async function smallWriteMs(writer, count) {
  const calls = []
  while (calls.length < count) calls.push(await writer.put('x'))
  const failed = calls.find(({ outcome }) => outcome !== 'acknowledged')
  if (failed === undefined) return summarize(calls, 'acknowledged').p50Ms
  console.error(
    `overload: a small write failed after ${Math.round(failed.ms)} ms: ${failed.message}`,
  )
  return null
}
