import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { ATTACKS, numbersWithout } from '../../mutants/support/attacks.js'
import { loadMutants } from '../../mutants/support/catalog.js'
import { killersOf } from '../../mutants/support/killers.js'
import { mutated, type Named, occurrences } from '../../mutants/support/mutant.js'
import { SEEDS } from '../../mutants/support/seeds.js'
import { markdown, median, page, totals } from '../../mutants/support/table.js'
import { PBFT_MUTANTS } from '../../worlds/pbft-mutants.mjs'
import { asOne } from '../../worlds/planting.mjs'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const source = (file: string) => readFileSync(`${root}/src/${file}`, 'utf8')
const mutants = await loadMutants(`${root}/test/mutants`)

/**
 * Bugs that unit tests find as well. The simulator must find them, too, since it has no log, gate, snapshot or
 * retry of its own.
 */
const OF_THE_SIMULATOR = [
  'gate-opens-one-batch-early',
  'records-not-checksummed',
  'sessions-left-out-of-the-snapshot',
  'client-retries-unknown-as-new',
] as const

const example: Named = {
  name: 'example',
  file: 'x.ts',
  find: 'a < b',
  replace: 'a <= b',
  why: 'An example.',
  seed: 3,
  caughtBy: 'one-leader',
  needsFaults: true,
}

describe('the planted bugs', () => {
  it('are at least forty', () => {
    expect(mutants.length).toBeGreaterThanOrEqual(40)
  })

  // If the source text of a bug has changed, change the bug in the same commit.
  it.each(mutants)('$name matches exactly one place of src/$file', (mutant) => {
    expect(occurrences(source(mutant.file), mutant.find)).toBe(1)
    expect(mutated(source(mutant.file), mutant)).not.toBe(source(mutant.file))
  })

  it.each(PBFT_MUTANTS)('$name, for small worlds and Twins, matches as well', (bug) => {
    const { find, replace } = asOne(bug)
    expect(replace).not.toBe(find)
  })

  it('have a description of one line', () => {
    for (const { why, name } of mutants) expect(why, name).toMatch(/^\S.{19,}\.$/)
  })

  it('have a seed and a check, or neither', () => {
    for (const { seed, caughtBy, name } of mutants)
      expect(seed === null, name).toBe(caughtBy === null)
  })

  it('have a seed or a test that finds them', () => {
    const byTest = new Set(killersOf(mutants).map(({ mutant }) => mutant))
    const open = mutants.filter(({ name, seed }) => seed === null && !byTest.has(name))
    expect(open.map(({ name }) => name)).toEqual([])
  })

  it('of the log, the gate, the sessions and the client are found by the simulator', () => {
    const seeds = new Map(mutants.map(({ name, seed }) => [name, seed]))
    for (const name of OF_THE_SIMULATOR) expect(seeds.get(name), name).toBeGreaterThan(0)
  })

  it('are all that have a recorded seed', () => {
    expect(mutants.map(({ name }) => name)).toEqual(expect.arrayContaining(Object.keys(SEEDS)))
  })
})

describe('the attack list', () => {
  it('has a row for each attack that names a defence', () => {
    expect(numbersWithout(ATTACKS)).toEqual([])
    expect(numbersWithout(ATTACKS.filter(({ numbers }) => !numbers.includes(17)))).toEqual([17])
  })

  it.each(ATTACKS)(
    '$mutant is a planted bug, and the title of its test begins with the numbers',
    (attack) => {
      const { mutant, numbers, test } = attack
      expect(mutants.map(({ name }) => name)).toContain(mutant)
      const named = /^(\d+(?:, \d+)*): /.exec(test)?.[1]?.split(', ').map(Number) ?? []
      for (const number of numbers) expect(named).toContain(number)
    },
  )
})

describe('mutated', () => {
  it('changes exactly one place', () => {
    expect(mutated('if (a < b) c()', example)).toBe('if (a <= b) c()')
  })

  it('does not interpret the replacement', () => {
    expect(mutated('a < b', { ...example, replace: '$& $1' })).toBe('$& $1')
  })

  it('rejects a text that matches never or twice', () => {
    expect(() => mutated('b > a', example)).toThrow('example: `find` matches 0 times in src/x.ts')
    expect(() => mutated('a < b && a < b', example)).toThrow('matches 2 times')
  })
})

describe('the table', () => {
  it('counts a bug that was not caught as more than any number of seeds', () => {
    expect(median([1, 2, 30])).toBe(2)
    expect(median([4, 1, 2, 30])).toBe(3)
    expect(median([1, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY])).toBe(
      Number.POSITIVE_INFINITY,
    )
    const lost = { ...example, seed: null, caughtBy: null }
    expect(totals([example, lost, { ...example, seed: 9 }])).toBe(
      '3 bugs, 2 caught by seeds, 0 by their test alone; ' +
        'seeds until caught: median 9, at most 9; ' +
        'not seen in 20 seeds without faults: 3',
    )
    expect(markdown([lost])).toContain('**not caught**')
    const killer = { file: 'wal/x.test.ts', test: 'is refused' }
    expect(markdown([{ ...lost, killer }])).toContain('| | [its test](../unit/wal/x.test.ts) |')
    expect(totals([example, { ...lost, killer }])).toContain('1 caught by seeds, 1 by their test')
  })

  it('has a row for each bug and each attack', () => {
    expect(page([example])).toContain('| 3 | `one-leader` |')
    expect(page([example]).match(/^\| (?!bug|attack )/gm)).toHaveLength(1 + ATTACKS.length)
  })
})
