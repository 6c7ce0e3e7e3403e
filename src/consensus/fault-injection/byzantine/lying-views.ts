/** Faulty replicas that send false messages during a view change. */
import type { NewView, Proposed, ViewChange } from '../../pbft/messages.js'
import { requiredProposals } from '../../pbft/new-view.js'
import {
  type Behaviour,
  type FaultyReplica,
  type OutgoingMessage,
  replaceMessage,
} from './faulty-replica.js'

/**
 * Sends VIEW-CHANGE messages that omit prepared batches, or claim an unproven stable checkpoint.
 * Also reports every primary as lost.
 */
export const lyingViewChange = (): Behaviour => ({
  send: (flight, replica) => {
    const { message: m } = flight
    if (m.type === 'Status') return replaceMessage(flight, { ...m, hasLostPrimary: true })
    if (m.type !== 'ViewChange' || m.sender !== replica.id) return [flight]
    return replaceMessage(flight, replica.signed({ ...m, ...lie(m, replica) }))
  },
  isLie: ({ message }) => message.type === 'ViewChange',
})

function lie(m: ViewChange, replica: FaultyReplica): Partial<ViewChange> {
  switch (m.view % 3) {
    case 0:
      return { stable: m.stable + replica.state.options.checkpointInterval }
    case 1:
      return { stable: 0, checkpoints: [], prepared: [] }
    default:
      return { prepared: [] }
  }
}

/**
 * As the new primary, sends proposals that do not follow from the view changes: null requests in
 * place of prepared batches, the older of two certificates, or its own VIEW-CHANGE Q times.
 */
export function lyingNewView(): Behaviour {
  let lies = 0
  return {
    send: (flight, replica) => {
      const { message: m } = flight
      if (m.type !== 'NewView' || m.sender !== replica.id) return [flight]
      // Choose the variant by view, so that every receiver gets the same one.
      lies = Math.max(lies, m.view)
      return replaceMessage(flight, lieOf(m, replica, lies))
    },
    // Keep requesting a view in which this replica is primary, until the others join.
    tick: (replica) => hurried(replica),
    isLie: ({ message }) => message.type === 'NewView',
  }
}

type Lie = (m: NewView, replica: FaultyReplica) => Partial<NewView>

const LIES: readonly Lie[] = [
  (m, replica) => ({ proposals: m.proposals.map((one) => nothing(one, replica)) }),
  (m, replica) => {
    const own = m.viewChanges.find(({ sender }) => sender === replica.id)
    if (own === undefined) return { proposals: [] }
    const bare = replica.signed({ ...own, stable: 0, checkpoints: [], prepared: [] })
    return { viewChanges: m.viewChanges.map(() => bare), proposals: [] }
  },
  (m, replica) => ({ proposals: ofLowestView(m, replica) }),
  () => ({ proposals: [] }),
]

/**
 * Returns the first variant, starting at `first`, that differs from the correct NEW-VIEW. Without
 * prepared batches, most variants do not differ.
 */
function lieOf(m: NewView, replica: FaultyReplica, first: number): NewView {
  for (let i = 0; i < LIES.length; i++) {
    const said = { ...m, ...LIES[(first + i) % LIES.length]?.(m, replica) }
    if (!isSame(said, m)) return replica.signed(said)
  }
  return m
}

function isSame(said: NewView, m: NewView): boolean {
  const digests = ({ proposals }: NewView) => proposals.map(({ digest }) => digest).join()
  return said.viewChanges === m.viewChanges && digests(said) === digests(m)
}

function nothing(proposed: Proposed, replica: FaultyReplica): Proposed {
  return replica.signed({ ...proposed, digest: replica.digestOf(null) })
}

/** Returns the proposals that would result from choosing each index's oldest certificate. */
function ofLowestView(m: NewView, replica: FaultyReplica): Proposed[] {
  const lowest = new Map<number, Proposed>()
  for (const { prepared } of m.viewChanges)
    for (const { proposed } of prepared) {
      const known = lowest.get(proposed.index)
      if (known === undefined || proposed.view < known.view) lowest.set(proposed.index, proposed)
    }
  const { from } = requiredProposals(m.viewChanges, replica.digestOf(null))
  return m.proposals.map((one, i) => {
    const digest = lowest.get(from + 1 + i)?.digest ?? one.digest
    return replica.signed({ ...one, digest })
  })
}

const HURRY_TICKS = 60

/** Requests the next view in which this replica is primary. Others join only if f more ask. */
function hurried(replica: FaultyReplica): OutgoingMessage[] {
  const { view, replicas, stable, viewChange } = replica.state
  if (replica.ticks % HURRY_TICKS !== 0) return []
  const ours = replicas.indexOf(replica.id)
  // A replica that was removed leads no view.
  if (ours === -1) return []
  let next = view + 1
  while (next % replicas.length !== ours) next++
  if ((viewChange?.view ?? 0) >= next) return []
  const { index, checkpoints } = stable
  const body = { type: 'ViewChange', view: next, stable: index, checkpoints, prepared: [] } as const
  return replica.toVictims(replica.says(body))
}
