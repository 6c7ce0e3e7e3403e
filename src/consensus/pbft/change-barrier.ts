/**
 * Decides when a committed membership change may be executed. The epoch then ends only with Q
 * checkpoints of its last state, and no snapshot can be started until it has (epochs.ts). So each
 * correct replica must be able to reach that state. Otherwise:
 * 1. n3 is faulty, and n4 has an empty disk. Only n1 and n2 have the state.
 * 2. n2 fails to write its snapshot, so n1's snapshot gets no second vote.
 * 3. n1 and n2 execute the change. The next epoch needs the checkpoint of n4, which never gets a
 *    state to sign.
 *
 * A replica stops at a barrier before the change, and starts a snapshot. It continues once all
 * replicas have arrived, since none needs the snapshot then. If a replica is missing, it continues
 * once f+1 have certified the snapshot. Only liveness depends on this
 * (docs/internals/decisions/0023-epochs.md).
 */
import type { Index, NodeId } from '../ids.js'
import { type KeyChange, kindOf } from '../key-change.js'
import { executeCommitted } from './execution.js'
import type { Status } from './messages.js'
import { epochOf, quorum, weakQuorum } from './quorum.js'
import { matchingSnapshotVotes } from './snapshot.js'
import { takeSnapshot } from './snapshot-schedule.js'
import { others, type PbftOut, type State } from './state.js'
import { broadcastStatus } from './status.js'
import { isUnfit } from './tenure.js'

/** The membership change before which this replica has stopped. Kept until the next epoch. */
export interface Barrier {
  readonly index: Index
  /** The replica that gets a new key. It counts as faulty during the change, so it is not awaited. */
  readonly replaced: NodeId | null
  /** Once this WAL batch is on disk, a restart reaches the change without help from peers. */
  readonly batch: number
}

/** Whether the membership change at lastExecuted + 1 may be executed. */
export function mayExecuteChange(s: State): boolean {
  return isStateCertified(s) || haveAllArrived(s)
}

function isStateCertified(s: State): boolean {
  return s.lastExecuted === 0 || matchingSnapshotVotes(s, s.lastExecuted) !== null
}

/**
 * Whether all replicas have reached the membership change. A quorum is not enough, as f of them may
 * withhold their checkpoints. It also suffices that f+1 replicas have executed the change, since
 * one of them is correct and saw all arrive. Without that rule:
 * 1. The faulty n3 reports its arrival only to n1 and n2. They execute the change, and their
 *    snapshots fail.
 * 2. n4 waits for n3 or for a second snapshot, and the epoch cannot end without n4.
 */
function haveAllArrived(s: State): boolean {
  if (!reportsArrival(s)) return false
  const passed = arrivedThrough(s, s.lastExecuted + 1)
  return awaitedAtBarrier(s)?.length === 0 || passed.length >= weakQuorum(s.replicas.length)
}

/** Returns the replicas that have not reached the pending membership change, or null if none. */
export function awaitedAtBarrier(s: State): NodeId[] | null {
  if (!isWaiting(s)) return null
  const arrived = arrivedThrough(s, s.lastExecuted)
  return others(s).filter((id) => id !== s.barrier?.replaced && !arrived.includes(id))
}

function isWaiting(s: State): boolean {
  return s.barrier?.index === s.lastExecuted + 1
}

/** Returns the other replicas that have reached the membership change and executed this index. */
function arrivedThrough(s: State, index: Index): NodeId[] {
  return others(s).filter((id) => (s.arrivals?.get(id) ?? -1) >= index)
}

/**
 * True if this replica's Status reports that it has reached the membership change. If it executed
 * the change because of a certified snapshot, it cannot vouch that all replicas have arrived, and
 * sends that certificate instead (`sendEpochEndVotes`).
 */
export function reportsArrival(s: State): boolean {
  const isDurable = s.barrier != null && s.barrier.batch <= s.persistedBatch
  return isDurable && !isUnfit(s) && s.ending?.votes == null
}

export function recordArrival(s: State, from: NodeId, m: Status, out: PbftOut): void {
  s.arrivals?.delete(from)
  if (m.hasArrived !== true || epochOf(m.view) !== s.epoch) return
  s.arrivals ??= new Map()
  s.arrivals.set(from, m.executed)
  if (isWaiting(s)) executeCommitted(s, out)
}

/** Stops before a membership change. Starts a snapshot, which a replica with a new key needs. */
export function waitAtBarrier(s: State, change: KeyChange, out: PbftOut): void {
  const replaced = kindOf(change) === 'replace' ? change.replica : null
  s.barrier ??= { index: s.lastExecuted + 1, replaced, batch: s.batch }
  if (s.changeWaitsElapsed !== null) return
  s.changeWaitsElapsed = 0
  if (s.lastExecuted > (s.snapshot?.index ?? 0)) takeSnapshot(s, out)
}

/** Tells the peers at once that this replica has reached the change, as all clients are waiting. */
export function announceArrival(s: State, out: PbftOut): void {
  broadcastStatus(s, out)
  executeCommitted(s, out)
}

/** Retries the snapshot before a membership change, which may have failed or been skipped. */
export function tickBarrier(s: State, out: PbftOut): void {
  if (s.changeWaitsElapsed === null) return
  if (++s.changeWaitsElapsed < s.options.viewChangeTicks) return
  s.changeWaitsElapsed = null
  executeCommitted(s, out)
}

/**
 * True if requests wait for the snapshot before a membership change, not for the primary. Once a
 * quorum has reached the change, f+1 correct replicas certify the snapshot without a primary. With
 * fewer, the others may need a new view to commit the change, so the timers resume when this
 * replica's own snapshot has finished.
 */
export function isWaitingForSnapshot(s: State): boolean {
  if (!isWaiting(s)) return false
  const arrived = 1 + arrivedThrough(s, s.lastExecuted).length
  return s.takingSnapshot !== null || arrived >= quorum(s.replicas.length)
}
