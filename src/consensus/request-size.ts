/** Approximate sizes of requests in messages and in memory, for limits. */
import { EMPTY } from '../base/bytes.js'
import type { Request } from './contract.js'

/** The fixed overhead counted per request, in addition to its command and its `auth`. */
export const REQUEST_FIELDS_BYTES = 32

/** Returns a request's size without its signed digest list (manifest), which is shared. */
export function sizeOf(request: Request): number {
  return REQUEST_FIELDS_BYTES + request.command.length + (request.auth?.length ?? 0)
}

/**
 * Sums the sizes of consecutive requests. A shared list of signed digests (`manifest`) counts once
 * for each run of requests that share it.
 */
export class RequestSize {
  bytes = 0
  #manifest = EMPTY

  with(request: Request): number {
    const { manifest = EMPTY } = request
    return this.bytes + sizeOf(request) + (manifest === this.#manifest ? 0 : manifest.length)
  }

  add(request: Request): void {
    this.bytes = this.with(request)
    this.#manifest = request.manifest ?? EMPTY
  }
}

/**
 * PBFT sends a query through the log if it or its response exceeds these sizes. Then only f+1
 * replicas send the response, and the batch limits apply.
 */
export const UNORDERED_QUERY_BYTES_MAX: number = 4 * 1024
export const UNORDERED_ANSWER_BYTES_MAX: number = 256 * 1024

/**
 * Requests are forwarded in messages of this size, or alone. The leader replicates the first
 * message while the others are still in transit.
 */
export const FORWARD_BYTES_MAX: number = 64 * 1024
