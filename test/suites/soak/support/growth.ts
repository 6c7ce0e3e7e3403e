/** Compares what one process uses at the end of a run with what it used after ten minutes. */
import type { Usage } from './limits.js'

const MINUTE_MS = 60_000
/** Memory and disk rise and fall with collections, snapshots and segments. A window holds several such rounds. */
const WINDOW_MS = 10 * MINUTE_MS
const EARLY_FROM_MS = 10 * MINUTE_MS - WINDOW_MS / 2
const GROWTH_MAX = 0.1

const median = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN

/** The disk has a few levels, one for each number of segments. Its median would jump between them. */
const SUMMARIES = {
  memoryMib: median,
  descriptors: median,
  diskMib: (values: readonly number[]): number => Math.max(...values),
} as const

type Name = keyof typeof SUMMARIES
const NAMES = Object.keys(SUMMARIES) as Name[]

export class Growth {
  readonly #samples: { readonly atMs: number; readonly usage: Usage }[] = []

  /** `atMs`: time since the start of the run. */
  add(atMs: number, usage: Usage): void {
    this.#samples.push({ atMs, usage })
  }

  describeLast(ms: number): string {
    const toMs = this.#samples.at(-1)?.atMs ?? 0
    return NAMES.map((name) => `${name} ${this.#of(name, toMs - ms, toMs).toFixed(0)}`).join(', ')
  }

  /** Returns a line for each figure, and those of them that have grown by more than a tenth. */
  compare(endMs: number): { lines: string[]; grown: string[] } {
    const earlyToMs = EARLY_FROM_MS + WINDOW_MS
    if (endMs < earlyToMs + WINDOW_MS) {
      const minutes = (earlyToMs + WINDOW_MS) / MINUTE_MS
      return { lines: [`growth is judged only in runs of ${minutes} minutes or more`], grown: [] }
    }
    const figures = NAMES.map((name) => {
      const early = this.#of(name, EARLY_FROM_MS, earlyToMs)
      const late = this.#of(name, endMs - WINDOW_MS, endMs)
      const line = `${name} ${early.toFixed(1)} after ten minutes, ${late.toFixed(1)} at the end`
      // A window without samples fails as well.
      return { line, isSteady: late > 0 && late <= early * (1 + GROWTH_MAX) }
    })
    return {
      lines: figures.map(({ line }) => line),
      grown: figures.filter(({ isSteady }) => !isSteady).map(({ line }) => line),
    }
  }

  #of(name: Name, fromMs: number, toMs: number): number {
    const within = this.#samples.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs)
    return SUMMARIES[name](within.map(({ usage }) => usage[name]))
  }
}
