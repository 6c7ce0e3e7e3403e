/** Searches for a seed in which a check of the simulator reports a planted bug. */

import { MODES, type ModeName } from '../../../src/self-test/modes.js'
import type { Job } from '../../../src/sim/job.js'
import type { Verdict } from './mutant.js'

export type Outcome =
  | { readonly type: 'passed' }
  /** `caught`: by a check. `thrown`: by the product itself. `aborted`: the process hung or ended. */
  | { readonly type: 'caught' | 'thrown' | 'aborted'; readonly name: string }

interface Runner {
  run(job: Job): Promise<Outcome>
}

export interface Search {
  readonly firstSeed: number
  readonly seedsMax: number
  /** The search ends when so many seeds have caught the bug. One is enough to pass. */
  readonly catches: number
}

/** A seed that hangs costs minutes, so the search ends after this many. */
const ABORTED_MAX = 5

export async function bySeeds(
  { planted, unchanged }: { readonly planted: Runner; readonly unchanged: Runner },
  mode: ModeName,
  { firstSeed, seedsMax, catches }: Search,
): Promise<Verdict> {
  const caught: string[] = []
  const remarks = new Set<string>()
  let [ran, aborted] = [0, 0]
  while (ran < seedsMax && caught.length < catches && aborted < ABORTED_MAX) {
    const job = { ...MODES[mode], seed: firstSeed + ran++ }
    const outcome = await planted.run(job)
    if (outcome.type === 'passed') continue
    if (outcome.type === 'aborted') aborted++
    const without = await unchanged.run(job)
    if (without.type !== 'passed')
      remarks.add(`${without.name} WITHOUT THE BUG: ${replayCommand(job)}`)
    else if (outcome.type === 'caught') caught.push(`${outcome.name} in seed ${job.seed}`)
    else remarks.add(`not counted: ${outcome.name}`)
  }
  const parts = [`${caught.length} of ${ran} seeds of ${mode}`, ...caught.slice(0, 1), ...remarks]
  return { passed: caught.length > 0, line: parts.join(', ') }
}

function replayCommand(job: Job): string {
  return [
    `quorate sim --protocol ${job.protocol} --for ${job.forMs}ms --seed ${job.seed}`,
    job.machine === 'etcd' && '--machine etcd',
    job.wholeNodes && '--whole-nodes',
    job.tables && '--tables',
    job.progress && '--progress',
    job.reads && '--reads',
    job.smallLimits && '--small-limits',
    job.memberChanges && '--member-changes',
    job.faults && `--faults ${job.faults.join()}`,
  ]
    .filter(Boolean)
    .join(' ')
}
