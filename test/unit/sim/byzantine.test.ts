import { describe, expect, it } from 'vitest'
import {
  BEHAVIOURS,
  type BehaviourName,
} from '../../../src/consensus/fault-injection/byzantine/index.js'
import type { SwarmOptions } from '../../../src/sim/swarm.js'
import { type Changes, runMode, runUntilSeen, searchSeeds } from '../../support/seeds.js'
import { run } from '../cli/run.js'

const KINDS = Object.keys(BEHAVIOURS) as BehaviourName[]
/** Restarts and changes of view, which some behaviours need, and short logs, so that replicas fetch states. */
const faults = new Set(['process-killed', 'partition-isolate', 'message-lost'] as const)

function withByzantine(liars: SwarmOptions['liars'], { nodes = 4, forMs = 2_000 } = {}): Changes {
  return {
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
  }
}

describe('one faulty replica of four', { tags: 'slow' }, () => {
  it.each(KINDS)('%s: it acts, and no promise is broken', (kind) => {
    // A replica must be behind before it can receive wrong parts of a state.
    const forMs = kind === 'wrong-parts' ? 8_000 : 2_000
    runUntilSeen('pbft', [`byzantine-${kind}`], withByzantine(new Map([['n2', kind]]), { forMs }))
  })
})

describe('two faulty replicas of seven', { tags: 'slow' }, () => {
  it('with different behaviours break no promise', () => {
    const two = new Map([
      ['n1', 'equivocate'],
      ['n2', 'forged-votes'],
    ] as const)
    runUntilSeen(
      'pbft',
      ['byzantine-equivocate', 'byzantine-forged-votes'],
      withByzantine(two, { nodes: 7 }),
    )
  })
})

describe('two faulty replicas of four, one more than tolerated', () => {
  it.each([
    [
      'equivocate together and split the correct ones',
      'equivocate',
      /committed-batch|state-machine-safety|state-hash/,
    ],
    [
      'agree on a wrong answer for clients',
      'wrong-replies',
      /linearizable|exactly-once|believed-answer/,
    ],
  ] as const)('can %s, which is detected', { tags: 'slow' }, (_, kind, invariants) => {
    const two = withByzantine(new Map(['n1', 'n2'].map((id) => [id, kind])))
    searchSeeds(
      (seed) => runMode('pbft', seed, two),
      ({ failure }) => invariants.test(failure?.invariant ?? ''),
    )
  })
})

describe('quorate sim --liars', () => {
  it('makes the given replicas Byzantine, and rejects unknown behaviours', {
    tags: 'slow',
  }, async () => {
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
