/** The query with which `dev` checks a leader. Any will do, as only its confirmation matters. */
export const PROBE: Uint8Array = Uint8Array.of(0)
