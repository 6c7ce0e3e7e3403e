/**
 * View-change timers run only while Q replicas, this one included, are reachable. With fewer, no
 * other primary could do better, and a replica that leaves its view alone cannot take part until
 * the next view change. If the timers always ran:
 * 1. A replica is cut off with a request pending, or starts a second before the others.
 * 2. It leaves the view. The others continue in it.
 * 3. A healthy replica now uses up one of the f tolerated faults. With f more, the cluster stops.
 *
 * Time is counted in rounds. A round lasts `statusTicks`, and is extended until Q replicas have
 * been heard in it; those extra ticks do not count for the timers. So the timers stop exactly when
 * fewer than Q stay reachable:
 * - f silent replicas stop no timer: all others send their Status, and with this one they are Q.
 * - Lost messages and a slow network make a round longer, but every round ends.
 * - A replica that does not hear from Q takes no part in what is committed meanwhile. If Q could
 *   agree in another view, each of them hears from the others, so all their timers run.
 */

import type { NodeId } from '../ids.js'
import type { Status } from './messages.js'
import type { Options } from './options.js'
import { primaryOf, quorum } from './quorum.js'
import { isReplica, primary, type State } from './state.js'

/** Which peers this replica hears from, and which views they are in. */
export interface ContactState {
  /** The peers heard in the current and the previous Status interval, and the current one's age. */
  readonly heard: Set<NodeId>
  heardBefore: ReadonlySet<NodeId>
  heardElapsed: number
  /** The view that each other replica reports to be active in. */
  readonly activeIn: Map<NodeId, number>
}

export function newContactState(options: Options): ContactState {
  return {
    heard: new Set(),
    heardBefore: new Set(),
    // Start without contact, so that the view-change timers wait until a quorum is heard.
    heardElapsed: options.statusTicks,
    activeIn: new Map(),
  }
}

export function heardFrom(s: State, from: NodeId): void {
  if (from === primary(s)) s.primaryElapsed = 0
  if (from !== s.id && s.replicas.includes(from)) s.heard.add(from)
}

/**
 * Returns true when Q replicas are reachable again after an outage of at least a request timeout.
 * Messages sent during the outage may have reached too few.
 */
export function tickConnectivity(s: State): boolean {
  s.heardElapsed++
  if (hasQuorumContact(s) || s.heard.size + 1 < quorum(s.replicas.length)) return false
  const back = s.heardElapsed - s.options.statusTicks >= s.requestTicks
  s.heardBefore = new Set(s.heard)
  s.heard.clear()
  s.heardElapsed = 0
  return back
}

/** Whether the replica was heard in this Status interval or the previous one. */
export function isReachable(s: State, id: NodeId): boolean {
  return id === s.id || s.heard.has(id) || s.heardBefore.has(id)
}

/** Whether this tick counts for the view-change timers. */
export function hasQuorumContact(s: State): boolean {
  return s.heardElapsed < s.options.statusTicks
}

export function recordView(s: State, from: NodeId, { active, view }: Status): void {
  if (active) s.activeIn.set(from, view)
  else s.activeIn.delete(from)
}

/**
 * Returns the current primary, or null if none is known. If this replica left its view alone and Q
 * others are active in one view, it returns their primary: this replica still executes what they
 * commit, and replies to clients.
 */
export function knownPrimary(s: State): NodeId | null {
  if (!isReplica(s)) return null
  if (s.active) return primary(s)
  // Without contact to a quorum, the peers' reported views may be outdated.
  if (s.heardElapsed >= s.options.requestTicks) return null
  const inView = new Map<number, number>()
  for (const [id, view] of s.activeIn) {
    // Skip unreachable peers, and a view whose primary is this replica, which has left it.
    if (!isReachable(s, id) || primaryOf(s.replicas, view) === s.id) continue
    const count = (inView.get(view) ?? 0) + 1
    if (count >= quorum(s.replicas.length)) return primaryOf(s.replicas, view)
    inView.set(view, count)
  }
  return null
}
