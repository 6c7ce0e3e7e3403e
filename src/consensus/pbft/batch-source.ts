/**
 * Chooses the single peer from which this replica fetches missing batches. It starts with the
 * primary, which has already sent each batch, so only the primary's driver can tell a slow batch
 * from a lost batch. A source is replaced when it delivers less than the minimum bandwidth, or its
 * time is up.
 */
import type { NodeId } from '../ids.js'
import { isReachable } from './connectivity.js'
import { transferTicks } from './requests/size.js'
import type { Slot } from './slot.js'
import { others, primary, type State, unexecutedSlots } from './state.js'

/** A source's timeout starts at 2 Status intervals, and doubles per failure up to this many. */
const STATUS_INTERVALS_MAX = 8

export interface BatchSource {
  /** The first replica to consider as the source, in ring order. Null means the primary. */
  first: NodeId | null
  /** Ticks spent behind the others, minus the transfer time credited for executed batches. */
  stalledTicks: number
  /** Sources that were replaced since this replica last executed a batch. */
  failures: number
  /** Ticks for which this replica has been far behind with the current source. */
  turnTicks?: number
}

/** Returns the peer to ask for this slot's batch, by default the next one to execute. */
export function sourceOf(
  s: State,
  slot: Slot | undefined = s.slots.get(s.lastExecuted + 1),
): NodeId {
  const { first = null, failures = 0 } = s.batchSource ?? {}
  const ring = ringFrom(s, first ?? primary(s))
  // Votes and reports may be false or outdated, so after enough failures ask every replica.
  const holder = failures < s.replicas.length ? ring.find((id) => mayHold(s, id, slot)) : undefined
  return holder ?? ring[0] ?? s.id
}

/** True if replica `id` should respond to a Status with batches, and not only their commits. */
export function wantsBatchesFrom(s: State, id: NodeId): boolean {
  // After a partition, ask no peer that is still unheard: the first reports may select another
  // source, which would send the same batches.
  if (s.heardElapsed >= s.options.requestTicks && !s.heard.has(id)) return false
  const next = s.slots.get(s.lastExecuted + 1)
  // Request no batch while voting on it: it is usually executed before the Status arrives.
  const isVoting = next?.proposed != null && !lacksBatch(next) && !isFarBehind(s)
  return (!isVoting || (s.batchSource?.failures ?? 0) > 0) && id === sourceOf(s)
}

function mayHold(s: State, id: NodeId, slot: Slot | undefined): boolean {
  const index = slot?.index ?? s.lastExecuted + 1
  // A replica that is far behind spares the primary's uplink, which is the cluster's bottleneck.
  const isFar = isFarBehind(s)
  const isNew = s.active && index > (s.newView?.proposals.at(-1)?.index ?? 0)
  if (id === primary(s) && (isNew || isFar)) return !isFar
  if (slot?.prepares.has(id) === true || slot?.commits.has(id) === true) return true
  if ((s.reports?.of.get(id)?.executed ?? 0) >= index) return true
  const shown = s.newView?.viewChanges.find(({ sender }) => sender === id)?.prepared ?? []
  return shown.some(({ proposed }) => proposed.index === index)
}

export function tickBatchSource(s: State): void {
  const missing = unexecutedSlots(s).find(lacksBatch)
  const isBehind = missing !== undefined || others(s).some((id) => isAhead(s, id))
  if (!isBehind) {
    if (s.batchSource !== undefined) s.batchSource.stalledTicks = 0
    return
  }
  s.batchSource ??= { first: null, stalledTicks: 0, failures: 0 }
  const source = s.batchSource
  const current = sourceOf(s, missing)
  // Stay with this source, since another would resend what is already in flight.
  if (current !== primary(s)) source.first = current
  const intervals = Math.min(2 ** (source.failures + 1), STATUS_INTERVALS_MAX)
  const isStalled = ++source.stalledTicks >= intervals * s.options.statusTicks
  // Rotate sources while far behind: a faulty one could beat the minimum bandwidth, yet deliver
  // less than the clients write.
  source.turnTicks = isFarBehind(s) ? (source.turnTicks ?? 0) + 1 : 0
  if (!isStalled && source.turnTicks < s.options.viewChangeTicksMax) return
  const rest = ringFrom(s, current).slice(1)
  source.first = rest.find((id) => isReachable(s, id)) ?? rest[0] ?? null
  source.stalledTicks = 0
  source.turnTicks = 0
  source.failures = Math.min(source.failures + 1, s.replicas.length)
}

/** Extends the source's timeout by the transfer time of a batch that was just executed. */
export function creditBatchSource(s: State, slot: Slot, bytes: number): void {
  const source = s.batchSource
  if (source === undefined) return
  source.stalledTicks = Math.max(0, source.stalledTicks - 1 - transferTicks(bytes))
  source.failures = 0
  // Stop fetching once this replica has caught up and receives the primary's proposals again.
  if (slot.proposed?.view === s.view && slot.index >= reportedIndex(s)) s.batchSource = undefined
}

function lacksBatch({ committed, proposed, batches }: Slot): boolean {
  const digest = committed?.[0]?.digest ?? proposed?.digest
  return digest !== undefined && !batches.has(digest)
}

/** Whether a peer reports a higher index. It may be the only correct replica that is ahead. */
function isAhead(s: State, id: NodeId): boolean {
  return (s.reports?.of.get(id)?.executed ?? 0) > s.lastExecuted
}

function isFarBehind(s: State): boolean {
  return reportedIndex(s) > s.lastExecuted + s.options.pipelineIndices
}

function reportedIndex(s: State): number {
  return s.reports?.summary?.executed ?? 0
}

/** Returns the other replicas in ring order, starting at `first`. */
function ringFrom({ replicas, id }: State, first: NodeId): NodeId[] {
  const at = Math.max(0, replicas.indexOf(first))
  return [...replicas.slice(at), ...replicas.slice(0, at)].filter((one) => one !== id)
}
