/** Log replication and the commit rule, with one test for each rule, in the paper's order. */
import { describe, expect, it } from 'vitest'
import { TEST_OPTIONS } from '../../support/raft-cluster.js'
import {
  accept,
  answers,
  append,
  appliedIndices,
  coreOf,
  entriesOf,
  logTerms,
  notes,
  persist,
  propose,
  readyLeader,
  receive,
  records,
  reject,
  replyOf,
  sends,
  sentOf,
  tick,
  toLeader,
} from '../../support/raft-core.js'

const START = { index: 1, term: 1 }

describe('§5.3 log replication: the leader', () => {
  it('appends proposed requests and sends them to all followers while it writes them itself', () => {
    const core = readyLeader()
    const effects = propose(core, 3)
    const kinds = effects.flatMap((e) => (e.type === 'Send' || e.type === 'Persist' ? e.type : []))
    expect(kinds).toEqual(['Send', 'Send', 'Persist'])
    for (const sent of effects)
      if (sent.type === 'Send') expect(sent).toMatchObject({ gate: 'none' })
    expect(sentOf(effects, 'AppendEntries')[0]).toMatchObject({
      term: 2,
      prev: { index: 2, term: 2 },
      entries: [{ index: 3, term: 2, requests: [{ seq: 1 }, { seq: 2 }, { seq: 3 }] }],
    })
  })

  /** The followers that learn from these effects that entry 3 is committed. */
  const toldOfThree = (effects: ReturnType<typeof accept>) =>
    sends(effects).flatMap(({ to, message }) =>
      message.type === 'AppendEntries' && message.leaderCommit === 3 ? [to] : [],
    )

  it('a commit is sent to all followers at once if nothing else is in progress', () => {
    const core = readyLeader()
    propose(core)
    persist(core)
    expect(toldOfThree(accept(core, 'n2', 3))).toEqual(['n2', 'n3'])
    expect(toldOfThree(accept(core, 'n3', 3))).toEqual([])
  })

  it('under load a commit is sent at once only to a follower with waiting clients', () => {
    const core = readyLeader()
    const requests = [{ session: 1, seq: 1, ackedThrough: 0, command: new Uint8Array(1) }]
    receive(core, 'n3', { type: 'Forward', term: 2, requests })
    propose(core)
    persist(core)
    expect(toldOfThree(accept(core, 'n2', 3))).toEqual(['n3'])
    expect(core.state.commitIndex).toBe(3)
    // The other followers learn it with the next entries.
    expect(toldOfThree(propose(core))).toEqual(['n2', 'n3'])
  })

  it('a node that does not lead appends nothing, and names the leader', () => {
    const core = coreOf({ term: 3 })
    append(core, { prev: START })
    const effects = propose(core, 2)
    const outcome = { type: 'NotLeader', leader: 'n2' }
    expect(answers(effects)).toEqual([outcome, outcome])
    expect(effects).toHaveLength(2)
  })

  it('an entry is committed and applied once a majority has it on disk', () => {
    const core = readyLeader()
    propose(core)
    persist(core)
    expect(core.state.commitIndex).toBe(2)
    expect(appliedIndices(accept(core, 'n3', 3))).toEqual([3])
    expect(core.state.commitIndex).toBe(3)
  })

  it('the leader counts itself only once its own write is on disk', () => {
    const core = readyLeader()
    propose(core)
    accept(core, 'n2', 3)
    expect(core.state.commitIndex).toBe(2)
    persist(core)
    expect(core.state.commitIndex).toBe(3)
  })

  it('this also holds for the leader of a single-node cluster (etcd 14370)', () => {
    const core = coreOf({ members: ['n1'] })
    toLeader(core)
    persist(core)
    expect(appliedIndices(propose(core))).toEqual([])
    expect(appliedIndices(persist(core))).toEqual([3])
  })

  it("a majority of followers can commit an entry before it is on the leader's disk", () => {
    const core = readyLeader()
    propose(core)
    accept(core, 'n2', 3)
    accept(core, 'n3', 3)
    expect(core.state.commitIndex).toBe(3)
  })

  it('matchIndex never decreases: an old acknowledgement changes nothing', () => {
    const core = readyLeader()
    propose(core)
    accept(core, 'n2', 3)
    accept(core, 'n2', 2)
    expect(core.status().matchIndex.get('n2')).toBe(3)
    persist(core)
    expect(core.state.commitIndex).toBe(3)
  })

  it('an old rejection below matchIndex changes nothing', () => {
    const core = readyLeader()
    propose(core)
    accept(core, 'n2', 3)
    expect(notes(reject(core, 'n2', 2, { index: 1, term: 1 }))).toEqual(['stale-reply'])
    expect(core.status().matchIndex.get('n2')).toBe(3)
  })

  it('a reply from a node that is not a replica changes nothing', () => {
    const core = readyLeader()
    propose(core)
    persist(core)
    accept(core, 'stranger', 3)
    expect(core.state.commitIndex).toBe(2)
  })

  it('followers learn of a commit within a tick, whatever else is in progress', () => {
    const core = readyLeader()
    tick(core, 2)
    propose(core)
    propose(core)
    persist(core)
    accept(core, 'n2', 3)
    const news = sends(tick(core)).filter((sent) => sent.to === 'n2')
    expect(news).toMatchObject([{ message: { type: 'AppendEntries', leaderCommit: 3 } }])
  })

  it('a leader never overwrites or deletes entries of its own log', () => {
    const core = coreOf({ log: [1, 1, 2, 2] })
    toLeader(core)
    reject(core, 'n2', 5, { index: 1, term: 1 })
    reject(core, 'n3', 5, { index: 0, term: 0 })
    expect(logTerms(core)).toEqual([1, 1, 1, 2, 2, 3])
  })

  it('the size of an entry is limited, so many requests make several', () => {
    const core = readyLeader({ entryBytesMax: 100, entryRequestsMax: 3 })
    propose(core, 7, 1)
    propose(core, 4, 60)
    propose(core, 1, 500)
    const sizes = core.state.log.entries.slice(2).map((one) => one.requests.length)
    expect(sizes).toEqual([3, 3, 1, 1, 1, 1, 1, 1])
  })
})

