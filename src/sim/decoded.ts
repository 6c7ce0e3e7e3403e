/**
 * Caches decoded messages. The sender decodes each message to check that it is decodable, and the
 * same bytes go to several nodes. Sharing is safe: sent bytes are never changed (corruption is
 * applied to a copy), and cores do not change messages.
 */

/** Size of the cache. The oldest message is evicted, and is decoded again if it arrives later. */
const KNOWN_MAX = 1_024

export function cachingDecoder<M>(
  decode: (bytes: Uint8Array) => M | null,
): (bytes: Uint8Array) => M | null {
  const messages = new Map<Uint8Array, M | null>()
  // The cache's keys, in a ring by age. Finding the Map's oldest key would get slower with each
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
