/** The checks after a run, whatever faults it had. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LocalCluster } from '../../../../src/cli/local/cluster.js'
import { quorate } from '../../../process/support/cluster.js'
import type { Observations } from './etcd-client.js'
import type { History } from './history.js'
import { judgeLists } from './lists.js'
import { judgeWrites } from './writes.js'

/** The timeout of the checker. */
const CHECK_MS_MAX = 120_000
/** The time until all nodes have equal state after healing; followers may need a snapshot first. */
const CONVERGENCE_MS_MAX = 60_000

/** Text that a node or Node.js writes after an unexpected error. */
const UNFORESEEN = [
  /"level":60/,
  /^\s+at .+\(.+:\d+:\d+\)/m,
  /uncaught|unhandled/i,
  /\b(Type|Range|Reference|Assertion)Error\b/,
]

/** Returns what is wrong with the logs of all nodes that have ever run, and with how they ended. */
export function judgeProcesses(cluster: LocalCluster): string[] {
  const folder = join(cluster.root, 'logs')
  const ofFile = (name: string) => judgeLog(name, readFileSync(join(folder, name), 'utf8'))
  return [...cluster.failures, ...readdirSync(folder).flatMap(ofFile)]
}

export function judgeLog(name: string, log: string): string[] {
  const lines = log.split('\n')
  return UNFORESEEN.flatMap((pattern) => {
    const line = lines.find((one) => pattern.test(one))
    return line === undefined ? [] : [`${name} logged: ${line.slice(0, 400)}`]
  })
}

/** The cluster from outside: every node answers, and all have the same state. */
async function judgeHashes(cluster: LocalCluster): Promise<string[]> {
  await cluster.converged(cluster.names, CONVERGENCE_MS_MAX)
  const endpoints = cluster.endpoints.join(',')
  const ran = await quorate(['status', '--json', '--endpoints', endpoints])
  if (ran.code !== 0) return [`status ended with ${ran.code}: ${ran.stderr}`]
  const rows = JSON.parse(ran.stdout) as { name: string | null; stateHash?: string }[]
  const hashes = new Set(rows.map((row) => row.stateHash))
  if (rows.length === cluster.nodes.length && hashes.size === 1) return []
  return [`state hashes differ: ${rows.map((row) => `${row.name} ${row.stateHash}`).join(', ')}`]
}

/** Runs `quorate check` on a recorded history. A check that takes too long fails as well. */
async function judgeHistory(path: string): Promise<string[]> {
  const picture = path.replace(/\.jsonl$/, '.html')
  const ran = await quorate(
    [
      ...['check', path, '--model', 'kv', '--failed-cas', 'observed'],
      ...['--timeout', `${CHECK_MS_MAX}ms`, '--html', picture],
    ],
    { timeoutMs: 3 * CHECK_MS_MAX },
  )
  return ran.code === 0 ? [] : [`check ended with ${ran.code}: ${ran.stdout}${ran.stderr}`]
}

/** Returns one line for each problem in what etcd's Go client has observed. */
export async function judgeEtcdClient(root: string, observed: Observations): Promise<string[]> {
  const path = join(root, 'etcd-history.jsonl')
  writeFileSync(path, observed.operations.map((line) => `${JSON.stringify(line)}\n`).join(''))
  const problems = [...judgeWrites(observed), ...(await judgeHistory(path))]
  return problems.map((problem) => `etcd's client: ${problem}`)
}

/** Returns one line for each problem. The cluster is healed and runs, and the clients have stopped. */
export async function judge(cluster: LocalCluster, history: History): Promise<string[]> {
  const problems = await judgeHashes(cluster)
  problems.push(...judgeLists(history.lines), ...(await judgeHistory(history.path)))
  problems.push(...judgeProcesses(cluster))
  return problems
}
