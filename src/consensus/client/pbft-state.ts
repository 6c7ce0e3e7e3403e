/**
 * The state of a client that trusts no single replica, as plain data: its requests, their replies,
 * and the view that the cluster is believed to be in. Only `pbft-step.ts` changes it.
 */
import { type RandomState, seededRandom } from '../../base/random.js'
import type { Request } from '../contract.js'
import { compareNodeIds, type NodeId } from '../ids.js'
import { noSession, type SessionCodec, type SessionState } from './session.js'
import type { ClientOutcome } from './state.js'

export interface PbftClientOptions {
  /** All replicas, reachable or not. */
  readonly replicas: readonly NodeId[]
  /** Seed for random numbers, different for each client. */
  readonly seed: number
  /** Maximum number of operations in progress. Others wait. */
  readonly inflightMax: number
  /** Maximum number of waiting operations. More fail at once. */
  readonly queuedMax: number
  /**
   * Time for the primary, at most half of the operation's, before the request goes to all replicas.
   */
  readonly primaryMs: number
  /** Interval between two broadcasts of a request. It doubles up to the maximum. */
  readonly againMsMin: number
  readonly againMsMax: number
  readonly session: SessionCodec
}

export interface PbftOperation {
  /** The caller's number for it, or OPENING. */
  readonly id: number
  readonly kind: 'command' | 'enable' | 'query' | 'open'
  readonly payload: Uint8Array
  /** In ms of the inputs' clock. */
  readonly deadline: number
  /**
   * Null until it is sent. Signed, so it then stays the same unless it is rejected as overloaded.
   */
  request: Request | null
  /** How often it was sent: first to the primary, then to all. */
  sends: number
  /** When it was first sent. */
  sentAt: number
  /** When it is sent next. Except for the first time it goes to all replicas. */
  askAllAt: number
  /** Whether any replica may have received it. If not, it was certainly not executed. */
  told: boolean
  /** The last answer of each replica. */
  readonly answers: Map<NodeId, Uint8Array>
}

export interface PbftClientState extends SessionState {
  readonly options: PbftClientOptions
  /** Sorted by the bytes of their names: replica v mod n is the primary of view v. */
  readonly replicas: readonly NodeId[]
  /** f, the number of faulty replicas that are tolerated. */
  readonly faultyMax: number
  readonly random: RandomState
  now: number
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
    }
  /** A reply for exactly the signed request. The host has verified the replica's signature. */
  | {
      readonly type: 'Reply'
      readonly replica: NodeId
      readonly view: number
      readonly session: number
      readonly seq: number
      readonly answer: Uint8Array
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
    }
  /** Drops all operations. Their callers were notified. */
  | { readonly type: 'GiveUp' }
  | { readonly type: 'Tick'; readonly now: number }

export type PbftClientEffect =
  /** `to` is null for all replicas. */
  | { readonly type: 'Send'; readonly to: NodeId | null; readonly request: Request }
  /** No reply to this request is expected any more. */
  | { readonly type: 'Forget'; readonly session: number; readonly seq: number }
  | { readonly type: 'Done'; readonly id: number; readonly outcome: ClientOutcome }

export function newPbftClient(options: PbftClientOptions): PbftClientState {
  const replicas = [...options.replicas].sort(compareNodeIds)
  return {
    options,
    replicas,
    faultyMax: Math.floor((replicas.length - 1) / 3),
    random: seededRandom(options.seed),
    now: 0,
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
