/** The query with which `dev` checks that a leader has a quorum. Its content does not matter. */
export const PROBE: Uint8Array = Uint8Array.of(0)
