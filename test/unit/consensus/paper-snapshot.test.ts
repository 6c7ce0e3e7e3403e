/** Snapshots, compaction (§7) and recovery, with one test for each rule. */
import { describe, expect, it } from 'vitest'
import type { SnapshotMeta } from '../../../src/consensus/contract.js'
import { type Raft, raft } from '../../../src/consensus/raft/index.js'
import { RaftCluster } from '../../support/raft-cluster.js'
import {
  accept,
  append,
  coreOf,
  entriesOf,
  logTerms,
  notes,
  persist,
  propose,
  receive,
  records,
  replyOf,
  sends,
  sentOf,
  step,
  tick,
  toLeader,
} from '../../support/raft-core.js'

const START = { index: 1, term: 1 }

function meta(core: Raft, index: number, term: number): SnapshotMeta {
  const { configuration } = core.status()
  return { index, term, time: 500, configuration, digest: 'd', bytes: 10 }
}

function received(core: Raft, index: number, term: number) {
  return step(core, { type: 'SnapshotReceived', from: 'n2', snapshot: meta(core, index, term) })
}

/** A single-node cluster, where every entry is committed once it is written. */
function alone(options = {}): Raft {
  const core = coreOf({ members: ['n1'], options })
  toLeader(core)
  persist(core)
  return core
}

describe('§7 taking a snapshot', () => {
  it('the node requests a snapshot at its applied index after enough entries, one at a time', () => {
    const core = alone({ snapshotEntries: 4 })
    const taken: SnapshotMeta[] = []
    for (let i = 0; i < 5; i++) {
      propose(core)
      for (const effect of persist(core))
        if (effect.type === 'TakeSnapshot') taken.push(effect.snapshot)
    }
    expect(taken).toMatchObject([{ index: 4, term: 2, digest: '', bytes: 0 }])
    expect(taken[0]?.configuration.voters).toEqual(['n1'])
  })

  it('the node requests a snapshot after enough bytes as well', () => {
    const core = alone({ snapshotBytes: 500 })
    propose(core, 1, 600)
    expect(persist(core)).toContainEqual(expect.objectContaining({ type: 'TakeSnapshot' }))
  })

  it('the snapshot is recorded first, and then the log before it is released, except for the entries to keep', () => {
    const core = alone({ snapshotEntries: 6, keepEntries: 2 })
    for (let i = 0; i < 4; i++) {
      propose(core)
      persist(core)
    }
    const effects = step(core, { type: 'SnapshotTaken', snapshot: meta(core, 6, 2) })
    expect(effects.flatMap((e) => (e.type === 'Note' ? [] : e.type))).toEqual([
      'Persist',
      'Release',
    ])
    expect(records(effects)).toMatchObject([{ type: 'SnapshotTaken', snapshot: { index: 6 } }])
    expect(effects).toContainEqual({ type: 'Release', through: 4 })
    expect(core.state.log.offset).toEqual({ index: 4, term: 2 })
  })

  it('a snapshot at or below the current one is ignored', () => {
    const core = alone()
    propose(core)
    persist(core)
    step(core, { type: 'SnapshotTaken', snapshot: meta(core, 3, 2) })
    for (const index of [2, 3])
      expect(
        records(step(core, { type: 'SnapshotTaken', snapshot: meta(core, index, 2) })),
      ).toEqual([])
  })
})

