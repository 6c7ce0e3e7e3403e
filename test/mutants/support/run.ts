/** The command line of `npm run test:mutants`. ../README.md describes its flags. */
import { mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { loadMutants, REPOSITORY } from './catalog.js'
import { judgeAll } from './judge.js'
import type { Named } from './mutant.js'
import { changedFiles, sample } from './sample.js'
import { page } from './table.js'

const WAYS = ['mode', 'test', 'world', 'twins'] as const

const { values } = parseArgs({
  options: {
    sample: { type: 'boolean', default: false },
    only: { type: 'string', multiple: true, default: [] },
    by: { type: 'string' },
    'first-seed': { type: 'string', default: '1' },
    'max-seeds': { type: 'string', default: '500' },
    catches: { type: 'string', default: '1' },
    jobs: { type: 'string', default: String(Math.min(4, availableParallelism())) },
    page: { type: 'boolean', default: false },
  },
})
const mutants = chosen(await loadMutants())
if (mutants.length === 0) usage('these flags leave no bug to judge')
if (values.page) console.log(page(mutants))
else process.exit((await judge()) ? 0 : 1)

function chosen(all: readonly Named[]): Named[] {
  const { only, by } = values
  const find = (name: string) =>
    all.find((one) => one.name === name) ?? usage(`no such bug: ${name}`)
  const named = only.length === 0 ? [...all] : only.map(find)
  const wanted = values.sample ? sample(named, changedFiles(REPOSITORY)) : named
  if (by === undefined) return wanted
  const way = WAYS.find((one) => one === by) ?? usage(`--by: expected one of ${WAYS.join(', ')}`)
  return wanted
    .filter(({ caughtBy }) => way in caughtBy)
    .map((mutant) => ({ ...mutant, caughtBy: { [way]: mutant.caughtBy[way] } }))
}

async function judge(): Promise<boolean> {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-mutants-'))
  process.on('exit', () => rmSync(dir, { recursive: true, force: true, maxRetries: 3 }))
  const failed: string[] = []
  await judgeAll(mutants, {
    dir,
    firstSeed: wholeNumber('first-seed', 0),
    seedsMax: wholeNumber('max-seeds', 1),
    catches: wholeNumber('catches', 1),
    jobs: wholeNumber('jobs', 1),
    report({ name }, verdicts, ms) {
      const isCaught = verdicts.length > 0 && verdicts.every(({ passed }) => passed)
      if (!isCaught) failed.push(name)
      const lines = verdicts.map(({ line }) => line).join('; ')
      console.log(
        `${isCaught ? 'passed' : 'FAILED'} ${name} (${(ms / 1_000).toFixed(1)} s): ${lines}`,
      )
    },
  })
  const again = `npm run test:mutants -- --first-seed ${values['first-seed']}`
  if (failed.length > 0) console.log(`again: ${[again, ...failed].join(' --only ')}`)
  const counts = `${mutants.length - failed.length} passed, ${failed.length} failed, 0 skipped`
  console.log(`mutants: ${counts}; ${Math.round(performance.now() / 1_000)} s`)
  return failed.length === 0
}

function wholeNumber(flag: 'first-seed' | 'max-seeds' | 'catches' | 'jobs', min: number): number {
  const text = values[flag]
  if (/^\d{1,15}$/.test(text) && Number(text) >= min) return Number(text)
  return usage(`--${flag}: expected a whole number from ${min} up, got ${text}`)
}

function usage(problem: string): never {
  console.error(`mutants: ${problem}`)
  process.exit(2)
}
