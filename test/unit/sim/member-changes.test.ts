import { describe, expect, it } from 'vitest'
import { decodeKeyChange } from '../../../src/consensus/key-change.js'
import { EpochKeys, keyChangeRequest } from '../../../src/sim/epoch-keys.js'
import { drawSwarm } from '../../../src/sim/swarm.js'
import { runUntilSeen } from '../../support/seeds.js'

describe.each(['memberChanges', 'losesLogEnds'] as const)('%s is drawn', (option) => {
  const drawn = (first: number, length: number) =>
    Array.from({ length }, (_, i) => drawSwarm(first + i))
  const shareOf = (first: number, length: number) =>
    drawn(first, length).filter((swarm) => swarm[option]).length / length

  it('by low and high seeds alike', () => {
    const share = shareOf(1_000_000, 2_000)
    expect(share).toBeGreaterThan(0.5)
    expect(share).toBeLessThan(0.9)
    // The share of 250 seeds has a standard deviation of 0.03.
    for (const first of [1, 251, 3_000, 2 ** 40])
      expect(Math.abs(shareOf(first, 250) - share), `from seed ${first}`).toBeLessThan(0.15)
  })

  it('by no seed that may lose the last good copy', () => {
    const hopeless = drawn(1, 1_000).filter((swarm) => swarm.hopeless)
    expect(new Set(hopeless.map((swarm) => swarm[option]))).toEqual(new Set([false]))
  })
})

describe('changes of the members', { tags: 'slow' }, () => {
  it('leave a copy of everything when disks are damaged and exchanged', () => {
    runUntilSeen('raft-members', ['change-Remove-Changed', 'log-healed'], { forMs: 5_000 })
  })

  it('give PBFT replicas new keys and empty disks', () => {
    runUntilSeen('pbft-members', ['key-changed'], { forMs: 3_000 })
  })

  it('add a Byzantine PBFT replica, and remove a replica', () => {
    runUntilSeen('pbft-members', ['replica-added-to-byzantine', 'replica-removed'], {
      forMs: 3_000,
      demands: { operations: 60, faults: 0, progress: 5 },
      // The seventh replica is the first that may be a second Byzantine one.
      adjust: (drawn) => ({
        ...drawn,
        nodes: 6,
        liars: new Map([['n2', 'forged-votes']]),
        kinds: new Set(['process-killed', 'message-delayed']),
        faultFree: false,
      }),
    })
  })
})

describe('a key change', () => {
  const IDS = ['n1', 'n2', 'n3', 'n4']

  it('is rejected if only Byzantine replicas have signed it', () => {
    const keys = new EpochKeys('sim', IDS)
    const change = keys.change('n2', 1, ['n1', 'n3', 'n4'])
    const request = keyChangeRequest(change, 1)
    expect(keys.problem(request)).toBeNull()
    expect(decodeKeyChange(request.command)).toEqual(change)
    const forged = keys.forged(change, new Set(['n1']))
    expect(keys.problem(keyChangeRequest(forged, 2))).toBe('the signature of n3 is invalid')
  })

  it('is valid from its epoch on', () => {
    const keys = new EpochKeys('sim', IDS)
    keys.change('n2', 1, ['n1', 'n3', 'n4'])
    keys.change('n2', 3, ['n1', 'n3', 'n4'])
    expect([0, 1, 2, 3, 4].map((epoch) => keys.since('n2', epoch))).toEqual([0, 1, 1, 3, 3])
    expect(keys.nameOf('n1', 4)).toBe('n1')
  })
})
