/** The interface between the workload and both kinds of clients. */
import type { SessionCodec } from '../../consensus/client/session.js'
import type { ClientOutcome, Operation, ReplyOutcome } from '../../consensus/client/state.js'
import type { Request } from '../../consensus/contract.js'
import type { NodeId, RequestId } from '../../consensus/ids.js'

export interface SimClient {
  ask(of: {
    readonly id: number
    readonly type: Operation['kind']
    readonly bytes: Uint8Array
    /** Simulated time (ms). */
    readonly deadline: number
  }): void
  tick(now: number): void
  readonly isIdle: boolean
  /** Whether the client still waits for the answer to this command. */
  awaits(request: RequestId): boolean
  /** Receives a replica's reply to a request of this client that was sent to another replica. */
  heard?(reply: ReplicaReply, number: string): void
}

export interface ReplicaReply {
  readonly replica: NodeId
  readonly view: number
  readonly session: number
  readonly seq: number
  readonly answer: Uint8Array
}

/** A node as clients reach it. `deadlineMs` is the remaining time of the operation. */
export interface ClientApi {
  command(
    to: NodeId,
    request: Request,
    deadlineMs: number,
    reply: (outcome: ReplyOutcome) => void,
  ): void
  query(
    to: NodeId,
    query: Uint8Array,
    deadlineMs: number,
    reply: (outcome: ReplyOutcome) => void,
  ): void
  /** Subscribes to the replies of all replicas, for clients that do not trust a single one. */
  listen(onReply: (reply: ReplicaReply) => void): void
}

export type SimSessionCodec = SessionCodec & {
  readonly content: (answer: Uint8Array) => Uint8Array
  /** Whether a correct machine can return this answer to an executed command. */
  readonly isContent: (answer: Uint8Array) => boolean
}

/** Connects a client with the nodes, and receives the results of its operations. */
export interface ClientHost {
  readonly clientApi: ClientApi
  now(): number
  /**
   * Calls `ask` when the request arrives, if it does. Returns true if it arrives more than once.
   */
  deliverRequest(to: NodeId, ask: (reached: NodeId) => void): boolean
  /** Calls `arrived` when the reply arrives, if it does. */
  deliverReply(arrived: () => void): void
  done(id: number, outcome: ClientOutcome): void
}
