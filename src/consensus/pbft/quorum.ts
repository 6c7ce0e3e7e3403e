/** Quorum sizes (f, Q and W), and the primary of a view, for an ordered list of replicas. */
import { assert } from '../../base/assert.js'
import type { NodeId } from '../ids.js'

/** f: the number of faulty replicas that n tolerate, the largest with n >= 3f+1. */
export function faultsMax(n: number): number {
  return Math.floor((n - 1) / 3)
}

/**
 * Q: any two quorums share an honest replica, and all honest replicas form one. 2f+1 is not enough:
 * with n = 6 and f = 1 two sets of three may be disjoint.
 */
export function quorum(n: number): number {
  return Math.ceil((n + faultsMax(n) + 1) / 2)
}

/** W = f+1: any set of this many replicas includes a correct one. */
export function weakQuorum(n: number): number {
  return faultsMax(n) + 1
}

/**
 * Each epoch has its own range of views, so view numbers never decrease. Using up a million would
 * take years.
 */
const VIEWS_OF_EPOCH = 1_000_000

/** Returns the view in which an epoch begins. It needs no NEW-VIEW. */
export function firstView(epoch: number): number {
  return epoch * VIEWS_OF_EPOCH
}

export function epochOf(view: number): number {
  return Math.floor(view / VIEWS_OF_EPOCH)
}

export function primaryOf(replicas: readonly NodeId[], view: number): NodeId {
  const primary = replicas[view % replicas.length]
  assert(primary !== undefined, 'a configuration has replicas')
  return primary
}

export function areDistinctReplicas(
  senders: readonly { readonly sender: NodeId }[],
  replicas: readonly NodeId[],
): boolean {
  const seen = new Set<NodeId>()
  for (const { sender } of senders) {
    if (seen.has(sender) || !replicas.includes(sender)) return false
    seen.add(sender)
  }
  return true
}
