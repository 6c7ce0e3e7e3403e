/** One run: a cluster, its clients, faults and the verdict. The files of a failed run are kept. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { LocalCluster, type LocalOptions } from '../../../../src/cli/local/cluster.js'
import { Workload } from './clients.js'
import { History } from './history.js'
import { read, readList } from './operations.js'
import { judge } from './verdict.js'

/** The time until all nodes follow a leader after a start or a heal. A busy machine takes some seconds. */
const RECOVERY_MS_MAX = 45_000
/** The time until an operation succeeds after the heal. */
const PROGRESS_MS_MAX = 30_000
/** The timeout of the final read of a key. */
const FINAL_READ_MS = 30_000
const FINAL_READS_AT_ONCE = 16

const FLAGS = [
  // Above the longest stall that a node showed on a busy machine with two cores.
  ...['--election-timeout', '600', '--heartbeat-interval', '60'],
  // Small, so that a node that was down for seconds needs a snapshot.
  ...['--snapshot-count', '400'],
  '--enable-fault-injection',
]

export interface Running {
  readonly cluster: LocalCluster
  readonly workload: Workload
  readonly history: History
  readonly seed: number
}

export interface RunOptions extends Pick<LocalOptions, 'protocol' | 'nodes' | 'dataDirs'> {
  readonly name: string
  readonly seed: number
  /** Injects the faults. Afterwards every node runs and no fault is left. */
  readonly nemesis: (running: Running) => Promise<void>
}

export interface RunReport {
  readonly completed: number
  readonly unknown: number
}

/** Throws with everything that is wrong, the folder of the files, and the command that repeats the run. */
export async function chaosRun(options: RunOptions): Promise<RunReport> {
  const base = process.env['CHAOS_DIR'] ?? join(tmpdir(), 'quorate-chaos')
  mkdirSync(base, { recursive: true })
  const root = mkdtempSync(join(base, `${options.name.replaceAll(' ', '-')}-${options.seed}-`))
  const cluster = await LocalCluster.create({
    ...options,
    root,
    flags: FLAGS,
    waitMsMax: RECOVERY_MS_MAX,
  })
  const history = new History(join(root, 'history.jsonl'))
  const workload = new Workload(history, cluster, options.seed)
  const problems: string[] = []
  try {
    for (const node of cluster.nodes) node.start()
    await cluster.healthy()
    workload.start()
    await options.nemesis({ cluster, workload, history, seed: options.seed })
    await progress(cluster, workload)
    await workload.stop()
    await readAll(cluster, history)
    await history.close()
    problems.push(...workload.errors.map((error) => `a client: ${error.stack ?? error.message}`))
    problems.push(...(await judge(cluster, history)))
  } catch (error) {
    problems.push(error instanceof Error ? (error.stack ?? error.message) : String(error))
  } finally {
    await workload.stop()
    await cluster.close()
    await history.close()
  }
  const report = { completed: history.completed, unknown: history.counts.info }
  if (problems.length === 0) {
    if (process.env['CHAOS_KEEP'] === undefined) rmSync(root, { recursive: true })
    return report
  }
  const replay = `npm run test:chaos -- --only '${options.name}' --seed ${options.seed} --for ${process.env['CHAOS_FOR_MS']}ms`
  throw new Error(
    [...problems, `evidence: ${root}`, `again: ${replay}`].map((line) => `  ${line}`).join('\n'),
  )
}

/** After the heal every client makes progress, whichever node it uses. */
async function progress(cluster: LocalCluster, workload: Workload): Promise<void> {
  const before = workload.acknowledged
  await cluster.until(
    'progress after the heal',
    async () => (workload.acknowledged > before + 20 ? true : null),
    PROGRESS_MS_MAX,
  )
}

/** The final content of every key: a lost element shows here at the latest. */
async function readAll(cluster: LocalCluster, history: History): Promise<void> {
  const client = cluster.newClient({ commandTimeoutMs: FINAL_READ_MS })
  const keys = [...new Set(history.lines.map((line) => line.key))]
  const look = async (process: number) => {
    for (let key = keys.pop(); key !== undefined; key = keys.pop()) {
      const operation = key.startsWith('l') ? readList(key) : read(key)
      const { f } = operation
      history.add({ process, type: 'invoke', f, key, value: null })
      const { type, value } = await operation.run(client)
      history.add({ process, type, f, key, value })
    }
  }
  try {
    const workers = Array.from({ length: FINAL_READS_AT_ONCE }, (_, i) => look(-1 - i))
    await Promise.all(workers)
  } finally {
    client.close()
  }
}
