/** A leader n1, a follower n2 that has every entry at once, and a peer n3 that is behind. */
import { describe, expect, it } from 'vitest'
import type { Input, LogRetentionLimits } from '../../../src/consensus/contract.js'
import { CATCH_UP_TIMEOUTS } from '../../../src/consensus/raft/compaction.js'
import { type Message, raft } from '../../../src/consensus/raft/index.js'
import { TEST_OPTIONS } from '../../support/raft-cluster.js'

const IDS = ['n1', 'n2', 'n3']
const T = TEST_OPTIONS.electionTicks
const COMMAND = new Uint8Array(1_000)
const USUAL_ENTRIES_MAX = 16

/** In each tick a client writes one entry. n3 has been down for so long that it needs a snapshot. */
function cluster(keepBytes = 1_000_000) {
  const limits = { snapshotEntries: 10, keepEntries: 5, keepBytes }
  const options = { ...TEST_OPTIONS, ...limits, appendEntriesMax: 1, inflightMessagesMax: 4 }
  const first = raft.bootstrap(IDS.map((id) => ({ id, uid: id })))
  const cores = new Map(
    IDS.map((id, i) => [id, raft.recover([first], { id, seed: i, incarnation: 1 }, options).core]),
  )
  const status = (id: string) => cores.get(id)!.status()
  const link: Message[] = []
  const snapshots: Input<Message>[] = []
  const notes: string[] = []
  let now = 0

  function step(id: string, input: Input<Message>): void {
    for (const effect of cores.get(id)!.step(input)) {
      const { type } = effect
      if (type === 'Note') notes.push(effect.note.event)
      if (type === 'Persist') step(id, { type: 'Persisted', batch: effect.batch })
      if (type === 'TakeSnapshot') step(id, { type: 'SnapshotTaken', snapshot: effect.snapshot })
      if (type === 'SendSnapshot')
        snapshots.push({ type: 'SnapshotReceived', from: id, snapshot: effect.snapshot })
      if (type !== 'Send') continue
      if (effect.to === 'n3') link.push(effect.message)
      else step(effect.to, { type: 'Receive', from: id, message: effect.message })
    }
  }

  /** `rate`: the entries that n3 takes in a tick. With 0 it is silent. */
  function run(ticks: number, rate: number, holding?: LogRetentionLimits): void {
    for (let i = 0, credit = 0; i < ticks; i++) {
      step('n1', { type: 'Tick', now: ++now, nextDeadline: null, ...(holding && { holding }) })
      const request = { session: 1, seq: now, ackedThrough: 0, command: COMMAND }
      step('n1', { type: 'Propose', requests: [request] })
      if (rate === 0) link.length = 0
      for (credit = Math.min(credit, 0) + rate; credit > 0 && link.length > 0;) {
        const message = link.shift()!
        if (message.type === 'AppendEntries') credit -= message.entries.length
        step('n3', { type: 'Receive', from: 'n1', message })
      }
    }
  }

  run(6 * T, 0)
  return {
    ...{ run, snapshots, notes, step, link },
    deliver: () => step('n3', snapshots.at(-1)!),
    lag: () => status('n1').commitIndex - status('n3').commitIndex,
    isHeld: () => status('n1').lastIndex - status('n1').firstIndex >= USUAL_ENTRIES_MAX,
  }
}

describe('a leader whose clients write (§7)', () => {
  it('holds no entries for a peer that is down', () => {
    expect(cluster().isHeld()).toBe(false)
  })

  it('brings a peer up to date with one slow snapshot, and then drops what it held', {
    tags: 'slow',
  }, () => {
    const c = cluster()
    c.run(3 * CATCH_UP_TIMEOUTS * T, 2)
    c.deliver()
    expect(c.isHeld()).toBe(true)
    c.run(4 * CATCH_UP_TIMEOUTS * T, 2)
    expect([c.snapshots.length, c.lag() <= 1, c.isHeld()]).toEqual([1, true, false])
  })

  it.each([
    [CATCH_UP_TIMEOUTS - 2, true],
    [CATCH_UP_TIMEOUTS + 2, false],
  ])('after a snapshot and %i timeouts of silence, holds entries: %s', (timeouts, isHeld) => {
    const c = cluster()
    c.run(10 * T, 2)
    c.deliver()
    c.run(timeouts * T, 0)
    expect(c.isHeld()).toBe(isHeld)
  })

  it('has twice as many entries under way to a peer that is behind as its limits say', () => {
    const c = cluster()
    c.run(10 * T, 2)
    c.deliver()
    c.run(T, 2)
    expect(c.link.flatMap((one) => ('entries' in one ? one.entries : []))).toHaveLength(8)
  })

  it('sends a second snapshot to a peer that loses ground, and reports that', () => {
    const c = cluster()
    c.run(10 * T, 2)
    c.deliver()
    expect(c.notes).not.toContain('snapshot-repeated')
    c.run((CATCH_UP_TIMEOUTS + 2) * T, 0.5)
    expect(c.snapshots).toHaveLength(2)
    expect(c.notes).toContain('snapshot-repeated')
  })

  it('does not report the snapshot of a later absence as a repeat', () => {
    const c = cluster()
    c.run(T, 2)
    c.deliver()
    for (const rate of [2, 0, 2]) c.run(8 * T, rate)
    expect(c.snapshots).toHaveLength(2)
    expect(c.notes).not.toContain('snapshot-repeated')
  })

  it.each([
    [{ snapshotBytes: 200_000, isMemoryLow: false }, true],
    [{ snapshotBytes: 100_000, isMemoryLow: false }, false],
    [{ snapshotBytes: 200_000, isMemoryLow: true }, false],
  ])('with %j holds the 200 KB that are written during a transfer: %s', (holding, isHeld) => {
    const c = cluster(10_000)
    c.run(200, 2, holding)
    expect(c.isHeld()).toBe(isHeld)
  })

  it('drops the held entries when it steps down', () => {
    const c = cluster()
    c.run(10 * T, 2)
    const message = { type: 'RequestVoteReply', term: 9, voteGranted: false } as const
    c.step('n1', { type: 'Receive', from: 'n2', message })
    expect(c.isHeld()).toBe(true)
    c.run(1, 0)
    expect(c.isHeld()).toBe(false)
  })
})
