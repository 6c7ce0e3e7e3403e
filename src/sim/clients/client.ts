/** The interface between the workload and both kinds of clients. */
import type { PbftClientInput } from '../../consensus/client/pbft-state.js'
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
  /** ~ the answer => the response */
  awaits(request: RequestId): boolean
  /** Receives a replica's reply to a request of this client that was sent to another replica. */
  heard?(reply: ReplicaReply, number: string): void
}

export interface ReplicaReply {
  readonly replica: NodeId
  /** The first epoch of the key that has signed it. Absent: the first. */
  readonly since?: number
  readonly view: number
  readonly session: number
  readonly seq: number
  readonly answer: Uint8Array
  /** Present if it answers a query that was not ordered. */
  readonly readEpoch?: number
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
  /** PBFT only: sends an unordered read. A null reply means that the query must be ordered. */
  read(to: NodeId, request: Request, reply: (answer: ReplicaReply | null) => void): void
  /** Subscribes to the replies of all replicas, for clients that do not trust a single one. */
  listen(onReply: (reply: ReplicaReply) => void): void
  /** Absent: the replicas and their keys stay the same. */
  readonly epochs?: ClientEpochs
}

/** What a PBFT client can verify of the epochs. */
export interface ClientEpochs {
  /** Returns the first epoch of the key that the replica has in this epoch. */
  since(replica: NodeId, epoch: number): number
  /** Returns a replica that is in a later epoch, if any. */
  ahead(epoch: number): NodeId | undefined
  /** Returns what the replica can prove to a client that knows this epoch. */
  after(epoch: number, replica: NodeId): PbftClientInput
}

export type SimSessionCodec = SessionCodec & {
  readonly content: (answer: Uint8Array) => Uint8Array
  /** ~ this answer => this response */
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
