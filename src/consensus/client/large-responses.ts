/**
 * Finds the sessions whose large responses no further command would acknowledge. Every member keeps
 * such responses until the session expires, so a series of short-lived clients could fill its memory.
 */

/** A larger response is acknowledged without waiting for the caller's next command. */
const KEPT_BYTES_MAX = 1024 * 1024
/** The seq of the command that acknowledges all responses of an abandoned session. */
export const FINAL_SEQ: number = Number.MAX_SAFE_INTEGER

/** The ids of the sessions that may hold a large response. Bounded by the operations in flight. */
export type LargeResponses = Set<number>

export function responseStored(large: LargeResponses, session: number, bytes: number): void {
  if (session !== 0 && bytes > KEPT_BYTES_MAX) large.add(session)
}

/**
 * Removes and returns a session that needs an acknowledgement now, or 0. A session in use has to
 * wait, because an acknowledgement covers only the seqs before its oldest request in flight.
 */
export function takeUnacknowledged(
  large: LargeResponses,
  isInUse: (session: number) => boolean,
): number {
  for (const session of large) if (!isInUse(session) && large.delete(session)) return session
  return 0
}
