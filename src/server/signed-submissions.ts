/**
 * What the services need to submit requests over PBFT: clients sign their requests, and replicas
 * sign their replies. A client accepts a result from f+1 replicas, so each of them replies,
 * whichever took the request.
 */

import type { RequestResult } from '../consensus/authentication/sealed.js'
import type { Request } from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'
import type { SubmitCommandsResponse } from '../gen/quorate/v1/quorate.js'
import type { Reservation } from '../rpc/types.js'

/**
 * Replies of one replica, authenticated by `seal`: a signature (Keyring.verifyReplies), or a MAC
 * for the client (verifyRepliesMac).
 */
export interface AuthenticatedReplies {
  readonly voucher: { readonly replica: NodeId; readonly view: number; readonly seal: Uint8Array }
  readonly answers: RequestResult[]
}

/** A batch with one large reply, in the form in which all streams share it. */
export interface SharedReply {
  readonly message: SubmitCommandsResponse
  /** Returns a share of the message's reservation, or null if it has none. */
  hold(): Reservation | null
}

/**
 * Receives a batch of replies. `asked` is the number of requests that it covers, which can exceed
 * the number of replies because a large reply is sent only once.
 */
export type ReplySink = (vouched: AuthenticatedReplies, asked: number, shared?: SharedReply) => void

export interface ReplyWaiter {
  /** Receives the reply. Null if the client gets it through its subscription instead. */
  readonly hear: ReplySink | null
  /** The memory that was reserved for a write's reply. The waiter releases what is left of it. */
  readonly reservation?: Reservation | null
  /** Called after the request was applied and its reply was delivered. */
  answered(request: Request, answer: Uint8Array): void
}

export interface SignedSubmissions {
  /**
   * Returns why the request may not be proposed, or null if a permitted client has signed it.
   * `isUnordered` is set for a query that is served without ordering.
   */
  refusal(request: Request, isUnordered?: boolean): string | null
  /** Serves a query without ordering it, or calls `declined`. */
  read(request: Request, waiting: ReplyWaiter, declined: () => void): void
  /**
   * Sends the cached reply to a request that was already executed, so that it need not be ordered
   * again. Returns false if none is cached. Otherwise it releases the reservation after sending.
   */
  stored(request: Request, hear: ReplySink, reservation?: Reservation | null): boolean
  /** Notifies the caller when exactly this request is applied, unless it is cancelled first. */
  expect(request: Request, waiting: ReplyWaiter): ReplyWait
  /**
   * Subscribes `hear` to the replies to all requests under the client's key. Returns the key
   * (latin1) and a function to stop, null if the proof is invalid, or `full` if there are too many
   * listeners.
   */
  listen(proof: Uint8Array, hear: ReplySink): ReplySubscription | 'full' | null
}

export interface ReplySubscription {
  readonly principal: string
  end(): void
}

export interface ReplyWait {
  /** Cancels the wait. Returns false if the reply was, or is being, delivered. */
  callOff(): boolean
}
