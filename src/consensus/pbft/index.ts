/** PBFT as a consensus module: a state, a step, and the codecs that a host needs. */

import { assert } from '../../base/assert.js'
import type { Core, CoreStatus, Effect, Input, Protocol, ReadFence } from '../contract.js'
import { Out } from '../out.js'
import { decodeMessage, encodeMessage } from './codec.js'
import { knownPrimary } from './connectivity.js'
import { BATCH_REQUESTS_MAX, INDICES_MAX } from './encoding.js'
import { GATE, type Message, payloadOf } from './messages.js'
import type { PbftNote } from './notes.js'
import type { Options } from './options.js'
import { readFence } from './reads.js'
import {
  decodeRecords,
  encodeRecords,
  hasLostBeginning,
  hasLostEnd,
  lastIndexOf,
  type WalRecord,
  withoutSnapshots,
} from './records.js'
import { recoverState, resume } from './recovery.js'
import { isPrimary, type State, unexecutedSlots } from './state.js'
import { stepState } from './step.js'

export type { Message } from './messages.js'
export { checkpointIntervalOf, DEFAULT_OPTIONS, type Options } from './options.js'
export type { WalRecord } from './records.js'
export type { State } from './state.js'

/** Dummy log metadata. PBFT needs none, but the WAL treats empty metadata as corruption. */
const SHAPE: Uint8Array = Uint8Array.of(1)

/** One PBFT replica. `state` is plain data that anybody may read; only `step` changes it. */
export class Pbft implements Core<Message, WalRecord> {
  readonly state: State

  constructor(state: State) {
    this.state = state
  }

  step(input: Input<Message>): Effect<Message, WalRecord>[] {
    const out = new Out<Message, WalRecord, PbftNote>(GATE, this.state)
    stepState(this.state, input, out)
    return out.finish()
  }

  status(): CoreStatus {
    return statusOf(this.state)
  }

  readFence(): ReadFence | null {
    return readFence(this.state)
  }

  /** Returns a dummy, because log metadata could not restore lost votes (see `Lost` records). */
  shape(): Uint8Array {
    return SHAPE
  }

  stateRecord(): WalRecord {
    const { view, active, mute, newView, viewChange, snapshot, snapshotHistory } = this.state
    const { checkpoints } = this.state.stable
    const { epochs } = this.state
    const { members } = this.state.configuration
    const views = { view, active, mute, newView, viewChange }
    const of = { checkpoints, snapshot, history: snapshotHistory, members }
    return { type: 'State', ...views, ...of, ...(epochs.length === 0 ? {} : { epochs }) }
  }
}

export const pbft: Omit<Protocol<Message, WalRecord, Options>, 'recover'> & {
  recover(...args: Parameters<Protocol<Message, WalRecord, Options>['recover']>): {
    core: Pbft
    effects: Effect<Message, WalRecord>[]
  }
} = {
  name: 'pbft',
  recover(records, self, options) {
    assert(options.windowIndices >= 2 * options.checkpointInterval, 'L is at least two intervals')
    // Other replicas would reject messages with more indices.
    assert(options.windowIndices <= INDICES_MAX, 'L is no longer than a list of indices')
    assert(options.batchRequestsMax <= BATCH_REQUESTS_MAX, 'a batch is no longer than its list')
    const state = recoverState(records, self, options)
    const out = new Out<Message, WalRecord, PbftNote>(GATE, state)
    const core = new Pbft(state)
    // Persist now that this replica may never sign again (`mute`): the corrupted segment will be
    // deleted, and later ones begin with a State record from before the corruption was found.
    if (state.mute) out.persist(core.stateRecord())
    resume(state, out)
    return { core, effects: out.finish() }
  },
  hasLostBeginning,
  hasLostEnd,
  withoutSnapshots,
  bootstrap: (members) => ({ type: 'Bootstrap', members }),
  encodeMessage,
  decodeMessage,
  payloadOf,
  encodeRecords,
  decodeRecords,
  lastIndexOf,
  lost: () => ({ type: 'Lost' }),
  snapshotLost: () => ({ type: 'SnapshotLost' }),
}

/** PBFT has no match indices. */
const NO_MATCHES: CoreStatus['matchIndex'] = new Map()

function statusOf(s: State): CoreStatus {
  const formed = s.replicas.length > 0
  return {
    role: formed && s.active && isPrimary(s) ? 'primary' : 'backup',
    term: s.view,
    leader: knownPrimary(s),
    firstIndex: s.stable.index + 1,
    lastIndex: lastIndexIn(s),
    commitIndex: s.lastExecuted,
    reported: s.reports?.summary ?? undefined,
    appliedIndex: s.lastExecuted,
    settled: { index: s.settled, term: 0 },
    snapshotIndex: s.snapshot?.index ?? 0,
    snapshot: s.snapshot ?? undefined,
    configuration: s.configuration,
    matchIndex: NO_MATCHES,
    missing: 0,
  }
}

/**
 * Returns the last index with a proposal or a commit. Votes alone do not count, as a faulty replica
 * may vote for any index.
 */
function lastIndexIn(s: State): number {
  let last = s.lastExecuted
  for (const { index, proposed, committed } of unexecutedSlots(s))
    if (proposed !== null || committed !== null) last = Math.max(last, index)
  return last
}
