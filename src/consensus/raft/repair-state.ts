/** State of a log's repair (docs/internals/decisions/0004). */
import type { Index, NodeId } from '../ids.js'

export interface Repair {
  /** Ticks since a leader was heard. */
  silentTicks: number
  /**
   * Ticks since the last repair request, and the interval until the next. The interval doubles
   * while no entries arrive.
   */
  askElapsed: number
  askTicks: number
  /** Number of requests, which determines the next peer to ask. */
  asked: number
  /** For each peer, the first missing index that it reported not to have. 0 means the snapshot. */
  readonly absent: Map<NodeId, Index>
  /** The number of requests to each peer since its last reply. */
  readonly unanswered: Map<NodeId, number>
  /** The voters that have campaigned recently, which shows that their logs are complete. */
  readonly candidates: Set<NodeId>
  /** The ticks left in which the peers may still elect a leader, before data is reported lost. */
  electionTicksLeft: number
  /** The missing index that was logged last, so that each is logged only once. */
  noted: Index
  /** Whether this node has reported that no peer has the missing entries. */
  hopeless: boolean
}

/** A snapshot that is being sent to a peer. It is resent only on failure, or after `ticks`. */
export interface OutgoingSnapshot {
  readonly index: Index
  ticks: number
}

export function newRepair(askTicks: number): Repair {
  return {
    silentTicks: 0,
    askElapsed: 0,
    askTicks,
    asked: 0,
    absent: new Map(),
    unanswered: new Map(),
    candidates: new Set(),
    electionTicksLeft: 0,
    noted: 0,
    hopeless: false,
  }
}
