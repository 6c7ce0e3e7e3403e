/** The page that `--page` prints: every planted bug, and the attack list. */
import { ATTACKS, type Attack } from './attacks.js'
import { killersOf } from './killers.js'
import type { Named } from './mutant.js'

/** The median number of seeds. Bugs that were not caught count as more than any number. */
export function median(seeds: readonly number[]): number {
  const sorted = [...seeds].sort((a, b) => a - b)
  const upper = sorted[Math.floor(sorted.length / 2)] ?? 0
  const lower = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0
  return upper === lower ? upper : (lower + upper) / 2
}

/** The numbers of bugs, of those caught by seeds and by a test alone, and the median and maximum of the seeds. */
export function totals(mutants: readonly Named[]): string {
  const judged = mutants.filter(({ seed, name }) => seed !== null || testOf(mutants, name) === null)
  const seeds = judged.map(({ seed }) => seed ?? Number.POSITIVE_INFINITY)
  const caught = seeds.filter(Number.isFinite)
  const quiet = judged.filter(({ needsFaults }) => needsFaults).length
  return (
    `${mutants.length} bugs, ${caught.length} caught by seeds, ` +
    `${mutants.length - judged.length} by their test alone; ` +
    `seeds until caught: median ${median(seeds)}, at most ${Math.max(0, ...caught)}; ` +
    `not seen in 20 seeds without faults: ${quiet}`
  )
}

function testOf(mutants: readonly Named[], name: string): string | null {
  const killer = killersOf(mutants).find(({ mutant }) => mutant === name)
  return killer === undefined ? null : `[its test](../unit/${killer.file})`
}

export function markdown(mutants: readonly Named[]): string {
  const rows = mutants.map(({ name, why, seed, caughtBy, needsFaults }) => {
    const without = needsFaults ? '' : ', even without faults'
    const test = testOf(mutants, name)
    const check = seed === null ? null : `\`${caughtBy}\`${without}`
    const checks = [check, test].filter((one) => one !== null).join(', ')
    return `| ${name} | ${why.replaceAll('|', '\\|')} |${seed === null ? '' : ` ${seed}`} | ${checks || '**not caught**'} |`
  })
  const head = ['| bug | what it does | seeds until caught | by which check |', '|---|---|---|---|']
  return [`${totals(mutants)}.`, '', ...head, ...rows].join('\n')
}

/** A row for each attack, with its defence, the test of it, and the mutant that fails this test. */
function attackRows(attacks: readonly Attack[]): string {
  const rows = attacks.map(({ numbers, defence, file, test, mutant }) => {
    const name = test.replaceAll('|', '\\|')
    return `| ${numbers.join(', ')} | ${defence} | [${name}](../unit/${file}) ` + `| ${mutant} |`
  })
  return ['| attack | defence | test | the mutant without it |', '|---|---|---|---|', ...rows].join(
    '\n',
  )
}

export function page(mutants: readonly Named[]): string {
  return `# Planted bugs\n\n${markdown(mutants)}\n\n## Attacks\n\n${attackRows(ATTACKS)}\n`
}
