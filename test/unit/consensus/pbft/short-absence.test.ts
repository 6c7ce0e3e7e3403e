/** A replica that has missed batches across a snapshot: when it needs that snapshot, or a new one. */
import { describe, expect, it } from 'vitest'
import { sourceOf } from '../../../../src/consensus/pbft/batch-source.js'
import type { Options } from '../../../../src/consensus/pbft/index.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'

/** n4 has executed 24 batches. The others have executed 50, and have a snapshot at 40. */
function absent(options: Partial<Options> = {}) {
  const cluster = new PbftCluster(4, { snapshotIndices: 40, ...options })
  const [n1, n4] = [cluster.replica('n1'), cluster.replica('n4')]
  const released: number[] = []
  cluster.onEffect = (replica, effect) => {
    if (replica === n1 && effect.type === 'Release') released.push(effect.through)
  }
  for (let i = 0; i < 50; i++) {
    if (i === 24) cluster.isolate('n4')
    cluster.ask(['n1'])
    cluster.settle()
  }
  cluster.heal()
  n4.step({
    type: 'Receive',
    from: 'n1',
    message: { type: 'SnapshotProof', votes: n1.core.state.snapshotProof! },
  })
  const keptAfter = () => ({
    disk: released.at(-1),
    memory: Math.min(...n1.core.state.slots.keys()) - 1,
  })
  /** Passes time, while n4 gets only one batch in `ticksEach` ticks. */
  const trickle = (ticksEach: number, ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) {
      cluster.tamper = (flight) => {
        const m = flight.message
        const isEarly = m.type === 'CommittedBatch' && m.commits[0]!.index > 24 + tick / ticksEach
        return isEarly ? [] : [flight]
      }
      cluster.pass(1)
    }
  }
  return { cluster, n1, n4, keptAfter, trickle }
}

describe('the log below a snapshot', () => {
  it.each([
    [{}, 20],
    [{ keepIndices: 7 }, 33],
    [{ keepBytes: 10_000 }, 36],
  ])('with %j is kept after index %i, also across a restart', (options, index) => {
    const { n1, keptAfter } = absent(options)
    expect(keptAfter()).toEqual({ disk: index, memory: index })
    n1.crash()
    n1.start()
    expect(keptAfter().memory).toBe(index)
  })

  it('excludes the first batch, as an empty replica may lack the state before it', () => {
    const { keptAfter } = absent({ snapshotIndices: 1_000, snapshotBytes: 20_000 })
    expect(keptAfter()).toEqual({ disk: 1, memory: 1 })
  })

  it.each([
    [{}, [20, 20, 60, 180]],
    [{ keepBytes: 10_000 }, [76, 116, 156, 196]],
  ])('with %j grows within its bounds while a peer reports from far behind', (options, indices) => {
    const { cluster, n1, keptAfter } = absent(options)
    cluster.isolate('n4')
    const kept = [0, 0, 0, 159].map((executed) => {
      n1.step({ type: 'Receive', from: 'n4', message: { ...status(), executed } })
      n1.tick()
      for (let i = 0; i < 40; i++) {
        cluster.ask(['n1'])
        cluster.settle()
      }
      return keptAfter()
    })
    expect(kept).toEqual(indices.map((index) => ({ disk: index, memory: index })))
  })

  it('is released when the host needs disk space', () => {
    const { n1, keptAfter } = absent()
    const disk = { snapshotWanted: 40, lacksSnapshot: false }
    n1.step({ type: 'Tick', now: 20, nextDeadline: null, disk })
    expect(keptAfter()).toEqual({ disk: 40, memory: 40 })
  })
})

describe('a replica behind a certified snapshot', () => {
  it('does not fetch it while batches arrive at a useful rate', () => {
    const { n4, trickle } = absent()
    trickle(4, 120)
    expect(n4.core.state.lastExecuted).toBe(50)
    expect(n4.notes).not.toContain('fetching-state')
  })

  it('does not blame the primary for a request that it cannot execute yet', () => {
    const { cluster, n4, trickle } = absent()
    cluster.ask()
    trickle(4, 60)
    expect(n4.core.state).toMatchObject({ view: 0, active: true })
  })

  it('fetches it if batches only trickle', () => {
    const { n4, trickle } = absent()
    trickle(10, 30)
    expect(n4.notes).toEqual(expect.arrayContaining(['catch-up', 'state-fetched']))
  })

  it('fetches it at once if its state has diverged', () => {
    const { n4 } = absent()
    n4.core.state.diverged = true
    n4.tick()
    expect(n4.notes).toContain('fetching-state')
  })

  it('replaces a source of batches that never stalls, but leaves it far behind', () => {
    const { n4, trickle } = absent({ viewChangeTicksMax: 12 })
    trickle(100, 5)
    const sources = new Set<string>()
    n4.core.state.batchSource = { first: 'n2', stalledTicks: -1_000, failures: 0 }
    for (let tick = 0; tick < 15; tick++) {
      trickle(1, 1)
      sources.add(sourceOf(n4.core.state))
    }
    expect([...sources]).toEqual(['n2', 'n3'])
  })
})

it('only the chosen source sends small batches to a replica that lacks many', () => {
  const cluster = new PbftCluster(4, { snapshotIndices: 1_000 })
  for (let i = 0; i < 70; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
  const sends = (executed: number, isSource: boolean) => {
    const message = { ...status(), executed, ...(!isSource && { wantsNoBatches: true as const }) }
    const effects = cluster.replica('n2').step({ type: 'Receive', from: 'n4', message })
    return effects.some((one) => one.type === 'Send' && one.message.type === 'CommittedBatch')
  }
  expect([sends(1, true), sends(1, false), sends(60, false)]).toEqual([true, false, true])
})

describe('an idle replica', () => {
  /** The snapshot of n1 takes 200 ticks at the minimum bandwidth. The longest timeout has 80. */
  function serving() {
    const { n1 } = absent()
    const { state } = n1.core
    state.snapshotProof = state.snapshotProof!.map((vote) => ({ ...vote, bytes: 200 * 4_096 }))
    return (executed: number, ticks: number): boolean => {
      for (let i = 0; i < ticks; i++) {
        n1.step({ type: 'Receive', from: 'n4', message: { ...status(), executed } })
        n1.tick()
      }
      return n1.notes.includes('asked-in-vain')
    }
  }

  it('writes no snapshot for a peer that fetches one and then catches up', () => {
    const writesAfter = serving()
    expect([writesAfter(0, 250), writesAfter(40, 50), writesAfter(50, 400)]).not.toContain(true)
  })

  it('writes a snapshot for a peer that stays stuck after the transfer', () => {
    const writesAfter = serving()
    expect([writesAfter(0, 100), writesAfter(40, 90)]).toEqual([false, true])
  })

  it('writes a snapshot for a peer whose transfer never ends', () => {
    expect(serving()(0, 290)).toBe(true)
  })
})
