/**
 * The check of a certificate chain that follows OpenSSL's own, on incoming and outgoing connections.
 * OpenSSL cannot check revocation for us: it demands a current list from every CA of a chain.
 */
import { verify, type X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { messageOf } from '../../base/error-code.js'
import { issuerOf, type RevocationList, serialOf } from './pem.js'

/** A longer chain is rejected, because the number of signatures to verify grows with its square. */
const PRESENTED_MAX = 16

/** The extended key usages of servers and clients (RFC 5280, section 4.2.1.12). */
export const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'
const USAGES_IN_DER: ReadonlyMap<string, Buffer> = new Map([
  [SERVER_AUTH, Buffer.from('06082b06010505070301', 'hex')],
  ['1.3.6.1.5.5.7.3.2', Buffer.from('06082b06010505070302', 'hex')],
])

/** The digests of signature algorithms, by their object identifier in DER. EdDSA has none. */
const DIGESTS: ReadonlyMap<string, string | null> = new Map([
  // RSA
  ['2a864886f70d010105', 'sha1'],
  ['2a864886f70d01010b', 'sha256'],
  ['2a864886f70d01010c', 'sha384'],
  ['2a864886f70d01010d', 'sha512'],
  // ECDSA
  ['2a8648ce3d040302', 'sha256'],
  ['2a8648ce3d040303', 'sha384'],
  ['2a8648ce3d040304', 'sha512'],
  // Ed25519 and Ed448
  ['2b6570', null],
  ['2b6571', null],
])

/** A certificate, with those known certificates whose key has signed it. */
interface Link {
  readonly certificate: X509Certificate
  readonly issuers: readonly X509Certificate[]
  /**
   * Whether the true issuer is among them. Above the certificates that OpenSSL has verified, the
   * sender can present a false one: it is easy to find another key that fits a given signature.
   */
  readonly isIssuerKnown: boolean
}

export interface ListUse {
  readonly list: RevocationList
  readonly isForeign: boolean
}

/** The trusted authorities and revocation lists of one side of TLS. */
export class ChainChecker {
  readonly #authorities: readonly X509Certificate[]
  /** The trusted authorities whose own issuer is not trusted. As in Go, a chain may end at them. */
  readonly #intermediates: readonly X509Certificate[]
  readonly #own: readonly X509Certificate[]
  readonly #lists: readonly RevocationList[]
  #foreign: readonly RevocationList[]

  /** Without `authorities`, Node's are trusted. `own` is our certificate with its chain. */
  constructor(
    authorities: readonly X509Certificate[],
    lists: readonly RevocationList[],
    own: readonly X509Certificate[],
  ) {
    this.#authorities = authorities
    this.#intermediates = authorities.filter(
      (one) =>
        one.ca && !one.checkIssued(one) && !authorities.some((other) => isSignedBy(one, other)),
    )
    this.#own = own
    this.#lists = lists
    const known = [...own, ...authorities]
    this.#foreign = lists.filter(
      (list) =>
        !known.some((one) => isIssuedBy(list, one) || covers(list, this.#linkOf(one, known))),
    )
  }

  /** Whether `problemOf` can reject a chain that OpenSSL accepts. */
  get isNeeded(): boolean {
    return this.#lists.length + this.#intermediates.length > 0
  }

  /** The lists. The issuer of a foreign one is not trusted, nor in our chain or any checked so far. */
  get lists(): readonly ListUse[] {
    return this.#lists.map((list) => ({ list, isForeign: this.#foreign.includes(list) }))
  }

  /** The authorities in PEM, for the `ca` option of a secure context. */
  get trusted(): string[] {
    return this.#authorities.map((one) =>
      this.#intermediates.includes(one) ? trustAnchorOf(one) : String(one),
    )
  }

  /**
   * Returns why a certificate that OpenSSL has accepted is rejected, or null (RFC 5280, sections
   * 6.1.3 and 6.3.3). Its `issuerCertificate` links to the certificates that were sent with it.
   */
  problemOf(leaf: X509Certificate): string | null {
    try {
      return this.#check(leaf)
    } catch (error) {
      // OpenSSL also reads encodings other than DER.
      return `has a malformed chain: ${messageOf(error)}`
    }
  }

  #check(leaf: X509Certificate): string | null {
    const presented = [leaf]
    for (let one = leaf.issuerCertificate; one !== undefined; one = one.issuerCertificate) {
      if (presented.includes(one)) break
      if (presented.push(one) > PRESENTED_MAX) return `has a chain of more than ${PRESENTED_MAX}`
    }
    // The sender can omit a revoked CA above a trusted one, but our own chain may have it.
    const others = [...presented, ...this.#own].filter(({ ca }) => ca)
    const chain = this.#chainOf(leaf, [...this.#authorities, ...others])
    // Compare the names first, or each handshake would hash every foreign list.
    this.#foreign = this.#foreign.filter(
      (list) =>
        !chain.some((link) => list.issuer === issuerOf(link.certificate.raw) && covers(list, link)),
    )
    // A root cannot revoke itself.
    const revoked = chain.find(
      (link) => (link.certificate === leaf || !isRoot(link)) && this.#isRevoked(link),
    )
    if (revoked !== undefined)
      return revoked.certificate === leaf ? 'is revoked' : 'is revoked with its CA'
    if (this.#authorities.length === 0) return null
    const trusted = chain.map(({ certificate }) => certificate).filter((one) => this.#trusts(one))
    // OpenSSL does not check the dates of an intermediate authority at the end of a chain.
    if (trusted.length > 0)
      return trusted.some(isCurrent) ? null : 'has a CA that has expired, or is not valid yet'
    // Node 24.21 discards the intermediate certificates of a client, and Deno those of both sides.
    const mayBeRevoked = this.#lists.some(
      (list) => list.serials.size > 0 && !chain.some((link) => covers(list, link)),
    )
    return mayBeRevoked || !this.#intermediates.every(isCurrent)
      ? 'has intermediate CAs that this runtime does not reveal: add them to the CA file'
      : null
  }

  #isRevoked(link: Link): boolean {
    const serial = serialOf(link.certificate.raw)
    return this.#lists.some((list) => list.serials.has(serial) && covers(list, link))
  }

  /**
   * Returns the certificate and all that have signed it, directly or not. Node does not reveal the
   * path that OpenSSL has verified, and the sender chooses the order and content of what it
   * presents. So this follows every valid signature, and a revoked certificate on any path counts.
   */
  #chainOf(leaf: X509Certificate, known: readonly X509Certificate[]): Link[] {
    const chain = [this.#linkOf(leaf, known)]
    for (const { issuers } of chain)
      for (const issuer of issuers)
        if (!chain.some(({ certificate }) => certificate.raw.equals(issuer.raw)))
          chain.push(this.#linkOf(issuer, known))
    return chain
  }

  #linkOf(certificate: X509Certificate, known: readonly X509Certificate[]): Link {
    const issuers = known.filter((one) => isSignedBy(certificate, one))
    const isIssuerKnown = this.#trusts(certificate)
      ? issuers.some((one) => this.#trusts(one))
      : issuers.length > 0 && this.#authorities.length > 0
    return { certificate, issuers, isIssuerKnown }
  }

  #trusts({ raw }: X509Certificate): boolean {
    return this.#authorities.some((one) => one.raw.equals(raw))
  }
}

