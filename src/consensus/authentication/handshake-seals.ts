/**
 * Signatures over what a replica claims about itself in handshakes. Anybody who reaches the peer
 * port can claim a member's name, and claims are relayed to others. A forged restart would stop a
 * member permanently (formation/member-starts.ts), and a forged member list would bootstrap a false
 * cluster (consensus/formation/formation.ts).
 */
import { EMPTY } from '../../base/bytes.js'
import { Writer } from '../../base/varint.js'
import { writeText } from '../encoding.js'
import type { NodeId } from '../ids.js'
import type { Keyring } from './keyring.js'
import { type SigningRealm, writeRealm } from './realm.js'
import type { SigningIdentity } from './sealed.js'

/** What is signed: a startup record of the data directory (`start`), or any other claim. */
export type HandshakePurpose = 'start' | 'announcement'

export interface HandshakeSeals {
  /** Signs with this node's key. */
  seal(purpose: HandshakePurpose, bytes: Uint8Array): Uint8Array
  isGood(by: NodeId, purpose: HandshakePurpose, bytes: Uint8Array, seal: Uint8Array): boolean
}

/** For clusters whose members trust each other and have no keys. */
export const NO_SEALS: HandshakeSeals = { seal: () => EMPTY, isGood: () => true }

export function handshakeSeals(
  name: NodeId,
  voice: SigningIdentity,
  keyring: Keyring,
): HandshakeSeals {
  return {
    seal: (purpose, bytes) =>
      voice.signer.sign(handshakeBytes(voice, { by: name, purpose, bytes })),
    isGood: (by, purpose, bytes, seal) =>
      keyring.verifyBytes(by, handshakeBytes(voice, { by, purpose, bytes }), seal),
  }
}

/**
 * Returns the bytes to sign. Their prefix is unique to the purpose, so the signature is not valid
 * for anything else that a replica signs.
 */
export function handshakeBytes(
  realm: SigningRealm,
  said: { readonly by: NodeId; readonly purpose: HandshakePurpose; readonly bytes: Uint8Array },
): Uint8Array {
  const w = new Writer(128 + said.bytes.length)
  writeText(w, `quorate-pbft-${said.purpose}-1`)
  writeRealm(w, realm)
  writeText(w, said.by)
  return w.chunk(said.bytes).finish()
}
