// `node bench/tables-overload.mjs [--seconds 8] [--timeout-ms 2000] [--delay-ms 5] [--build FOLDER]`, after a build.
//
// One process offers half, twice and ten times its capacity of writes, and no write waits for another's answer.
// Its store is a member in another process, behind a link with this delay each way. The link stalls for three seconds
// before each load but the first. The capacity is measured before each load, as a busy machine changes it.
// `--build` takes the tables of another built checkout.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { loadavg } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { median, report } from './support/report.mjs'

const STALL_MS = 3_000
const KEYS = 10_000
/** Enough to keep each commit full. */
const CALLERS = 300
const option = (value) => ({ type: 'string', default: value })
const { values } = parseArgs({
  options: {
    seconds: option('8'),
    'timeout-ms': option('2000'),
    'delay-ms': option('5'),
    build: option(resolve(import.meta.dirname, '..')),
  },
})
const [seconds, timeoutMs] = [Number(values.seconds), Number(values['timeout-ms'])]
const load = (path) => import(pathToFileURL(resolve(values.build, 'dist', path)))
const { EtcdClient } = await load('client/index.js')
const { openTables, table } = await load('tables/index.js')

const cluster = await LocalCluster.start({ nodes: 1 })
const link = await linkTo(cluster.endpoints[0], Number(values['delay-ms']))
const db = openTables(new EtcdClient({ endpoints: [link.endpoint] }), { counters: table() })
let next = 0
const rows = {}
await capacity()
for (const times of [0.5, 2, 10]) rows[`${times} times`] = await offer(times, await capacity())
report(rows)
console.table(rows)
console.log(`Node ${process.version}, load average ${loadavg()[0].toFixed(1)}`)
await cluster.close()
process.exit()

function increment(options) {
  const key = next++ % KEYS
  return db.write(
    async ({ counters }) => counters.set(key, ((await counters.get(key)) ?? 0) + 1),
    options,
  )
}

/** Commits a second, with callers that wait for their answers. */
async function capacity() {
  const [began, first] = [performance.now(), next]
  const call = async () => {
    while (performance.now() < began + 500 * seconds) await increment({ timeoutMs: 60_000 })
  }
  await Promise.all(Array.from({ length: CALLERS }, call))
  return (1_000 * (next - first)) / (performance.now() - began)
}

/** Counts from the end of the stall. */
async function offer(times, capacity) {
  const stallMs = times < 1 ? 0 : STALL_MS
  const began = performance.now()
  const [from, to] = [began + stallMs, began + stallMs + 1_000 * seconds]
  const commits = Array.from({ length: seconds }, () => 0)
  const failureMs = []
  let [offered, open, heapBytes] = [0, 0, 0]
  async function one(sentAt) {
    open++
    try {
      await increment({ timeoutMs })
      const second = Math.floor((performance.now() - from) / 1_000)
      if (second in commits) commits[second]++
    } catch {
      if (sentAt > from) failureMs.push(performance.now() - sentAt)
    }
    open--
  }
  link.stall(stallMs)
  for (let now = began; now < to; now = performance.now()) {
    for (; offered < ((now - began) / 1_000) * times * capacity; offered++) void one(now)
    heapBytes = Math.max(heapBytes, process.memoryUsage().heapUsed)
    await sleep(2)
  }
  while (open > 0) await sleep(10)
  const share = (count) => Number((count / capacity).toFixed(2))
  return {
    'capacity a second': Math.round(capacity),
    'committed, of capacity': share(commits.reduce((a, b) => a + b) / seconds),
    'in the worst second': share(Math.min(...commits)),
    'median ms to a refusal': Math.round(median(failureMs) ?? 0),
    'most heap, MB': Math.round(heapBytes / 1e6),
  }
}

async function linkTo(endpoint, delayMs) {
  let stalledUntil = 0
  const pass = (from, to) => {
    let passed = Promise.resolve()
    from.setNoDelay().on('data', (bytes) => {
      const arrived = sleep(Math.max(delayMs, stalledUntil - performance.now()))
      passed = Promise.all([passed, arrived]).then(() => to.write(bytes))
    })
    from.on('error', () => {}).on('close', () => to.destroy())
  }
  const server = createServer((near) => {
    const far = connect(Number(endpoint.split(':').at(-1)), '127.0.0.1')
    pass(near, far)
    pass(far, near)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    endpoint: `127.0.0.1:${server.address().port}`,
    stall(ms) {
      stalledUntil = performance.now() + ms
    },
  }
}
