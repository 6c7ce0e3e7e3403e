import { describe, expect, it } from 'vitest'
import type { Job } from '../../../src/sim/job.js'
import { bySeeds, type Outcome } from '../../mutants/support/by-seeds.js'
import { byTest } from '../../mutants/support/by-test.js'

describe('the search for a seed', () => {
  type Failures = Record<number, Outcome['type']>
  const runner = (failures: Failures) => ({
    run: async ({ seed }: Job) => ({ type: failures[seed] ?? 'passed', name: 'x' }),
  })
  const search = (planted: Failures, unchanged: Failures = {}, catches = 1) =>
    bySeeds({ planted: runner(planted), unchanged: runner(unchanged) }, 'raft-small', {
      firstSeed: 11,
      seedsMax: 10,
      catches,
    })

  it('ends when enough seeds have caught the bug', async () => {
    const failures: Failures = { 13: 'caught', 15: 'caught', 16: 'caught' }
    expect(await search(failures)).toEqual({
      passed: true,
      line: '1 of 3 seeds of raft-small, x in seed 13',
    })
    expect((await search(failures, {}, 2)).line).toMatch(/^2 of 5 /)
  })

  it('stays within its seeds', async () => {
    expect((await search({ 10: 'caught', 21: 'caught' })).passed).toBe(false)
  })

  it.each(['thrown', 'aborted'] as const)('goes on after a seed that has %s', async (type) => {
    expect((await search({ 11: type })).passed).toBe(false)
    expect((await search({ 11: type, 20: 'caught' })).passed).toBe(true)
  })

  it('does not count a seed that the unchanged sources fail, and prints its command', async () => {
    const { passed, line } = await search({ 12: 'caught' }, { 12: 'caught' })
    expect(passed).toBe(false)
    expect(line).toMatch(/quorate sim --protocol raft --for \w+ --seed 12 --small-limits$/)
  })
})

it('a test catches a bug only if it passes without it and fails with it', () => {
  const test = { file: 'x.test.ts', title: 'votes once' }
  const passes = { title: 'a node votes once', failure: null }
  const fails = { ...passes, failure: 'twice' }
  expect(byTest(test, [passes], [fails]).passed).toBe(true)
  expect(byTest(test, [passes], [passes, { ...fails, title: 'another' }]).passed).toBe(false)
  expect(byTest(test, [fails], [fails]).passed).toBe(false)
  expect(byTest(test, [], [fails]).passed).toBe(false)
})
