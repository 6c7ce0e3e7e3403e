import { describe, expect, it } from 'vitest'
import type { CoreStatus } from '../../../../src/consensus/contract.js'
import { FaultAtlas } from '../../../../src/sim/atlas.js'
import { Membership } from '../../../../src/sim/membership.js'

const IDS = ['n1', 'n2', 'n3', 'n4', 'n5']
const NO_STATUS: Omit<CoreStatus, 'commitIndex' | 'configuration'> = {
  role: 'follower',
  term: 1,
  leader: null,
  firstIndex: 1,
  lastIndex: 20,
  appliedIndex: 0,
  missing: 0,
  snapshotIndex: 0,
  matchIndex: new Map(),
}

function atlas(seed: number, ids = IDS, hopeless = false, committed = 1_000) {
  const members = new Membership(ids)
  return new FaultAtlas(seed, { members, hopeless, committed: () => committed })
}

/** For each of the first indices, the nodes that may lose it. */
function losers(of: FaultAtlas, ids: readonly string[], through = 400): string[][] {
  return Array.from({ length: through }, (_, i) => ids.filter((id) => of.mayLose(id, i + 1, i + 1)))
}

/** The configuration with these voters was appended at an index and committed. */
function committed(
  index: number,
  voters: readonly string[],
  votersOutgoing: readonly string[] = [],
): CoreStatus {
  const members = voters.map((id) => ({ id, uid: id }))
  const configuration = { members, voters, votersOutgoing, learners: [], learnersNext: [] }
  const status = { ...NO_STATUS, configuredAt: index, commitIndex: index }
  return { ...status, configuration: { ...configuration, autoLeave: true } }
}

describe('the atlas, while members change,', () => {
  it('gives the right to lose a block to another member only when its owner is removed', () => {
    let passedOn = 0
    for (let seed = 1; seed <= 100; seed++) {
      const members = new Membership(IDS)
      const of = new FaultAtlas(seed, { members, hopeless: false, committed: () => 1_000 })
      const [before = []] = losers(of, IDS, 1)
      const [loser = ''] = before
      const rest = [...IDS.filter((id) => id !== loser), '9@2']
      members.stepped(committed(10, rest, IDS))
      expect(losers(of, [...IDS, '9@2'], 1)).toEqual([before])
      members.stepped(committed(11, rest))
      const [after = []] = losers(of, [...IDS, '9@2'], 1)
      expect(after).toHaveLength(before.length)
      expect(after).not.toContain(loser)
      passedOn += after.length
    }
    expect(passedOn).toBeGreaterThan(25)
  })

  it('protects a cluster that has shrunk to two members', () => {
    const members = new Membership(IDS)
    const of = new FaultAtlas(1, { members, hopeless: false, committed: () => 1_000 })
    members.stepped(committed(10, ['n1', 'n2'], IDS))
    expect(losers(of, IDS).flat()).toEqual([])
  })

  it('does not follow a configuration that is not committed', () => {
    const members = new Membership(IDS)
    members.stepped({ ...committed(10, ['n1']), commitIndex: 9 })
    expect(members.voters).toEqual(IDS)
  })
})

describe('the atlas', () => {
  it('lets at most one node lose an entry, and each node some entries over the seeds', {
    tags: 'slow',
  }, () => {
    const seen = new Set<string>()
    for (let seed = 1; seed <= 100; seed++) {
      for (const some of losers(atlas(seed), IDS)) {
        expect(some.length).toBeLessThanOrEqual(1)
        for (const id of some) seen.add(id)
      }
    }
    expect([...seen].sort()).toEqual(IDS)
  })

  it('lets at most one node lose snapshots, and then no other node anything', {
    tags: 'slow',
  }, () => {
    let sole = 0
    for (let seed = 1; seed <= 100; seed++) {
      const of = atlas(seed)
      const all = IDS.filter((id) => of.mayLoseAll(id))
      expect(all.length).toBeLessThanOrEqual(1)
      if (all.length === 0) continue
      sole++
      for (const some of losers(of, IDS)) expect(some).toEqual(all)
    }
    expect(sole).toBeGreaterThan(25)
    expect(sole).toBeLessThan(75)
  })

  it('permits the loss of a part only if all of it may be lost', () => {
    for (let seed = 1; seed <= 50; seed++) {
      const of = atlas(seed)
      for (const id of IDS) {
        const whole = of.mayLose(id, 1, 200)
        const each = losers(of, [id], 200).every((some) => some.length === 1)
        expect(whole).toBe(each)
      }
    }
  })

  it('protects entries that are not committed, as they may have one copy', () => {
    for (let seed = 1; seed <= 50; seed++) {
      const of = atlas(seed, IDS, false, 100)
      for (const id of IDS) if (!of.mayLoseAll(id)) expect(of.mayLose(id, 101, 101)).toBe(false)
    }
  })

  it('protects clusters without a second copy', () => {
    for (const ids of [['n1'], ['n1', 'n2']])
      for (let seed = 1; seed <= 50; seed++)
        expect(losers(atlas(seed, ids), ids).flat()).toEqual([])
  })

  it('permits any loss in hopeless seeds', () => {
    const of = atlas(1, ['n1'], true)
    expect(of.mayLoseAll('n1')).toBe(true)
    expect(of.mayLose('n1', 1, 100_000)).toBe(true)
  })

  it('permits any loss on frail nodes and none on others, if a protocol counts them as faulty', () => {
    const frail = new Set(['n2', 'n5'])
    for (let seed = 1; seed <= 50; seed++) {
      const members = new Membership(IDS)
      const of = new FaultAtlas(seed, { members, hopeless: false, committed: () => 1_000, frail })
      for (const id of IDS) {
        expect(of.mayLoseAll(id)).toBe(frail.has(id))
        expect(of.mayLose(id, 1, 1)).toBe(frail.has(id))
      }
    }
  })
})
