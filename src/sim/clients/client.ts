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
    /** When the operation times out, in simulated ms. */
    readonly deadline: number
  }): void
  tick(now: number): void
  readonly isIdle: boolean
  /** Whether the client still waits for the response to this command. */
  awaits(request: RequestId): boolean
  /** Offers the client a reply that a replica broadcast. `number` identifies the request. */
  heard?(reply: ReplicaReply, number: string): void
}

export interface ReplicaReply {
  readonly replica: NodeId
  /** The first epoch of the key that signed this reply. Default: 0. */
  readonly since?: number
  readonly view: number
  readonly session: number
  readonly seq: number
  readonly answer: Uint8Array
  /** The replica's epoch, present only in the reply to an unordered read. */
  readonly readEpoch?: number
}

/** The calls that clients make to nodes. `deadlineMs` is the operation's remaining time. */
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
  /** Lets clients follow key changes. Absent if the replicas and their keys stay the same. */
  readonly epochs?: ClientEpochs
}

/** How a simulated PBFT client learns of changes to the replicas and their keys. */
export interface ClientEpochs {
  /** Returns the first epoch of the key that the replica has in this epoch. */
  since(replica: NodeId, epoch: number): number
  /** Returns a replica that is in a later epoch, if any. */
  ahead(epoch: number): NodeId | undefined
  /** Returns the client input with the replica's proof of all key changes after `epoch`. */
  after(epoch: number, replica: NodeId): PbftClientInput
}

export type SimSessionCodec = SessionCodec & {
  readonly content: (answer: Uint8Array) => Uint8Array
  /** Whether a correct state machine can return this response to an executed command. */
  readonly isContent: (answer: Uint8Array) => boolean
}

/** Connects a client with the nodes, and receives the results of its operations. */
export interface ClientHost {
  readonly clientApi: ClientApi
  now(): number
  /** Calls `ask` when the request arrives, unless it is lost. Returns true if it is duplicated. */
  deliverRequest(to: NodeId, ask: (reached: NodeId) => void): boolean
  /** Calls `arrived` when the reply reaches the client, unless it is lost. */
  deliverReply(arrived: () => void): void
  done(id: number, outcome: ClientOutcome): void
}
