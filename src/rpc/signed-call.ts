/** The format of a call signed for one PBFT replica (docs/reference/grpc.md#signed-calls). */
import { concat } from '../base/bytes.js'

/** The trailer in which the replica sends its challenge. */
export const CHALLENGE = 'quorate-challenge'
/** The request header with the challenge, nonce, public key and signature, separated by spaces. */
export const SIGNATURE = 'quorate-signature'
/** The value of the signature header while the client has no challenge yet. */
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
  return concat([Buffer.from(`quorate-pbft-call-1\n${lines.join('\n')}\n`), call.request])
}
