/**
 * Warrants (delegations) let one signature cover several clients in a process. Each client has its
 * own key, and signs a warrant per session that lets the process's key sign for it. The process
 * then signs all clients' requests of one event loop turn together, and each request carries its
 * warrant. The client remains the sender, and owns the session and the response.
 *
 * A warrant names its session. So a stolen process key can use the open sessions until they expire,
 * but cannot open new sessions, because only the client's own key can sign a request for a new
 * session.
 */
import { utf8Encode } from '../../base/utf8.js'
import { Reader, Writer } from '../../base/varint.js'
import { WARRANTED } from '../auth.js'
import { type SigningRealm, writeRealm } from './realm.js'
import { PUBLIC_KEY_BYTES, SIGNATURE_BYTES } from './suite.js'

const WARRANT_CONTEXT = utf8Encode('quorate-pbft-warrant-1')

export interface Warrant {
  /** The process's key, which may sign for the client. */
  readonly delegate: Uint8Array
  /** The client's signature of `warrantBytes`. */
  readonly signature: Uint8Array
}

export function warrantBytes(
  realm: SigningRealm,
  of: { readonly session: number; readonly delegate: Uint8Array },
): Uint8Array {
  const w = new Writer(160).chunk(WARRANT_CONTEXT)
  writeRealm(w, realm)
  return w.varint(of.session).chunk(of.delegate).finish()
}

/** Encodes a delegated request's proof. `place` is the request's position in the manifest. */
export function encodeWarrantProof(warrant: Warrant, place: number): Uint8Array {
  const { delegate, signature } = warrant
  const w = new Writer(2 + PUBLIC_KEY_BYTES + SIGNATURE_BYTES)
  return w.byte(WARRANTED).raw(delegate).raw(signature).byte(place).finish()
}

/** Parses a delegated request's proof into views, unverified. Null if it has no warrant. */
export function readWarrantProof(
  proof: Uint8Array,
): { readonly warrant: Warrant; readonly place: number } | null {
  if (proof[0] !== WARRANTED) return null
  const r = new Reader(proof, 1)
  const delegate = r.take(PUBLIC_KEY_BYTES)
  const signature = r.take(SIGNATURE_BYTES)
  const place = r.byte()
  return r.ok && r.left === 0 ? { warrant: { delegate, signature }, place } : null
}
