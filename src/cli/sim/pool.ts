/**
 * Runs seeds in child processes, so that a seed that never ends or crashes is reported by its
 * number.
 */
import { type ChildProcess, fork } from 'node:child_process'
import type { SeedReport } from '../../sim/index.js'
import type { Job } from '../../sim/job.js'
import { WORKER } from '../entry.js'
import { CliError, EXIT } from '../errors.js'
import { SIMULATOR_FLAGS } from './flags.js'

/**
 * The wall-clock timeout of a seed. It catches endless loops within one event, which simulated time
 * cannot detect, and is many times what the slowest seed needs.
 */
const SEED_MS_MAX = 600_000
/** A seed's timeout grows by this many ms for each simulated ms in which faults are injected. */
const MS_PER_FAULTY_MS = 4

function seedMsMax({ forMs }: Job): number {
  return SEED_MS_MAX + MS_PER_FAULTY_MS * forMs
}

/**
 * Runs the seeds in `workers` child processes, and reports each as it ends. Rejects, naming the
 * seed, if a worker fails or does not finish in time.
 */
export async function runPool(
  jobs: Iterable<Job>,
  workers: number,
  onReport: (report: SeedReport) => void,
  msMaxOf: (job: Job) => number = seedMsMax,
): Promise<void> {
  const next = jobs[Symbol.iterator]()
  const children: ChildProcess[] = []
  try {
    await Promise.all(
      Array.from({ length: workers }, () => {
        const child = fork(WORKER, {
          stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
          execArgv: [...SIMULATOR_FLAGS],
        })
        children.push(child)
        return work(child, next, { onReport, msMaxOf })
      }),
    )
  } finally {
    for (const child of children) if (child.connected) child.disconnect()
  }
}

function work(
  child: ChildProcess,
  jobs: Iterator<Job>,
  {
    onReport,
    msMaxOf,
  }: {
    readonly onReport: (report: SeedReport) => void
    readonly msMaxOf: (job: Job) => number
  },
): Promise<void> {
  return new Promise((resolve, reject) => {
    let seed: number | null = null
    let limit: NodeJS.Timeout | undefined
    const more = () => {
      clearTimeout(limit)
      const { value, done } = jobs.next()
      seed = done === true ? null : value.seed
      if (done === true) return resolve()
      child.send(value)
      const ms = msMaxOf(value)
      limit = setTimeout(() => {
        reject(
          new CliError(EXIT.generic, `seed ${value.seed} did not finish within ${ms / 1_000} s`),
        )
        child.kill('SIGKILL')
      }, ms)
    }
    child.on('message', (report: SeedReport) => {
      onReport(report)
      more()
    })
    child.once('error', reject)
    child.once('exit', (code, signal) => {
      clearTimeout(limit)
      if (seed === null) return
      const how = signal ?? `exit code ${code}`
      reject(new CliError(EXIT.generic, `the process that ran seed ${seed} died (${how})`))
    })
    more()
  })
}
