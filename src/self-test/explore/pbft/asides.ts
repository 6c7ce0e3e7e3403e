/**
 * The Byzantine replica's messages outside the normal protocol: status requests, whose responses
 * repeat earlier messages, and votes for a snapshot that does not exist. None may have an effect.
 */
import type { Message, SnapshotVote } from '../../../consensus/pbft/messages.js'
import { weakQuorum } from '../../../consensus/pbft/quorum.js'
import { type PbftSetup, signedBy } from './setting.js'

export function auxiliaryMessagesOf(setting: PbftSetup): Message[] {
  return [...statuses(setting), ...batchRequests(setting), ...snapshotLies(setting)]
}

/** Status flags that never ask for a new primary, since the search can end any view anyway. */
const TENURE_CONTINUES = { isOver: false, isUnfit: false }

/** Returns Status messages that claim to lag in each view, active or not, and one that is ahead. */
function statuses({ views, indices, options }: PbftSetup): Message[] {
  const behind = Array.from({ length: views }, (_, view) =>
    [true, false].map((active): Message => {
      return { type: 'Status', view, active, stable: 0, executed: 0, ...TENURE_CONTINUES }
    }),
  )
  const stable = options.checkpointInterval
  const ahead: Message = {
    type: 'Status',
    view: views - 1,
    active: true,
    stable,
    executed: indices,
    ...TENURE_CONTINUES,
  }
  return [...behind.flat(), ahead]
}

function batchRequests({ batches, indices }: PbftSetup): Message[] {
  return batches.flatMap(({ digest }) =>
    Array.from(
      { length: indices },
      (_, i): Message => ({ type: 'FetchBatch', index: i + 1, digest }),
    ),
  )
}

/** Returns a false snapshot vote, and a proof that repeats this one vote f+1 times. */
function snapshotLies({ ids, byzantine, batches, options }: PbftSetup): Message[] {
  const digest = batches[0]?.digest ?? ''
  const vote: SnapshotVote = {
    type: 'SnapshotVote',
    index: options.checkpointInterval,
    digest,
    bytes: 1,
    time: 0,
    history: digest,
    ...signedBy(ids[byzantine] ?? ''),
  }
  const votes = Array.from({ length: weakQuorum(ids.length) }, () => vote)
  return [vote, { type: 'SnapshotProof', votes }]
}
