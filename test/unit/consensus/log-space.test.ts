/** The size limit of the log while a snapshot is written, and the requests that wait for it. */
import { describe, expect, it } from 'vitest'
import type { Raft } from '../../../src/consensus/raft/index.js'
import {
  accept,
  answers,
  coreOf,
  persist,
  propose,
  readyLeader,
  receive,
  step,
  toLeader,
} from '../../support/raft-core.js'

const LIMIT = 10_000

let now = 0
const tickWith = (core: Raft, snapshotBytes = 0) =>
  step(core, { type: 'Tick', now: ++now * 20, nextDeadline: null, snapshotBytes })

const isFull = (core: Raft) => core.status().isLogFull === true

/** Writes until a tick finds the log full, and returns how much was written. */
function fill(core: Raft, snapshotBytes: number): number {
  const before = core.state.appliedBytesSinceSnapshot
  for (tickWith(core, snapshotBytes); !isFull(core); tickWith(core, snapshotBytes)) {
    expect(answers(propose(core, 1, 100))).toEqual([])
    persist(core)
  }
  return core.state.appliedBytesSinceSnapshot - before
}

describe('while a snapshot is written', () => {
  it('the log grows as the writing proceeds, up to twice the threshold', () => {
    const core = coreOf({ members: ['n1'], options: { snapshotBytes: LIMIT } })
    toLeader(core)
    persist(core)
    while (core.state.takingSnapshot === null) {
      propose(core, 1, 100)
      persist(core)
    }
    expect(fill(core, 0)).toBeGreaterThan(0.4 * LIMIT)
    for (const share of [0.2, 0.4, 0.6, 0.8]) {
      const written = fill(core, share * core.state.takingSnapshotBytes)
      expect(written).toBeGreaterThan(0.05 * LIMIT)
      expect(written).toBeLessThan(0.2 * LIMIT)
    }
    fill(core, 100 * LIMIT)
    expect(core.state.appliedBytesSinceSnapshot).toBeLessThan(2.1 * LIMIT)
    const { takingSnapshot } = core.state
    if (takingSnapshot === null) throw new Error('a snapshot is written')
    step(core, { type: 'SnapshotTaken', snapshot: { ...takingSnapshot, digest: 'd', bytes: 10 } })
    tickWith(core)
    expect(isFull(core)).toBe(false)
  })

  it.each(['own', 'forwarded'])('%s requests fill the log also between two ticks', (kind) => {
    const core = readyLeader({ snapshotBytes: LIMIT })
    for (let seq = 1; !isFull(core); seq++) {
      const requests = [{ session: 9, seq, ackedThrough: 0, command: new Uint8Array(100) }]
      if (kind === 'own') step(core, { type: 'Propose', requests })
      else receive(core, 'n3', { type: 'Forward', term: 2, requests })
      persist(core)
      accept(core, 'n2', core.status().lastIndex)
    }
    expect(core.state.appliedBytesSinceSnapshot).toBeLessThan(1.6 * LIMIT)
  })

  it('requests of followers wait for space, and each is appended once', () => {
    const core = readyLeader({ snapshotEntries: 3 })
    while (!isFull(core)) {
      propose(core)
      persist(core)
      accept(core, 'n2', core.status().lastIndex)
      tickWith(core)
    }
    const full = core.status().lastIndex
    const request = { session: 9, seq: 1, ackedThrough: 0, command: new Uint8Array(1) }
    const forward = { type: 'Forward', term: 2, requests: [request] } as const
    receive(core, 'n3', forward)
    receive(core, 'n3', forward)
    tickWith(core)
    expect(core.status().lastIndex).toBe(full)
    const { takingSnapshot } = core.state
    if (takingSnapshot === null) throw new Error('a snapshot is written')
    step(core, { type: 'SnapshotTaken', snapshot: { ...takingSnapshot, digest: 'd', bytes: 10 } })
    tickWith(core)
    expect(core.state.log.entries.at(-1)?.requests).toEqual([request])
    expect(core.status().lastIndex).toBe(full + 1)
  })
})

it.each([
  { bytes: 50, laterMs: 60_000, isTaken: false },
  { bytes: 1_500, laterMs: 20, isTaken: false },
  { bytes: 1_500, laterMs: 60_000, isTaken: true },
  { bytes: 5_000, laterMs: 20, isTaken: true },
])('an early checkpoint after $bytes bytes and $laterMs ms: $isTaken', (row) => {
  const checkpoints = { bytes: 5_000, oldBytes: 1_500, oldMs: 30_000 }
  const core = coreOf({ members: ['n1'], options: { snapshotBytes: LIMIT, checkpoints } })
  toLeader(core)
  persist(core)
  step(core, { type: 'Tick', now: 0, nextDeadline: null })
  propose(core, 1, row.bytes)
  persist(core)
  for (let at = 20; at <= row.laterMs; at += 20)
    step(core, { type: 'Tick', now: at, nextDeadline: null })
  expect(core.state.takingSnapshot !== null).toBe(row.isTaken)
})

it('with checkpoints, small requests count for more than their memory and large ones do not', () => {
  const checkpoints = { bytes: 1e7, oldBytes: 1e9, oldMs: 1e9 }
  const core = coreOf({ members: ['n1'], options: { snapshotBytes: 4e7, checkpoints } })
  toLeader(core)
  step(core, { type: 'Tick', now: 0, nextDeadline: null })
  const counted = (bytes: number) => {
    persist(core)
    const before = core.state.appliedBytesSinceSnapshot
    propose(core, 1, bytes)
    persist(core)
    return (core.state.appliedBytesSinceSnapshot - before) / bytes
  }
  expect(counted(10_000)).toBeCloseTo(4.02)
  expect(counted(1_000_000)).toBeCloseTo(1)
})

it('while no snapshot fits on the disk, the log has a reserve, whose end is for own requests', () => {
  const core = readyLeader({ snapshotBytes: LIMIT })
  const disk = { snapshotWanted: 0, lacksSnapshot: true }
  step(core, { type: 'Tick', now: 20, nextDeadline: null, disk })
  const sharesAfter = (kind: 'own' | 'forwarded') => {
    for (let seq = 1; seq < 300; seq++) {
      const requests = [{ session: 9, seq, ackedThrough: 0, command: new Uint8Array(100) }]
      if (kind === 'own') step(core, { type: 'Propose', requests })
      else receive(core, 'n3', { type: 'Forward', term: 2, requests })
      persist(core)
      accept(core, 'n2', core.status().lastIndex)
    }
    return Math.floor((10 * core.state.appliedBytesSinceSnapshot) / LIMIT) / 10
  }
  expect([sharesAfter('forwarded'), sharesAfter('own')]).toEqual([2.5, 3])
})
