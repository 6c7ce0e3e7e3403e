import { describe, expect, it } from 'vitest'
import { decodeKeyChange } from '../../../src/consensus/key-change.js'
import { EpochKeys, keyChangeRequest } from '../../../src/sim/epoch-keys.js'
import { drawSwarm, pbftSim, raftSim, runSeed, withMemberChanges } from '../../../src/sim/index.js'

describe('changes of the members', () => {
  it('happen in all seeds above 256 that keep a good copy of everything, and in none below', () => {
    for (let seed = 1; seed <= 1_000; seed++) {
      const { memberChanges, hopeless } = drawSwarm(seed)
      expect(memberChanges).toBe(seed > 256 && !hopeless)
    }
  })

  it('leave a copy of everything when disks are damaged and exchanged', () => {
    const report = runSeed({ sim: raftSim, seed: 305, forMs: 5_000, adjust: withMemberChanges })
    expect(report.failure).toBeNull()
    expect(report.notes['change-Remove-Changed']).toBeGreaterThan(0)
    expect(report.notes['log-healed']).toBeGreaterThan(0)
  })

  it('give PBFT replicas new keys and empty disks', () => {
    const report = runSeed({ sim: pbftSim, seed: 304, forMs: 3_000, adjust: withMemberChanges })
    expect(report.failure).toBeNull()
    expect(report.notes['key-changed']).toBeGreaterThan(0)
  })

  it('add a Byzantine PBFT replica, and remove a replica', () => {
    const report = runSeed({ sim: pbftSim, seed: 334, forMs: 3_000, adjust: withMemberChanges })
    expect(report.failure).toBeNull()
    expect(report.notes['replica-added-to-byzantine']).toBeGreaterThan(0)
    expect(report.notes['replica-removed']).toBeGreaterThan(0)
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
