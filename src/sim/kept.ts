/**
 * Selects which events of a run are executed: normally all. When a failing run is minimized, the
 * other events still consume their random numbers, but are skipped.
 */

export interface Kept {
  /** The faults to inject, by number. Null: all. */
  readonly strikes: ReadonlySet<number> | null
  /** Messages that the network may disturb, named by `messageKey`. Null: all. */
  readonly messages: ReadonlySet<string> | null
  /** Operations of clients by number, starting at 0. Null: all. */
  readonly operations: ReadonlySet<number> | null
}

export const ALL_KEPT: Kept = { strikes: null, messages: null, operations: null }

/** The faults and operations that occurred in a run, which shrinking can then remove. */
export interface Happened {
  /** The numbers of the faults that were injected. */
  readonly strikes: readonly number[]
  /** The messages that suffered a network fault. `n1>n2#0` is the first from n1 to n2. */
  readonly messages: readonly string[]
  /** The numbers of the clients' operations, counted from 0. */
  readonly operations: readonly number[]
}

/** Names the n-th message sent on a link, starting at 0. */
export function messageKey(
  link: { readonly from: string; readonly to: string },
  n: number,
): string {
  return `${link.from}>${link.to}#${n}`
}
