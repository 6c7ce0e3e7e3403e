/**
 * What the Byzantine replica can compose: valid and invalid certificates, and view changes that
 * show or hide them.
 */
import type {
  Message,
  Prepare,
  PreparedCertificate,
  Proposed,
  ViewChange,
} from '../../../consensus/pbft/messages.js'
import { primaryOf, quorum } from '../../../consensus/pbft/quorum.js'
import { type Watermark, watermarksOf } from './checkpoints.js'
import { choicesOf } from './choices.js'
import { type PbftSetup, signedBy } from './setting.js'

export interface Proofs {
  /** A cache key. Equal sets of proofs have the same key. */
  readonly key: string
  /** The valid prepared certificates for each log index, starting at 1. */
  readonly good: readonly (readonly PreparedCertificate[])[]
  readonly bad: readonly PreparedCertificate[]
  /** Low watermarks above 0 with valid and invalid proofs. */
  readonly watermarks: readonly Watermark[]
}

/**
 * Builds the certificates that the Byzantine replica can assemble from `messages`: the checkpoints,
 * and all messages of views below `view`.
 */
export function certificatesOf(
  setting: PbftSetup,
  given: { readonly view: number; readonly key: string; readonly messages: readonly Message[] },
): Proofs {
  const { ids, byzantine, indices, batches, nullBatch } = setting
  const { key, messages } = given
  const q = quorum(ids.length)
  const good: PreparedCertificate[][] = []
  const bad: PreparedCertificate[] = []
  for (let index = 1; index <= indices; index++) {
    const ofIndex: PreparedCertificate[] = []
    for (let view = 0; view < given.view; view++) {
      for (const { digest } of indices > 1 ? [...batches, nullBatch] : batches) {
        const slot = { view, index, digest }
        const sender = primaryOf(ids, view)
        const proposed: Proposed = { type: 'Proposed', ...slot, ...signedBy(sender) }
        if (ids.indexOf(sender) !== byzantine && !wasProposed(messages, proposed)) continue
        const said = messages
          .filter((m) => m.type === 'Prepare')
          .filter((one) => one.view === view && one.index === index)
        const same = said.filter((one) => one.digest === digest && one.sender !== sender)
        const lie: Prepare = { type: 'Prepare', ...slot, ...signedBy(ids[byzantine] ?? '') }
        const prepares = byzantine === ids.indexOf(sender) ? same : [lie, ...same]
        if (prepares.length >= q - 1) ofIndex.push({ proposed, prepares: prepares.slice(0, q - 1) })
        else bad.push(...falseProofs({ proposed, prepares, lie, others: said }, q))
      }
    }
    good.push(ofIndex)
  }
  const checkpoints = messages.filter((m) => m.type === 'Checkpoint')
  return { key, good, bad, watermarks: watermarksOf(setting, checkpoints) }
}

/** Returns invalid prepared certificates: too short, or padded with duplicate or wrong votes. */
function falseProofs(
  of: {
    proposed: Proposed
    prepares: readonly Prepare[]
    lie: Prepare
    others: readonly Prepare[]
  },
  q: number,
): PreparedCertificate[] {
  const { proposed, lie } = of
  const [one = lie] = of.prepares
  const votes = [lie, ...of.others.filter(({ sender }) => sender !== lie.sender)]
  const distinct = votes.filter(({ sender }) => sender !== proposed.sender)
  return [
    { proposed, prepares: Array.from({ length: q - 1 }, () => one) },
    { proposed, prepares: of.prepares },
    { proposed, prepares: distinct.slice(0, q - 1) },
  ]
}

function wasProposed(messages: readonly Message[], wanted: Proposed): boolean {
  const is = (one: Proposed) =>
    one.view === wanted.view && one.index === wanted.index && one.digest === wanted.digest
  return messages.some(
    (m) =>
      (m.type === 'PrePrepare' && is(m.proposed)) || (m.type === 'NewView' && m.proposals.some(is)),
  )
}

/**
 * Returns the Byzantine replica's VIEW-CHANGEs. Each has any subset of the valid certificates, or
 * one invalid certificate, and none at or below its own low watermark.
 */
export function viewChangesOf(setting: PbftSetup, view: number, proofs: Proofs): ViewChange[] {
  const shown = choicesOf(proofs.good)
  const bad = proofs.bad.map((one) => [one])
  const claims = [
    ...[...shown, ...bad].map((prepared) => ({ stable: 0, checkpoints: [], prepared })),
    ...proofs.watermarks.flatMap((watermark) =>
      shown
        .filter((certificates) =>
          certificates.every((one) => one.proposed.index > watermark.stable),
        )
        .map((prepared) => ({ ...watermark, prepared })),
    ),
  ]
  return claims.map((claim) => ({
    type: 'ViewChange',
    view,
    ...claim,
    ...signedBy(setting.ids[setting.byzantine] ?? ''),
  }))
}