describe('§5.3 log replication: the follower', () => {
  it('rejects entries whose predecessor it does not have, and changes nothing', () => {
    for (const [log, prev] of [
      [[1, 1], { index: 4, term: 1 }],
      [[1, 1], { index: 3, term: 2 }],
      [[], { index: 9, term: 2 }],
    ] as const) {
      const core = coreOf({ log, term: 3 })
      const effects = append(core, { prev, entries: entriesOf(prev.index + 1, 3) })
      expect(replyOf(effects)).toMatchObject({ accepted: false, rejected: prev.index })
      expect(records(effects)).toEqual([])
      expect(logTerms(core)).toEqual([1, ...log])
    }
  })

  it('accepts entries after a matching one, and reports up to where its log matches', () => {
    const core = coreOf({ log: [1, 1], term: 2 })
    const effects = append(core, { prev: { index: 3, term: 1 }, entries: entriesOf(4, 2, 2) })
    expect(replyOf(effects)).toMatchObject({ accepted: true, matchIndex: 5 })
    expect(logTerms(core)).toEqual([1, 1, 1, 2, 2])
  })

  it('replies once the entries are on disk', () => {
    const core = coreOf({ term: 2 })
    const effects = append(core, { prev: START, entries: entriesOf(2, 2) })
    const kinds = effects.flatMap((e) => (e.type === 'Send' || e.type === 'Persist' ? e.type : []))
    expect(kinds).toEqual(['Persist', 'Send'])
    expect(effects.find((e) => e.type === 'Send')).toMatchObject({ gate: 'durable' })
  })

  it('acknowledges no entries after those in the message', () => {
    const core = coreOf({ log: [1, 1, 1, 1], term: 2 })
    const effects = append(core, { prev: START, entries: entriesOf(2, 1) })
    expect(replyOf(effects)).toMatchObject({ matchIndex: 2 })
    expect(replyOf(append(core, { prev: { index: 3, term: 1 } }))).toMatchObject({ matchIndex: 3 })
  })

  it('does not truncate its log for a shorter message, which must be old', () => {
    const core = coreOf({ term: 2 })
    append(core, { prev: START, entries: entriesOf(2, 2, 2, 2) })
    for (const part of [
      { prev: START, entries: entriesOf(2, 2) },
      { prev: START },
      { prev: { index: 0, term: 0 } },
      { prev: { index: 2, term: 2 }, entries: entriesOf(3, 2) },
    ]) {
      expect(records(append(core, part))).toEqual([])
      expect(logTerms(core)).toEqual([1, 2, 2, 2])
    }
  })

  it('replaces its own entries from the first conflict on', () => {
    const core = coreOf({ log: [2, 2, 2, 2], term: 4 })
    const effects = append(core, { prev: START, entries: entriesOf(2, 2, 3, 4) })
    expect(logTerms(core)).toEqual([1, 2, 3, 4])
    expect(records(effects)).toMatchObject([
      {
        type: 'Append',
        entries: [
          { index: 3, term: 3 },
          { index: 4, term: 4 },
        ],
      },
    ])
    expect(notes(effects)).toContain('log-truncated')
  })

  for (const [leaderCommit, entries, commit] of [
    [1, 3, 1],
    [2, 3, 2],
    [4, 3, 4],
    [9, 3, 4],
    [9, 0, 1],
    [9, 1, 2],
  ] as const)
    it(`commits min(leaderCommit ${leaderCommit}, last of ${entries} new entries)`, () => {
      // Its own entries after those of the message may still differ from the leader's.
      const core = coreOf({ log: [2, 2, 2, 2, 2, 2], term: 2 })
      const sent = entriesOf(2, ...Array.from({ length: entries }, () => 2))
      append(core, { prev: START, entries: sent, leaderCommit })
      expect(core.state.commitIndex).toBe(commit)
      expect(core.state.lastApplied).toBe(commit)
    })

  it('its commitIndex never decreases, even if a leader knows of fewer commits', () => {
    const core = coreOf({ log: [2, 2], term: 2 })
    append(core, { prev: { index: 3, term: 2 }, leaderCommit: 3 })
    append(core, { prev: { index: 3, term: 2 }, leaderCommit: 1 })
    expect(core.state.commitIndex).toBe(3)
  })

  it('acknowledges entries below its commitIndex up to that index', () => {
    const core = coreOf({ log: [2, 2, 2], term: 2 })
    append(core, { prev: { index: 4, term: 2 }, leaderCommit: 4 })
    const effects = append(core, { prev: START, entries: entriesOf(2, 2) })
    expect(replyOf(effects)).toMatchObject({ accepted: true, matchIndex: 4 })
  })

  it('rejects with a hint to its last entry that may match, which skips whole terms', () => {
    const hintOf = (log: readonly number[], prev: { index: number; term: number }) =>
      replyOf(append(coreOf({ log, term: 9 }), { prev }))
    // A log that is shorter than the leader's.
    expect(hintOf([2, 2], { index: 8, term: 3 })).toMatchObject({ hint: { index: 3, term: 2 } })
    // A log of the same length whose terms are later than that of the leader's previous entry.
    expect(hintOf([2, 2, 5, 5, 5], { index: 6, term: 3 })).toMatchObject({
      hint: { index: 3, term: 2 },
    })
  })

  it('applies every entry once, in order', () => {
    const core = coreOf({ log: [2, 2, 2, 2], term: 2 })
    const prev = { index: 5, term: 2 }
    expect(appliedIndices(append(core, { prev, leaderCommit: 3 }))).toEqual([2, 3])
    expect(appliedIndices(append(core, { prev, leaderCommit: 3 }))).toEqual([])
    expect(appliedIndices(append(core, { prev, leaderCommit: 5 }))).toEqual([4, 5])
  })
})

