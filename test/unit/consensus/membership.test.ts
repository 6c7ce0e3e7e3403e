/**
 * Configurations are entries of the log (§6): they take effect when they are appended, are reverted with their
 * entry, and are part of snapshots.
 */
import { describe, expect, it } from 'vitest'
import type { Configuration } from '../../../src/consensus/contract.js'
import { type Raft, raft } from '../../../src/consensus/raft/index.js'
import {
  accept,
  append,
  coreOf,
  entriesOf,
  entry,
  persist,
  propose,
  receive,
  sends,
  tick,
  toCandidate,
  toLeader,
} from '../../support/raft-core.js'

const START = { index: 1, term: 1 }

function change(part: Partial<Configuration>): Configuration {
  const initial = coreOf().status().configuration
  return { ...initial, ...part }
}

/** From n1, n2, n3 to n3, n4, n5. */
const JOINT = change({ voters: ['n3', 'n4', 'n5'], votersOutgoing: ['n1', 'n2', 'n3'] })

function voters(core: Raft): string {
  const { voters, votersOutgoing } = core.status().configuration
  return `${voters.join()}/${votersOutgoing.join()}`
}

/** A follower in term 2 that has appended the joint configuration at index 2. */
function joint(): Raft {
  const core = coreOf({ term: 2 })
  append(core, { prev: START, entries: [entry(2, 2, JOINT)] })
  persist(core)
  return core
}

describe('a configuration', () => {
  it('is in effect as soon as it is appended', () => {
    const core = joint()
    expect(core.state.commitIndex).toBe(1)
    expect(voters(core)).toBe('n3,n4,n5/n1,n2,n3')
  })

  it('is reverted when its entry is truncated', () => {
    const core = joint()
    append(core, { prev: START, entries: entriesOf(2, 3), term: 3 })
    expect(voters(core)).toBe('n1,n2,n3/')
  })

  it('survives a restart, and is reverted if its batch is lost', () => {
    const bootstrap = raft.bootstrap(['n1', 'n2', 'n3'].map((id) => ({ id, uid: id })))
    const records = [
      bootstrap,
      { type: 'HardState' as const, term: 2, votedFor: null },
      { type: 'Append' as const, entries: [entry(2, 2, JOINT)] },
    ]
    const start = (count: number) =>
      raft.recover(
        records.slice(0, count),
        { id: 'n1', seed: 1, incarnation: 1 },
        coreOf().state.options,
      ).core
    expect(voters(start(3))).toBe('n3,n4,n5/n1,n2,n3')
    expect(voters(start(2))).toBe('n1,n2,n3/')
  })

  it('in a snapshot is the one at its index, not a later one', () => {
    const core = coreOf({ term: 2, options: { snapshotEntries: 3 } })
    const effects = append(core, {
      prev: START,
      entries: [...entriesOf(2, 2, 2), entry(4, 2, JOINT)],
      leaderCommit: 3,
    })
    const taken = effects.find((effect) => effect.type === 'TakeSnapshot')
    expect(taken).toMatchObject({ snapshot: { index: 3, configuration: { votersOutgoing: [] } } })
    expect(voters(core)).toBe('n3,n4,n5/n1,n2,n3')
  })

  it('of an installed snapshot replaces the others', () => {
    const core = coreOf({ term: 2 })
    const snapshot = { index: 9, term: 2, time: 0, configuration: JOINT, digest: 'd', bytes: 1 }
    core.step({ type: 'SnapshotReceived', from: 'n2', snapshot })
    expect(voters(core)).toBe('n3,n4,n5/n1,n2,n3')
  })

  it('survives the deletion of the log before a snapshot', () => {
    const core = joint()
    append(core, { prev: { index: 2, term: 2 }, entries: entriesOf(3, 2, 2), leaderCommit: 4 })
    const snapshot = { index: 4, term: 2, time: 0, configuration: JOINT, digest: 'd', bytes: 1 }
    core.step({ type: 'SnapshotTaken', snapshot })
    append(core, { prev: { index: 4, term: 2 }, entries: entriesOf(5, 2) })
    append(core, { prev: { index: 4, term: 2 }, entries: entriesOf(5, 3), term: 3 })
    expect(voters(core)).toBe('n3,n4,n5/n1,n2,n3')
  })
})

