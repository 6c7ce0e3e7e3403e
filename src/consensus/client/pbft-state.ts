/**
 * The state of a client that trusts no single replica, as plain data: its requests, their replies,
 * and the view that the cluster is believed to be in. Only `pbft-step.ts` changes it.
 */

import { type RandomState, seededRandom } from '../../base/random.js'
import type { Request } from '../contract.js'
import { compareNodeIds, FIRST_EPOCH, type NodeId } from '../ids.js'
import { faultsMax } from '../pbft/quorum.js'
import type { SendMark } from '../send-window.js'
import { type CommandWindow, newCommandWindow } from './pbft-window.js'
import { noSession, type SessionCodec, type SessionState } from './session.js'
import type { ClientOutcome } from './state.js'

export interface PbftClientOptions {
  /** All replicas, reachable or not. */
  readonly replicas: readonly NodeId[]
  /** The epoch of these replicas. Default: the first. */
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
  /** The caller's number for it, or OPENING. */
  readonly id: number
  readonly kind: 'command' | 'enable' | 'query' | 'open'
  readonly payload: Uint8Array
  /** In ms, on the clock of the Tick inputs. */
  readonly deadline: number
  /** Under overload it is rejected if it is still queued at this time. */
  staleAt: number
  /** Whether the send window applies to it, and its send mark once it is sent. */
  isPaced: boolean
  mark: SendMark | null
  /** Null until it is sent. It is signed, so it changes only after an Overloaded rejection. */
  request: Request | null
  /** How often it was sent: first to the primary, then to all. */
  sends: number
  /** When it was first sent. */
  sentAt: number
  /** When it is sent next. Except for the first time it goes to all replicas. */
  askAllAt: number
  /** It is not retransmitted before this time, because it waits behind earlier requests. */
  queuedUntil: number
  /** The upper bound of `queuedUntil`. It is 0 after evidence of loss. */
  queuedUntilMax: number
  /** Whether any replica may have received it. If not, it was certainly not executed. */
  told: boolean
  /** The last reply of each replica. */
  readonly answers: Map<NodeId, Uint8Array>
  /**
   * For an unordered query: each replica's reply, or null if it will not give a usable one. These
   * replies still count after the query has been submitted for ordering.
   */
  reads: Map<NodeId, Uint8Array | null> | null
}

export interface PbftClientState extends SessionState {
  readonly options: PbftClientOptions
  /** Sorted by the bytes of their names: replica v mod n is the primary of view v. */
  replicas: readonly NodeId[]
  /** f, the number of faulty replicas that are tolerated. */
  faultyMax: number
  epoch: number
  /** How many of the next queries skip the unordered attempt, now and after the next mismatch. */
  orderedLeft: number
  orderedNext: number
  readonly random: RandomState
  now: number
  /** The time in which Q replicas have recently responded to a query. 0: unknown. */
  roundTripMs: number
  /** When an operation last succeeded, and until when the cluster counts as overloaded. */
  succeededAt: number
  overloadedUntil: number
  readonly window: CommandWindow
  /** The highest view that each replica has reported. */
  readonly views: Map<NodeId, number>
  /** The highest view that f+1 replicas have reached, and so at least one honest one. */
  view: number
  opening: PbftOperation | null
  readonly underWay: Map<number, PbftOperation>
  /** The caller's operations by session and seq, to find the one that a reply belongs to. */
  readonly byNumber: Map<string, PbftOperation>
  queue: PbftOperation[]
}

export type PbftClientInput =
  | {
      /** As in state.ts. */
      readonly type: 'Command' | 'Enable' | 'Query'
      readonly id: number
      readonly payload: Uint8Array
      readonly deadline: number
      /** The command overtakes those that wait for the send window, as queries do. */
      readonly isUrgent?: boolean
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
  /** A later epoch has begun. The host has verified that. */
  | {
      readonly type: 'Epoch'
      readonly epoch: number
      readonly replicas: readonly NodeId[]
      /** The replicas that were removed since, or have another key. */
      readonly changed: readonly NodeId[]
    }
  /** Drops all operations. Their callers were notified. */
  | { readonly type: 'GiveUp' }
  /** Ends an operation as if its deadline had passed. */
  | { readonly type: 'Abort'; readonly id: number }
  | { readonly type: 'Tick'; readonly now: number; readonly roundTripMs?: number }

export type PbftClientEffect =
  /** `to` is null for all replicas. */
  | {
      readonly type: 'Send'
      readonly to: NodeId | null
      readonly request: Request
      /** The replicas should reply from their local state, without ordering the query. */
      readonly unordered?: true
    }
  /** No reply to this request is expected any more. */
  | { readonly type: 'Forget'; readonly session: number; readonly seq: number }
  | { readonly type: 'Done'; readonly id: number; readonly outcome: ClientOutcome }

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
    window: newCommandWindow(),
    views: new Map(),
    view: 0,
    ...noSession(),
    opening: null,
    underWay: new Map(),
    byNumber: new Map(),
    queue: [],
  }
}

/** Returns the key for `byNumber`. */
export function numberOf({ session, seq }: Pick<Request, 'session' | 'seq'>): string {
  return `${session}:${seq}`
}
