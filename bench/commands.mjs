// The CPU of the commands that read a whole store, in turns with etcdctl. `quorate` talks to a Quorate node, and
// etcdctl to etcd. The results are medians. Linux; needs Debian's etcd-server and etcd-client.
//
//   npm run build && node bench/commands.mjs [keys] [bytes of a value] [rounds]
import { equal } from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { QUORATE } from '../dist/cli/local/node.js'
import { EtcdClient, op } from '../dist/client/index.js'
import { treeCpuMeter } from './support/cpu.mjs'
import { median, report } from './support/report.mjs'

const [keys = 200_000, valueBytes = 100, rounds = 3] = process.argv.slice(2).map(Number)
const PREFIX = '/registry/bench/key/'
const PUTS_PER_TXN = Math.min(100, Math.ceil(500_000 / valueBytes))
const TIMEOUT_MS = 600_000
/** Each command runs in its cluster's directory. */
const COMMANDS = {
  'get --prefix': (online) => ['get', '--prefix', PREFIX, ...online],
  'snapshot save': (online) => ['snapshot', 'save', 'backup.db', ...online],
  'snapshot status': () => ['snapshot', 'status', 'backup.db'],
  'snapshot restore': () => ['snapshot', 'restore', 'backup.db', '--data-dir', 'restored'],
}

async function startFilled(program, cli) {
  const cluster = await LocalCluster.start({ nodes: 1, program })
  const timeouts = { requestTimeoutMs: TIMEOUT_MS, attemptTimeoutMs: TIMEOUT_MS }
  const client = new EtcdClient({ endpoints: cluster.endpoints, ...timeouts })
  const value = Buffer.alloc(valueBytes, 'v')
  // Consecutive writes have keys that are far apart.
  const put = (i) => op.put(PREFIX + String((i * 7919) % keys).padStart(10, '0'), value)
  for (let from = 0; from < keys; from += PUTS_PER_TXN) {
    const length = Math.min(PUTS_PER_TXN, keys - from)
    await client
      .txn()
      .success(...Array.from({ length }, (_, i) => put(from + i)))
      .commit()
  }
  client.close()
  return { cluster, cli }
}

/** Runs a command with its output in the file `out`. Returns its CPU and the server's. */
async function measure({ cluster, cli }, command) {
  rmSync(join(cluster.root, 'restored'), { recursive: true, force: true })
  const online = ['--endpoints', cluster.endpoints[0], '--command-timeout', `${TIMEOUT_MS}ms`]
  const serverUs = treeCpuMeter(cluster.pids)
  const args = ['-c', '"$@" > out && times', 'bash', ...cli, ...command(online)]
  const { stdout } = await promisify(execFile)('bash', args, { cwd: cluster.root })
  // The second line of `times` has the user and system time of the shell's children.
  const times = [...stdout.split('\n')[1].matchAll(/(\d+)m(\d+)\D(\d+)s/g)]
  const ms = times.reduce((sum, [, m, s, ms]) => sum + m * 60_000 + s * 1_000 + Number(ms), 0)
  return { ms, serverMs: serverUs() / 1_000 }
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
const sides = [
  await startFilled(QUORATE, [process.execPath, QUORATE]),
  await startFilled('etcd', ['etcdctl']),
]
console.log(`${keys} keys with values of ${valueBytes} bytes; ms of CPU`)
const table = {}
for (const [name, command] of Object.entries(COMMANDS)) {
  const runs = sides.map(() => [])
  for (let round = 0; round < rounds; round++)
    for (const [i, side] of sides.entries()) runs[i].push(await measure(side, command))
  if (name === 'get --prefix') {
    const [ours, theirs] = sides.map(({ cluster }) => readFileSync(join(cluster.root, 'out')))
    equal(Buffer.compare(ours, theirs), 0, 'the two outputs differ')
  }
  const medians = (field) => runs.map((all) => Math.round(median(all.map((one) => one[field]))))
  const [[quorate, etcdctl], [node, etcd]] = [medians('ms'), medians('serverMs')]
  table[name] = { quorate, etcdctl, ratio: Number((quorate / etcdctl).toFixed(1)), node, etcd }
  report({ name, ...table[name] })
}
console.table(table)
for (const { cluster } of sides) await cluster.close()