describe('§7 a snapshot for a follower whose next entries are deleted', () => {
  /** A leader in term 2 whose log starts after index 3. */
  function compacted(): Raft {
    const core = coreOf({ options: { keepEntries: 0 } })
    toLeader(core)
    propose(core)
    propose(core)
    persist(core)
    accept(core, 'n2', 4)
    step(core, { type: 'SnapshotTaken', snapshot: meta(core, 3, 2) })
    return core
  }

  /** n3 replies that its log is empty. */
  function answered(core: Raft) {
    return step(core, {
      type: 'Receive',
      from: 'n3',
      message: {
        type: 'AppendEntriesReply',
        term: 2,
        round: 0,
        incarnation: 9,
        accepted: false,
        rejected: 1,
        hint: { index: 0, term: 0 },
      },
    })
  }

  it('is sent once the follower answers the leader', () => {
    const core = compacted()
    expect(sends(tick(core, 2)).some((sent) => sent.to === 'n3')).toBe(true)
    const effects = answered(core)
    expect(effects).toContainEqual(
      expect.objectContaining({ type: 'SendSnapshot', to: 'n3', snapshot: expect.anything() }),
    )
  })

  function sending(): Raft {
    const core = compacted()
    answered(core)
    return core
  }

  it('is followed only by heartbeats without entries while it is being sent', () => {
    const core = sending()
    propose(core)
    const toIt = sends(tick(core, 2)).filter((sent) => sent.to === 'n3')
    expect(toIt).toMatchObject([{ message: { prev: { index: 0, term: 0 }, entries: [] } }])
  })

  it('is followed by the entries after it once it has arrived', () => {
    const core = sending()
    accept(core, 'n3', 1, { incarnation: 9 })
    const effects = accept(core, 'n3', 3, { incarnation: 9 })
    expect(sentOf(effects, 'AppendEntries')).toMatchObject([{ prev: { index: 3 }, entries: [{}] }])
  })

  it('that was not delivered is sent again when the follower says that it lacks it', () => {
    const core = sending()
    const failed = step(core, { type: 'SnapshotFailed', snapshot: meta(core, 3, 2), peer: 'n3' })
    expect(failed.map((effect) => effect.type)).toEqual(['Note'])
    expect(tick(core, 4).map((effect) => effect.type)).not.toContain('SendSnapshot')
    const reply = { type: 'AppendEntriesReply', term: 2, round: 0, incarnation: 9 } as const
    const hint = { index: 1, term: 1 }
    const again = receive(core, 'n3', { ...reply, accepted: false, rejected: 3, hint })
    expect(again).toContainEqual(expect.objectContaining({ type: 'SendSnapshot', to: 'n3' }))
  })

  it('is not sent again to a follower that has it from an earlier transfer', () => {
    const core = sending()
    step(core, { type: 'SnapshotFailed', snapshot: meta(core, 3, 2), peer: 'n3' })
    const effects = [...tick(core, 2), ...accept(core, 'n3', 3, { incarnation: 9 })]
    expect(effects.map((effect) => effect.type)).not.toContain('SendSnapshot')
    expect(sends(effects).at(-1)).toMatchObject({ to: 'n3', message: { entries: [{ index: 4 }] } })
  })

  describe('with a damaged file', () => {
    function unreadable(core: Raft, index: number) {
      const snapshot = { ...meta(core, index, 2), digest: 'rotten' }
      return step(core, { type: 'SnapshotFailed', snapshot, peer: 'n3', unreadable: true })
    }

    it('is taken again, even if none is due, and the new one is sent', () => {
      const core = sending()
      expect(unreadable(core, 3)).toContainEqual(
        expect.objectContaining({
          type: 'TakeSnapshot',
          snapshot: expect.objectContaining({ index: 4 }),
        }),
      )
      step(core, { type: 'SnapshotTaken', snapshot: meta(core, 4, 2) })
      const reply = { type: 'AppendEntriesReply', term: 2, round: 0, incarnation: 9 } as const
      const hint = { index: 1, term: 1 }
      tick(core, 2)
      const again = receive(core, 'n3', { ...reply, accepted: false, rejected: 3, hint })
      expect(again).toContainEqual(
        expect.objectContaining({
          type: 'SendSnapshot',
          snapshot: expect.objectContaining({ index: 4 }),
        }),
      )
    })

    it('is replaced by one of everything applied, even at the same index', () => {
      const core = sending()
      step(core, { type: 'SnapshotTaken', snapshot: { ...meta(core, 4, 2), digest: 'rotten' } })
      unreadable(core, 4)
      const effects = step(core, { type: 'SnapshotTaken', snapshot: meta(core, 4, 2) })
      expect(records(effects)).toMatchObject([
        { type: 'SnapshotTaken', snapshot: { index: 4, digest: 'd' } },
      ])
      // This happens once: a second snapshot at that index is ignored as usual.
      const second = step(core, { type: 'SnapshotTaken', snapshot: meta(core, 4, 2) })
      expect(records(second)).toEqual([])
    })

    it('is not replaced if there is a newer one', () => {
      const core = sending()
      step(core, { type: 'SnapshotTaken', snapshot: meta(core, 4, 2) })
      const types = unreadable(core, 3).map((effect) => effect.type)
      expect(types).not.toContain('TakeSnapshot')
    })
  })

  it('is sent again to a follower that has restarted meanwhile', () => {
    const core = sending()
    accept(core, 'n3', 0, { incarnation: 10 })
    const again = receive(core, 'n3', {
      type: 'AppendEntriesReply',
      term: 2,
      round: 99,
      incarnation: 10,
      accepted: false,
      rejected: 4,
      hint: { index: 0, term: 0 },
    })
    expect(again).toContainEqual(expect.objectContaining({ type: 'SendSnapshot', to: 'n3' }))
  })

  it('is not sent to a follower that does not answer', () => {
    const core = compacted()
    expect(tick(core, 9).some((effect) => effect.type === 'SendSnapshot')).toBe(false)
  })
})

