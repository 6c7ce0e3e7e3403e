/** A busy leader gathers requests for one entry. */
import { describe, expect, it } from 'vitest'
import type { Raft } from '../../../src/consensus/raft/index.js'
import { checkState } from '../../../src/consensus/raft/invariants.js'
import { request } from '../../support/raft-cluster.js'
import {
  accept,
  answers,
  append,
  persist,
  propose,
  readyLeader,
  receive,
  sends,
  sentOf,
  tick,
} from '../../support/raft-core.js'

/** A leader whose entry 3 has 20 requests and is not committed. */
function busyLeader(options = {}) {
  const core = readyLeader(options)
  propose(core, 20)
  return core
}

/** The numbers of requests in the entries from 3 on. */
const sizes = (core: Raft) =>
  core.state.log.entries.filter(({ index }) => index >= 3).map(({ requests }) => requests.length)

const forward = (core: Raft, from: string, seq: number) =>
  receive(core, from, { type: 'Forward', term: 2, requests: [request(seq)] })

describe('a leader with few uncommitted requests', () => {
  it('appends each at once', () => {
    const core = readyLeader()
    for (const count of [14, 1, 1]) propose(core, count)
    expect(sizes(core)).toEqual([14, 1, 1])
  })
})

describe('a leader with many uncommitted requests', () => {
  it('joins its own and forwarded ones in their order, until they are a fair share', () => {
    const core = busyLeader()
    expect([...forward(core, 'n2', 100), ...propose(core, 12)]).toEqual([])
    const sent = sentOf(forward(core, 'n3', 101), 'AppendEntries')
    expect(sent).toHaveLength(2)
    const seqs = sent[0]?.entries[0]?.requests.map(({ seq }) => seq)
    expect(seqs).toEqual([100, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 101])
    expect(sizes(core)).toEqual([20, 14])
  })

  it('sends them with the news of the next commit, in one message', () => {
    const core = busyLeader()
    propose(core)
    persist(core)
    const sent = { type: 'AppendEntries', leaderCommit: 3, entries: [{ index: 4 }] }
    expect(sends(accept(core, 'n2', 3))).toMatchObject([
      { to: 'n2', message: sent },
      { to: 'n3', message: sent },
    ])
  })

  it('lets them wait for one tick at most', () => {
    const core = busyLeader()
    propose(core)
    tick(core)
    expect(sizes(core)).toEqual([20, 1])
  })

  it('does not let them wait once they fill a message', () => {
    const core = busyLeader({ appendBytesMax: 1_000 })
    propose(core, 1, 500)
    propose(core, 1, 500)
    expect(sizes(core)).toEqual([20, 2])
  })

  it('tells the follower that forwarded one of its commit at once', () => {
    const core = busyLeader()
    forward(core, 'n3', 100)
    tick(core)
    propose(core, 20)
    persist(core)
    expect(sends(accept(core, 'n2', 4))).toMatchObject([{ to: 'n3', message: { leaderCommit: 4 } }])
  })

  it.each([
    ['number', { uncommittedRequestsMax: 22 }],
    ['bytes', { uncommittedBytesMax: 1_000 }],
  ])('counts their %s towards the limit', (_, limit) => {
    const core = busyLeader(limit)
    expect(answers(propose(core, 2, 300))).toEqual([])
    expect(answers(propose(core))).toMatchObject([{ type: 'Overloaded' }])
    expect(sizes(core)).toEqual([20])
  })

  it('hands over only when the successor has them', () => {
    const core = busyLeader()
    propose(core)
    core.step({ type: 'TransferLeadership', to: 'n2' })
    expect(checkState(core.state)).toBeNull()
    expect(sentOf(accept(core, 'n2', 3), 'TimeoutNow')).toEqual([])
    expect(sentOf(accept(core, 'n2', 4), 'TimeoutNow')).toHaveLength(1)
  })

  it('drops them when it steps down', () => {
    const core = busyLeader()
    propose(core)
    append(core, { term: 3, prev: { index: 3, term: 2 } })
    tick(core)
    expect(core.status().role).toBe('follower')
    expect(sizes(core)).toEqual([20])
  })
})
