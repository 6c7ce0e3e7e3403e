/**
 * The Byzantine replica's messages about checkpoints: its own votes, valid and invalid
 * certificates, and the low watermarks (the paper's h) that they claim to prove.
 */
import type { Index } from '../../../consensus/ids.js'
import type { Checkpoint, Digest, Message, ViewChange } from '../../../consensus/pbft/messages.js'
import { quorum } from '../../../consensus/pbft/quorum.js'
import { choicesOf } from './choices.js'
import { type PbftSetup, signedBy } from './setting.js'

/** The low watermark that a view change claims, and its proof. */
export type Watermark = Pick<ViewChange, 'stable' | 'checkpoints'>

/** Indices for which a replica keeps votes before any checkpoint is stable. */
export function checkpointIndices({ options }: PbftSetup): Index[] {
  const { checkpointInterval, windowIndices } = options
  const count = windowIndices / checkpointInterval
  return Array.from({ length: count }, (_, i) => (i + 1) * checkpointInterval)
}

/** Returns two Byzantine CHECKPOINTs. Only the first matches the correct replicas' digest. */
function liesOf(
  setting: PbftSetup,
  index: Index,
  heard: readonly Checkpoint[],
): [Checkpoint, Checkpoint] {
  const { ids, byzantine, batches, nullBatch } = setting
  const lie = (digest: Digest): Checkpoint => ({
    type: 'Checkpoint',
    index,
    digest,
    ...signedBy(ids[byzantine] ?? ''),
  })
  return [lie(heard[0]?.digest ?? batches[0]?.digest ?? ''), lie(nullBatch.digest)]
}

/** Returns a quorum of matching CHECKPOINTs, including the Byzantine one, or null. */
function stableProof(
  setting: PbftSetup,
  index: Index,
  heard: readonly Checkpoint[],
): readonly Checkpoint[] | null {
  const q = quorum(setting.ids.length)
  const same = sameAs(liesOf(setting, index, heard)[0], heard)
  return same.length < q ? null : same.slice(0, q)
}

/** Invalid proofs: none, too few votes, one signer repeated, and Q votes that do not agree. */
function falseProofs(
  setting: PbftSetup,
  index: Index,
  heard: readonly Checkpoint[],
): (readonly Checkpoint[])[] {
  const q = quorum(setting.ids.length)
  const [lie, other] = liesOf(setting, index, heard)
  const mixed = [other, ...heard]
  return [
    [],
    sameAs(lie, heard).slice(0, q - 1),
    Array.from({ length: q }, () => lie),
    Array.from({ length: q }, (_, i) => mixed[i] ?? lie),
  ]
}

/**
 * Returns every combination of CHECKPOINTs for `index`, and valid and invalid proofs that it is
 * stable. `real` holds the votes of correct replicas.
 */
export function checkpointDeliveries(
  setting: PbftSetup,
  of: { readonly at: number; readonly index: Index; readonly real: readonly Checkpoint[] },
): Message[][] {
  const { at, index, real } = of
  const others = real.filter(({ sender }) => sender !== setting.ids[at])
  const votes = [liesOf(setting, index, real), ...others.map((one) => [one])]
  const proof = stableProof(setting, index, real)
  const proofs = [...(proof === null ? [] : [proof]), ...falseProofs(setting, index, real)]
  return [
    ...choicesOf<Message>(votes).filter((chosen) => chosen.length > 0),
    ...proofs.map((checkpoints): Message[] => [{ type: 'StableCheckpoint', checkpoints }]),
  ]
}

function sameAs(lie: Checkpoint, heard: readonly Checkpoint[]): Checkpoint[] {
  return [lie, ...heard.filter(({ digest }) => digest === lie.digest)]
}

/**
 * Returns every low watermark that would hide an index from a view change. Each comes with invalid
 * proofs, and with the valid proof of every index.
 */
export function watermarksOf(setting: PbftSetup, heard: readonly Checkpoint[]): Watermark[] {
  const indices = Array.from({ length: setting.indices }, (_, i) => i + 1)
  const at = (index: Index) => heard.filter((one) => one.index === index)
  const proofs = indices.flatMap((index) => {
    const proof = stableProof(setting, index, at(index))
    return proof === null ? [] : [proof]
  })
  return indices.flatMap((stable) =>
    [...proofs, ...falseProofs(setting, stable, at(stable))].map((checkpoints) => ({
      stable,
      checkpoints,
    })),
  )
}
