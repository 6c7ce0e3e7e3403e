/**
 * The layout of `Request.auth` for clients that sign: the client's public key, then the request's
 * position in its manifest (authentication/manifest.ts). If another key signed the manifest, a
 * delegation lies between the two (authentication/warrants.ts). A MAC for each replica may follow
 * (authentication/request-macs.ts). The key, or principal, identifies the client: a session belongs
 * to the key that opened it.
 */
import { EMPTY } from '../base/bytes.js'
import { latin1Decode } from '../base/latin1.js'
import { Writer } from '../base/varint.js'
import type { Request } from './contract.js'

export const PRINCIPAL_BYTES = 32
/**
 * The first byte of a proof with a warrant. Other proofs start with a manifest position, which is
 * always lower.
 */
export const WARRANTED = 0xff

export type RequestIdentity = Pick<Request, 'session' | 'seq' | 'auth' | 'user'>

export function makeAuth(principal: Uint8Array, proof: Uint8Array): Uint8Array {
  return new Writer(principal.length + proof.length).raw(principal).raw(proof).finish()
}

/** Returns a view of the client's public key; empty for an unsigned request. */
export function principalOf(auth: Uint8Array | undefined): Uint8Array {
  return auth === undefined || auth.length < PRINCIPAL_BYTES
    ? EMPTY
    : auth.subarray(0, PRINCIPAL_BYTES)
}

/** Returns the part of `auth` after the client's public key. */
export function proofOf(auth: Uint8Array): Uint8Array {
  return auth.subarray(PRINCIPAL_BYTES)
}

/** Returns the key that has signed for the client, as a map key. Null without a warrant. */
export function delegateOf(auth: Uint8Array | undefined): string | null {
  const start = PRINCIPAL_BYTES + 1
  if (auth?.[PRINCIPAL_BYTES] !== WARRANTED || auth.length < start + PRINCIPAL_BYTES) return null
  return latin1Decode(auth, start, start + PRINCIPAL_BYTES)
}

/**
 * Returns a map key made of session, seq and client. The client is included because any client can
 * send another's session and seq. Six bytes of its public key suffice: forging a match takes 2^48
 * tries.
 */
export function requestKey({ session, seq, auth }: RequestIdentity): string {
  // Build the key in one expression, because this runs several times for each request.
  if (auth === undefined || auth.length < PRINCIPAL_BYTES) return `${session}.${seq}`
  return `${session}.${threeBytes(auth, 0) * 0x100_0000 + threeBytes(auth, 3)}.${seq}`
}

/** Returns a map key for the pair of session and client, even if the client is not the owner. */
export function sessionKey({ session, auth }: Pick<RequestIdentity, 'session' | 'auth'>): string {
  if (auth === undefined || auth.length < PRINCIPAL_BYTES) return `${session}`
  return `${session}.${threeBytes(auth, 0) * 0x100_0000 + threeBytes(auth, 3)}`
}

function threeBytes(bytes: Uint8Array, at: number): number {
  return ((bytes[at] ?? 0) << 16) | ((bytes[at + 1] ?? 0) << 8) | (bytes[at + 2] ?? 0)
}

/** Why a replica rejects a request. Another replica may still have the older file, and accept it. */
export const KEY_REMOVED = 'the signing key has been removed from the cluster file'
