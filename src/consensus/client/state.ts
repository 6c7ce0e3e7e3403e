/**
 * The state of a client, as plain data: its session, its unanswered requests, and the node that it
 * considers the leader. Only `step.ts` changes it.
 */
import { type RandomState, seededRandom } from '../../base/random.js'
import type { Request } from '../contract.js'
import type { NodeId } from '../ids.js'
import type { LargeResponses } from './large-responses.js'
import { noSession, type SessionCodec, type SessionState } from './session.js'

export interface ClientOptions {
  readonly nodes: readonly NodeId[]
  /** Seed for random numbers, different for each client. */
  readonly seed: number
  /** Maximum number of operations in progress. Others wait. */
  readonly inflightMax: number
  /** Maximum number of waiting operations. More fail at once. */
  readonly queuedMax: number
  /**
   * Timeout of the first attempt, after which its outcome is unknown and another node is tried.
   * Later attempts have longer timeouts.
   */
  readonly attemptTimeoutMs: number
  readonly backoffMsMin: number
  readonly backoffMsMax: number
  readonly session: SessionCodec
}

export interface Operation {
  readonly id: number
  /** `enable` is a cluster command, which has no session and is idempotent. */
  readonly kind: 'command' | 'enable' | 'query'
  readonly payload: Uint8Array
  /** When the operation times out, in ms on the clock of the Tick inputs. */
  readonly deadline: number
  readonly timeoutMs: number
  /** The session whose responses this command acknowledges. 0 for a caller's operation. */
  acknowledges: number
  /** The session and seq are 0 until the first attempt. They change only if the seq is blocked. */
  session: number
  seq: number
  /** The last attempt with a blocked seq, or 0. */
  blockedAttempt: number
  attempt: Attempt | null
  /** The attempts that may have been appended. While any remain, a failure is indeterminate. */
  unknown: number[]
  /** Failed attempts since the last useful response. */
  failures: number
  /** The failed attempts that got no response at all. */
  unanswered: number
  retryAt: number
}

export interface Attempt {
  readonly number: number
  readonly to: NodeId
  readonly sentAt: number
  readonly timeoutMs: number
}

export type SessionOpening = Pick<Operation, 'attempt' | 'retryAt' | 'failures' | 'unanswered'> & {
  /** The number of the last attempt made before this session was requested. */
  readonly after: number
}

/** The latest series of commands that timed out or were shed, while others succeeded. */
export interface Misses {
  firstMissedAt: number
  missedAt: number
}

export interface Pacing extends Misses {
  /** The bytes of the commands that succeeded since `periodAt`, and in the period before it. */
  bytes: number
  previousBytes: number
  periodAt: number
  succeededAt: number
  /** The timeout of the last command that timed out. */
  missedTimeoutMs: number
}

export interface ClientState extends SessionState {
  readonly options: ClientOptions
  readonly random: RandomState
  now: number
  leader: NodeId | null
  /** Index of the node in `nodes` that is asked when no leader is known. */
  rotation: number
  lastAttempt: number
  opening: SessionOpening | null
  readonly underWay: Map<number, Operation>
  queue: Operation[]
  readonly pacing: Pacing
  readonly large: LargeResponses
}

export type ClientInput =
  | {
      readonly type: 'Command' | 'Enable'
      readonly id: number
      readonly command: Uint8Array
      readonly deadline: number
      /** The `unacknowledged` session of a Done effect, if this command only acknowledges it. */
      readonly acknowledges?: number
    }
  | {
      readonly type: 'Query'
      readonly id: number
      readonly query: Uint8Array
      readonly deadline: number
    }
  | {
      readonly type: 'Reply'
      readonly attempt: number
      readonly id: number
      readonly outcome: ReplyOutcome
    }
  /** `inFlight`: the operations whose attempts are delayed but not lost. These do not time out now. */
  | { readonly type: 'Tick'; readonly now: number; readonly inFlight?: ReadonlySet<number> }
  /** Ends an operation as if its deadline had passed. */
  | { readonly type: 'Abort'; readonly id: number }
  /** The host has changed `options.nodes`. */
  | { readonly type: 'NodesChanged' }

/** The result of one attempt, reported by the node or the transport. */
export type ReplyOutcome =
  /** `isBlocked`: later responses fill the session, so this seq was not and cannot be executed. */
  | { readonly type: 'Answer'; readonly bytes: Uint8Array; readonly isBlocked?: true }
  | { readonly type: 'NotLeader'; readonly leader: NodeId | null }
  | { readonly type: 'Overloaded'; readonly reason: string }
  | { readonly type: 'Indeterminate'; readonly reason: string }
  /** The transport has not sent the request. */
  | { readonly type: 'Unreachable' }

export type ClientEffect =
  | {
      readonly type: 'SendCommand'
      readonly to: NodeId
      readonly attempt: number
      readonly id: number
      readonly request: Request
      readonly deadline: number
      readonly timeoutMs: number
    }
  | {
      readonly type: 'SendQuery'
      readonly to: NodeId
      readonly attempt: number
      readonly id: number
      readonly query: Uint8Array
      readonly deadline: number
      readonly timeoutMs: number
    }
  | Done

export interface Done {
  readonly type: 'Done'
  readonly id: number
  readonly outcome: ClientOutcome
  /** A session with large responses. The host should send a command that acknowledges them. */
  readonly unacknowledged?: number
}

export type ClientOutcome =
  | { readonly type: 'Answer'; readonly bytes: Uint8Array }
  /** The operation was certainly not executed. */
  | { readonly type: 'Failed'; readonly reason: NoResponseReason }
  /** The operation may have been executed, or may still be executed. */
  | { readonly type: 'Indeterminate'; readonly reason: NoResponseReason }

export type NoResponseReason = typeof QUEUE_FULL | typeof DEADLINE_PASSED | typeof SESSION_EXPIRED
export const QUEUE_FULL = 'too many queued operations'
export const DEADLINE_PASSED = 'the deadline passed'
export const SESSION_EXPIRED = 'the session has expired'

/** The id for the request that opens a session. The caller's operations have ids above 0. */
export const OPENING = 0

const NEVER = Number.MIN_SAFE_INTEGER

export function newClient(options: ClientOptions): ClientState {
  const random = seededRandom(options.seed)
  return {
    options,
    random,
    now: 0,
    leader: null,
    rotation: options.seed % options.nodes.length,
    lastAttempt: 0,
    ...noSession(),
    opening: null,
    underWay: new Map(),
    queue: [],
    large: new Set(),
    pacing: {
      bytes: 0,
      previousBytes: 0,
      periodAt: NEVER,
      succeededAt: NEVER,
      missedAt: NEVER,
      firstMissedAt: NEVER,
      missedTimeoutMs: 0,
    },
  }
}
