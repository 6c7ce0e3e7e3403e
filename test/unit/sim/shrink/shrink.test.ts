import { describe, expect, it } from 'vitest'
import { Violation } from '../../../../src/sim/checkers/violation.js'
import { runOptionsOf } from '../../../../src/sim/job.js'
import { raftSim } from '../../../../src/sim/raft.js'
import { attempt, eventsOf } from '../../../../src/sim/shrink/attempt.js'
import {
  parseRecipe,
  printRecipe,
  type Recipe,
  RecipeError,
  swarmOf,
  wholeRun,
} from '../../../../src/sim/shrink/recipe.js'
import { shrink } from '../../../../src/sim/shrink/shrink.js'
import { drawSwarm } from '../../../../src/sim/swarm.js'
import { searchSeeds, seedsUntil } from '../../../support/seeds.js'

/**
 * Raft with a check that fails when a node leads after it had followed another leader, so any change of leader is
 * a failure.
 */
const touchy: typeof raftSim = {
  ...raftSim,
  newChecker: () => {
    const checker = raftSim.newChecker()
    const led = new Set<string>()
    return new Proxy(checker, {
      get(target, name) {
        const value: unknown = Reflect.get(target, name, target)
        if (typeof value !== 'function') return value
        if (name !== 'sent') return value.bind(target)
        return (from: string, to: string, message: { readonly type: string }) => {
          if (message.type === 'AppendEntries') led.add(from)
          if (led.size > 1) throw new Violation('touchy', `${[...led].join(' and ')} have led`)
          Reflect.apply(value, target, [from, to, message])
        }
      },
    })
  },
}

