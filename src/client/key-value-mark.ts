/**
 * Marks key-value requests, so that a node with a custom state machine rejects them. The mark is a
 * separate field, because any byte string may be a valid command of that machine.
 */
const MARKED = new WeakSet<Uint8Array>()

export function markAsKeyValue(call: Uint8Array): Uint8Array {
  MARKED.add(call)
  return call
}

/** Returns the `keyValue` field of a request: true if the command or query is for the store. */
export function keyValueFlagOf(call: Uint8Array): true | undefined {
  return MARKED.has(call) || undefined
}