describe('§5.3 finding the last matching entry', () => {
  it('the leader sends one probe at a time, and repeats it with a heartbeat', () => {
    const core = coreOf()
    toLeader(core)
    expect(sentOf(propose(core), 'AppendEntries')).toEqual([])
    expect(sentOf(tick(core, 2), 'AppendEntries')).toMatchObject([
      { prev: START, entries: [] },
      { prev: START, entries: [] },
    ])
  })

  it('after a rejection the next probe follows the hint', () => {
    const core = coreOf({ log: [1, 1, 1, 3, 3, 3] })
    toLeader(core)
    const effects = reject(core, 'n2', 7, { index: 6, term: 2 })
    expect(sentOf(effects, 'AppendEntries')).toMatchObject([{ prev: { index: 4, term: 1 } }])
  })

  it('a rejection that does not belong to the current probe is ignored', () => {
    const core = coreOf({ log: [1, 1, 1, 3, 3, 3] })
    toLeader(core)
    reject(core, 'n2', 7, { index: 6, term: 2 })
    expect(sends(reject(core, 'n2', 7, { index: 2, term: 1 }))).toEqual([])
  })

  it('a late acceptance of less than the probe asks for does not open the window', () => {
    const core = readyLeader()
    for (let i = 0; i < 4; i++) propose(core)
    accept(core, 'n2', 4)
    expect(sentOf(reject(core, 'n2', 6, { index: 4, term: 2 }), 'AppendEntries')).toHaveLength(1)
    expect(sends(accept(core, 'n2', 3))).toEqual([])
    expect(sentOf(accept(core, 'n2', 5), 'AppendEntries')).toMatchObject([{ prev: { index: 5 } }])
  })

  it('every rejection lowers the index of the probe, whatever the hint says', () => {
    for (const hint of [
      { index: 7, term: 9 },
      { index: 99, term: 3 },
      { index: 7, term: 3 },
    ]) {
      const core = coreOf({ log: [1, 1, 1, 3, 3, 3] })
      toLeader(core)
      const [message] = sentOf(reject(core, 'n2', 7, hint), 'AppendEntries')
      expect(message?.prev.index).toBeLessThan(7)
    }
  })

  it('after the first match the leader sends entries without waiting for replies', () => {
    const core = coreOf()
    toLeader(core)
    propose(core)
    propose(core)
    const effects = accept(core, 'n2', 2)
    expect(sentOf(effects, 'AppendEntries')).toMatchObject([{ entries: [{}, {}] }])
    expect(sentOf(propose(core), 'AppendEntries')).toMatchObject([{ prev: { index: 4 } }])
  })

  it('the number of unacknowledged messages is limited', () => {
    const core = readyLeader()
    const sent = () => sends(propose(core)).filter((one) => one.to === 'n2').length
    expect([sent(), sent(), sent(), sent(), sent(), sent()]).toEqual([1, 1, 1, 1, 0, 0])
    const effects = accept(core, 'n2', 3)
    expect(sentOf(effects, 'AppendEntries')).toMatchObject([{ entries: [{ index: 7 }, {}] }])
  })

  it('the size of unacknowledged messages is limited', () => {
    const core = readyLeader({ inflightBytesMax: 1000 })
    const sent = () => sends(propose(core, 1, 600)).filter((one) => one.to === 'n2').length
    expect([sent(), sent(), sent()]).toEqual([1, 1, 0])
  })

  it('a heartbeat detects that all unacknowledged messages were lost', () => {
    const core = readyLeader()
    for (let i = 0; i < 6; i++) propose(core)
    const heartbeat = sends(tick(core, 2)).findLast((one) => one.to === 'n2')
    expect(heartbeat?.message).toMatchObject({ prev: { index: 6 }, entries: [] })
    // The follower has none of these entries.
    const effects = reject(core, 'n2', 6, { index: 2, term: 2 })
    expect(sentOf(effects, 'AppendEntries')).toMatchObject([{ prev: { index: 2 } }])
    const rest = accept(core, 'n2', 8)
    expect(rest.length).toBeGreaterThan(0)
    expect(core.status().matchIndex.get('n2')).toBe(8)
  })

  it('a message has a limited number and size of entries, but a larger entry is sent alone', () => {
    const core = coreOf({ options: { appendEntriesMax: 3, appendBytesMax: 300 } })
    toLeader(core)
    for (let i = 0; i < 4; i++) propose(core, 1, 1)
    propose(core, 1, 900)
    propose(core, 1, 1)
    const counts = sentOf(accept(core, 'n2', 2), 'AppendEntries').map((m) => m.entries.length)
    expect(counts).toEqual([3, 1, 1, 1])
  })
})

