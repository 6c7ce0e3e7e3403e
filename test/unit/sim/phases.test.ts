import { describe, expect, it } from 'vitest'
import { pbftSim, raftSim, runSeed, type SwarmOptions } from '../../../src/sim/index.js'

const kinds = new Set(['process-killed', 'message-lost', 'partition-isolate'] as const)
const five = (drawn: SwarmOptions): SwarmOptions => ({
  ...drawn,
  nodes: 5,
  kinds,
  faultFree: false,
  hopeless: false,
})

describe('the phase with faults', () => {
  it('lasts as long as requested', () => {
    const short = runSeed({ sim: raftSim, seed: 3, forMs: 5_000, adjust: five })
    const long = runSeed({ sim: raftSim, seed: 3, forMs: 25_000, adjust: five })
    expect([short.verdict, long.verdict]).toEqual(['ok', 'ok'])
    expect(long.simulatedMs).toBeGreaterThan(25_000)
    expect(long.simulatedMs - short.simulatedMs).toBeGreaterThan(5_000)
  })
})

describe('the recovery', () => {
  it('begins with a random majority, while the other nodes stay down', () => {
    const quorums = new Set<string>()
    for (const seed of [1, 2, 3, 4]) {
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
    }
    expect(quorums.size).toBeGreaterThan(1)
  })
})

describe('marks', () => {
  it('of Raft are at least sixty, have descriptions, and reports contain no others', () => {
    const table: { readonly [mark: string]: string } = raftSim.marks
    expect(Object.keys(table).length).toBeGreaterThanOrEqual(60)
    for (const sentence of Object.values(table)) expect(sentence).toMatch(/^[A-Z].{20,}\.$/)
    const { marks } = runSeed({ sim: raftSim, seed: 5, forMs: 10_000, adjust: five })
    expect(Object.keys(marks).length).toBeGreaterThan(20)
    for (const mark of Object.keys(marks)) expect(table).toHaveProperty([mark])
  })

  it('of PBFT are at least thirty, have descriptions, and reports contain no others', () => {
    const table = pbftSim.marks
    expect(Object.keys(table).length).toBeGreaterThanOrEqual(30)
    for (const sentence of Object.values(table)) expect(sentence).toMatch(/^[A-Z].{20,}\.$/)
    const { marks } = runSeed({ sim: pbftSim, seed: 9, forMs: 4_000 })
    expect(Object.keys(marks).length).toBeGreaterThan(15)
    for (const mark of Object.keys(marks)) expect(table).toHaveProperty([mark])
  })

  it('of faults are absent in runs without any', () => {
    const quiet = { faultFree: true, kinds: new Set<never>(), nodes: 3, clockDriftMax: 0 }
    const { marks } = runSeed({
      sim: raftSim,
      seed: 5,
      forMs: 3_000,
      adjust: (drawn) => ({ ...drawn, ...quiet }),
    })
    for (const mark of ['torn-tail-cut', 'log-truncated', 'leader-overtaken', 'log-damaged'])
      expect(marks).not.toHaveProperty([mark])
  })
})
