/**
 * Encodes the holder of a `quorate pki` certificate as a URI among its subject alternative names.
 * The URI has no host: Go rejects a certificate whose URI host is not a domain name, and a
 * cluster's token need not be one.
 */

/** Members and clients have certificates of the same authority. The role distinguishes them. */
export type Role = 'member' | 'client' | 'authority'

export interface Holder {
  readonly role: Role
  readonly cluster: string
  /** The member's or client's name. Empty for the cluster's certificate authority. */
  readonly name: string
}

/** The file of a CA's revocation list, in the directory of its certificate. */
export const REVOCATION_LIST = 'ca.crl'

const SCHEME = 'quorate:'

export function uriOf({ role, cluster, name }: Holder): string {
  return `${SCHEME}${role}/${encodeURIComponent(cluster)}/${encodeURIComponent(name)}`
}

/** How a certificate relates to an expected holder. */
export type HolderMatch =
  /** It belongs to this holder. */
  | 'own'
  /** It belongs to another member, cluster or client. */
  | 'foreign'
  /** It names no holder, because another tool created it. */
  | 'none'

/** Checks whether a certificate belongs to `holder`. `subjectAltName` is in Node's format. */
export function matchHolder(subjectAltName: string | undefined, holder: Holder): HolderMatch {
  const uris = holdersIn(subjectAltName)
  if (uris.length === 0) return 'none'
  return uris.includes(uriOf(holder)) ? 'own' : 'foreign'
}

/** Returns the cluster whose authority has this certificate, or null. */
export function clusterOfAuthority(subjectAltName: string | undefined): string | null {
  const start = `${SCHEME}authority/`
  const [uri] = holdersIn(subjectAltName).filter((one) => one.startsWith(start))
  return uri === undefined ? null : decodeURIComponent(uri.slice(start.length).replace(/\/$/, ''))
}

/** Returns the URIs that name a holder. */
export function holdersIn(subjectAltName: string | undefined): string[] {
  // Node quotes a name that contains a comma, so that no name can be mistaken for two.
  return (subjectAltName ?? '')
    .split(', ')
    .filter((name) => name.startsWith(`URI:${SCHEME}`))
    .map((name) => name.slice('URI:'.length))
}
