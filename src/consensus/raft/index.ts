/** Raft as a consensus module: a state, a step, and the codecs that a host needs. */

import { assert } from '../../base/assert.js'
import type { Core, CoreStatus, Effect, EntryId, Input, Protocol } from '../contract.js'
import type { Index, NodeId } from '../ids.js'
import { Out } from '../out.js'
import { isVoter } from '../quorum.js'
import * as Codec from './codec.js'
import { applyCommitted } from './commitment.js'
import { leaderIsAlive } from './election.js'
import { isFailingOver } from './failover.js'
import { lastIndex, missingCount, NO_ENTRY, snapshotIndex, termAt } from './log.js'
import { isLogFull, snapshotBytesExpected } from './log-space.js'
import { configuredAt } from './member-changes.js'
import { GATE, type Message, payloadOf } from './messages.js'
import type { RaftNote } from './notes.js'
import type { Options } from './options.js'
import {
  hasLostEnd,
  lastIndexOf,
  recoverState,
  type WalRecord,
  withoutSnapshots,
} from './records.js'
import { noteDamage } from './repair.js'
import { decodeShape, encodeShape, shapeOf } from './shape.js'
import { configurationOf, leaderOf, type State } from './state.js'
import { stepState } from './step.js'
import { leaderTime } from './time.js'
import { successors } from './transfer.js'

export type { Message } from './messages.js'
export { DEFAULT_OPTIONS, type Options } from './options.js'
export type { WalRecord } from './records.js'
export { soleMemberRecords } from './sole-member.js'
export type { State } from './state.js'

/** One Raft node. `state` is plain data that anybody may read; only `step` changes it. */
export class Raft implements Core<Message, WalRecord> {
  readonly state: State

  constructor(state: State) {
    this.state = state
  }

  step(input: Input<Message>): Effect<Message, WalRecord>[] {
    const out = new Out<Message, WalRecord, RaftNote>(GATE, this.state)
    stepState(this.state, input, out)
    return out.finish()
  }

  status(): CoreStatus {
    const s = this.state
    const configuration = configurationOf(s)
    const role =
      s.role.type === 'follower' && !isVoter(configuration, s.id) && configuration.voters.length > 0
        ? 'learner'
        : s.role.type
    const matchIndex = new Map<NodeId, Index>()
    if (s.role.type === 'leader')
      for (const [peer, progress] of s.role.progress) matchIndex.set(peer, progress.matchIndex)
    return {
      role,
      term: s.term,
      leader: leaderOf(s),
      time: s.role.type === 'leader' ? leaderTime(s, s.role) : s.agreedTime,
      firstIndex: s.log.offset.index + 1,
      lastIndex: lastIndex(s.log),
      commitIndex: s.commitIndex,
      leaderCommit: Math.max(s.commitIndex, s.leaderCommit),
      appliedIndex: s.lastApplied,
      settled: settledIn(s),
      missing: missingCount(s.log),
      snapshotIndex: snapshotIndex(s.log),
      snapshot: s.log.snapshot ?? undefined,
      configuration,
      configuredAt: configuredAt(s),
      endedChange: s.endedChange,
      matchIndex,
      // Always set these fields, since V8 recompiles all readers for each new object shape.
      isLogFull: isLogFull(s) || undefined,
      isLogHeld: s.held !== undefined || undefined,
      isLeaderSilent: (leaderOf(s) !== null && !leaderIsAlive(s)) || undefined,
      silentTicks: role === 'follower' && leaderIsAlive(s) ? s.electionElapsed : undefined,
      isFailingOver: (isFailingOver(s) && !s.failover?.isTimeout) || undefined,
      snapshotBytesExpected: s.takingSnapshot === null ? undefined : snapshotBytesExpected(s),
    }
  }

  successors(): readonly NodeId[] {
    return successors(this.state)
  }

  stateRecord(): WalRecord {
    const { term, votedFor, log } = this.state
    return { type: 'State', term, votedFor, snapshot: log.snapshot }
  }

  shape(): Uint8Array {
    const { log, options } = this.state
    return encodeShape(shapeOf(this.state, log, options.shapeRunsMax))
  }
}

export const raft: Omit<Protocol<Message, WalRecord, Options>, 'recover'> & {
  recover(...args: Parameters<Protocol<Message, WalRecord, Options>['recover']>): {
    core: Raft
    effects: Effect<Message, WalRecord>[]
  }
} = {
  name: 'raft',
  recover(records, self, options) {
    assert(options.electionTicks > options.heartbeatTicks, 'elections wait longer than heartbeats')
    const state = recoverState(records, self, options)
    const out = new Out<Message, WalRecord, RaftNote>(GATE, state)
    if (state.log.snapshot !== null) out.restore(state.log.snapshot)
    applyCommitted(state, out)
    noteDamage(state, out)
    return { core: new Raft(state), effects: out.finish() }
  },
  hasLostEnd,
  withoutSnapshots,
  bootstrap: (members) => ({ type: 'Bootstrap', members }),
  encodeMessage: Codec.encodeMessage,
  decodeMessage: Codec.decodeMessage,
  payloadOf,
  termInTransit: Codec.termInTransit,
  encodeRecords: Codec.encodeRecords,
  decodeRecords: Codec.decodeRecords,
  lost(bytes) {
    const shape = decodeShape(bytes)
    return shape && { type: 'Lost', shape }
  },
  snapshotLost: () => ({ type: 'SnapshotLost' }),
  lastIndexOf,
}

/** Returns the last committed, durable entry, or none while an installed snapshot is unsynced. */
function settledIn(s: State): EntryId {
  const { log, commitIndex, durableIndex, persistedBatch, batch } = s
  const index = Math.min(commitIndex, durableIndex)
  const term = termAt(log, index)
  const isOnDisk = index > log.offset.index || persistedBatch === batch
  return term !== null && isOnDisk ? { index, term } : NO_ENTRY
}
