/** Records inputs and effects of a core as plain data, for golden traces and hashes of a run. */
import { toHex } from '../base/bytes.js'
import type { Effect, Input } from '../consensus/contract.js'

export interface Trace<M, R> {
  input(input: Input<M>): void
  effect(effect: Effect<M, R>): void
  /** Reports how long a finished request was pending, measured by the tick clock. */
  waited?(ms: number): void
}

/**
 * Returns a trace that writes one line of JSON per event, prefixed with `> ` for an input and `< `
 * for an effect. Bytes are hex, and keys keep their order.
 */
export function lineTrace<M, R>(write: (line: string) => void): Trace<M, R> {
  return {
    input: (input) => write(`> ${plainJson(input)}`),
    effect: (effect) => write(`< ${plainJson(effect)}`),
  }
}

export function plainJson(value: unknown): string {
  return JSON.stringify(value, (_key, item: unknown) => {
    if (item instanceof Uint8Array) return toHex(item)
    if (item instanceof Map) return Object.fromEntries(item)
    if (item instanceof Set) return [...item]
    return item
  })
}
