/**
 * Marks calls of the key-value store, so that a node with another state machine refuses them. The mark
 * travels beside the bytes, since any bytes may be a command of that machine.
 */
const MARKED = new WeakSet<Uint8Array>()

export function marked(call: Uint8Array): Uint8Array {
  MARKED.add(call)
  return call
}

/** Returns the field `keyValue` for the message with this command or query. */
export function markOf(call: Uint8Array): true | undefined {
  return MARKED.has(call) || undefined
}
