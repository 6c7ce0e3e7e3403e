import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { PBFT_WORLDS } from '../../../src/self-test/explore/pbft/list.js'
import { RAFT_WORLDS } from '../../../src/self-test/explore/raft-worlds.js'
import { loadMutants, REPOSITORY } from '../../mutants/support/catalog.js'
import { mutated, type Named } from '../../mutants/support/mutant.js'
import { page } from '../../mutants/support/table.js'

const source = (file: string) => readFileSync(`${REPOSITORY}/src/${file}`, 'utf8')
const mutants = await loadMutants()
const attacks = mutants.flatMap(({ attack, ...row }) => (attack ? { ...row, ...attack } : []))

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
  caughtBy: { mode: 'raft' },
}

describe('the planted bugs', () => {
  it('are more than 350', () => {
    expect(mutants.length).toBeGreaterThan(350)
  })

  // If the source text of a bug has changed, change the bug in the same commit.
  it.each(mutants)('$name matches exactly one place of src/$file', (mutant) => {
    expect(mutated(source(mutant.file), mutant)).not.toBe(source(mutant.file))
  })

  // A bug with an undeclared name only throws a ReferenceError, which would pass for a catch by its test.
  it('use only names that the source declares', { tags: 'slow' }, () => {
    const cwd = mkdtempSync(join(tmpdir(), 'quorate-mutated-'))
    onTestFinished(() => rmSync(cwd, { recursive: true }))
    for (const mutant of mutants)
      writeFileSync(join(cwd, `${mutant.name}.ts`), mutated(source(mutant.file), mutant))
    const biome = join(REPOSITORY, 'node_modules/@biomejs/biome/bin/biome')
    const args = [biome, 'lint', '--only=correctness/noUndeclaredVariables']
    const { status, stderr } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8' })
    expect(status, stderr).toBe(0)
  })

  it('have a description of one line', () => {
    for (const { why, name } of mutants) expect(why, name).toMatch(/^\S.{19,}\.$/)
  })

  it('name what catches them, and a test if seeds rarely do', () => {
    for (const { name, caughtBy } of mutants) {
      const { mode, rare, test, world } = caughtBy
      expect(rare ? mode && test : (mode ?? test ?? world), name).toBeDefined()
    }
  })

  it('name test files and worlds that exist', () => {
    const worlds = [
      ...RAFT_WORLDS.map(({ name }) => `raft/${name}`),
      ...PBFT_WORLDS.map(({ name }) => `pbft/${name}`),
    ]
    for (const { name, caughtBy } of mutants) {
      const { test, world } = caughtBy
      if (test) expect(existsSync(`${REPOSITORY}/test/unit/${test.file}`), name).toBe(true)
      if (world) expect(worlds, name).toContain(world)
    }
  })

  it('of the log, the gate, the sessions and the client are found by the simulator', () => {
    const bySeeds = mutants.filter(({ caughtBy }) => caughtBy.mode && !caughtBy.rare)
    for (const name of OF_THE_SIMULATOR) expect(bySeeds.map((one) => one.name)).toContain(name)
  })
})

describe('the attacks', () => {
  it('have a defence each, except for the three that do not apply', () => {
    const defended = attacks.flatMap(({ numbers }) => numbers)
    const all = Array.from({ length: 32 }, (_, i) => i + 1)
    expect(all.filter((number) => !defended.includes(number))).toEqual([8, 11, 32])
  })

  it.each(attacks)(
    '$name has a test whose title begins with its numbers',
    ({ numbers, caughtBy }) => {
      const named = caughtBy.test?.title.split(':')[0]?.split(', ').map(Number)
      expect(named).toBeDefined()
      for (const number of numbers) expect(named).toContain(number)
    },
  )
})

describe('mutated', () => {
  it('changes exactly one place', () => {
    expect(mutated('if (a < b) c()', example)).toBe('if (a <= b) c()')
  })

  it('applies further edits', () => {
    expect(mutated('a < b; c', { ...example, also: [{ find: 'c', replace: 'd' }] })).toBe(
      'a <= b; d',
    )
  })

  it('does not interpret the replacement', () => {
    expect(mutated('a < b', { ...example, replace: '$& $1' })).toBe('$& $1')
  })

  it('rejects a text that matches never or twice', () => {
    expect(() => mutated('b > a', example)).toThrow('example: `find` matches 0 times in src/x.ts')
    expect(() => mutated('a < b && a < b', example)).toThrow('matches 2 times')
  })
})

it('the page has a row for each bug and each attack', () => {
  expect(page([example])).toContain('| example | An example. | seeds of `raft` |')
  expect(page(mutants).match(/^\| (?!bug |attack |---)/gm)).toHaveLength(
    mutants.length + attacks.length,
  )
})
