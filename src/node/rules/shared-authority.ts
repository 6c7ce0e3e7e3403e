/** Finds a certificate authority (CA) whose client certificates also pass as those of members. */
import type { X509Certificate } from 'node:crypto'
import { clusterOfAuthority } from '../../crypto/certificate-names.js'
import { isSignedBy } from '../../rpc/tls/chain.js'
import { readCertificates, TlsError } from '../../rpc/tls/pem.js'

/**
 * True if the peer port trusts a CA of the client port, directly or through its issuer. A CA of
 * `quorate pki` does not count, because its certificates say who is a member.
 */
export function sharesAuthority(clientCaFile: string, peerCaFile: string): boolean {
  const ofPeers = authoritiesIn(peerCaFile)
  return authoritiesIn(clientCaFile).some(
    (ca) =>
      clusterOfAuthority(ca.subjectAltName) === null &&
      // Compare keys, because a renewed CA has another certificate and signs for the old one too.
      ofPeers.some((other) => ca.publicKey.equals(other.publicKey) || isSignedBy(ca, other)),
  )
}

function authoritiesIn(file: string): readonly X509Certificate[] {
  try {
    return readCertificates({ file })
  } catch (error) {
    // The node reports the cause when it loads its certificates.
    if (error instanceof TlsError) return []
    throw error
  }
}
