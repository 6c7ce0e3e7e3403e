/**
 * Starts a view change without a timeout when the primary's process has exited. A backup whose
 * connection from the primary has closed reports that in its Status, until it hears the primary
 * again. It leaves the view once Q report it, itself included. More than f of them are correct, so
 * faulty replicas cannot end a view this way (docs/internals/decisions/0030-lost-primary.md).
 *
 * Unlike a VIEW-CHANGE, the report can be withdrawn. Otherwise:
 * 1. One link breaks, and n2 leaves the view alone.
 * 2. It cannot return, and counts as one of the f that may fail.
 */
import type { NodeId } from '../ids.js'
import type { Status } from './messages.js'
import { quorum } from './quorum.js'
import { forwardAgain } from './requests/forwarding.js'
import { type PbftOut, primary, type State } from './state.js'
import { broadcastStatus } from './status.js'
import { startViewChange } from './view-change.js'

export interface LostPrimary {
  /** For each replica, including this one: the view whose primary it reports as disconnected. */
  readonly views: Map<NodeId, number>
  /**
   * Ticks for which another closed connection is ignored, so that each view gets its time even if a
   * proxy keeps resetting all connections.
   */
  pauseTicks: number
}

function lostOf(s: State): LostPrimary {
  s.lostPrimary ??= { views: new Map(), pauseTicks: 0 }
  return s.lostPrimary
}

export function tickLostPrimary(
  s: State,
  disconnected: readonly NodeId[] | undefined,
  out: PbftOut,
): void {
  if (!s.active) return
  if (s.lostPrimary != null && s.lostPrimary.pauseTicks > 0) s.lostPrimary.pauseTicks--
  if (disconnected === undefined) return
  const lost = lostOf(s)
  // Drop the reports of disconnected peers, which could not withdraw them.
  for (const peer of disconnected) lost.views.delete(peer)
  if (lost.pauseTicks > 0 || !disconnected.includes(primary(s))) return
  lost.pauseTicks = s.requestTicks
  lost.views.set(s.id, s.view)
  out.note({ rule: 'decision 30', event: 'primary-disconnected', peer: primary(s), term: s.view })
  broadcastStatus(s, out)
  leaveIfLost(s, out)
}

/** Withdraws this replica's report of a lost primary when any message from the primary arrives. */
export function withdrawLostPrimaryReport(s: State, from: NodeId, out: PbftOut): void {
  if (s.lostPrimary?.views.get(s.id) !== s.view || from !== primary(s)) return
  s.lostPrimary.views.delete(s.id)
  forwardAgain(s)
  out.note({ rule: 'decision 30', event: 'primary-reconnected', peer: from, term: s.view })
  broadcastStatus(s, out)
}

export function recordLostPrimary(s: State, from: NodeId, m: Status, out: PbftOut): void {
  if (from === s.id) return
  if (m.hasLostPrimary !== true) return void s.lostPrimary?.views.delete(from)
  lostOf(s).views.set(from, m.view)
  leaveIfLost(s, out)
}

function leaveIfLost(s: State, out: PbftOut): void {
  const { views } = lostOf(s)
  const by = s.replicas.filter((id) => views.get(id) === s.view)
  if (!by.includes(s.id) || by.length < quorum(s.replicas.length)) return
  out.note({ rule: 'decision 30', event: 'primary-lost', peer: primary(s), term: s.view })
  startViewChange(s, s.view + 1, out)
}
