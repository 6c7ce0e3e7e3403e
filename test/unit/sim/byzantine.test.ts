import { describe, expect, it } from 'vitest'
import {
  BEHAVIOURS,
  type BehaviourName,
} from '../../../src/consensus/fault-injection/byzantine/index.js'
import { pbftSim, runSeed, type SeedReport, type SwarmOptions } from '../../../src/sim/index.js'
import { run } from '../cli/run.js'

const KINDS = Object.keys(BEHAVIOURS) as BehaviourName[]
/** Restarts and changes of view, which some behaviours need, and short logs, so that replicas fetch states. */
const faults = new Set(['process-killed', 'partition-isolate', 'message-lost'] as const)

function runWith(
  seed: number,
  liars: SwarmOptions['liars'],
  { nodes = 4, forMs = 2_000 } = {},
): SeedReport {
  return runSeed({
    sim: pbftSim,
    seed,
    forMs,
    demands: { operations: 60, faults: 0, progress: 5 },
    adjust: (drawn) => ({
      ...drawn,
      nodes,
      liars,
      kinds: faults,
      faultFree: false,
      snapshotEntries: 5,
      keepEntries: 1,
    }),
  })
}

describe('one faulty replica of four', () => {
  it.each(KINDS)('%s: it acts, and no promise is broken', (kind) => {
    let acted = 0
    for (let seed = 1; acted === 0 && seed <= 12; seed++) {
      // A replica must be behind before it can receive wrong parts of a state.
      const forMs = kind === 'wrong-parts' ? 8_000 : 2_000
      const report = runWith(seed, new Map([['n2', kind]]), { forMs })
      expect(report.failure).toBeNull()
      acted += report.faults[`byzantine-${kind}`] ?? 0
    }
    expect(acted).toBeGreaterThan(0)
  })
})

describe('two faulty replicas of seven', () => {
  it('with different behaviours break no promise', () => {
    const report = runWith(
      3,
      new Map([
        ['n1', 'equivocate'],
        ['n2', 'forged-votes'],
      ]),
      { nodes: 7 },
    )
    expect(report.failure).toBeNull()
  })
})

describe('two faulty replicas of four, one more than tolerated', () => {
  it('can equivocate together and split the correct ones, which is detected', () => {
    const seen = new Set<string>()
    for (let seed = 1; seed <= 6; seed++) {
      const { failure } = runWith(
        seed,
        new Map([
          ['n1', 'equivocate'],
          ['n2', 'equivocate'],
        ]),
      )
      if (failure !== null) seen.add(failure.invariant)
    }
    expect(
      [...seen].some((one) => /committed-batch|state-machine-safety|state-hash/.test(one)),
    ).toBe(true)
  })

  it('can agree on a wrong answer for clients, which is detected', () => {
    const seen = new Set<string>()
    for (let seed = 1; seed <= 6 && seen.size === 0; seed++) {
      const { failure } = runWith(
        seed,
        new Map([
          ['n1', 'wrong-replies'],
          ['n2', 'wrong-replies'],
        ]),
      )
      if (failure !== null) seen.add(failure.invariant)
    }
    expect([...seen]).toEqual([expect.stringMatching(/linearizable|exactly-once|believed-answer/)])
  })
})

describe('quorate sim --liars', () => {
  it('makes the given replicas Byzantine, and rejects unknown behaviours', async () => {
    const pbft = ['sim', '--protocol', 'pbft', '--seed', '2', '--nodes', '4', '--for', '2s']
    const one = await run([...pbft, '--faults', 'none', '--liars', 'n3=silent'])
    expect(one.stdout).toContain('byzantine-silent')
    expect(one.code).toBe(0)
    const wrong = await run([...pbft, '--liars', 'n3=silence'])
    expect([wrong.code, wrong.stderr]).toEqual([2, expect.stringContaining('did you mean silent?')])
    const raft = await run(['sim', '--faults', 'byzantine'])
    expect([raft.code, raft.stderr]).toEqual([2, expect.stringContaining('needs --protocol pbft')])
  })
})