describe('in a joint configuration', () => {
  const yes = (core: Raft, from: string) =>
    receive(core, from, { type: 'RequestVoteReply', term: core.state.term, voteGranted: true })

  /** The peers whose answers complete one majority, and then the other. n1 is an old voter. */
  const ORDERS = [
    ['the new', ['n2', 'n4', 'n5']],
    ['the old', ['n4', 'n5', 'n2']],
  ] as const

  it.each(ORDERS)('an election needs %s majority as well', (_, peers) => {
    const core = joint()
    toCandidate(core)
    persist(core)
    const elected = (from: string) => {
      yes(core, from)
      return core.state.role.type === 'leader'
    }
    expect(peers.map(elected)).toEqual([false, false, true])
  })

  it('votes are requested from both sides, once per voter', () => {
    const core = joint()
    const effects = toCandidate(core)
    const asked = sends(effects).filter((sent) => sent.message.type === 'RequestVote')
    expect(asked.map((sent) => sent.to)).toEqual(['n2', 'n3', 'n4', 'n5'])
  })

  it.each(ORDERS)('an entry needs %s majority as well', (_, peers) => {
    const core = joint()
    toLeader(core)
    propose(core)
    persist(core)
    const committed = (from: string) => {
      accept(core, from, 4)
      return core.state.commitIndex
    }
    expect(peers.map(committed)).toEqual([1, 1, 4])
  })

  it.each(ORDERS)('a round of reads needs %s majority as well', (_, peers) => {
    const core = joint()
    toLeader(core)
    persist(core)
    for (const from of ['n2', 'n3', 'n4']) accept(core, from, 3)
    core.step({ type: 'Read', id: { incarnation: 1, number: 1 } })
    const round = core.state.role.type === 'leader' ? core.state.role.round : 0
    const answered = (from: string) =>
      accept(core, from, 3, { round }).some((effect) => effect.type === 'Answer')
    expect(peers.map(answered)).toEqual([false, false, true])
  })

  it.each([
    ['the new', ['n2', 'n3'], 'follower'],
    ['the old', ['n4', 'n5'], 'follower'],
    ['no further', ['n2', 'n4', 'n5'], 'leader'],
  ])('a leader needs %s majority as well to stay', (_, peers, role) => {
    const core = joint()
    toLeader(core)
    for (let ticks = 0; ticks <= 2 * core.state.options.electionTicks; ticks++) {
      tick(core)
      if (core.state.role.type === 'leader') for (const from of peers) accept(core, from, 1)
    }
    expect(core.state.role.type).toBe(role)
  })

  it('a learner reports that its leader is silent', () => {
    const core = coreOf({ term: 2 })
    const configuration = { ...JOINT, voters: ['n2'], votersOutgoing: [], learners: ['n1'] }
    append(core, { prev: START, entries: [entry(2, 2, configuration)], leaderCommit: 2 })
    persist(core)
    expect(core.status().isLeaderSilent).toBeUndefined()
    tick(core, 2 * core.state.options.electionTicks)
    expect(core.status()).toMatchObject({ leader: 'n2', isLeaderSilent: true })
  })

  it('the leader replicates to both sides and to learners', () => {
    const core = coreOf({ term: 2 })
    const configuration = { ...JOINT, learners: ['n6'] }
    append(core, { prev: START, entries: [entry(2, 2, configuration)] })
    persist(core)
    toLeader(core)
    expect([...core.status().matchIndex.keys()]).toEqual(['n2', 'n3', 'n4', 'n5', 'n6'])
  })
})
