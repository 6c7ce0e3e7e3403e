/**
 * The messages that replicas can receive when a replica is added or removed at index 1. The
 * Byzantine replica is the primary of both epochs, and also has the key of a removed replica. It
 * proposes index 2 before and after the change, and sends certificates of every size in each epoch.
 */
import { present } from '../../../base/assert.js'
import { toHex } from '../../../base/bytes.js'
import type { NodeId } from '../../../consensus/ids.js'
import { NO_HISTORY } from '../../../consensus/pbft/digests.js'
import { historyBytes, stateBytes } from '../../../consensus/pbft/encoding.js'
import type { Checkpoint, Commit, Message } from '../../../consensus/pbft/messages.js'
import { epochOf, firstView } from '../../../consensus/pbft/quorum.js'
import { choicesOf } from './choices.js'
import { type NamedBatch, type PbftSetup, replicasIn, signedBy } from './setting.js'

export interface EpochSlot {
  readonly view: number
  readonly index: number
  readonly batches: readonly NamedBatch[]
}

export function slotsOf({ batches: [a, b, change] }: PbftSetup): EpochSlot[] {
  return [
    { view: 0, index: 1, batches: [present(change)] },
    { view: 0, index: 2, batches: [present(a)] },
    // The new epoch proposes index 1 again, although it was the last index of the old epoch.
    { view: firstView(1), index: 1, batches: [present(a)] },
    { view: firstView(1), index: 2, batches: [present(a), present(b)] },
  ]
}

/** Returns the replicas whose keys the Byzantine replica can sign with in this epoch. */
function liarsIn(setting: PbftSetup, epoch: number): NodeId[] {
  const { ids, byzantine } = setting
  const removed = epoch === 0 ? [] : ids.filter((id) => !replicasIn(setting, epoch).includes(id))
  return [present(ids[byzantine]), ...removed]
}

/** Returns the messages that can arrive for a slot. `heard` holds the correct replicas' votes. */
export function slotDeliveries(
  setting: PbftSetup,
  { view, index, batches }: EpochSlot,
  heard: readonly Message[],
): Message[][] {
  const epoch = epochOf(view)
  const liars = liarsIn(setting, epoch)
  return batches.flatMap(({ digest, batch }) => {
    const slot = { view, index, digest }
    const proposed = { type: 'Proposed', ...slot, ...signedBy(present(liars[0]), epoch) } as const
    const votesOf = (type: 'Prepare' | 'Commit'): Message[] => [
      ...liars.map((liar): Message => ({ type, ...slot, ...signedBy(liar, epoch) })),
      ...heard.filter((m) => m.type === type && m.digest === digest),
    ]
    const commits = votesOf('Commit').filter((m): m is Commit => m.type === 'Commit')
    return [
      [{ type: 'PrePrepare', proposed, batch }],
      ...someOf(votesOf('Prepare')),
      ...someOf(commits),
      ...someOf(commits).map((some): Message[] => [
        { type: 'CommittedBatch', commits: some, batch },
      ]),
    ]
  })
}

/** Returns the messages that can end the first epoch. `heard` holds the correct CHECKPOINTs. */
export function epochEndDeliveries(setting: PbftSetup, heard: readonly Checkpoint[]): Message[][] {
  const [first] = heard
  if (first === undefined) return []
  const change = present(setting.change)
  const hash = (bytes: Uint8Array) => toHex(setting.options.crypto.digest(bytes))
  const history = hash(historyBytes(NO_HISTORY, present(setting.batches[2]).digest))
  const state = hash(stateBytes(history, ''))
  const ends = [
    { change, state },
    { change: { ...change, replica: change.formerKey.length === 0 ? 'n9' : 'n2' }, state },
  ]
  const lies = liarsIn(setting, 0).map((liar) => ({ ...first, ...signedBy(liar) }))
  return someOf([...lies, ...heard]).flatMap((checkpoints): Message[][] => [
    checkpoints,
    [{ type: 'StableCheckpoint', checkpoints }],
    ...ends.map((end): Message[] => [{ type: 'StableCheckpoint', checkpoints, end }]),
  ])
}

function someOf<T>(all: readonly T[]): T[][] {
  return choicesOf(all.map((one) => [one])).filter((some) => some.length > 0)
}