describe('§5.4.2 committing entries of previous terms', () => {
  it('an entry of a previous term is not committed by counting its replicas', () => {
    const core = coreOf({ log: [2, 2], term: 3 })
    toLeader(core)
    persist(core)
    expect(core.state.term).toBe(4)
    accept(core, 'n2', 3)
    accept(core, 'n3', 3)
    expect(core.state.commitIndex).toBe(1)
  })

  it('an entry of a previous term is committed with the first entry of the current one', () => {
    const core = coreOf({ log: [2, 2], term: 3 })
    toLeader(core)
    persist(core)
    expect(appliedIndices(accept(core, 'n2', 4))).toEqual([2, 3, 4])
  })
})

describe('asynchronous writes', () => {
  it('a completed write does not confirm entries that have replaced what it wrote', () => {
    const core = coreOf({ term: 3 })
    append(core, { prev: START, entries: entriesOf(2, 3, 3, 3) })
    const first = core.state.batch
    append(core, { prev: START, entries: entriesOf(2, 4, 4), term: 4 })
    core.step({ type: 'Persisted', batch: first })
    expect(core.state.durableIndex).toBe(1)
    persist(core)
    expect(core.state.durableIndex).toBe(3)
  })

  it('a leader does not count a write from before a truncation (etcd-io/raft: append ABA)', () => {
    // 1. As a follower in term 3 the node writes 2..4, and the write hangs. 2. The leader of term 4 truncates and
    // replaces them.
    const core = coreOf({ term: 3, members: ['n1', 'n2', 'n3'] })
    append(core, { prev: START, entries: entriesOf(2, 3, 3, 3) })
    const old = core.state.batch
    append(core, { prev: START, entries: entriesOf(2, 4), term: 4 })
    core.step({ type: 'Persisted', batch: old })
    expect(core.state.durableIndex).toBe(1)
    // 3. Elected itself, the node appends 3 and 4 again. Only their own batches confirm them.
    toLeader(core)
    propose(core)
    expect(core.state.durableIndex).toBe(2)
    accept(core, 'n2', 4)
    expect(core.state.commitIndex).toBe(1)
    persist(core)
    expect(core.state.commitIndex).toBe(4)
  })

  it('an old completion changes nothing', () => {
    const core = readyLeader()
    propose(core)
    persist(core)
    const { durableIndex } = core.state
    expect(core.step({ type: 'Persisted', batch: 1 })).toEqual([])
    expect(core.state.durableIndex).toBe(durableIndex)
  })
})

