/**
 * PBFT's safety properties, checked over every message that correct replicas have sent, every view
 * that they have entered and every batch that they have committed.
 */

import type { Index } from '../../../consensus/ids.js'
import type { Digest, Message } from '../../../consensus/pbft/messages.js'
import { epochOf } from '../../../consensus/pbft/quorum.js'
import type { State } from '../../../consensus/pbft/state.js'
import { type Replica, sentKey } from './replica.js'
import { type PbftSetup, replicasIn } from './setting.js'

/** A view that a replica has entered: its low watermark, and the digests proposed after that. */
export interface EnteredView {
  readonly view: number
  readonly stable: Index
  readonly digests: readonly Digest[]
}

export interface ReplicaFacts {
  /** By view and index: the digest that the replica prepared, as shown by its COMMIT. */
  readonly prepared: ReadonlyMap<string, Digest>
  readonly committed: readonly {
    readonly index: number
    readonly view: number
    readonly digest: Digest
  }[]
  readonly entered: readonly EnteredView[]
  /** The highest low watermark of the replica itself or of a view that it entered. */
  readonly stable: Index
  /** The highest index for which the replica has sent a CHECKPOINT. */
  readonly reported: Index
}

/**
 * Adds a correct replica's new messages to `said`. Returns a violation if it contradicts itself or
 * votes in a view that it has left.
 */
export function checkSent(said: Map<string, Message>, sent: readonly Message[]): string | null {
  for (const m of sent) {
    const key = sentKey(m)
    if (key === null) continue
    const before = contentBefore(said, key, m)
    if (before === null) {
      if ((m.type === 'Prepare' || m.type === 'Commit') && leftFor(said) > m.view)
        return `left view: it says ${key} after it left for view ${leftFor(said)}`
      said.set(key, m)
    } else if (before !== contentOf(m)) return `contradiction: it says ${key} twice`
  }
  return null
}

/**
 * Returns what the replica sent earlier under this key, or null. The proposals in a NEW-VIEW count
 * as sent PRE-PREPAREs, because the primary resends one singly if its votes are missing.
 */
function contentBefore(said: ReadonlyMap<string, Message>, key: string, m: Message): string | null {
  const before = said.get(key)
  if (before !== undefined) return contentOf(before)
  if (m.type !== 'PrePrepare') return null
  const opening = said.get(`NewView ${m.proposed.view}`)
  if (opening?.type !== 'NewView') return null
  return opening.proposals.find((one) => one.index === m.proposed.index)?.digest ?? null
}

function leftFor(said: ReadonlyMap<string, Message>): number {
  let view = 0
  for (const m of said.values()) if (m.type === 'ViewChange') view = Math.max(view, m.view)
  return view
}

/** Returns the content that a message commits its sender to, without the signers of its proofs. */
function contentOf(m: Message): string {
  switch (m.type) {
    case 'PrePrepare':
      return m.proposed.digest
    case 'Prepare':
    case 'Commit':
    case 'Checkpoint':
      return m.digest
    case 'ViewChange':
      return [
        m.stable,
        ...m.prepared.map(({ proposed: p }) => `${p.view} ${p.index} ${p.digest}`),
      ].join()
    case 'NewView':
      return m.proposals.map((p) => `${p.index} ${p.digest}`).join()
    default:
      return ''
  }
}

/** Checks that only an epoch's replicas sign in it, and that it executes nothing after its end. */
export function checkEpochs(setting: PbftSetup, s: State, sent: readonly Message[]): string | null {
  if (setting.change === null) return null
  if (s.replicas.join() !== replicasIn(setting, s.epoch).join())
    return `epochs: it takes ${s.replicas.join(' ')} for the replicas of epoch ${s.epoch}`
  for (const m of sent)
    if ('epoch' in m && !replicasIn(setting, m.epoch).includes(s.id))
      return `epochs: it signs a ${m.type} in epoch ${m.epoch}, of which it is no replica`
  for (const { index, executed, committed } of s.slots.values()) {
    if (executed && committed?.[0]?.epoch !== (index === 1 ? 0 : 1))
      return `epochs: it executes at ${index} what another epoch has committed`
    if (committed?.some(({ sender, epoch }) => !replicasIn(setting, epoch).includes(sender)))
      return `epochs: it counts a commit at ${index} of a replica that was removed`
  }
  return null
}

export function enteredViews(before: readonly EnteredView[], s: State): readonly EnteredView[] {
  if (!s.active || s.newView === null || before.at(-1)?.view === s.newView.view) return before
  const { view, viewChanges, proposals } = s.newView
  const stable = Math.max(...viewChanges.map((one) => one.stable))
  return [...before, { view, stable, digests: proposals.map((one) => one.digest) }]
}

export function factsOf({ core, said, entered }: Replica, setting: PbftSetup): ReplicaFacts {
  const prepared = new Map<string, Digest>()
  // Exempt an added replica from the watermark check: it sends no CHECKPOINT in the first epoch.
  let reported = replicasIn(setting, 0).includes(core.state.id) ? 0 : Number.POSITIVE_INFINITY
  for (const m of said.values()) {
    if (m.type === 'Commit') prepared.set(`${m.view} ${m.index}`, m.digest)
    if (m.type === 'Checkpoint') reported = Math.max(reported, m.index)
  }
  const committed: { index: number; view: number; digest: Digest }[] = []
  for (const slot of core.state.slots.values()) {
    const [first] = slot.committed ?? []
    if (first !== undefined)
      committed.push({ index: slot.index, view: first.view, digest: first.digest })
  }
  const stable = Math.max(core.state.stable.index, ...entered.map((one) => one.stable))
  return { prepared, committed, entered, stable, reported }
}

/** Checks the invariants between two replicas, or one with itself. Returns a violation or null. */
export function checkReplicaPair(a: ReplicaFacts, b: ReplicaFacts): string | null {
  for (const one of a.committed) {
    for (const other of b.committed)
      if (
        one.index === other.index &&
        one.digest !== other.digest &&
        epochOf(one.view) === epochOf(other.view)
      )
        return `agreement: two batches are committed at ${one.index}`
    // What was committed in a view must be unchanged in every later one.
    for (const { view, stable, digests } of b.entered)
      if (view > one.view && one.index > stable && digests[one.index - stable - 1] !== one.digest)
        return `survival: ${one.index} was committed in view ${one.view}, and view ${view} begins without it`
  }
  for (const [key, digest] of a.prepared)
    if ((b.prepared.get(key) ?? digest) !== digest)
      return `certificates: two batches are prepared for one view and index (${key})`
  // A stable checkpoint was reported by three of four replicas, one of which may be faulty. So at
  // least one of any two correct replicas has reported it.
  if (a !== b && a.stable > Math.max(a.reported, b.reported))
    return `low watermark: ${a.stable} is taken for stable, and two that do not lie never told it`
  return null
}
