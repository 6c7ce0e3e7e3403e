import type { AdmissionParts } from '../../server/admission.js'
import { CallVerifier } from '../../server/call-verifier.js'
import type { Node } from '../node.js'

/** Returns the access check for signed calls, whose user is identified by the signing key. */
export function signatureGate({
  protocol: { callKeys },
  replica: { kv },
  life,
  status,
}: Node): AdmissionParts {
  const users = kv && {
    user: kv.auth.user,
    actsAs: kv.auth.actsAs,
    catchingUp: () => status.catchingUp(),
  }
  return {
    needsSignature: () => kv?.auth.enabled === true,
    signedCalls: callKeys && users ? new CallVerifier(callKeys, users, life.clock.now) : undefined,
  }
}
