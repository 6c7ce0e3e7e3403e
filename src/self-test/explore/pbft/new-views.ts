/**
 * The NEW-VIEW messages that the Byzantine replica can build from its own and others' VIEW-CHANGEs.
 */
import type { Index } from '../../../consensus/ids.js'
import type { NewView, Proposed, SlotId, ViewChange } from '../../../consensus/pbft/messages.js'
import { requiredProposals } from '../../../consensus/pbft/new-view.js'
import { viewChangeProblem } from '../../../consensus/pbft/proofs.js'
import { quorum } from '../../../consensus/pbft/quorum.js'
import { subsets } from './choices.js'
import { rulesOf } from './normal.js'
import { type PbftSetup, signedBy } from './setting.js'

/**
 * Returns NEW-VIEWs built from every quorum of view changes, from too few, and from one repeated.
 * Each comes with every list of proposals, starting after the low watermark or at index 1.
 */
export function newViewsOf(
  setting: PbftSetup,
  view: number,
  { real, lies }: { readonly real: readonly ViewChange[]; readonly lies: readonly ViewChange[] },
): NewView[] {
  const q = quorum(setting.ids.length)
  const sets: ViewChange[][] = []
  for (const honest of subsets(real))
    for (const own of [null, ...lies]) {
      const all = own === null ? honest : [...honest, own]
      if (all.length >= q - 1) sets.push(all)
    }
  for (const one of [...real, ...lies]) sets.push(Array.from({ length: q }, () => one))
  const rules = rulesOf(setting)(0)
  const proven = new Set([...real, ...lies].filter((one) => viewChangeProblem(one, rules) === null))
  const sender = setting.ids[setting.byzantine] ?? ''
  return sets.flatMap((set) => {
    const viewChanges = [...set].sort((a, b) => (a.sender < b.sender ? -1 : 1))
    return listsOf(setting, {
      view,
      viewChanges,
      isProven: set.every((one) => proven.has(one)),
    }).map((proposals) => ({ type: 'NewView', view, viewChanges, proposals, ...signedBy(sender) }))
  })
}

/**
 * Returns the lists of proposals to try. If a low watermark has an invalid proof, only the list
 * that follows from it is tried, as all others are rejected anyway.
 */
function listsOf(
  setting: PbftSetup,
  of: {
    readonly view: number
    readonly viewChanges: readonly ViewChange[]
    readonly isProven: boolean
  },
): Proposed[][] {
  const { view, viewChanges, isProven } = of
  const { from, digests } = requiredProposals(viewChanges, setting.nullBatch.digest)
  if (from === 0) return proposalsOf(setting, { view, from })
  if (isProven) return [0, from].flatMap((start) => proposalsOf(setting, { view, from: start }))
  return [digests.map((digest, i) => proposalOf(setting, { view, index: from + 1 + i, digest }))]
}

function proposalOf({ ids, byzantine }: PbftSetup, slot: SlotId): Proposed {
  return { type: 'Proposed', ...slot, ...signedBy(ids[byzantine] ?? '') }
}

/** Returns every possible list of proposals for the indices after `from`. */
function proposalsOf(
  setting: PbftSetup,
  { view, from }: { readonly view: number; readonly from: Index },
): Proposed[][] {
  const { batches, nullBatch, indices } = setting
  let last: Proposed[][] = [[]]
  const all: Proposed[][] = [[]]
  for (let index = from + 1; index <= indices; index++) {
    const ofIndex = [...batches, nullBatch].map(({ digest }) =>
      proposalOf(setting, { view, index, digest }),
    )
    last = last.flatMap((before) => ofIndex.map((one) => [...before, one]))
    all.push(...last)
  }
  return all
}