function isRoot({ certificate, issuers }: Link): boolean {
  return issuers.some(({ raw }) => raw.equals(certificate.raw))
}

export function isSignedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey)
}

function isCurrent({ validFrom, validTo }: X509Certificate): boolean {
  return Date.parse(validFrom) <= Date.now() && Date.now() <= Date.parse(validTo)
}

/**
 * Whether the list is from the certificate's issuer. The signature decides if it can be verified,
 * because a CA that replaces another often has the same name and counts the same serial numbers.
 */
function covers(list: RevocationList, { certificate, issuers, isIssuerKnown }: Link): boolean {
  if (issuers.some((issuer) => isIssuedBy(list, issuer))) return true
  const isDisproved = isIssuerKnown && DIGESTS.has(list.algorithm)
  return !isDisproved && list.issuer === issuerOf(certificate.raw)
}

function isIssuedBy(list: RevocationList, { publicKey }: X509Certificate): boolean {
  const digest = DIGESTS.get(list.algorithm)
  try {
    return digest !== undefined && verify(digest, list.signed, publicKey, list.signature)
  } catch {
    // The key is of another type than the signature.
    return false
  }
}

/**
 * Returns the certificate with OpenSSL's trust settings, which let a chain end at it. Node's
 * `allowPartialTrustChain` would do the same, but `tls.Server` drops that option. The settings
 * override the certificate's extended key usage, so they must not allow more.
 */
function trustAnchorOf(authority: X509Certificate): string {
  const usages = [...USAGES_IN_DER].flatMap(([usage, der]) =>
    authority.keyUsage?.includes(usage) === false ? [] : [der],
  )
  if (usages.length === 0) return String(authority)
  const sequenceOf = (content: Buffer) => Buffer.concat([Buffer.of(0x30, content.length), content])
  const der = Buffer.concat([authority.raw, sequenceOf(sequenceOf(Buffer.concat(usages)))])
  const lines = der.toString('base64').replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----\n`
}

/** On Node 20 and 22, `getPeerX509Certificate` removes what it returns from the connection. */
const PRESENTED = new WeakMap<TLSSocket, X509Certificate | null>()

/** Returns the other side's certificate, whether it is verified or not. */
export function presentedBy(socket: TLSSocket): X509Certificate | null {
  if (!PRESENTED.has(socket)) PRESENTED.set(socket, socket.getPeerX509Certificate() ?? null)
  return PRESENTED.get(socket) ?? null
}
