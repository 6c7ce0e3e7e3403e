import { expect, it } from 'vitest'
import { encodeMessage } from '../../../src/consensus/raft/codec.js'
import { encodeEntry, packEntry } from '../../../src/consensus/raft/codec-parts.js'
import { memoryOf } from '../../../src/consensus/raft/log.js'
import type { AppendEntries, AppendEntriesReply } from '../../../src/consensus/raft/messages.js'
import { messageEncoder } from '../../../src/node/protocols/raft.js'

const base = { type: 'AppendEntriesReply', term: 2, round: 1, incarnation: 5 } as const
const accepted: AppendEntriesReply = { ...base, accepted: true, matchIndex: 7 }
const rejected: AppendEntriesReply = {
  ...base,
  accepted: false,
  rejected: 7,
  hint: { index: 6, term: 1 },
}

it('leaves out the same reply within half a heartbeat, and sends it with the next heartbeat', () => {
  let now = 0
  const encode = messageEncoder(50, () => now)
  const isSentAt = (ms: number) => {
    now = ms
    return encode(accepted) !== null
  }
  expect([0, 4, 49, 50, 99, 150].map(isSentAt)).toEqual([true, false, false, true, false, true])
})

it.each([
  ['entries', { ...accepted, matchIndex: 8 }],
  ['a round of reads', { ...accepted, round: 2 }],
  ['a term', { ...accepted, term: 3 }],
])('sends a reply at once that acknowledges %s more', (_, next) => {
  const encode = messageEncoder(50, () => 0)
  expect(encode(accepted)).not.toBeNull()
  expect(encode(next)).not.toBeNull()
})

it('sends a reply again after a rejection, for which the leader waits', () => {
  const encode = messageEncoder(50, () => 0)
  const sent = [accepted, rejected, accepted, rejected, rejected].map((one) => encode(one) !== null)
  expect(sent).toEqual([true, true, true, true, true])
})

const requests = [1, 2, 3, 4].map((seq) => ({
  ...{ session: 1, seq, ackedThrough: 0 },
  command: Uint8Array.of(seq),
}))
const entry = { index: 8, term: 2, time: 5, requests, configuration: null, sizeBytes: 90 }
const append: AppendEntries = {
  ...{ type: 'AppendEntries', term: 2, prev: { index: 7, term: 2 }, entries: [entry] },
  ...{ leaderCommit: 6, round: 1, agreedTime: 5 },
}

it.each([
  { term: 3 },
  { prev: { index: 6, term: 2 } },
  { entries: [] },
  { leaderCommit: 7 },
  { round: 2 },
  { agreedTime: 6 },
])('gives the next follower the same bytes, but not with %j', (other) => {
  const encode = messageEncoder(50, () => 0)
  expect(encode({ ...append })).toBe(encode({ ...append }))
  expect(encode({ ...append, ...other })).toEqual(encodeMessage({ ...append, ...other }))
})

it('a packed entry has the same bytes and requests, and counts the same', () => {
  const bytes = encodeEntry(entry)
  const packed = packEntry(entry)
  expect(Object.keys(packed)).not.toContain('requests')
  expect(encodeEntry(packed)).toBe(bytes)
  expect([packed.requests, memoryOf(packed)]).toEqual([requests, memoryOf(entry)])
})
