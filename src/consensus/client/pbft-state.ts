/**
 * The state of a client that trusts no single replica, as plain data: its requests, their replies,
 * and the view that the cluster is believed to be in. Only `pbft-step.ts` changes it.
 */

import { type RandomState, seededRandom } from '../../base/random.js'
import type { Request } from '../contract.js'
import { compareNodeIds, FIRST_EPOCH, type NodeId } from '../ids.js'
import { faultsMax } from '../pbft/quorum.js'
import type { SendMark } from '../send-window.js'
import type { LargeResponses } from './large-responses.js'
import { type CommandWindow, newCommandWindow } from './pbft-window.js'
import { noSession, type SessionCodec, type SessionState } from './session.js'
import type { Done, Misses } from './state.js'

export interface PbftClientOptions {
  /** All replicas, reachable or not. */
  readonly replicas: readonly NodeId[]
  /** The membership epoch of `replicas`. Defaults to the first epoch. */
  readonly epoch?: number
  /** Seed for random numbers, different for each client. */
  readonly seed: number
  /** Maximum number of operations in progress. Others wait. */
  readonly inflightMax: number
  /** Maximum number of waiting operations. More fail at once. */
  readonly queuedMax: number
  /** How long to wait for the primary before broadcasting, at most half the operation's timeout. */
  readonly primaryMs: number
  /** Interval between two broadcasts of a request. It doubles up to the maximum. */
  readonly againMsMin: number
  readonly againMsMax: number
  /** Minimum wait for Q matching replies before a query is ordered. Absent: always order. */
  readonly unorderedMs?: number
  readonly session: SessionCodec
}

export interface PbftOperation {
  /** The caller's id for the operation, or OPENING for the request that opens a session. */
  readonly id: number
  readonly kind: 'command' | 'enable' | 'query' | 'open'
  readonly payload: Uint8Array
  /** When the operation times out, in ms on the clock of the Tick inputs. */
  readonly deadline: number
  /** Under overload, the operation is rejected if it is still queued at this time. */
  staleAt: number
  /** Whether the send window limits this operation, and the window's state when it was sent. */
  isPaced: boolean
  mark: SendMark | null
  /** The session whose responses this command acknowledges. 0 for a caller's operation. */
  acknowledges: number
  /** Null until first sent. The request is signed, so it changes only after Overloaded. */
  request: Request | null
  /** How many times the request was sent: first to the primary, then to all replicas. */
  sends: number
  sentAt: number
  /** When the request is sent next. Every send after the first goes to all replicas. */
  askAllAt: number
  /** The request is not resent before this time, because it waits behind earlier requests. */
  queuedUntil: number
  /** The upper bound of `queuedUntil`. It is 0 after evidence of loss. */
  queuedUntilMax: number
  /** Whether any replica may have received the request. If not, it was not executed. */
  told: boolean
  /** The last reply of each replica. */
  readonly answers: Map<NodeId, Uint8Array>
  /**
   * For an unordered query: each replica's reply, or null if no usable reply will come. These
   * replies still count after the query has been submitted for ordering.
   */
  reads: Map<NodeId, Uint8Array | null> | null
}

export interface PbftClientState extends SessionState, Misses {
  readonly options: PbftClientOptions
  /** Sorted by the bytes of their names: replica v mod n is the primary of view v. */
  replicas: readonly NodeId[]
  /** f, the number of faulty replicas that are tolerated. */
  faultyMax: number
  epoch: number
  /** How many more queries skip the fast unordered read: now, and after the next mismatch. */
  orderedLeft: number
  orderedNext: number
  readonly random: RandomState
  now: number
  /** The recent time (ms) for a quorum of replicas to respond to a query, or 0 if unknown. */
  roundTripMs: number
  /** When an operation last succeeded, and until when the cluster counts as overloaded. */
  succeededAt: number
  overloadedUntil: number
  readonly window: CommandWindow
  /** The highest view that each replica has reported. */
  readonly views: Map<NodeId, number>
  /** The highest view that f+1 replicas, and so at least one correct replica, have reported. */
  view: number
  opening: PbftOperation | null
  readonly underWay: Map<number, PbftOperation>
  /** The operations in flight by session and seq, to match replies to them. */
  readonly byNumber: Map<string, PbftOperation>
  queue: PbftOperation[]
  readonly large: LargeResponses
}

export type PbftClientInput =
  | {
      /** A command in a session, a cluster command without a session, or a read-only query. */
      readonly type: 'Command' | 'Enable' | 'Query'
      readonly id: number
      readonly payload: Uint8Array
      readonly deadline: number
      /** If true, the command bypasses the send window, as queries do. */
      readonly isUrgent?: boolean
      /** The `unacknowledged` session of a Done effect, if this command only acknowledges it. */
      readonly acknowledges?: number
    }
  /** A reply for exactly the signed request. The host has verified the replica's signature. */
  | {
      readonly type: 'Reply'
      readonly replica: NodeId
      readonly view: number
      readonly session: number
      readonly seq: number
      readonly answer: Uint8Array
      /** Present if the replica has replied to a query without ordering it. */
      readonly readEpoch?: number | undefined
    }
  /**
   * A replica rejects the request or is unreachable. `told` is false if the transport knows that no
   * replica has received it in any attempt.
   */
  | {
      readonly type: 'Refused'
      readonly session: number
      readonly seq: number
      readonly told: boolean
      /** The replica, if known. It affects only how soon the request is broadcast. */
      readonly replica?: NodeId
      /** The connection to that replica has closed, or could not be opened. */
      readonly isLost?: boolean
    }
  /** A later membership epoch has begun. The host has verified its proof. */
  | {
      readonly type: 'Epoch'
      readonly epoch: number
      readonly replicas: readonly NodeId[]
      /** The replicas that were removed or got a new key since the client's previous epoch. */
      readonly changed: readonly NodeId[]
    }
  /** Drops all operations. The host has already notified their callers. */
  | { readonly type: 'GiveUp' }
  /** Ends an operation as if its deadline had passed. */
  | { readonly type: 'Abort'; readonly id: number }
  | { readonly type: 'Tick'; readonly now: number; readonly roundTripMs?: number }

export type PbftClientEffect =
  /** Sends a request to one replica, or to all replicas if `to` is null. */
  | {
      readonly type: 'Send'
      readonly to: NodeId | null
      readonly request: Request
      /** The replicas should reply from their local state, without ordering the query. */
      readonly unordered?: true
    }
  /** No reply to this request is expected any more. */
  | { readonly type: 'Forget'; readonly session: number; readonly seq: number }
  | Done

export function newPbftClient(options: PbftClientOptions): PbftClientState {
  const replicas = [...options.replicas].sort(compareNodeIds)
  return {
    options,
    replicas,
    faultyMax: faultsMax(replicas.length),
    epoch: options.epoch ?? FIRST_EPOCH,
    orderedLeft: 0,
    orderedNext: 0,
    random: seededRandom(options.seed),
    now: 0,
    roundTripMs: 0,
    succeededAt: Number.NEGATIVE_INFINITY,
    overloadedUntil: 0,
    firstMissedAt: 0,
    missedAt: 0,
    window: newCommandWindow(),
    views: new Map(),
    view: 0,
    ...noSession(),
    opening: null,
    underWay: new Map(),
    byNumber: new Map(),
    queue: [],
    large: new Set(),
  }
}

export function operationKey({ session, seq }: Pick<Request, 'session' | 'seq'>): string {
  return `${session}:${seq}`
}
