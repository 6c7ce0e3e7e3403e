/** The format of a call signed for one PBFT replica (docs/reference/grpc.md#signed-calls). */
import { concat } from '../base/bytes.js'
import { utf8Encode } from '../base/utf8.js'

/** The trailer in which the replica sends its challenge. */
export const CHALLENGE = 'quorate-challenge'
/** A header: challenge, nonce, public key and signature, with spaces between them. */
export const SIGNATURE = 'quorate-signature'
/** The header's value while the client has no challenge. */
export const NO_CHALLENGE = 'none'
export const NONCE_BYTES = 16

interface SignedCall {
  readonly clusterId: string
  readonly replica: string
  readonly challenge: string
  readonly nonce: string
  readonly path: string
  readonly request: Uint8Array
}

export function bytesToSign(call: SignedCall): Uint8Array {
  const lines = [call.clusterId, call.replica, call.challenge, call.nonce, call.path]
  return concat([utf8Encode(`quorate-pbft-call-1\n${lines.join('\n')}\n`), call.request])
}
