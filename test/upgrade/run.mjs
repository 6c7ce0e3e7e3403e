// `npm run test:upgrade -- [--protocol raft|pbft] [--from VERSION [--built FOLDER]]`: while clients write, replaces the
// nodes of each earlier release one by one by this build, goes back, and upgrades again. No write that a client could
// repeat may fail, and none may be lost or executed twice. More runs replace a member meanwhile, or have users.
// `--built`: a checkout of that release that is already built.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Client, EtcdClient } from '../../dist/client/index.js'
import { Cluster, checkOutRelease } from './cluster.mjs'
import { replaceDuringUpgrade } from './replacement.mjs'
import { upgradeWithUsers } from './users.mjs'
import { Writer } from './writer.mjs'

const FIRST = { version: '0.1.0', commit: '7e933eec8527ac7537c01e7f243ae33eec7936ed' }
const LAST = { version: '0.2.0', commit: 'd861d744cdb781110c85a2d51baefd070e2c74e8' }
const ROOT = resolve(import.meta.dirname, '../..')
const DATA_REFUSED = 7
/** Longer than any exchange of a node takes: a client with a shorter timeout would give up too early. */
const TIMEOUT_MS = 30_000

const { values } = parseArgs({
  options: { protocol: { type: 'string' }, from: { type: 'string' }, built: { type: 'string' } },
})
const RUNS = [
  { release: FIRST, name: 'raft', protocol: 'raft', work: upgrade },
  {
    release: FIRST,
    name: 'raft, with a replacement',
    protocol: 'raft',
    work: replaceDuringUpgrade,
  },
  { release: FIRST, name: 'pbft', protocol: 'pbft', work: upgrade },
  { release: LAST, name: 'raft', protocol: 'raft', work: upgrade },
  { release: LAST, name: 'raft, with users', protocol: 'raft', work: upgradeWithUsers },
  { release: LAST, name: 'pbft', protocol: 'pbft', work: upgrade },
]
const runs = RUNS.filter(
  ({ protocol, release }) =>
    [undefined, protocol].includes(values.protocol) &&
    [undefined, release.version].includes(values.from),
)
const built = new Map(values.built === undefined ? [] : [[values.from, values.built]])
const scratch = mkdtempSync(join(tmpdir(), 'quorate-upgrade-'))
let failed = 0
try {
  for (const { release, name, protocol, work } of runs) {
    const { version } = release
    if (!built.has(version)) built.set(version, checkOutRelease(release, join(scratch, version)))
    const before = built.get(version)
    const old = await import(join(before, 'dist/client/index.js'))
    const began = performance.now()
    const root = mkdtempSync(join(scratch, `${protocol}-`))
    const cluster = await Cluster.create({ protocol, root, tools: before })
    const faults = await whileClientsWrite(cluster, { before, old, work, version }).catch(
      (error) => [String(error.stack)],
    )
    await cluster.stop()
    faults.push(...cluster.deaths)
    const seconds = ((performance.now() - began) / 1000).toFixed(0)
    if (faults.length > 0) failed++
    console.log(`${faults.length === 0 ? 'ok' : 'FAILED'} from ${version}: ${name} (${seconds} s)`)
    for (const fault of faults.slice(0, 20)) console.log(`  ${fault}`)
  }
} finally {
  rmSync(scratch, { recursive: true, force: true })
}
console.log(`upgrade: ${runs.length - failed} passed, ${failed} failed, 0 skipped`)
process.exit(failed === 0 ? 0 : 1)

/** A client that has just failed to reach the node tries again a little later. */
async function statusOf(client, endpoint) {
  for (let tries = 1; ; tries++)
    try {
      return await client.status(endpoint)
    } catch (error) {
      if (tries === 20) throw error
      await sleep(250)
    }
}

/** Returns a list of what was wrong. */
async function whileClientsWrite(cluster, { before, old, work, version }) {
  const { names, endpoints, pbft } = cluster
  const faults = []
  const expect = (what, is, wanted) => {
    if (is !== wanted) faults.push(`${what}: ${is}, not ${wanted}`)
  }
  for (const name of names) cluster.start(name, before)
  for (const name of names) await cluster.healthy(name)
  const options = { endpoints, commandTimeoutMs: TIMEOUT_MS, ...(pbft === null ? {} : { pbft }) }
  const today = new Client(options)
  const etcd = new EtcdClient({ endpoints, requestTimeoutMs: TIMEOUT_MS })
  const writers = [
    new Writer(`of ${version}`, new old.Client(options)),
    new Writer('of today', today),
    new Writer("of etcd's API", etcd),
  ]
  const running = writers.map((writer) => writer.run())
  const stop = async () => {
    for (const writer of writers) writer.stop()
    await Promise.all(running)
  }
  const status = (endpoint) => statusOf(today, endpoint)
  await work(cluster, { before, now: ROOT, version, expect, status, stop })
  await stop()
  const found = new Map()
  for (const { key, version } of (await today.range('w/', { prefix: true })).kvs)
    found.set(Buffer.from(key).toString(), version)
  for (const writer of writers) faults.push(...writer.faultsIn(found))
  for (const { client } of writers) client.close()
  console.log(
    writers.map((writer) => `${writer.written.length} writes by clients ${writer.name}`).join(', '),
  )
  return faults
}

async function upgrade(cluster, { before, now, version: from, expect, status }) {
  const { names, endpoints } = cluster
  const all = async (build) => {
    for (const name of names) await cluster.exchange(name, build)
  }
  const finish = (build) => {
    const words = ['upgrade', 'finish', '--endpoints', endpoints.join()]
    const run = spawnSync(process.execPath, [join(build, 'bin/quorate.js'), ...words], {
      encoding: 'utf8',
    })
    expect(`upgrade finish (${run.stdout}${run.stderr})`, run.status, 0)
  }
  // The cluster uses all that its release has. The first one has no such command.
  if (from !== FIRST.version) finish(before)
  await all(now)
  for (const endpoint of endpoints) {
    const { version, upgrade } = await status(endpoint)
    expect('what an upgraded cluster writes', upgrade?.writes, from)
    expect(`${endpoint} runs the release before`, version === from, false)
  }
  await all(before)
  await all(now)
  finish(now)

  // The data directory names the release that it needs.
  const [name] = names
  await cluster.end(name)
  cluster.start(name, before)
  const { code, output } = await cluster.endOf(name)
  expect('the exit code of the release before', code, DATA_REFUSED)
  expect(`the release in: ${output}`, /start (0\.3\.0) or later/.exec(output)?.[1], '0.3.0')
  cluster.start(name, now)
  await cluster.healthy(name)
}