describe('shrink', () => {
  it('reduces a failing run deterministically, and it still fails in the same way', {
    tags: 'slow',
  }, () => {
    for (const seed of seedsUntil(
      'a failure that 40 runs reduce to a third, and to no more time',
    )) {
      const run = () =>
        shrink(wholeRun(seed, 5_000), { run: (one) => attempt(touchy, one), runsMax: 40 })
      const first = run()
      if (first === null) continue
      expect(first.before.kind).toBe('touchy')
      expect(first.after.kind).toBe('touchy')
      expect(first.runs).toBeLessThanOrEqual(40)
      const [before, after] = [eventsOf(first.before), eventsOf(first.after)]
      expect(after).toBeLessThanOrEqual(before)
      if (before <= 40 || after >= before / 3) continue
      if (first.after.report.simulatedMs > first.before.report.simulatedMs) continue
      expect(run()?.recipe).toEqual(first.recipe)
      // A recipe that was printed and parsed gives the same run, event for event.
      const again = attempt(touchy, parseRecipe(printRecipe(first.recipe)))
      expect(again.report).toEqual(first.after.report)
      return
    }
  })

  it('distinguishes failures, and stops when requested', () => {
    let runs = 0
    const recipe = wholeRun(1, 1_000)
    const real = attempt(raftSim, { ...recipe, kinds: [], brief: true })
    const result = shrink(recipe, {
      run: () => {
        runs++
        return { ...real, kind: runs === 1 ? 'one' : 'other' }
      },
      runsMax: 1_000,
      shouldStop: () => runs >= 9,
    })
    expect(result?.recipe).toEqual(recipe)
    expect(result?.after.kind).toBe('one')
    expect(result?.whole).toBe(false)
    expect(runs).toBe(9)
  })

  it('removes events together if none can be removed alone', () => {
    const recipe = wholeRun(1, 1_000)
    const real = attempt(raftSim, { ...recipe, kinds: [], brief: true })
    const all = Array.from({ length: 40 }, (_, i) => i)
    const result = shrink(recipe, {
      run: ({ strikes, operations }) => {
        const happened = { strikes: strikes ?? all, messages: [], operations: operations ?? all }
        const fails = happened.strikes.length === happened.operations.length
        return { ...real, happened, kind: fails ? 'as many of both' : null }
      },
      runsMax: 2_000,
    })
    if (result === null) throw new Error('it failed before')
    expect(eventsOf(result.before)).toBe(80)
    // Few enough for a person to follow.
    expect(eventsOf(result.after)).toBeLessThanOrEqual(50)
    expect(result.after.kind).toBe('as many of both')
    expect(result.whole).toBe(true)
  })

  it('tries a shorter recovery, and confirms failures with the full time', () => {
    const recipe = wholeRun(1, 1_000)
    const real = attempt(raftSim, { ...recipe, kinds: [], brief: true, nodes: 3 })
    const lasting = 'liveness: operations succeed again: not within N ms'
    const runs: [number, number | null][] = []
    const result = shrink(recipe, {
      // With fewer than three nodes this run recovers slowly, within a minute.
      run: ({ healMs, nodes }) => {
        runs.push([healMs, nodes])
        const isSlow = nodes !== null && nodes < 3
        return { ...real, kind: isSlow && healMs === 60_000 ? null : lasting }
      },
      runsMax: 200,
    })
    expect(runs.slice(0, 3)).toEqual([
      [60_000, null],
      [10_000, null],
      [60_000, null],
    ])
    expect(runs).toContainEqual([10_000, 1])
    expect(result?.recipe).toMatchObject({ healMs: 10_000, nodes: null })
  })

  it('does not count operations without a request as a failure', () => {
    const recipe = { ...wholeRun(1, 1_000), kinds: [], brief: true, progress: 1 }
    expect(attempt(raftSim, recipe).kind).toBeNull()
    expect(attempt(raftSim, { ...recipe, operations: [], healMs: 20_000 }).kind).toBe(
      'liveness: liveness: operations are asked again: not within N ms',
    )
  })

  it('returns null for a run that does not fail', () => {
    const run = () => attempt(raftSim, { ...wholeRun(1, 1_000), kinds: [], brief: true })
    expect(shrink(wholeRun(1, 1_000), { run, runsMax: 10 })).toBeNull()
  })

  it('executes only the events that a recipe keeps', () => {
    // A pause strikes whatever else has happened. Other faults need a leader, or data to damage.
    const recipeOf = (seed: number): Recipe => ({
      ...wholeRun(seed, 3_000),
      brief: true,
      nodes: 3,
      kinds: ['paused', 'message-lost'],
    })
    const all = searchSeeds(
      (seed) => attempt(raftSim, recipeOf(seed)),
      ({ happened }) => Object.values(happened).every((events) => events.length > 2),
    )
    const recipe = recipeOf(all.report.seed)
    const strikes = all.happened.strikes.slice(0, 1)
    const operations = all.happened.operations.slice(0, 2)
    const few = attempt(raftSim, { ...recipe, strikes, messages: [], operations })
    expect(few.happened).toEqual({ strikes, messages: [], operations })
  })
})

it('a recipe repeats a seed with small limits and changing members', () => {
  const [seed, protocol, forMs] = [5, 'raft', 1_000] as const
  const changes = { smallLimits: true, memberChanges: true }
  const job = { seed, protocol, forMs, nodes: null, faults: null, liars: null, ...changes }
  const { adjust } = runOptionsOf({ ...job, machine: 'ledger' })
  expect(swarmOf({ ...wholeRun(seed, forMs), ...changes })).toEqual(adjust?.(drawSwarm(seed)))
})

describe('a recipe in a file', () => {
  it('reports errors in a recipe', () => {
    const printed = printRecipe(wholeRun(7, 1_000))
    expect(parseRecipe(printed)).toEqual(wholeRun(7, 1_000))
    const older = printed.replace(/ "(progress|healMs|smallLimits|memberChanges)": \w+,\n/g, '')
    expect(older).not.toMatch(/healMs|smallLimits/)
    expect(parseRecipe(older)).toEqual(wholeRun(7, 1_000))
    for (const [from, to] of [
      ['"format": 1', '"format": 2'],
      ['"seed": 7', '"seed": -7'],
      ['"kinds": null', '"kinds": ["rain"]'],
      ['"nodes": null', '"nodes": 0'],
      ['{', '['],
    ] as const)
      expect(() => parseRecipe(printed.replace(from, to)), to).toThrow(RecipeError)
  })
})
