import type { Gate } from '../../server/admission.js'
import { CallVerifier } from '../../server/call-verifier.js'
import type { Node } from '../node.js'

/** Returns the gate of calls whose user is the key that has signed them. */
export function signatureGate({ protocol: { callKeys }, replica: { kv }, life }: Node): Gate {
  return {
    needsSignature: () => kv?.auth.enabled === true,
    signedCalls: callKeys && kv ? new CallVerifier(callKeys, kv.auth, life.clock.now) : undefined,
  }
}
