/** A node with a damaged log (docs/internals/decisions/0004): one test a rule. */
import { describe, expect, it } from 'vitest'
import type { SnapshotMeta } from '../../../src/consensus/contract.js'
import { type Raft, raft, type WalRecord } from '../../../src/consensus/raft/index.js'
import type { FetchEntriesReply } from '../../../src/consensus/raft/messages.js'
import { RaftCluster, TEST_OPTIONS } from '../../support/raft-cluster.js'
import {
  accept,
  append,
  appliedIndices,
  coreOf,
  type Effects,
  entriesOf,
  entry,
  logTerms,
  notes,
  persist,
  propose,
  receive,
  records,
  reject,
  replyOf,
  sends,
  sentOf,
  step,
  tick,
  toLeader,
} from '../../support/raft-core.js'

const MEMBERS = ['n1', 'n2', 'n3'].map((id) => ({ id, uid: `u-${id}` }))
const SELF = { id: 'n1', seed: 7, incarnation: 1001 }

/** A node in the last term of `log`, whose entries from 2 on have these terms. It has lost `from` to `through`. */
function damaged(
  log: readonly number[],
  from: number,
  through: number,
  extra: WalRecord[] = [],
): Raft {
  const formed = raft.bootstrap(MEMBERS)
  const hard: WalRecord = { type: 'HardState', term: log.at(-1) ?? 1, votedFor: null }
  const all = entriesOf(2, ...log)
  const whole = [formed, hard, { type: 'Append', entries: all } as const]
  const kept: WalRecord = { type: 'Append', entries: all.slice(0, from - 2) }
  const shape = raft.lost(raft.recover(whole, SELF, TEST_OPTIONS).core.shape())
  if (shape === null) throw new Error('no shape')
  const filled: WalRecord = { type: 'Filled', entries: all.slice(through - 1) }
  return raft.recover([formed, hard, kept, shape, filled, ...extra], SELF, TEST_OPTIONS).core
}

/** Entries 1..7 have the terms 1 1 2 2 3 3 3; the snapshot through 4 is lost. */
function withoutBase(): Raft {
  const found = entriesOf(2, 1, 2, 2, 3, 3, 3)
  const taken: WalRecord = { type: 'SnapshotTaken', snapshot: meta(4, 2) }
  return raft.recover(
    [
      raft.bootstrap(MEMBERS),
      { type: 'HardState', term: 3, votedFor: null },
      { type: 'Append', entries: found },
      taken,
      raft.snapshotLost(),
    ],
    SELF,
    TEST_OPTIONS,
  ).core
}

