/**
 * The join token that `quorate member add` prints for the new node. It has a random secret that
 * only the cluster can check, and the hash of the cluster's CA certificate. The new node sends the
 * secret only to members whose certificate that CA has signed.
 */
import { randomBytes } from 'node:crypto'

const SECRET_BYTES = 32
/** Base64url of 32 bytes. */
const PART = /[A-Za-z0-9_-]{43}/
/** Accepts the bare token, or the `NAME=token` line that `quorate member add` prints. */
const TOKEN = new RegExp(`^(?:[A-Z_]+=)?["']?(${PART.source})(?:\\.(${PART.source}))?["']?$`)

export interface JoinToken {
  readonly secret: Uint8Array
  /**
   * SHA-256 of the authority's certificate. Null if the members use no TLS or trust the system's
   * authorities.
   */
  readonly authority: Uint8Array | null
}

export function newJoinSecret(): Uint8Array {
  return randomBytes(SECRET_BYTES)
}

export function formatJoinToken({ secret, authority }: JoinToken): string {
  const parts = authority === null ? [secret] : [secret, authority]
  return parts.map((part) => Buffer.from(part).toString('base64url')).join('.')
}

/** Returns null if the text is not a join token. */
export function parseJoinToken(text: string): JoinToken | null {
  const [, secret, authority] = TOKEN.exec(text.trim()) ?? []
  if (secret === undefined) return null
  return {
    secret: Buffer.from(secret, 'base64url'),
    authority: authority === undefined ? null : Buffer.from(authority, 'base64url'),
  }
}
