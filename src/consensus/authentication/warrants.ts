/**
 * One signature for several clients of a program. Each client has its own key, and signs a warrant
 * for each session in which the program's key may sign for it. From then on the program signs the
 * requests of all clients in a turn together, and each request has its warrant. The sender is still
 * the client: the session and the answer are its own.
 *
 * A warrant names its session. So a stolen program's key can be used for the open sessions until
 * they expire, but not to open others, as the client itself signs the request for a new session.
 */
import { utf8Encode } from '../../base/utf8.js'
import { Reader, Writer } from '../../base/varint.js'
import { type Realm, writeRealm } from './realm.js'
import { PUBLIC_KEY_BYTES, SIGNATURE_BYTES } from './suite.js'

const WARRANT_CONTEXT = utf8Encode('quorate-pbft-warrant-1')
/**
 * Replaces the position in a manifest that the client itself signed. No manifest has so many
 * requests.
 */
const WARRANTED = 0xff

export interface Warrant {
  /** The program's key, which may sign for the client. */
  readonly delegate: Uint8Array
  /** The client's signature of `warrantBytes`. */
  readonly signature: Uint8Array
}

/** Returns what the client signs. */
export function warrantBytes(
  realm: Realm,
  of: { readonly session: number; readonly delegate: Uint8Array },
): Uint8Array {
  const w = new Writer(160).chunk(WARRANT_CONTEXT)
  writeRealm(w, realm)
  return w.varint(of.session).chunk(of.delegate).finish()
}

/**
 * Returns what follows the client's key in a request's auth. `place` is the position in the
 * program's manifest.
 */
export function warrantedProof(warrant: Warrant, place: number): Uint8Array {
  const { delegate, signature } = warrant
  const w = new Writer(2 + PUBLIC_KEY_BYTES + SIGNATURE_BYTES)
  return w.byte(WARRANTED).raw(delegate).raw(signature).byte(place).finish()
}

/** Returns null if there is no valid warrant. Its parts are views, and nothing is verified. */
export function readWarranted(
  proof: Uint8Array,
): { readonly warrant: Warrant; readonly place: number } | null {
  if (proof[0] !== WARRANTED) return null
  const r = new Reader(proof, 1)
  const delegate = r.take(PUBLIC_KEY_BYTES)
  const signature = r.take(SIGNATURE_BYTES)
  const place = r.byte()
  return r.ok && r.left === 0 ? { warrant: { delegate, signature }, place } : null
}
