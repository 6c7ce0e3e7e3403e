/** How the records of one protocol are shown. */
import type { CommandView } from './commands.js'

export interface FormattedRecord {
  readonly json: Record<string, unknown>
  readonly line: string
  /** The lines that describe the commands in the record. */
  readonly commands: readonly string[]
}

export interface RecordFormatter {
  readonly protocol: 'raft' | 'pbft'
  /** Returns a batch's records, or null for another protocol's. With `view`, includes commands. */
  decode(payload: Uint8Array, view?: CommandView): readonly FormattedRecord[] | null
  /**
   * Returns the record that recovery substitutes for a corrupted part, or null if the log metadata
   * `shape` is of another protocol.
   */
  lost(shape: Uint8Array): FormattedRecord | null
  /** Describes what happens to a node that starts with a corrupted part in its log. */
  readonly healing: string
}
