import { expect, it } from 'vitest'
import type { AppendEntriesReply } from '../../../src/consensus/raft/messages.js'
import { withoutRepeats } from '../../../src/node/raft.js'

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
  const encode = withoutRepeats(50, () => now)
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
  const encode = withoutRepeats(50, () => 0)
  expect(encode(accepted)).not.toBeNull()
  expect(encode(next)).not.toBeNull()
})

it('sends a reply again after a rejection, for which the leader waits', () => {
  const encode = withoutRepeats(50, () => 0)
  const sent = [accepted, rejected, accepted, rejected, rejected].map((one) => encode(one) !== null)
  expect(sent).toEqual([true, true, true, true, true])
})
