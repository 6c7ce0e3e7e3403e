import { describe, expect, it } from 'vitest'
import { NO_DEMANDS } from '../../../src/sim/run/options.js'
import { runUntil, runUntilSeen, searchSeeds, seedsUntil } from '../../support/seeds.js'

describe("a test's search of seeds", () => {
  it('fails if no seed has the situation', () => {
    expect(() => [...seedsUntil('rain')]).toThrow('seeds has rain')
    expect(() => searchSeeds(String, () => false, 'rain')).toThrow('seeds has rain')
  })

  it('fails if a run fails, even one that has the situation', () => {
    const noTime = { forMs: 1, healMs: 0, demands: NO_DEMANDS }
    expect(() => runUntil('raft', () => true, noTime)).toThrow('seed 1')
    expect(() => runUntilSeen('raft', [], noTime)).toThrow('seed 1')
  })
})