describe('limits of a leader (Overloaded: the request was not appended)', () => {
  const overloaded = { type: 'Overloaded' }

  it('for the number of requests that are appended and not committed', () => {
    const core = readyLeader({ uncommittedRequestsMax: 5 })
    expect(answers(propose(core, 3))).toEqual([])
    expect(answers(propose(core, 4))).toMatchObject([overloaded, overloaded])
    expect(answers(propose(core, 1))).toMatchObject([overloaded])
    persist(core)
    accept(core, 'n2', 4)
    expect(answers(propose(core, 5))).toEqual([])
  })

  it('for the bytes that are appended and not committed', () => {
    const core = readyLeader({ uncommittedBytesMax: 1000 })
    expect(answers(propose(core, 1, 2000))).toEqual([])
    expect(answers(propose(core, 1, 1))).toMatchObject([overloaded])
    persist(core)
    accept(core, 'n2', 3)
    expect(answers(propose(core, 1, 1))).toEqual([])
  })

  it('for the log after the snapshot: a low snapshot threshold does not block proposals', () => {
    const core = readyLeader({ snapshotEntries: 1, logEntriesMax: 100 })
    for (let i = 0; i < 50; i++) expect(answers(propose(core))).toEqual([])
  })

  it('for the log after the snapshot: proposals are rejected at twice the snapshot threshold', () => {
    const core = readyLeader({ snapshotEntries: 5 })
    let taken = 0
    while (answers(propose(core)).length === 0) taken++
    expect(core.status().lastIndex).toBe(12)
    expect(taken).toBe(10)
  })

  it('exclude uncommitted entries of earlier leaders', () => {
    const core = coreOf({ log: [1, 1, 1], options: { uncommittedRequestsMax: 2 } })
    toLeader(core)
    expect(answers(propose(core, 2))).toEqual([])
    persist(core)
    accept(core, 'n2', 6)
    if (core.state.role.type !== 'leader') throw new Error('leads')
    expect(core.state.role.uncommitted).toEqual({ requests: 0, bytes: 0 })
  })
})

