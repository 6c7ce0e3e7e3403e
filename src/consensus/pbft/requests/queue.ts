/**
 * Cuts the next batch from the primary's queue. Most of a batch goes to the oldest requests, the
 * rest is shared fairly between clients.
 */
import { addUsage, NO_USAGE, type Usage } from '../../../base/fair-quota.js'
import type { Request } from '../../contract.js'
import { RequestSize, sizeOf } from '../../request-size.js'
import type { Options } from '../options.js'
import { clientOf } from './quota.js'

export type BatchBounds = Pick<Options, 'batchBytesMax' | 'batchRequestsMax'>

/**
 * Part of a full batch for the oldest requests, since the replicas' request timers run for the
 * oldest.
 */
const OLDEST_FIRST = 3 / 4
/** Rounds, of one share for each client, that a batch is divided into. */
const ROUNDS = 64

/** Whether the queue has enough requests or bytes for a full batch. */
export function fillsABatch(queue: readonly Request[], bounds: BatchBounds): boolean {
  const { batchBytesMax, batchRequestsMax } = bounds
  if (queue.length >= batchRequestsMax) return true
  const size = new RequestSize()
  for (const request of queue) {
    size.add(request)
    if (size.bytes >= batchBytesMax) return true
  }
  return false
}

/** Returns the next batch, and the requests that remain in the queue. */
export function cutBatch(
  queue: readonly Request[],
  bounds: BatchBounds,
): { readonly batch: readonly Request[]; readonly rest: Request[] } {
  if (countThatFits(queue, bounds) === queue.length) return { batch: queue, rest: [] }
  const first = countThatFits(queue, {
    batchBytesMax: OLDEST_FIRST * bounds.batchBytesMax,
    batchRequestsMax: OLDEST_FIRST * bounds.batchRequestsMax,
  })
  const batch = queue.slice(0, first)
  const size = new RequestSize()
  for (const request of batch) size.add(request)
  const full = new Set<string>()
  for (const request of roundRobin(queue.slice(first), bounds)) {
    if (batch.length >= bounds.batchRequestsMax) break
    const client = clientOf(request) ?? ''
    if (full.has(client)) continue
    // Smaller requests of other clients may still fit. This client's later ones stay behind the one
    // that does not.
    if (size.with(request) > bounds.batchBytesMax) full.add(client)
    else {
      size.add(request)
      batch.push(request)
    }
  }
  const taken = new Set(batch)
  return { batch, rest: queue.filter((request) => !taken.has(request)) }
}

/** Returns how many requests from the front fit into a batch: at least one, however large it is. */
function countThatFits(queue: readonly Request[], bounds: BatchBounds): number {
  const size = new RequestSize()
  let count = 0
  for (const request of queue) {
    const isFull = count >= bounds.batchRequestsMax || size.with(request) > bounds.batchBytesMax
    if (isFull && count > 0) break
    size.add(request)
    count++
  }
  return count
}

/**
 * Sorts requests into rounds with a small share for each client, so that a client with many
 * requests delays only itself. Requests of one client keep their order. Those signed together
 * mostly stay together, as their encoding is shorter.
 */
function roundRobin(queue: readonly Request[], bounds: BatchBounds): Request[] {
  const usage = new Map<string, Usage>()
  const rounds: Request[][] = []
  for (const request of queue) {
    const client = clientOf(request) ?? ''
    const { pieces, bytes } = usage.get(client) ?? NO_USAGE
    const filled = Math.max(pieces / bounds.batchRequestsMax, bytes / bounds.batchBytesMax)
    const round = Math.floor(ROUNDS * filled)
    rounds[round] ??= []
    rounds[round].push(request)
    addUsage(usage, client, sizeOf(request))
  }
  return rounds.flat()
}
