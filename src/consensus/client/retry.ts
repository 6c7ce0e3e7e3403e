/** The retry policy that all clients share, with or without sessions. */

/**
 * `read`: changes nothing. `repeatable`: has the same effect if it is executed twice, as a command
 * in a session has. `write`: anything else.
 */
export type Repeat = 'read' | 'repeatable' | 'write'

/** What is known of an attempt that has failed. */
export type FailureType =
  | 'NotExecuted'
  /** The request may have been executed, or may still be executed. */
  | 'Unknown'
  /** Rejected permanently, so a retry is useless. */
  | 'Refused'

/**
 * A payload up to this size fits into one packet, so a copy costs no more than a probe would. A larger
 * one is retransmitted only on evidence of loss.
 */
export const PROBE_BYTES_MAX = 1_024

/** Returns the time that a payload needs at 8 Mbit/s. */
export function transferMs(bytes: number): number {
  return Math.floor(bytes / 1_000)
}

export function mayRepeat(repeat: Repeat, failure: FailureType): boolean {
  return failure === 'NotExecuted' || (failure === 'Unknown' && repeat !== 'write')
}

export function backoffMs(msMin: number, msMax: number, failures: number): number {
  return Math.min(msMax, msMin * 2 ** Math.min(failures, 20))
}
