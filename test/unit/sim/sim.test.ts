import { describe, expect, it } from 'vitest'
import { FAULT_KINDS, NAMED_ONLY_KINDS, TIME_KINDS } from '../../../src/sim/faults.js'
import { raftSim } from '../../../src/sim/raft.js'
import { runSeed } from '../../../src/sim/run/run.js'
import { runUntil, searchSeeds, seedsUntil } from '../../support/seeds.js'
import {
  appliesTwice,
  countsItselfEarly,
  forgetsVote,
  gateOpen,
  lyingRefusal,
  staleReads,
} from './planted.js'

describe('a seed', () => {
  it('gives the same history in every run', { tags: 'slow' }, () => {
    for (const seed of [3, 11]) {
      const once = runSeed({ sim: raftSim, seed, forMs: 2_000 })
      const again = runSeed({ sim: raftSim, seed, forMs: 2_000 })
      expect(again).toEqual(once)
    }
  })

  it('is not changed by tracing', { tags: 'slow' }, () => {
    const lines: string[] = []
    const seed = { sim: raftSim, seed: 4, forMs: 2_000 }
    const watched = runSeed({ ...seed, trace: (line) => lines.push(line) })
    expect(watched).toEqual(runSeed(seed))
    expect(lines.length).toBeGreaterThan(1_000)
  })

  it('differs from the next one', { tags: 'slow' }, () => {
    const demands = { operations: 0, faults: 0, progress: 0 }
    const hashes = [1, 2, 3, 4].map(
      (seed) => runSeed({ sim: raftSim, seed, forMs: 1_000, demands }).traceHash,
    )
    expect(new Set(hashes).size).toBe(4)
  })
})

describe('a seed with given kinds of faults', () => {
  it('has exactly those', { tags: 'slow' }, () => {
    const kinds = new Set(['message-lost', 'process-killed'] as const)
    const report = runUntil('raft', ({ faults }) => Object.keys(faults).length >= kinds.size, {
      adjust: (drawn) => ({ ...drawn, kinds, nodes: 3 }),
    })
    expect(Object.keys(report.faults).sort()).toEqual([...kinds])
    const quiet = { faultFree: true, kinds: new Set<never>() }
    const calm = runSeed({ sim: raftSim, seed: 2, adjust: (drawn) => ({ ...drawn, ...quiet }) })
    expect(calm.faults).toEqual({})
    expect(calm.verdict).toBe('ok')
  })
})

describe('Raft', () => {
  it('keeps its promises in many seeds in which enough happened', { tags: 'slow' }, () => {
    // Byzantine faults are excluded, as Raft does not tolerate them. Nor does it read a wall clock.
    const kinds = FAULT_KINDS.filter(
      (kind) =>
        !kind.startsWith('byzantine-') && ![...TIME_KINDS, ...NAMED_ONLY_KINDS].includes(kind),
    )
    const struck = new Set<string>()
    let runs = 0
    let voided = 0
    for (const seed of seedsUntil('the last kind of fault, with at most one void run in twelve')) {
      const report = runSeed({ sim: raftSim, seed, forMs: 3_000 })
      expect(report.failure, `seed ${seed}`).toBeNull()
      expect(report.undecided).toBe(0)
      runs++
      if (report.verdict === 'void') voided++
      for (const kind of Object.keys(report.faults)) struck.add(kind)
      if (struck.size >= kinds.length && runs >= 12 * Math.max(1, voided)) break
    }
    expect([...struck].sort()).toEqual(kinds.sort())
  })
})

describe('a planted bug is detected:', { tags: 'slow' }, () => {
  const planted = {
    gateOpen,
    countsItselfEarly,
    forgetsVote,
    staleReads,
    appliesTwice,
    lyingRefusal,
  }
  const invariants: { readonly [name in keyof typeof planted]: readonly string[] } = {
    gateOpen: [
      'durable-match',
      'durable-commit',
      'one-vote',
      'durable-term',
      'one-leader',
      'durable-batch',
    ],
    countsItselfEarly: ['durable-commit', 'one-leader'],
    forgetsVote: ['durable-vote'],
    staleReads: ['read-index', 'linearizable', 'exactly-once'],
    appliesTwice: ['apply-order'],
    lyingRefusal: ['linearizable', 'exactly-once', 'liveness'],
  }
  for (const [name, sim] of Object.entries(planted)) {
    it(name, () => {
      const expected: readonly string[] = invariants[name as keyof typeof planted]
      searchSeeds(
        (seed) => runSeed({ sim, seed }),
        ({ failure }) => expected.includes(failure?.invariant ?? ''),
      )
    })
  }
})
