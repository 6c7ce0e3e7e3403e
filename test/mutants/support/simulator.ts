/** Runs seeds on a tree in a process of its own, which a planted bug may hang or crash. */
import { type ChildProcess, fork } from 'node:child_process'
import { join } from 'node:path'
import { SIMULATOR_FLAGS } from '../../../src/cli/sim/flags.js'
import type { SeedReport } from '../../../src/sim/index.js'
import type { Job } from '../../../src/sim/job.js'
import type { Outcome } from './by-seeds.js'

/** A seed takes a few seconds at most. */
const STUCK_MS = 180_000
/** Names of checks are lower case with dashes; classes of errors are not. */
const CHECK = /^[a-z][a-z-]*$/

export class Simulator {
  readonly #worker: string
  readonly #outcomes = new Map<string, Promise<Outcome>>()
  #child: ChildProcess | null = null
  #last: Promise<unknown> = Promise.resolve()

  constructor(root: string) {
    this.#worker = join(root, 'dist/cli/sim/worker.js')
  }

  /** Runs jobs one after the other, and each only once. */
  run(job: Job): Promise<Outcome> {
    const key = JSON.stringify(job)
    const known = this.#outcomes.get(key)
    if (known !== undefined) return known
    const outcome = this.#last.then(() => this.#runNow(job))
    this.#last = outcome
    this.#outcomes.set(key, outcome)
    return outcome
  }

  close(): void {
    this.#child?.kill('SIGKILL')
    this.#child = null
  }

  #runNow(job: Job): Promise<Outcome> {
    this.#child ??= fork(this.#worker, { execArgv: [...SIMULATOR_FLAGS] })
    const child = this.#child
    return new Promise((resolve) => {
      const end = (outcome: Outcome): void => {
        clearTimeout(timer)
        child.removeAllListeners()
        resolve(outcome)
      }
      const abort = (): void => {
        end({ type: 'aborted', name: 'no report' })
        this.close()
      }
      const timer = setTimeout(abort, STUCK_MS)
      child.once('message', (report: SeedReport) => end(outcomeOf(report)))
      child.once('exit', abort).once('error', abort).send(job)
    })
  }
}

function outcomeOf({ failure }: SeedReport): Outcome {
  if (failure === null) return { type: 'passed' }
  const name = failure.invariant
  return { type: CHECK.test(name) && name !== 'thrown' ? 'caught' : 'thrown', name }
}
