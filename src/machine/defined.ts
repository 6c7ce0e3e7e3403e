/** What a node and the simulator need of a machine from `defineMachine`, besides `StateMachine`. */
import type { StateMachine } from './state-machine.js'

/** Registered, as the package may be loaded twice. */
export const DEFINED: unique symbol = Symbol.for('quorate.machine.defined')

export interface DefinedParts {
  /** Returns the hash of the maps, in constant time. */
  hash(): string
  /** Estimates how much of the JavaScript heap the maps take. */
  heapBytes(): number
  /** Returns which of `advance` and `nextDeadline` threw at its last call, and why. Null if none. */
  failure(): { readonly name: string; readonly why: string } | null
  /**
   * Returns the sorted names of the commands that this version can execute. Absent if the machine's
   * module imports an older copy of the package.
   */
  commandsAt?(version: number): string[]
  /** The node sets this to the last index that it had applied before its restart. */
  replayedThrough: number
  /** While paused, watches yield nothing. `close` ends them, and all later ones. */
  readonly watches: { setPaused(isPaused: boolean): void; close(): void }
}

/** Returns null for a handwritten machine, and for the key-value store. */
export function definedPartsOf(
  machine: StateMachine & { readonly [DEFINED]?: DefinedParts },
): DefinedParts | null {
  return machine[DEFINED] ?? null
}
