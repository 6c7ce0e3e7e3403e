/** Messages that contradict committed entries. */
import { describe, expect, it } from 'vitest'
import type { Raft } from '../../../src/consensus/raft/index.js'
import { RaftCluster } from '../../support/raft-cluster.js'
import {
  accept,
  answers,
  append,
  coreOf,
  entriesOf,
  entry,
  logTerms,
  notes,
  receive,
  sends,
  tick,
  toLeader,
} from '../../support/raft-core.js'

describe('a leader that contradicts what is committed', () => {
  it('stops the node instead of being followed (Leader Completeness, §5.4)', () => {
    const c = new RaftCluster(['n1', 'n2', 'n3'])
    c.elect('n1')
    c.propose('n1')
    c.settle()
    c.tick('n1', 2)
    c.settle()
    const node = c.node('n2')
    const { commitIndex, term } = node.core.state
    const broken = (prev: { index: number; term: number }) =>
      node.step({
        type: 'Receive',
        from: 'n3',
        message: {
          type: 'AppendEntries',
          term: term + 1,
          prev,
          entries: [],
          leaderCommit: 0,
          round: 0,
          agreedTime: 0,
        },
      })
    expect(() => broken({ index: commitIndex, term: term + 1 })).toThrow(/never conflicts/)
  })
})

/**
 * 1. n2 leads term 2, and its entry 2 reaches only this node. 2. n4 leads term 3 without that entry, and this node
 * follows. 3. n2 leads term 4 and commits entry 2, but this node hears nothing of term 4. 4. A peer that lost its
 * snapshot requests the entry from this node.
 */
describe('an entry that a later term committed, reported by a peer under repair', () => {
  const told = { index: 2, term: 2 }
  function follower(): Raft {
    const core = coreOf({ members: ['n1', 'n2', 'n3', 'n4', 'n5'], log: [2], term: 3 })
    const fetch = { type: 'FetchEntries', term: 4, wanted: [], snapshotAtLeast: 2 } as const
    receive(core, 'n3', { ...fetch, committed: told })
    expect(core.state.commitIndex).toBe(2)
    return core
  }
  const late = { type: 'AppendEntries', term: 3, leaderCommit: 1, round: 0, agreedTime: 0 } as const

  it('is kept when a late message of the old leader contradicts it', () => {
    const core = follower()
    const before = { index: 1, term: 1 }
    const effects = receive(core, 'n4', { ...late, prev: before, entries: entriesOf(2, 3, 3) })
    expect(notes(effects)).toContain('stale-message')
    expect(sends(effects)).toEqual([])
    expect(logTerms(core).at(-1)).toBe(2)
  })

  it('shows another history if a leader has committed the entry that contradicts it', () => {
    const effects = append(follower(), { prev: { index: 2, term: 3 }, leaderCommit: 2 })
    expect(notes(effects)).toContain('log-diverged')
    expect(sends(effects)).toEqual([])
  })

  it('is compared with the last entry of a leader whose log is shorter', () => {
    const leader = coreOf({ term: 2 })
    toLeader(leader)
    const { lastIndex: index, term } = leader.status()
    accept(leader, 'n2', index + 1)
    const heartbeat = sends(tick(leader, leader.state.options.heartbeatTicks)).find(
      ({ to }) => to === 'n2',
    )
    expect(heartbeat?.message).toMatchObject({ prev: { index, term } })
  })

  it('does not stop a node in the term that committed it', () => {
    const core = follower()
    append(core, { term: 4, prev: told, entries: [entry(3, 4)], leaderCommit: 3 })
    expect(core.state.commitIndex).toBe(3)
    const contradiction = { term: 5, prev: { index: 2, term: 5 } }
    expect(() => append(core, contradiction)).toThrow(/never conflicts/)
  })

  it('may be missing from the old leader, which ignores its acknowledgement', () => {
    const leader = coreOf({ term: 2 })
    toLeader(leader)
    const last = leader.status().lastIndex
    expect(notes(accept(leader, 'n2', last + 1))).toEqual(['stale-reply'])
    expect(leader.status().matchIndex.get('n2')).toBe(0)
  })
})

describe('a read index (PROTOCOL 17)', () => {
  const id = { incarnation: 1001, number: 1 }
  const prev = { index: 4, term: 2 }
  /** A follower that had committed entry 3 when its read began. */
  function reading(): Raft {
    const core = coreOf({ log: [2, 2, 2] })
    append(core, { prev, leaderCommit: 3 })
    core.step({ type: 'Read', id })
    return core
  }
  const low = { type: 'ReadIndexReply', term: 2, id, index: 2 } as const

  it('shows another history if it is below what was committed when the read began', () => {
    const core = reading()
    const effects = [...receive(core, 'n2', low), ...append(core, { prev })]
    expect(notes(effects)).toContain('log-diverged')
    expect(answers(effects)).toEqual([])
  })

  it('may be below what was committed when the request was repeated', () => {
    const core = reading()
    append(core, { prev, leaderCommit: 4 })
    expect(sends(tick(core, core.state.options.heartbeatTicks))).toHaveLength(1)
    const effects = receive(core, 'n2', { ...low, index: 3 })
    expect(answers(effects)).toEqual([{ type: 'ReadReady', index: 3 }])
  })

  it.each([
    ['read', { id: { ...id, number: 0 } }],
    ['start', { id: { ...id, incarnation: 1000 } }],
    ['term', { term: 1 }],
  ])('of an earlier %s shows nothing', (_, earlier) => {
    expect(notes(receive(reading(), 'n2', { ...low, ...earlier }))).not.toContain('log-diverged')
  })
})
