import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { StateMachine } from '../../../src/machine/state-machine.js'
import { WatchHub } from '../../../src/machine/watch/hub.js'
import { simulate } from '../../../src/sim/index.js'
import { ledgerApplication } from '../../../src/sim/ledger-load.js'
import { raftSim } from '../../../src/sim/raft.js'
import { runSeed } from '../../../src/sim/run/run.js'
import { runMode, runUntil } from '../../support/seeds.js'

class Switch implements StateMachine {
  static turnedOn = 0
  on = false
  apply(command: Uint8Array): Uint8Array {
    this.on = command[0] === 1
    if (this.on) Switch.turnedOn++
    return command.slice()
  }
  query = (query: Uint8Array) => query
  snapshot = () => [Uint8Array.of(this.on ? 1 : 0)]
  restore(chunks: Iterable<Uint8Array>): void {
    for (const [on] of chunks) this.on = on === 1
  }
  hash = () => String(this.on)
}
const workload = (draw: { int(min: number, max: number): number }) => ({
  type: 'command' as const,
  bytes: Uint8Array.of(draw.int(0, 1)),
  f: 'turn',
  answer: ([on = 0]: Uint8Array) => on,
})

describe('the simulator detects', () => {
  it('undecided histories in hopeless seeds as well', { tags: 'slow' }, () => {
    const application = {
      ...ledgerApplication,
      newLoad: (...setup: Parameters<typeof ledgerApplication.newLoad>) =>
        Object.assign(ledgerApplication.newLoad(...setup), {
          judge: () => 3,
          judgeHistory: () => 3,
        }),
    }
    for (let seed = 1; seed <= 8; seed++) {
      const { verdict, undecided } = runSeed({
        sim: raftSim,
        seed,
        forMs: 2_000,
        application,
        demands: { operations: 20, faults: 1, progress: 1 },
        adjust: (drawn) => ({
          ...drawn,
          nodes: 3,
          hopeless: true,
          faultFree: false,
          kinds: new Set(['bit-rot', 'power-lost', 'stale-sector', 'misdirected-write']),
        }),
      })
      expect([seed, verdict, undecided]).toEqual([seed, 'failed', 3])
    }
  })

  it('faults even if they are only Byzantine', { tags: 'slow' }, () => {
    runUntil('pbft', ({ verdict }) => verdict === 'ok', {
      forMs: 1_000,
      adjust: (drawn) => ({ ...drawn, kinds: new Set(['byzantine-replay']), faultFree: false }),
    })
  })

  it('Byzantine replicas with Raft, and rejects them', () => {
    const run = () =>
      simulate({ machine: () => new Switch(), workload, seeds: 1, faults: ['byzantine'] })
    expect(run).toThrow(TypeError)
  })

  it('watches that never receive changes', { tags: 'slow' }, () => {
    const changed = vi.spyOn(WatchHub.prototype, 'changed').mockImplementation(() => {})
    onTestFinished(() => changed.mockRestore())
    const run = (seed: number) => runMode('raft-etcd', seed, { forMs: 2_000 }).failure?.invariant
    expect([1, 2].map(run)).toEqual(['watch-told', 'watch-told'])
  })

  it('violations of invariants after each command, not only after each entry', {
    tags: 'slow',
  }, () => {
    let seen = 0
    const look = ({ on }: Switch) => {
      if (on) seen++
      return true
    }
    simulate({
      machine: () => new Switch(),
      workload,
      seeds: 3,
      faults: [],
      duration: 2_000,
      check: { invariants: { look } },
    })
    expect(seen).toBeGreaterThanOrEqual(Switch.turnedOn)
  })
})
