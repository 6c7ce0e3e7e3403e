/** How the records of one protocol are shown. */
import type { CommandView } from './commands.js'

export interface Shown {
  readonly json: Record<string, unknown>
  readonly line: string
  /** The lines of its commands. */
  readonly commands: readonly string[]
}

export interface LogWords {
  readonly protocol: 'raft' | 'pbft'
  /** Returns a batch's records, or null for another protocol's. With `view`, includes commands. */
  decode(payload: Uint8Array, view?: CommandView): readonly Shown[] | null
  /**
   * Returns what recovery puts in the place of a corrupted part, or null if `shape` is not of this
   * protocol.
   */
  lost(shape: Uint8Array): Shown | null
  /** Describes what happens to a node that starts with such corruption. */
  readonly healing: string
}
