/**
 * Runs each seed in two processes. If the results differ, something other than the seed has
 * influenced the run.
 */
import { createHash } from 'node:crypto'
import type { SeedReport } from '../../sim/index.js'

export class Doublecheck {
  /** The digest of the first process's report, by seed. */
  readonly #first = new Map<number, string>()

  first(report: SeedReport): void {
    this.#first.set(report.seed, digestOf(report))
  }

  /**
   * Takes a seed's second report, and returns the final one. The seed fails if the two reports
   * differ, whatever their verdicts.
   */
  second(report: SeedReport): SeedReport {
    if (this.#first.get(report.seed) === digestOf(report)) return report
    return {
      ...report,
      verdict: 'failed',
      failure: {
        invariant: 'determinism',
        message: `two processes ran seed ${report.seed} and report different histories`,
        atMs: report.simulatedMs,
        atStep: report.steps,
      },
    }
  }
}

/** A digest of the whole report, including the hash of the trace. */
function digestOf(report: SeedReport): string {
  return createHash('sha256').update(JSON.stringify(report)).digest('hex')
}
