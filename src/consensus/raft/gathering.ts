/**
 * A busy leader gathers requests before it appends them. Each entry costs every node a message, a
 * sync and a reply, whatever its size. So while many requests are uncommitted, the next ones wait
 * until they are a fair share of those, which a commit brings about as well, or for the next tick.
 * They count as appended: if the leader steps down they are lost, like an entry that nobody has got.
 */
import type { Request } from '../contract.js'
import type { NodeId } from '../ids.js'
import { appendOwn, broadcastAppend, requestBytes } from './leader-replication.js'
import * as Log from './log.js'
import type { Leader, RaftOut, State } from './state.js'

/** Of the uncommitted requests. With more, the followers would often have nothing to write. */
const GATHERED_SHARE = 0.7

/** `from`: the follower that has forwarded them, or null. */
export function gather(leader: Leader, requests: readonly Request[], from: NodeId | null): void {
  const { gathered } = leader
  for (const request of requests) {
    gathered.requests.push(request)
    gathered.bytes += requestBytes(request)
  }
  if (from !== null && !gathered.from.includes(from)) gathered.from.push(from)
}

export function appendIfEnough(s: State, leader: Leader, out: RaftOut): void {
  const { busyRequests = Number.POSITIVE_INFINITY, appendBytesMax } = s.options
  const { uncommitted, gathered } = leader
  const isFew = gathered.requests.length < GATHERED_SHARE * uncommitted.requests
  const waits = uncommitted.requests >= busyRequests && isFew && gathered.bytes < appendBytesMax
  if (!waits) appendGathered(s, leader, out)
}

/** Appends entries of bounded size and sends them to all followers in parallel (§5.3). */
export function appendGathered(s: State, leader: Leader, out: RaftOut): void {
  const { requests, from } = leader.gathered
  if (requests.length === 0) return
  leader.gathered = { requests: [], bytes: 0, from: [] }
  for (const batch of inBatches(s, requests)) appendOwn(s, batch, out)
  broadcastAppend(s, out)
  for (const peer of from) leader.owedNews.set(peer, Log.lastIndex(s.log))
}

/** Divides requests into as few entries as the limits allow. */
export function inBatches(s: State, requests: readonly Request[]): Request[][] {
  const { entryBytesMax, entryRequestsMax } = s.options
  const batches: Request[][] = []
  let batch: Request[] = []
  let bytes = 0
  for (const request of requests) {
    const size = requestBytes(request)
    if (batch.length >= entryRequestsMax || (batch.length > 0 && bytes + size > entryBytesMax)) {
      batches.push(batch)
      batch = []
      bytes = 0
    }
    batch.push(request)
    bytes += size
  }
  if (batch.length > 0) batches.push(batch)
  return batches
}
