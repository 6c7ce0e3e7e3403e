/**
 * Distinguishes three causes of a slow node: its event loop, its disk, and an entry that is slow to
 * apply. By duration alone, the three cannot be told apart.
 */
import { lengthOf, mergeSpans, overlapOf, type Span } from './spans.js'

/** An interval in which the event loop ran no timer. */
export interface LoopDelay extends Span {
  /** The fraction of the delay in which the process used a CPU, or null if not recorded. */
  readonly cpuShare: number | null
}

/** A series of event loop delays that follow each other closely. */
export interface DelayBurst extends Span {
  readonly delayedMs: number
  readonly longestMs: number
}

export type SyncSpan = Span & { readonly isOver: boolean }
export type ApplySpan = Span & { readonly index: number }

/** Returns the sum of each other span's overlap with `span`, multiplied by its weight. */
export function coveredMs<S extends Span>(
  span: Span,
  others: readonly S[],
  weightOf: (one: S) => number = () => 1,
): number {
  return others.reduce((ms, one) => ms + Math.max(0, overlapOf(one, span)) * weightOf(one), 0)
}

/** Groups delays into bursts. A burst's delays total at least `slowMs`, and half of its length. */
export function burstsOf(delays: readonly Span[], slowMs: number): DelayBurst[] {
  return mergeSpans(delays, slowMs).flatMap((span) => {
    const own = delays.filter((one) => overlapOf(one, span) > 0)
    const delayedMs = coveredMs(span, mergeSpans(own))
    const longestMs = own.reduce((ms, one) => Math.max(ms, lengthOf(one)), 0)
    if (delayedMs < slowMs) return []
    if (2 * delayedMs >= lengthOf(span))
      return [{ fromMs: span.fromMs, toMs: span.toMs, delayedMs, longestMs }]
    return own.flatMap((one) => burstsOf([one], slowMs))
  })
}

/** True if a sync was slow even without the event loop's delay, which made its end seem later. */
export function isDiskAtFault(sync: Span, delayedMs: number, slowMs: number): boolean {
  return lengthOf(sync) - delayedMs >= Math.max(slowMs, delayedMs)
}

/** True if an apply was slow, not counting time in which the process was suspended. */
export function isLongApply(apply: Span, delays: readonly LoopDelay[], slowMs: number): boolean {
  return lengthOf(apply) - coveredMs(apply, delays, ({ cpuShare }) => 1 - (cpuShare ?? 0)) >= slowMs
}

/** Returns the fraction of the delays in this span that was CPU time, or null if unknown. */
export function cpuShareIn(span: Span, delays: readonly LoopDelay[]): number | null {
  const known = delays.filter(({ cpuShare }) => cpuShare !== null)
  const ms = coveredMs(span, known)
  return ms === 0 ? null : coveredMs(span, known, ({ cpuShare }) => cpuShare ?? 0) / ms
}