function meta(index: number, term: number, voters = ['n1', 'n2', 'n3']): SnapshotMeta {
  const members = voters.map((id) => ({ id, uid: `u-${id}` }))
  const rest = { votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  return {
    index,
    term,
    time: 5,
    configuration: { members, voters, ...rest },
    digest: 'd',
    bytes: 1,
  }
}

function fetched(core: Raft, part: Partial<FetchEntriesReply>, from = 'n2'): Effects {
  return receive(core, from, {
    type: 'FetchEntriesReply',
    term: 1,
    incarnation: 5,
    entries: [],
    absent: [],
    snapshotAbsent: false,
    ...part,
  })
}

function holes(core: Raft): number[] {
  return core.state.log.holes
}

describe('votes', () => {
  const vote = (core: Raft, index: number, term: number) =>
    sentOf(
      receive(core, 'n2', {
        type: 'RequestVote',
        term: 9,
        lastLog: { index, term },
        transfer: false,
      }),
      'RequestVoteReply',
    )[0]?.voteGranted

  it('are denied to a candidate without the entries that were lost here', () => {
    expect(vote(damaged([1, 2, 2, 3], 3, 5), 4, 2)).toBe(false)
    expect(vote(damaged([1, 2, 2, 3], 3, 5), 2, 1)).toBe(false)
    expect(vote(withoutBase(), 6, 3)).toBe(false)
  })

  it('are granted to a candidate that has them', () => {
    expect(vote(damaged([1, 2, 2, 3], 3, 5), 5, 3)).toBe(true)
    expect(vote(withoutBase(), 7, 3)).toBe(true)
  })

  it('are remembered from the shape', () => {
    const formed = raft.bootstrap(MEMBERS)
    const voted: WalRecord = { type: 'HardState', term: 9, votedFor: 'n3' }
    const shape = raft.lost(raft.recover([formed, voted], SELF, TEST_OPTIONS).core.shape())
    if (shape === null) throw new Error('no shape')
    const { core } = raft.recover([formed, shape], SELF, TEST_OPTIONS)
    expect(vote(core, 9, 9)).toBe(false)
  })
})

describe('a node with missing entries', () => {
  for (const [what, make] of [
    ['with a hole', () => damaged([1, 2, 2], 3, 3)],
    ['without its base', withoutBase],
  ] as const) {
    it(`${what}, a node does not request votes, however long it waits`, () => {
      const effects = tick(make(), 300)
      expect(sentOf(effects, 'PreVote')).toEqual([])
      expect(sentOf(effects, 'RequestVote')).toEqual([])
    })

    it(`${what}, a node ignores TimeoutNow`, () => {
      const core = make()
      tick(core)
      const effects = receive(core, 'n2', { type: 'TimeoutNow', term: core.state.term })
      expect(sends(effects)).toEqual([])
      expect(core.state.role.type).toBe('follower')
    })
  }

  it('forgets a leader that went silent, although it does not campaign', () => {
    const core = damaged([1, 2, 2], 3, 3)
    append(core, { prev: { index: 2, term: 1 } })
    expect(core.status().leader).toBe('n2')
    tick(core, 2 * TEST_OPTIONS.electionTicks)
    expect(core.status().leader).toBe(null)
  })

  it('campaigns like any other once it is repaired', () => {
    const core = damaged([1, 2, 2], 3, 3)
    fetched(core, { entries: [entry(3, 2)] })
    expect(sentOf(tick(core, 30), 'PreVote')).not.toEqual([])
  })
})

describe('AppendEntries', () => {
  const terms = [1, 2, 2, 3]

  for (const prev of [
    { index: 3, term: 2 },
    { index: 4, term: 2 },
    { index: 5, term: 3 },
  ])
    it(`behind the first hole is rejected: prev ${prev.index}`, () => {
      const core = damaged(terms, 3, 4)
      const reply = replyOf(
        append(core, { prev, entries: [entry(prev.index + 1, 3)], leaderCommit: 9 }),
      )
      expect(reply).toMatchObject({
        accepted: false,
        rejected: prev.index,
        hint: { index: 2, term: 1 },
      })
      expect(core.state.commitIndex).toBe(1)
      expect(holes(core)).toEqual([3, 4])
    })

  it('rejects with the entry before the first missing one, in one step', () => {
    const leader = coreOf({ log: terms })
    toLeader(leader)
    persist(leader)
    accept(leader, 'n2', 6)
    const { term } = leader.state
    reject(leader, 'n3', 5, { index: 2, term: 1 })
    expect(sentOf(tick(leader, 2), 'AppendEntries').at(-1)).toMatchObject({
      term,
      prev: { index: 2 },
    })
  })

  it('restores a missing entry and acknowledges up to there', () => {
    const core = damaged(terms, 3, 4)
    const effects = append(core, {
      prev: { index: 2, term: 1 },
      entries: [entry(3, 2)],
      leaderCommit: 5,
    })
    expect(records(effects)).toMatchObject([{ type: 'Filled', entries: [{ index: 3 }] }])
    expect(replyOf(effects)).toMatchObject({ accepted: true, matchIndex: 3 })
    expect(appliedIndices(effects)).toEqual([2, 3])
    expect(logTerms(core)).toEqual([1, 1, 2, 2, 3])
    expect(holes(core)).toEqual([4])
  })

  it('completes the repair with all of them, and takes a snapshot once they are applied', () => {
    const core = damaged(terms, 3, 4)
    const prev = { index: 2, term: 1 }
    const effects = append(core, { prev, entries: entriesOf(3, 2, 2, 3), leaderCommit: 5 })
    expect(notes(effects)).toContain('log-healed')
    expect(replyOf(effects)).toMatchObject({ accepted: true, matchIndex: 5 })
    expect(effects).toContainEqual(
      expect.objectContaining({
        type: 'TakeSnapshot',
        snapshot: expect.objectContaining({ index: 5 }),
      }),
    )
    const taken = step(core, { type: 'SnapshotTaken', snapshot: meta(5, 3) })
    // No entries before the snapshot are kept, as the damage is among them.
    expect(taken).toContainEqual({ type: 'Release', through: 5 })
  })

  it('counts restored entries only once they are on disk again', () => {
    const core = damaged(terms, 3, 4)
    fetched(core, { entries: entriesOf(3, 2, 2) })
    expect(core.state).toMatchObject({ repair: null, durableIndex: 2 })
    // Not even the leader counts it for its own log: another batch on disk does not confirm it.
    toLeader(core)
    expect(core.state.role.type).toBe('leader')
    const again = damaged(terms, 3, 4)
    receive(again, 'n2', {
      type: 'RequestVote',
      term: 7,
      lastLog: { index: 9, term: 6 },
      transfer: false,
    })
    fetched(again, { entries: entriesOf(3, 2, 2) })
    step(again, { type: 'Persisted', batch: 1 })
    expect(again.state).toMatchObject({ batch: 2, durableIndex: 2 })
    persist(again)
    expect(again.state.durableIndex).toBe(5)
  })

  it('truncates conflicting entries, missing ones included', () => {
    const core = damaged(terms, 3, 4)
    core.step({ type: 'Tick', now: 1, nextDeadline: null })
    const effects = append(core, { term: 7, prev: { index: 2, term: 1 }, entries: [entry(3, 7)] })
    expect(notes(effects)).toContain('log-healed')
    expect(logTerms(core)).toEqual([1, 1, 7])
    expect(core.status().missing).toBe(0)
  })

  it('is rejected by a node without its base, whatever it contains', () => {
    const core = withoutBase()
    for (const index of [0, 4, 7]) {
      const prev = { index, term: [0, 1, 1, 2, 2, 3, 3, 3][index] ?? 0 }
      const reply = replyOf(append(core, { prev, leaderCommit: 7 }))
      expect(reply).toMatchObject({ accepted: false, rejected: index, hint: { index: 0, term: 0 } })
    }
    expect(core.state.commitIndex).toBe(0)
  })
})

describe('requests for missing entries', () => {
  it('go to one peer after the other, less often without replies', () => {
    const core = damaged([1, 2, 2], 3, 4)
    const asked: { to: string; at: number }[] = []
    for (let at = 1; at <= 60; at++)
      for (const { to, message } of sends(tick(core)))
        if (message.type === 'FetchEntries') asked.push({ to, at })
    expect(asked.slice(0, 4)).toEqual([
      { to: 'n2', at: 2 },
      { to: 'n3', at: 6 },
      { to: 'n2', at: 14 },
      { to: 'n3', at: 24 },
    ])
  })

  it('name at most 64 missing entries by index and term', () => {
    const lost = damaged(
      Array.from({ length: 200 }, (_, i) => (i < 50 ? 2 : 3)),
      20,
      190,
    )
    const seen = new Set<number>()
    for (const ask of sentOf(tick(lost, 300), 'FetchEntries')) {
      expect(ask.wanted.length).toBeLessThanOrEqual(64)
      expect(ask.wanted[0]).toEqual({ index: 20, term: 2 })
      for (const id of ask.wanted) {
        expect(id.term).toBe(id.index < 52 ? 2 : 3)
        seen.add(id.index)
      }
    }
    // There are no answers, so each entry is requested in turn.
    expect(seen.size).toBe(171)
  })

  it('continue at once with a peer that had some', () => {
    const core = damaged([1, 2, 2], 3, 4)
    const effects = fetched(core, { entries: [entry(4, 2)] }, 'n3')
    expect(sends(effects)).toMatchObject([
      { to: 'n3', message: { type: 'FetchEntries', wanted: [{ index: 3, term: 2 }] } },
    ])
  })

  it('an entry of another term, or without a hole at its index, restores nothing', () => {
    const core = damaged([1, 2, 2], 3, 4)
    const effects = fetched(core, { entries: [entry(2, 1), entry(3, 3), entry(4, 3), entry(5, 3)] })
    expect(records(effects)).toEqual([])
    expect(holes(core)).toEqual([3, 4])
  })

  it('an answer changes no term', () => {
    const core = damaged([1, 2, 2], 3, 4)
    fetched(core, { term: 99, entries: [entry(3, 2)] })
    expect(core.state.term).toBe(2)
    expect(holes(core)).toEqual([4])
  })

  it('an answer to a complete log is ignored', () => {
    expect(notes(fetched(coreOf({ log: [2] }), { entries: [entry(2, 2)] }))).toEqual([
      'stale-reply',
    ])
  })
})

describe('answers to such requests', () => {
  function ask(core: Raft, wanted: [number, number][], snapshotAtLeast = 0): Effects {
    return receive(core, 'n3', {
      type: 'FetchEntries',
      term: 1,
      wanted: wanted.map(([index, term]) => ({ index, term })),
      snapshotAtLeast,
      committed: { index: 0, term: 0 },
    })
  }
  const answer = (effects: Effects) => sentOf(effects, 'FetchEntriesReply')[0]

  it('contain exactly these entries, in any role, and name those that are missing', () => {
    for (const lead of [false, true]) {
      const core = coreOf({ log: [1, 2, 2] })
      if (lead) toLeader(core)
      const reply = answer(
        ask(core, [
          [2, 1],
          [3, 1],
          [4, 2],
          [9, 2],
        ]),
      )
      expect(reply?.entries.map((e) => e.index)).toEqual([2, 4])
      expect(reply?.absent).toEqual([
        { index: 3, term: 1 },
        { index: 9, term: 2 },
      ])
    }
  })

  it('name an entry as absent that is missing here too', () => {
    const reply = answer(
      ask(damaged([1, 2, 2], 3, 3), [
        [3, 2],
        [4, 2],
      ]),
    )
    expect(reply).toMatchObject({ entries: [{ index: 4 }], absent: [{ index: 3 }] })
  })

  it('fit the size of a message, but have at least one entry', () => {
    const core = coreOf({ log: [2, 2, 2], options: { appendBytesMax: 1 } })
    const reply = answer(
      ask(core, [
        [2, 2],
        [3, 2],
        [4, 2],
      ]),
    )
    expect(reply).toMatchObject({ entries: [{ index: 2 }], absent: [] })
  })

  /** A leader of a single-node cluster: a snapshot covers 2..4, and 5 and 6 follow it. */
  function compacted(): Raft {
    const core = coreOf({ options: { keepEntries: 0 } })
    toLeader(core)
    for (let i = 0; i < 4; i++) propose(core)
    persist(core)
    accept(core, 'n2', 6)
    step(core, { type: 'SnapshotTaken', snapshot: meta(4, 2) })
    return core
  }

  it('consist of a snapshot, sent once, for entries below it', () => {
    const core = compacted()
    reject(core, 'n3', 0, { index: 0, term: 0 })
    const first = ask(core, [
      [3, 2],
      [5, 2],
    ])
    expect(first).toContainEqual(expect.objectContaining({ type: 'SendSnapshot', to: 'n3' }))
    expect(answer(first)).toMatchObject({
      entries: [{ index: 5 }],
      absent: [],
      snapshotAbsent: false,
    })
    const again = () => ask(core, [[3, 2]]).some((effect) => effect.type === 'SendSnapshot')
    expect(again()).toBe(false)
    step(core, { type: 'SnapshotFailed', snapshot: meta(4, 2), peer: 'n3' })
    expect(again()).toBe(true)
  })

  it('include a snapshot again for a peer that restarted before the leader knew it', () => {
    const core = compacted()
    const sent = () => ask(core, [[3, 2]]).some((effect) => effect.type === 'SendSnapshot')
    // The messages are delivered, but n3 restarts before it has recorded the snapshot.
    sent()
    reject(core, 'n3', 0, { index: 0, term: 0 })
    let again = 0
    for (let i = 0; i <= 10 * TEST_OPTIONS.electionTicks; i++) {
      tick(core)
      persist(core)
      accept(core, 'n2', 6)
      if (sent()) again++
    }
    expect(core.status().role).toBe('leader')
    expect(again).toBeGreaterThan(0)
  })

  it("include a follower's snapshot, which is repeated after a while", () => {
    const core = compacted()
    append(core, { term: 8, prev: { index: 6, term: 2 } })
    const sent = () => ask(core, [[3, 2]]).some((effect) => effect.type === 'SendSnapshot')
    expect([sent(), sent()]).toEqual([true, false])
    tick(core, 10 * TEST_OPTIONS.electionTicks)
    expect(sent()).toBe(true)
  })

  it('wait for a new snapshot if one can be taken, and otherwise say that there is none', () => {
    const core = compacted()
    const taking = ask(core, [], 6)
    expect(taking).toContainEqual(
      expect.objectContaining({
        type: 'TakeSnapshot',
        snapshot: expect.objectContaining({ index: 6 }),
      }),
    )
    expect(answer(taking)?.snapshotAbsent).toBe(false)
    expect(ask(core, [], 6).some((effect) => effect.type === 'TakeSnapshot')).toBe(false)
    const beyond = ask(core, [], 7)
    expect(answer(beyond)?.snapshotAbsent).toBe(true)
  })

  it('change neither term nor timer', () => {
    const core = coreOf({ log: [2] })
    tick(core, 5)
    const committed = { index: 0, term: 0 }
    receive(core, 'n3', {
      type: 'FetchEntries',
      term: 99,
      wanted: [],
      snapshotAtLeast: 0,
      committed,
    })
    expect(core.state).toMatchObject({ term: 2, electionElapsed: 5 })
  })
})

describe('a snapshot of a peer', () => {
  function received(core: Raft, snapshot: SnapshotMeta): Effects {
    return step(core, { type: 'SnapshotReceived', from: 'n3', snapshot })
  }

  it('is also asked of a leader that is none of the known members', () => {
    const core = withoutBase()
    const asked = new Set<string>()
    const empty = { entries: [], leaderCommit: 0, round: 0, agreedTime: 0 }
    const prev = { index: 0, term: 0 }
    const heartbeat = { type: 'AppendEntries', term: 3, prev, ...empty } as const
    for (let i = 0; i < 10 * TEST_OPTIONS.electionTicks; i++) {
      receive(core, 'n9', heartbeat)
      for (const { to, message } of sends(tick(core, 1)))
        if (message.type === 'FetchEntries') asked.add(to)
    }
    expect([...asked].sort()).toEqual(['n2', 'n3', 'n9'])
  })

  it('replaces missing entries up to its index, and keeps later ones', () => {
    const core = damaged([1, 2, 2, 3, 3], 3, 4)
    const effects = received(core, meta(4, 2))
    expect(records(effects)).toMatchObject([{ type: 'SnapshotTaken', snapshot: { index: 4 } }])
    expect(effects.map((effect) => effect.type)).toContain('Restore')
    expect(core.state.log).toMatchObject({ offset: { index: 4, term: 2 }, holes: [] })
    expect(logTerms(core)).toEqual([3, 3])
    expect(core.state).toMatchObject({
      commitIndex: 4,
      lastApplied: 4,
      durableIndex: 6,
      repair: null,
    })
  })

  it('leaves later missing entries', () => {
    const core = damaged([1, 2, 2, 3, 3], 3, 5)
    received(core, meta(4, 2))
    expect(holes(core)).toEqual([5])
    expect(core.state).toMatchObject({ commitIndex: 4, durableIndex: 4 })
  })

  it('below the missing entries changes nothing', () => {
    const core = damaged([1, 1, 2, 2], 4, 4)
    received(core, meta(3, 1))
    expect(core.state).toMatchObject({ commitIndex: 3, lastApplied: 3 })
    expect(holes(core)).toEqual([4])
  })

  it('replaces a log that it contradicts', () => {
    const core = damaged([1, 2, 2], 3, 3)
    received(core, meta(3, 9))
    expect(core.state.log).toMatchObject({ entries: [], offset: { index: 3, term: 9 }, holes: [] })
  })

  it('repairs a lost one at or below its index', () => {
    for (const [index, term] of [
      [4, 2],
      [6, 3],
    ] as const) {
      const core = withoutBase()
      received(core, meta(index, term))
      expect(core.state.log).toMatchObject({ offset: { index, term }, lostBase: null })
      expect(core.state).toMatchObject({ commitIndex: index, lastApplied: index, durableIndex: 7 })
      expect(core.status()).toMatchObject({ missing: 0, lastIndex: 7 })
    }
  })

  it('is rejected below a lost one, as later entries were acknowledged', () => {
    const core = withoutBase()
    const effects = received(core, meta(3, 2))
    expect(notes(effects)).toEqual(['snapshot-refused'])
    expect(core.status()).toMatchObject({ missing: 4, lastIndex: 7 })
  })

  it('is rejected if its configuration lacks this node (rule 23)', () => {
    const core = coreOf({ log: [2] })
    const effects = received(core, meta(9, 2, ['n2', 'n3']))
    expect(notes(effects)).toEqual(['snapshot-refused'])
    expect(core.state.log.snapshot).toBe(null)
  })
})

describe('entries that no peer has', () => {
  const LONG = 10 * TEST_OPTIONS.electionTicks

  const LACKS_3 = { absent: [{ index: 3, term: 2 }] }

  /** Returns the notes of a node whose peers always give these answers. */
  function told(
    core: Raft,
    answers: Record<string, Partial<FetchEntriesReply>>,
    ticks = LONG + 1,
  ): string[] {
    const events: string[] = []
    for (let i = 0; i < ticks; i++) {
      const effects = tick(core)
      events.push(...notes(effects))
      for (const { to, message } of sends(effects)) {
        const answer = answers[to]
        if (message.type === 'FetchEntries' && answer !== undefined) fetched(core, answer, to)
      }
    }
    return events
  }

  it('are reported once all others lack them and there is no leader', () => {
    const core = damaged([1, 2, 2], 3, 4)
    const both = { n2: LACKS_3, n3: LACKS_3 }
    expect(told(core, both).filter((event) => event === 'repair-hopeless')).toHaveLength(1)
    expect(told(core, both)).not.toContain('repair-hopeless')
  })

  it('are not reported while a peer has not answered', () => {
    expect(told(damaged([1, 2, 2], 3, 4), { n2: LACKS_3 })).not.toContain('repair-hopeless')
  })

  it('are reported only after a peer that was away has had time for an election', () => {
    const core = damaged([1, 2, 2], 3, 4)
    const both = { n2: LACKS_3, n3: LACKS_3 }
    told(core, { n2: LACKS_3 }, 2 * LONG)
    expect(told(core, both, LONG)).not.toContain('repair-hopeless')
    expect(told(core, both, 2 * TEST_OPTIONS.electionTicks)).toContain('repair-hopeless')
  })

  it('are not reported while a peer lacks another entry only', () => {
    const core = damaged([1, 2, 2], 3, 4)
    const answers = { n2: { absent: [{ index: 4, term: 2 }] }, n3: LACKS_3 }
    expect(told(core, answers)).not.toContain('repair-hopeless')
  })

  it('are not reported while there is a leader', () => {
    const core = damaged([1, 2, 2], 3, 4)
    const both = { n2: LACKS_3, n3: LACKS_3 }
    for (let i = 0; i < 30; i++) {
      expect(told(core, both, LONG / 10)).not.toContain('repair-hopeless')
      append(core, { prev: { index: 2, term: 1 } })
    }
  })

  /** Returns the notes of three times the limit, in which these peers campaign in vain. */
  function whileCampaigning(core: Raft, candidates: string[]): string[] {
    const events: string[] = []
    for (let i = 0; i < 30; i++) {
      for (const id of candidates)
        receive(core, id, { type: 'PreVote', term: 3, lastLog: { index: 2, term: 1 } })
      events.push(...told(core, { n2: LACKS_3, n3: LACKS_3 }, LONG / 10))
    }
    return events
  }

  it('are not reported while a majority campaigns, as the winner overwrites them', () => {
    const core = damaged([1, 2, 2], 3, 4)
    expect(whileCampaigning(core, ['n2', 'n3'])).not.toContain('repair-hopeless')
    expect(whileCampaigning(core, ['n2'])).toContain('repair-hopeless')
  })

  it('are reported although a minority and a stranger campaign', () => {
    expect(whileCampaigning(damaged([1, 2, 2], 3, 4), ['n2', 'n9'])).toContain('repair-hopeless')
  })

  it('are not reported while the peers that lack them are unreachable, as they may have a leader', () => {
    const c = new RaftCluster(['n1', 'n2', 'n3'])
    const events: string[] = []
    c.onEffect = (id, effect) => {
      if (id === 'n1' && effect.type === 'Note') events.push(effect.note.event)
    }
    c.elect('n1')
    c.partition(['n1'], ['n2', 'n3'])
    for (let i = 0; i < 2; i++) c.propose('n1')
    const written = c.node('n1').disk.at(-2)
    if (written === undefined) throw new Error('nothing is on disk')
    written.damaged = true
    for (const node of c.nodes.values()) node.crash()
    c.heal()
    for (const node of c.nodes.values()) node.start()
    const run = (ticks: number) => {
      for (let i = 0; i < ticks; i++) {
        c.tickAll()
        c.settle()
      }
    }
    // Both have answered, and there is no leader yet.
    run(TEST_OPTIONS.electionTicks - 1)
    expect(c.node('n1').core.status().missing).toBe(1)
    c.partition(['n1'], ['n2', 'n3'])
    run(2 * LONG)
    expect(events).not.toContain('repair-hopeless')
    c.heal()
    run(LONG)
    expect(c.node('n1').core.status().missing).toBe(0)
  })

  it('include a lost snapshot if no peer has one as recent', () => {
    const core = withoutBase()
    const answer = { snapshotAbsent: true }
    expect(told(core, { n2: answer, n3: answer })).toContain('repair-hopeless')
  })
})
