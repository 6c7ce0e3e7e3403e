/**
 * Distinguishes three causes of a slow node: its event loop, its disk, and an entry that is slow to
 * apply. By duration alone, each would look like the others.
 */
import { joined, lengthOf, overlapOf, type Span } from './spans.js'

/** An interval in which the event loop ran no timer. */
export interface Delay extends Span {
  /** The part of it in which the process used a CPU, from 0 to 1. Null: not recorded. */
  readonly cpuShare: number | null
}

/** Delays that follow each other closely. */
export interface Burst extends Span {
  readonly delayedMs: number
  readonly longestMs: number
}

export type Sync = Span & { readonly isOver: boolean }
export type Apply = Span & { readonly index: number }

/** Returns how much of the span the others cover, each with its weight. */
export function coveredMs<S extends Span>(
  span: Span,
  others: readonly S[],
  weightOf: (one: S) => number = () => 1,
): number {
  return others.reduce((ms, one) => ms + Math.max(0, overlapOf(one, span)) * weightOf(one), 0)
}

/** Groups delays into bursts that are at least half delay, and total at least `slowMs`. */
export function burstsOf(delays: readonly Span[], slowMs: number): Burst[] {
  return joined(delays, slowMs).flatMap((span) => {
    const own = delays.filter((one) => overlapOf(one, span) > 0)
    const delayedMs = coveredMs(span, joined(own))
    const longestMs = own.reduce((ms, one) => Math.max(ms, lengthOf(one)), 0)
    if (delayedMs < slowMs) return []
    if (2 * delayedMs >= lengthOf(span))
      return [{ fromMs: span.fromMs, toMs: span.toMs, delayedMs, longestMs }]
    return own.flatMap((one) => burstsOf([one], slowMs))
  })
}

/** A delayed event loop notices the end of a sync late, so only the rest is the disk's fault. */
export function isDiskAtFault(sync: Span, delayedMs: number, slowMs: number): boolean {
  return lengthOf(sync) - delayedMs >= Math.max(slowMs, delayedMs)
}

/** True if an apply was slow, not counting time in which the process was suspended. */
export function isLongApply(apply: Span, delays: readonly Delay[], slowMs: number): boolean {
  return lengthOf(apply) - coveredMs(apply, delays, ({ cpuShare }) => 1 - (cpuShare ?? 0)) >= slowMs
}

/** Returns the fraction of the delays in this span that was CPU time, or null if unknown. */
export function cpuShareIn(span: Span, delays: readonly Delay[]): number | null {
  const known = delays.filter(({ cpuShare }) => cpuShare !== null)
  const ms = coveredMs(span, known)
  return ms === 0 ? null : coveredMs(span, known, ({ cpuShare }) => cpuShare ?? 0) / ms
}
