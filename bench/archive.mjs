// `node bench/archive.mjs [lost] [cpu] [memory] [--rounds 3] [--puts 100000] [--megabytes 1000]`, after a build, on Linux.
//
// A lone `quorate serve` with an archive in MinIO on loopback (test/suites/archive/minio.mjs).
//   lost    it is killed under writes, and restored without its disk: the age of the oldest write that is lost
//   cpu     its CPU for a put of 256 bytes from 100 callers, with and without an archive in turns
//   memory  its peak of resident memory with a large store, with and without an archive, and that of a restore
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { EtcdClient, op } from '../dist/client/index.js'
import { Store } from '../dist/machine/kv/store.js'
import { startMinio } from '../test/suites/archive/minio.mjs'
import { treeCpuMeter } from './support/cpu.mjs'
import { median, report } from './support/report.mjs'

const option = (value) => ({ type: 'string', default: value })
const { values, positionals } = parseArgs({
  options: { rounds: option('3'), puts: option('100000'), megabytes: option('1000') },
  allowPositionals: true,
})
const [rounds, puts, megabytes] = [values.rounds, values.puts, values.megabytes].map(Number)
const PROGRAM = join(import.meta.dirname, '../bin/quorate.js')
// maxRSS would begin at the peak of this process.
const PEAK = `data:text/javascript,import { readFileSync } from "node:fs";
  process.on("exit", () => console.log(readFileSync("/proc/self/status", "utf8")))`
const minio = await startMinio()
let archives = 0
const newArchive = () => `s3://bucket/${++archives}`
const start = (flags) => LocalCluster.start({ nodes: 1, flags, waitMsMax: 600_000 })

async function untilSent(cluster) {
  const isSent = ({ archive } = {}) => archive?.backupAtMs > 0 && archive.behindMs === 0
  while (!isSent((await cluster.statusOf('n1')) ?? {})) await sleep(100)
}

async function fill({ client }, count, callers, value, keys = count) {
  let next = 0
  const call = async () => {
    while (next < count) await client.put(`key/${next++ % keys}`, value)
  }
  await Promise.all(Array.from({ length: callers }, call))
}

/** Writes `megabytes` in values of 1,000 bytes, and returns the revision. */
async function load({ endpoints }) {
  const client = new EtcdClient({ endpoints })
  const value = randomBytes(1_000)
  let [next, revision] = [0, 0]
  const put = () => op.put(`key/${next++}`, value)
  const call = async () => {
    while (next < 1_000 * megabytes) {
      const txn = client.txn({ timeoutMs: 60_000 }).success(...Array.from({ length: 100 }, put))
      revision = Math.max(revision, (await txn.commit()).header.revision)
    }
  }
  await Promise.all(Array.from({ length: 4 }, call))
  client.close()
  return revision
}

/** Returns the MB of the pages that hold what `load` writes. */
function pagesAlone() {
  const span = (bytes) => ({ bytes, from: 0, to: bytes.length })
  const [store, value] = [new Store(), span(new Uint8Array(1_000))]
  const before = process.memoryUsage().arrayBuffers
  for (let at = 0; at < 1_000 * megabytes; at++) {
    store.put(span(Buffer.from(`key/${at}`)), value, '0')
    if (at % 100 === 99) store.commit()
  }
  return Math.round((process.memoryUsage().arrayBuffers - before) / 1e6)
}

function peakOf({ pids }) {
  const [, kibibytes] = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pids[0]}/status`, 'utf8'))
  return Math.round((kibibytes * 1_024) / 1e6)
}

function restore(archive) {
  const dataDir = join(minio.root, 'restored')
  const args = ['--import', PEAK, PROGRAM, 'snapshot', 'restore', archive, '--data-dir', dataDir]
  const began = performance.now()
  const text = String(execFileSync(process.execPath, args, { stdio: 'pipe' }))
  const seconds = Math.round((performance.now() - began) / 100) / 10
  rmSync(dataDir, { recursive: true })
  const [revision, keys, peak] = [/revision (\d+)/, /keys: (\d+)/, /VmHWM:\s+(\d+)/].map((one) =>
    Number(one.exec(text)[1]),
  )
  return { revision, keys, peakMegabytes: Math.round((peak * 1_024) / 1e6), seconds }
}

const BENCHES = {
  async lost() {
    const lost = []
    for (let round = 0; round < rounds; round++) {
      const archive = newArchive()
      const cluster = await start(['--archive', archive])
      await untilSent(cluster)
      // The first put has revision 2.
      const answeredAt = [0, 0]
      for (
        const end = performance.now() + 2_000 + 1_000 * Math.random();
        performance.now() < end;
      ) {
        await cluster.client.put('key', 'value')
        answeredAt.push(performance.now())
      }
      const killedAt = performance.now()
      await cluster.node('n1').stop('SIGKILL')
      await cluster.close()
      lost.push(Math.round(killedAt - (answeredAt[restore(archive).revision + 1] ?? killedAt)))
    }
    return { 'median, ms': median(lost), 'most, ms': Math.max(...lost) }
  },

  async cpu() {
    const value = randomBytes(256)
    const clusters = [await start([]), await start(['--archive', newArchive()])]
    const micros = [[], []]
    // The first two rounds warm the code up.
    for (let round = -1; round <= rounds; round++)
      for (const [at, cluster] of clusters.entries()) {
        const used = treeCpuMeter(cluster.pids)
        await fill(cluster, puts, 100, value, 10_000)
        if (at === 1) await untilSent(cluster)
        if (round > 0) micros[at].push(Math.round((100 * used()) / puts) / 100)
      }
    for (const cluster of clusters) await cluster.close()
    // A median would leave out the rounds with a checkpoint.
    const [without, withArchive] = micros.map((all) => all.reduce((a, b) => a + b) / rounds)
    return {
      'without, µs': without,
      'with, µs': withArchive,
      ratio: withArchive / without,
      rounds: micros.map(String),
    }
  },

  async memory() {
    const [pieces, backup] = [newArchive(), newArchive()]
    const unlimited = '--quota-backend-bytes=-1'
    const figures = { 'pages alone, MB': pagesAlone() }
    const plain = await start([unlimited])
    const revision = await load(plain)
    figures['loading, MB'] = peakOf(plain)
    const client = new EtcdClient({ endpoints: plain.endpoints })
    await client.compact(revision, { timeoutMs: 600_000 })
    client.close()
    await plain.node('n1').stop('SIGTERM')
    plain.node('n1').start({ flags: ['--archive', backup] })
    await plain.node('n1').ready(600_000)
    await untilSent(plain)
    figures['started and backed up, MB'] = peakOf(plain)
    await plain.close()
    figures['restoring the backup'] = restore(backup)

    const archiving = await start([unlimited, '--archive', pieces])
    await untilSent(archiving)
    await load(archiving)
    await untilSent(archiving)
    figures['loading with pieces, MB'] = peakOf(archiving)
    await archiving.close()
    figures['restoring the pieces'] = restore(pieces)
    return figures
  },
}

for (const name of positionals.length > 0 ? positionals : Object.keys(BENCHES)) {
  const figures = await BENCHES[name]()
  report(figures)
  console.log(name, figures, `load ${loadavg()[0].toFixed(1)}`)
}
process.exit(0)
