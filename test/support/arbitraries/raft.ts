/** Generates Raft's requests, entries, messages and log records. */
import fc from 'fast-check'
import type { Message, WalRecord } from '../../../src/consensus/raft/index.js'
import type { EntryId, LogEntry } from '../../../src/consensus/raft/messages.js'
import { admittedRequests, configuration, members, name, number, snapshot } from './consensus.js'

/** A Raft node rejects `auth`, `manifest` and `readOnly` from its clients, so they never reach the codec. */
export const requests = admittedRequests(
  fc.record({ user: fc.constantFrom('', 'ann', 'Jürgen') }, { requiredKeys: [] }),
)

export function entry(id: EntryId): fc.Arbitrary<LogEntry> {
  return fc.record({
    index: fc.constant(id.index),
    term: fc.constant(id.term),
    time: number,
    requests,
    configuration: fc.option(configuration),
    sizeBytes: fc.constant(64),
  })
}

/** An index and term, and the entries that follow it without gaps, with terms that do not decrease. */
const part = fc
  .record({
    prev: fc.record({ index: fc.nat(1000), term: fc.nat(50) }),
    steps: fc.array(fc.nat(3), { maxLength: 4 }),
  })
  .chain(({ prev, steps }) => {
    let term = prev.term
    const ids = steps.map((step, i) => {
      term += step
      return { index: prev.index + i + 1, term }
    })
    return fc.record({ prev: fc.constant(prev), entries: fc.tuple(...ids.map(entry)) })
  })

/** Indices and terms of one log, with gaps. */
const places = fc.array(fc.tuple(fc.nat(5), fc.nat(3)), { maxLength: 5 }).map((steps) => {
  let [index, term] = [0, 0]
  return steps.map(([further, later]) => {
    index += further + 1
    term += later
    return { index, term }
  })
})

const entryId = fc.record({ index: number, term: number })
const readId = fc.record({ incarnation: number, number })
const base = { term: number }

export const message: fc.Arbitrary<Message> = fc.oneof(
  fc.record({
    type: fc.constant('RequestVote' as const),
    ...base,
    lastLog: entryId,
    transfer: fc.boolean(),
  }),
  fc.record({ type: fc.constant('RequestVoteReply' as const), ...base, voteGranted: fc.boolean() }),
  fc.record({ type: fc.constant('PreVote' as const), ...base, lastLog: entryId }),
  fc.record({ type: fc.constant('PreVoteReply' as const), ...base, voteGranted: fc.boolean() }),
  part.chain(({ prev, entries }) =>
    fc.record({
      type: fc.constant('AppendEntries' as const),
      ...base,
      prev: fc.constant(prev),
      entries: fc.constant(entries),
      leaderCommit: number,
      round: number,
      agreedTime: number,
    }),
  ),
  fc.record({
    type: fc.constant('AppendEntriesReply' as const),
    ...base,
    round: number,
    incarnation: number,
    accepted: fc.constant(true as const),
    matchIndex: number,
  }),
  fc.record({
    type: fc.constant('AppendEntriesReply' as const),
    ...base,
    round: number,
    incarnation: number,
    accepted: fc.constant(false as const),
    rejected: number,
    hint: entryId,
  }),
  fc.record({ type: fc.constant('TimeoutNow' as const), ...base }),
  fc.record({ type: fc.constant('ReadIndex' as const), ...base, id: readId }),
  fc.record({ type: fc.constant('ReadIndexReply' as const), ...base, id: readId, index: number }),
  fc.record({
    type: fc.constant('Forward' as const),
    ...base,
    requests,
  }),
  fc.record({
    type: fc.constant('FetchEntries' as const),
    ...base,
    wanted: places,
    snapshotAtLeast: number,
    committed: entryId,
  }),
  fc.record({
    type: fc.constant('FetchEntriesReply' as const),
    ...base,
    incarnation: number,
    entries: places.chain((ids) => fc.tuple(...ids.map(entry))),
    absent: places,
    snapshotAbsent: fc.boolean(),
  }),
)

const hard = { term: number, votedFor: fc.option(name) }

export const record: fc.Arbitrary<WalRecord> = fc.oneof(
  fc.record({ type: fc.constant('State' as const), ...hard, snapshot: fc.option(snapshot) }),
  fc.record({ type: fc.constant('HardState' as const), ...hard }),
  part.map(({ entries }) => ({ type: 'Append' as const, entries })),
  fc.record({ type: fc.constant('SnapshotTaken' as const), snapshot }),
  fc.record({ type: fc.constant('SnapshotInstalled' as const), snapshot }),
  fc.record({
    type: fc.constant('Bootstrap' as const),
    members,
  }),
  places
    .chain((ids) => fc.tuple(...ids.map(entry)))
    .map((entries) => ({ type: 'Filled' as const, entries })),
  fc
    .record({
      configuration: fc.option(fc.record({ index: fc.nat(4), configuration })),
      votedFor: fc.option(name),
      isSnapshotLost: fc.boolean(),
      last: fc.integer({ min: 4, max: 90 }),
      snapshot: fc.option(
        fc.record({ time: fc.nat(), digest: fc.string({ maxLength: 64 }), bytes: fc.nat() }),
      ),
    })
    .map((shape) => ({
      type: 'Lost' as const,
      shape: {
        term: 9,
        votedFor: shape.votedFor,
        base: { index: 2, term: 1 },
        snapshot: shape.snapshot,
        ...(shape.isSnapshotLost && { snapshot: null, snapshotLost: true as const }),
        lastIndex: shape.last,
        configuration: shape.configuration,
        runs: [
          { from: 3, term: 4 },
          { from: 4, term: 9 },
        ],
      },
    })),
  fc.constant({ type: 'SnapshotLost' as const }),
)
