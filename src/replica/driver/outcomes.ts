/** Outcomes of requests and reads, and what the caller may do next (PROTOCOL 2). */
import type { NodeId } from '../../consensus/ids.js'

export type SubmitOutcome =
  /** The request was executed once. `bytes` is the state machine's response. */
  | { readonly type: 'Answer'; readonly bytes: Uint8Array }
  /** The request was never appended on this node. Send it to `leader`, if that is known. */
  | { readonly type: 'NotLeader'; readonly leader: NodeId | null }
  /**
   * The request was never appended on this node. Retry later. `noSpace`: the disk is full, and
   * retries fail until space is freed. `timedOut`: the deadline passed, probably for lack of a
   * leader. `outOfService`: the cause is not load, and lasts until an operator acts.
   */
  | {
      readonly type: 'Overloaded'
      readonly reason: string
      readonly noSpace?: true
      readonly timedOut?: true
      readonly outOfService?: true
    }
  /**
   * The request may have been executed, or may be later. Retry only with the same session and seq.
   * `restored`: this node has installed a snapshot that lacks the request's response.
   */
  | { readonly type: 'Indeterminate'; readonly reason: string; readonly restored?: true }

export type ReadOutcome =
  /**
   * The state machine has applied all that a linearizable read must see. Query it synchronously.
   */
  | { readonly type: 'Ready' }
  | { readonly type: 'NotLeader'; readonly leader: NodeId | null }
  | { readonly type: 'Overloaded'; readonly reason: string }
  /** The protocol has no reads without a log entry. Submit a command instead. */
  | { readonly type: 'Unsupported' }
  /** No quorum confirmed the read before its deadline. Nothing was changed. */
  | { readonly type: 'Indeterminate'; readonly reason: string }

export type SubmitDone = (outcome: SubmitOutcome) => void
export type ReadDone = (outcome: ReadOutcome) => void
