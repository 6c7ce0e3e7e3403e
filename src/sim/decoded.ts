/** ~ (damage is => (corruption is */

/** The oldest message is removed first, and decoded again if it still arrives. */
const KNOWN_MAX = 1_024

export function decodedOnce<M>(
  decode: (bytes: Uint8Array) => M | null,
): (bytes: Uint8Array) => M | null {
  const messages = new Map<Uint8Array, M | null>()
  // A ring in the order of insertion. Finding the oldest in the Map would take longer with each
  // deletion.
  const known: Uint8Array[] = []
  let oldest = 0
  return (bytes) => {
    const before = messages.get(bytes)
    if (before !== undefined) return before
    const message = decode(bytes)
    messages.set(bytes, message)
    const forgotten = known[oldest]
    if (forgotten !== undefined) messages.delete(forgotten)
    known[oldest] = bytes
    oldest = (oldest + 1) % KNOWN_MAX
    return message
  }
}