describe('§7 a node that receives a snapshot', () => {
  it('records it, restores it and replies once it is on disk, in this order, and releases the log before it', () => {
    const core = coreOf({ log: [1, 1], term: 4 })
    const effects = received(core, 9, 4)
    expect(effects.flatMap((e) => (e.type === 'Note' ? [] : e.type))).toEqual([
      'Persist',
      'Restore',
      'Release',
      'Send',
    ])
    expect(records(effects)).toMatchObject([{ type: 'SnapshotInstalled' }])
    expect(replyOf(effects)).toMatchObject({ accepted: true, matchIndex: 9 })
    expect(core.status()).toMatchObject({ commitIndex: 9, appliedIndex: 9, lastIndex: 9 })
    expect(core.state.agreedTime).toBe(500)
  })

  it('discards its whole log if that does not contain the last entry of the snapshot', () => {
    const core = coreOf({ log: [2, 2, 2, 2, 2, 2], term: 4 })
    received(core, 4, 3)
    expect(logTerms(core)).toEqual([])
    expect(core.status()).toMatchObject({ lastIndex: 4, commitIndex: 4 })
  })

  it('keeps its log if that contains the last entry, and applies the covered entries from the log', () => {
    const core = coreOf({ log: [2, 2, 2, 2], term: 4 })
    const effects = received(core, 3, 2)
    expect(logTerms(core)).toEqual([1, 2, 2, 2, 2])
    expect(effects.map((e) => e.type)).not.toContain('Restore')
    expect(core.status()).toMatchObject({ commitIndex: 3, appliedIndex: 3, snapshotIndex: 0 })
  })

  it('ignores a snapshot at or below its commitIndex', () => {
    const core = coreOf({ log: [2, 2, 2, 2], term: 4 })
    append(core, { prev: { index: 5, term: 2 }, leaderCommit: 4 })
    const effects = received(core, 3, 2)
    expect(notes(effects)).toContain('snapshot-stale')
    expect(replyOf(effects)).toMatchObject({ matchIndex: 4 })
    expect(core.status()).toMatchObject({ commitIndex: 4, lastIndex: 5, snapshotIndex: 0 })
  })

  it('accepts entries after the snapshot, and skips those that it covers', () => {
    const core = coreOf({ term: 4 })
    received(core, 9, 4)
    // A late message from before the snapshot.
    append(core, { prev: START, entries: entriesOf(2, 2, 2), leaderCommit: 3 })
    expect(logTerms(core)).toEqual([])
    append(core, { prev: { index: 0, term: 0 }, entries: [], leaderCommit: 12 })
    expect(core.state.commitIndex).toBe(9)
    append(core, { prev: { index: 9, term: 4 }, entries: entriesOf(10, 4), leaderCommit: 10 })
    expect(core.status()).toMatchObject({ lastIndex: 10, appliedIndex: 10 })
  })

  it('discards a snapshot that it was taking itself', () => {
    const c = new RaftCluster(['n1', 'n2', 'n3'], { snapshotEntries: 2 })
    c.elect('n1')
    c.propose('n1')
    c.settle()
    c.tick('n1', 2)
    c.settle()
    const node = c.node('n2')
    const { taking } = node
    expect(taking).not.toBe(null)
    const { configuration } = node.core.status()
    const snapshot = { index: 50, term: 2, time: 1, configuration, digest: 'd', bytes: 1 }
    node.step({ type: 'SnapshotReceived', from: 'n1', snapshot })
    node.finishSnapshot()
    expect(node.core.status().snapshotIndex).toBe(50)
  })
})

describe('a node that starts', () => {
  it('restores its snapshot first, and applies only entries that are known to be committed', () => {
    const base = coreOf()
    const { core, effects } = raft.recover(
      [
        { type: 'State', term: 4, votedFor: 'n2', snapshot: meta(base, 5, 3) },
        { type: 'Append', entries: entriesOf(6, 4, 4) },
      ],
      { id: 'n1', seed: 1, incarnation: 2 },
      base.state.options,
    )
    expect(effects.map((effect) => effect.type)).toEqual(['Restore'])
    expect(core.status()).toMatchObject({ commitIndex: 5, appliedIndex: 5, lastIndex: 7 })
    expect(core.state.durableIndex).toBe(7)
  })

  it('draws other election timeouts than a node with another seed', () => {
    const base = coreOf()
    const drawn = new Set<number>()
    for (let seed = 1; seed <= 50; seed++) {
      const records = [{ type: 'State' as const, term: 4, votedFor: null, snapshot: null }]
      const self = { id: 'n1', seed, incarnation: 2 }
      drawn.add(raft.recover(records, self, base.state.options).core.state.electionTimeout)
    }
    expect(drawn.size).toBeGreaterThan(7)
  })
})
