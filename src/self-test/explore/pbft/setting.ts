/**
 * The fixed parts of a PBFT scenario: its replicas, the Byzantine one, and the batches. Signatures
 * are empty. alphabet.ts ensures that no replica signs in the name of another.
 */

import { assert } from '../../../base/assert.js'
import { EMPTY, toHex } from '../../../base/bytes.js'
import type { NodeId } from '../../../consensus/ids.js'
import { encodeKeyChange, type KeyChange, kindOf } from '../../../consensus/key-change.js'
import { hashedBytes } from '../../../consensus/pbft/encoding.js'
import { DEFAULT_OPTIONS, type Options } from '../../../consensus/pbft/index.js'
import type { Batch, Digest } from '../../../consensus/pbft/messages.js'
import { fakeKeys } from '../../../sim/fake-suite.js'
import { NOW_MS } from '../adapter.js'
import type { PbftWorld } from './list.js'

const CLUSTER_ID = 'worlds'

export interface NamedBatch {
  readonly name: string
  readonly batch: Batch | null
  readonly digest: Digest
}

export interface PbftSetup {
  /** The ids of all replicas, including one that the scenario adds. */
  readonly ids: readonly NodeId[]
  /** The change that adds or removes the last replica, as the third batch. Null: one epoch. */
  readonly change: KeyChange | null
  /** Position of the Byzantine replica, or -1 if there is none. */
  readonly byzantine: number
  /** How many views and log indices the search covers. */
  readonly views: number
  readonly indices: number
  readonly options: Options
  /** The batches that can be proposed: A, B, and the membership change if there is one. */
  readonly batches: readonly NamedBatch[]
  readonly nullBatch: NamedBatch
}

export function setupOf(world: PbftWorld): PbftSetup {
  const { digest } = fakeKeys('')
  const named = (name: string, batch: Batch | null): NamedBatch => ({
    name,
    batch,
    digest: toHex(digest(hashedBytes(CLUSTER_ID, batch))),
  })
  const batchOf = (seq: number): Batch => ({
    time: NOW_MS,
    requests: [{ session: 1, seq, ackedThrough: 0, command: Uint8Array.of(seq) }],
  })
  const change = changeOf(world, digest(EMPTY))
  const changing = (command: Uint8Array): Batch => ({
    time: NOW_MS,
    requests: [{ session: 0, seq: 3, ackedThrough: 0, command, enables: true }],
  })
  return {
    ids: Array.from({ length: world.replicas }, (_, i) => `n${i + 1}`),
    change,
    byzantine: world.byzantine - 1,
    views: world.views,
    indices: world.indices,
    options: {
      ...DEFAULT_OPTIONS,
      crypto: { digest, sign: () => EMPTY },
      clusterId: CLUSTER_ID,
      checkpointInterval: world.checkpointInterval,
      windowIndices: 2 * world.checkpointInterval,
      // Let the primary fill its pipeline without batching, so that each batch has one request.
      unpreparedIndices: DEFAULT_OPTIONS.pipelineIndices,
    },
    batches: [
      named('A', batchOf(1)),
      named('B', batchOf(2)),
      ...(change === null ? [] : [named('change', changing(encodeKeyChange(change)))]),
    ],
    nullBatch: named('null', null),
  }
}

function changeOf({ change, replicas }: PbftWorld, key: Uint8Array): KeyChange | null {
  if (change === undefined) return null
  const [formerKey, publicKey] = change === 'add' ? [EMPTY, key] : [key, EMPTY]
  const addresses = change === 'add' ? { addresses: { peerUrls: [], endpoint: '' } } : {}
  return { epoch: 1, replica: `n${replicas}`, formerKey, publicKey, ...addresses, signatures: [] }
}

export function replicasIn({ ids, change }: PbftSetup, epoch: number): readonly NodeId[] {
  const isWithout = change !== null && (kindOf(change) === 'add') === (epoch === 0)
  return isWithout ? ids.slice(0, -1) : ids
}

/** Returns the sender, epoch and (empty) signature fields of a signed message. */
export function signedBy(
  sender: NodeId,
  epoch = 0,
): { sender: NodeId; epoch: number; signature: Uint8Array } {
  assert(sender !== '', 'somebody signs')
  return { sender, epoch, signature: EMPTY }
}

export function batchNameOf(setting: PbftSetup, digest: Digest): string {
  const all = [...setting.batches, setting.nullBatch]
  return all.find((one) => one.digest === digest)?.name ?? 'unknown'
}
