// `node test/suites/tables/simulated/run.ts [--first-seed N] [--seeds N] [--stories] [right] [mistakes]`, on Node 24
// after a build. The right version of each program has to pass. A default run has to find each mistake, and its seed
// alone has to give the same story.
import { parseArgs } from 'node:util'
import type { SimulationError } from 'quorate/tables'
import { PROGRAMS } from './programs.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    'first-seed': { type: 'string', default: '1' },
    seeds: { type: 'string', default: '1000' },
    stories: { type: 'boolean', default: false },
  },
})
const firstSeed = Number(values['first-seed'])
const parts = positionals.length > 0 ? positionals : ['mistakes', 'right']
const results: boolean[] = []

async function timed<R>(work: Promise<R>): Promise<[R | SimulationError, string]> {
  const before = process.cpuUsage()
  const result = await work.catch((error: SimulationError) => error)
  const { user, system } = process.cpuUsage(before)
  return [result, `${((user + system) / 1e6).toFixed(1)} s of CPU`]
}

function print(isRight: boolean, line: string): void {
  results.push(isRight)
  console.log(`${isRight ? 'ok    ' : 'FAILED'} ${line}`)
}

for (const [name, { MISTAKES, simulate }] of Object.entries(PROGRAMS)) {
  for (const mistake of parts.includes('mistakes') ? MISTAKES : []) {
    const [found, cpu] = await timed(simulate({ firstSeed }, mistake))
    if (!(found instanceof Error) || found.reason !== 'Failed') {
      print(
        false,
        `${name} ${mistake}: not found, ${cpu}${found instanceof Error ? `\n${found.stack}` : ''}`,
      )
      continue
    }
    const [again] = await timed(simulate({ seed: found.seed }, mistake))
    const repeats = again instanceof Error && again.message === found.message
    const story = `${found.story.length} lines${repeats ? '' : ', which do not repeat'}`
    print(repeats, `${name} ${mistake}: seed ${found.seed}, ${cpu}, ${story}`)
    if (values.stories) console.log(`\n${found.message}\n`)
  }
  if (!parts.includes('right')) continue
  const [report, cpu] = await timed(simulate({ firstSeed, seeds: Number(values.seeds) }))
  const isRight = !(report instanceof Error)
  print(isRight, `${name}: ${cpu}, ${isRight ? JSON.stringify(report) : report.stack}`)
}
const failed = results.filter((isRight) => !isRight).length
console.log(`simulated tables: ${results.length - failed} passed, ${failed} failed, 0 skipped`)
process.exitCode = failed === 0 && results.length > 0 ? 0 : 1
