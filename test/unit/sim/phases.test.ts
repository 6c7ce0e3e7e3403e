import { describe, expect, it } from 'vitest'
import { pbftSim } from '../../../src/sim/pbft.js'
import { raftSim } from '../../../src/sim/raft.js'
import { NO_DEMANDS } from '../../../src/sim/run/options.js'
import { runSeed } from '../../../src/sim/run/run.js'
import type { SwarmOptions } from '../../../src/sim/swarm.js'
import { runMode, runUntil, seedsUntil } from '../../support/seeds.js'

const kinds = new Set(['process-killed', 'message-lost', 'partition-isolate'] as const)
const five = (drawn: SwarmOptions): SwarmOptions => ({
  ...drawn,
  nodes: 5,
  kinds,
  faultFree: false,
  hopeless: false,
  memberChanges: false,
})

describe('the phase with faults', () => {
  it('lasts as long as requested', { tags: 'slow' }, () => {
    for (const forMs of [5_000, 25_000]) {
      const lines: string[] = []
      // Demands would extend it.
      const changes = { forMs, adjust: five, demands: NO_DEMANDS }
      const { verdict } = runMode('raft', 1, { ...changes, story: (line) => lines.push(line) })
      expect(verdict).toBe('ok')
      const endMs = Number.parseFloat(lines.find((line) => line.includes('faults end')) ?? '')
      expect(endMs).toBeGreaterThan(forMs)
      // The first election comes before it.
      expect(endMs).toBeLessThan(forMs + 10_000)
    }
  })
})

describe('the recovery', () => {
  it('begins with a random majority, while the other nodes stay down', { tags: 'slow' }, () => {
    const quorums = new Set<string>()
    for (const seed of seedsUntil('a third majority')) {
      const lines: string[] = []
      const report = runSeed({
        sim: raftSim,
        seed,
        forMs: 1_000,
        demands: { operations: 60, faults: 0, progress: 5 },
        adjust: five,
        trace: (line) => lines.push(line),
      })
      expect(report.failure).toBeNull()
      const quorum = report.quorum ?? []
      expect(quorum).toHaveLength(3)
      quorums.add(quorum.join())
      const ends = lines.findIndex((line) => line.includes('faults end; who goes on'))
      const rest = lines.findIndex((line) => line.includes('the rest starts again'))
      expect(ends).toBeGreaterThan(0)
      expect(rest).toBeGreaterThan(ends)
      const started = (from: number, to: number) =>
        new Set(lines.slice(from, to).flatMap((line) => / (n\d): starts$/.exec(line)?.[1] ?? []))
      const dead = ['n1', 'n2', 'n3', 'n4', 'n5'].filter((id) => !quorum.includes(id))
      for (const id of dead) expect(started(ends, rest)).not.toContain(id)
      for (const id of dead) expect(started(rest, lines.length)).toContain(id)
      if (quorums.size === 3) break
    }
  })
})

describe('marks', () => {
  it('of Raft are at least sixty, have descriptions, and reports contain no others', {
    tags: 'slow',
  }, () => {
    const table: { readonly [mark: string]: string } = raftSim.marks
    expect(Object.keys(table).length).toBeGreaterThanOrEqual(60)
    for (const sentence of Object.values(table)) expect(sentence).toMatch(/^[A-Z].{20,}\.$/)
    const { marks } = runUntil('raft', (one) => Object.keys(one.marks).length > 20, {
      forMs: 10_000,
      adjust: five,
    })
    for (const mark of Object.keys(marks)) expect(table).toHaveProperty([mark])
  })

  it('of PBFT are at least thirty, have descriptions, and reports contain no others', {
    tags: 'slow',
  }, () => {
    const table = pbftSim.marks
    expect(Object.keys(table).length).toBeGreaterThanOrEqual(30)
    for (const sentence of Object.values(table)) expect(sentence).toMatch(/^[A-Z].{20,}\.$/)
    const { marks } = runUntil('pbft', (one) => Object.keys(one.marks).length > 15, {
      forMs: 4_000,
    })
    for (const mark of Object.keys(marks)) expect(table).toHaveProperty([mark])
  })

  it('of faults are absent in runs without any', { tags: 'slow' }, () => {
    const quiet = { faultFree: true, kinds: new Set<never>(), nodes: 3, clockDriftMax: 0 }
    const { marks } = runSeed({
      sim: raftSim,
      seed: 5,
      forMs: 3_000,
      adjust: (drawn) => ({ ...drawn, ...quiet, memberChanges: false }),
    })
    for (const mark of ['torn-tail-cut', 'log-truncated', 'leader-overtaken', 'log-damaged'])
      expect(marks).not.toHaveProperty([mark])
  })
})
