import { describe, expect, it } from 'vitest'
import * as Progress from '../../../src/consensus/raft/progress.js'

const MAX = { messages: 3, bytes: 100 }

function replicating(match = 0) {
  const p = Progress.newProgress(match + 1)
  p.matchIndex = match
  Progress.becomeReplicate(p)
  return p
}

describe('progress of a peer', () => {
  it('begins with a probe', () => {
    expect(Progress.newProgress(8)).toMatchObject({
      state: 'probe',
      matchIndex: 0,
      nextIndex: 8,
      probeSent: false,
    })
  })

  it('a sent message raises nextIndex and fills the window', () => {
    const p = replicating(4)
    expect(p.nextIndex).toBe(5)
    Progress.recordSent(p, 6, 40)
    expect(p).toMatchObject({ nextIndex: 7, inflightBytes: 40 })
    expect(Progress.windowOpen(p, MAX)).toBe(true)
    Progress.recordSent(p, 7, 60)
    expect(Progress.windowOpen(p, MAX)).toBe(false)
  })

  it('the window also limits the number of messages', () => {
    const p = replicating()
    for (const index of [1, 2, 3]) Progress.recordSent(p, index, 1)
    expect(Progress.windowOpen(p, MAX)).toBe(false)
  })

  for (const [acknowledged, left, bytes] of [
    [1, 3, 30],
    [2, 2, 20],
    [5, 1, 10],
    [6, 0, 0],
  ] as const)
    it(`an acknowledgement of ${acknowledged} leaves ${left} in flight`, () => {
      const p = replicating()
      for (const index of [2, 4, 6]) Progress.recordSent(p, index, 10)
      expect(Progress.recordAcknowledged(p, acknowledged)).toBe(true)
      expect([p.inflight.length, p.inflightBytes]).toEqual([left, bytes])
      expect(p.matchIndex).toBe(acknowledged)
    })

  it('the match only grows, and an old acknowledgement is ignored', () => {
    const p = replicating()
    Progress.recordSent(p, 6, 10)
    expect(Progress.recordAcknowledged(p, 4)).toBe(true)
    expect(Progress.recordAcknowledged(p, 3)).toBe(false)
    expect(Progress.recordAcknowledged(p, 4)).toBe(false)
    expect(p).toMatchObject({ matchIndex: 4, nextIndex: 7 })
  })

  it('an acknowledgement beyond what was sent raises nextIndex', () => {
    const p = replicating()
    Progress.recordAcknowledged(p, 9)
    expect(p.nextIndex).toBe(10)
  })

  it('a probe empties the window, and never goes below the match', () => {
    const p = replicating(4)
    Progress.recordSent(p, 9, 10)
    Progress.becomeProbe(p, 2)
    expect(p).toMatchObject({ state: 'probe', nextIndex: 5, inflight: [], inflightBytes: 0 })
  })

  it('keeps the index of a snapshot only while it is being sent', () => {
    const p = replicating(4)
    Progress.becomeSnapshot(p, 20)
    expect(p).toMatchObject({ state: 'snapshot', pendingSnapshot: 20 })
    Progress.becomeProbe(p, 21)
    expect(p).toMatchObject({ state: 'probe', pendingSnapshot: 0, nextIndex: 21 })
  })
})