describe('agreed time, by which leases expire', () => {
  it("continues from the last entry and the last message of a leader, at the speed of the node's own clock", () => {
    const core = coreOf({ term: 2 })
    append(core, { prev: START, agreedTime: 5000 })
    toLeader(core)
    expect(core.state.agreedTime).toBe(5000)
    tick(core)
    const elected = core.state.now
    tick(core, 5)
    propose(core)
    expect(core.state.log.entries.at(-1)?.requests).toHaveLength(1)
    expect(core.state.log.entries.at(-1)?.time).toBe(5000 + core.state.now - elected)
  })

  it('is part of every AppendEntries, including heartbeats', () => {
    const core = readyLeader()
    const times = sentOf(tick(core, 4), 'AppendEntries').map((m) => m.agreedTime)
    expect(times.at(-1)).toBeGreaterThan(times[0] ?? Number.POSITIVE_INFINITY)
  })

  it('follows the latest leader, not a former one without followers', () => {
    const core = coreOf({ term: 2 })
    append(core, { prev: START, agreedTime: 5000 })
    append(core, { term: 3, prev: START, agreedTime: 40 })
    append(core, { term: 3, prev: START, agreedTime: 30 })
    expect(core.state.agreedTime).toBe(40)
    toLeader(core)
    expect(core.state.log.entries.at(-1)?.time).toBe(40)
  })

  it('never decreases, whatever a leader sends', () => {
    const core = coreOf({ term: 2 })
    append(core, { prev: START, agreedTime: 5000 })
    append(core, { prev: START, agreedTime: 10 })
    expect(core.state.agreedTime).toBe(5000)
  })

  it('an idle leader proposes empty timed batches when something is due, one at a time with a delay', () => {
    const core = readyLeader()
    const { agreedTime } = core.state
    expect(notes(tick(core, 3, agreedTime + 200))).not.toContain('timed-batch')
    const due = tick(core, 10, agreedTime + 200)
    expect(notes(due).filter((note) => note === 'timed-batch')).toHaveLength(1)
    expect(notes(tick(core, 5, 0))).not.toContain('timed-batch')
    persist(core)
    accept(core, 'n2', 3)
    accept(core, 'n3', 3)
    const again = tick(core, 5, 0)
    expect(notes(again).filter((note) => note === 'timed-batch')).toHaveLength(1)
    expect(core.state.log.entries.at(-1)).toMatchObject({ requests: [] })
  })
})

it('the options of these tests are the shared test options', () => {
  expect(TEST_OPTIONS).toMatchObject({
    electionTicks: 10,
    heartbeatTicks: 2,
    inflightMessagesMax: 4,
  })
})

it('a reply that arrives after the leader has stepped down changes nothing', () => {
  const core = readyLeader()
  propose(core)
  persist(core)
  receive(core, 'n3', { type: 'RequestVoteReply', term: 9, voteGranted: false })
  accept(core, 'n2', 3, { term: 2 })
  expect(core.state).toMatchObject({ commitIndex: 2, term: 9 })
})
