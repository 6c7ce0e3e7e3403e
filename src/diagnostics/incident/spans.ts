/** Intervals of time, in ms. Lists of spans are sorted, and their spans do not overlap. */

export interface Span {
  readonly fromMs: number
  readonly toMs: number
}

export function lengthOf({ fromMs, toMs }: Span): number {
  return toMs - fromMs
}

/** Returns the length of the overlap, which is negative if the spans are disjoint. */
export function overlapOf(a: Span, b: Span): number {
  return Math.min(a.toMs, b.toMs) - Math.max(a.fromMs, b.fromMs)
}

export function includes({ fromMs, toMs }: Span, atMs: number): boolean {
  return fromMs <= atMs && atMs <= toMs
}

export function shiftSpan({ fromMs, toMs }: Span, ms: number): Span {
  return { fromMs: fromMs + ms, toMs: toMs + ms }
}

/** Merges spans that are at most `gapMs` apart. The input need not be sorted. */
export function mergeSpans(spans: readonly Span[], gapMs = 0): Span[] {
  const all: Span[] = []
  for (const span of [...spans].sort((a, b) => a.fromMs - b.fromMs)) {
    const last = all.at(-1)
    if (last === undefined || span.fromMs > last.toMs + gapMs) all.push(span)
    else all[all.length - 1] = { fromMs: last.fromMs, toMs: Math.max(last.toMs, span.toMs) }
  }
  return all
}

/** Returns the parts of `within` that `spans` do not cover, if they are longer than `gapMs`. */
export function gapsIn(within: readonly Span[], spans: readonly Span[], gapMs: number): Span[] {
  return within.flatMap((whole) => {
    const inside = spans.filter((span) => overlapOf(span, whole) >= 0)
    const begins = [whole.fromMs, ...inside.map(({ toMs }) => toMs)]
    return begins
      .map((fromMs, i) => ({ fromMs, toMs: inside[i]?.fromMs ?? whole.toMs }))
      .filter((gap) => lengthOf(gap) > gapMs)
  })
}

/** Collects timestamps into spans, and starts a new span after each gap. */
export class SpanCollector {
  readonly spans: { fromMs: number; toMs: number }[] = []
  readonly #gapMs: number

  constructor(gapMs: number) {
    this.#gapMs = gapMs
  }

  add(atMs: number): void {
    const last = this.spans.at(-1)
    if (last !== undefined && atMs - last.toMs <= this.#gapMs) last.toMs = atMs
    else this.spans.push({ fromMs: atMs, toMs: atMs })
  }
}
