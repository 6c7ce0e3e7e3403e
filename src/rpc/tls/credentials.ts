/**
 * The certificate, key and trusted authorities of one side of TLS. Changed files are read again for
 * the next connection. If they are invalid, the previous content stays in use.
 */
import { constants, createHash, createPrivateKey, type X509Certificate } from 'node:crypto'
import { statSync } from 'node:fs'
import { createSecureContext, type SecureContextOptions, type SecureVersion } from 'node:tls'
import { equalBytes } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import {
  issuerOf,
  nameOf,
  type Pem,
  plainSerial,
  type RevocationList,
  readCertificates,
  readPrivateKey,
  readRevocationLists,
  TlsError,
} from './pem.js'

export interface CredentialsOptions {
  /** Our certificate, followed by its intermediate certificates. */
  readonly cert?: Pem
  readonly key?: Pem
  /** Trusted authorities. Default: Node's. */
  readonly ca?: Pem
  readonly crl?: Pem
  readonly minVersion?: SecureVersion
  readonly maxVersion?: SecureVersion
  /** The permitted cipher suites, in OpenSSL's syntax. */
  readonly ciphers?: string
}

export interface CredentialsEvents {
  /** Called once per change if the changed files cannot be used. */
  readonly damaged: (reason: string) => void
  readonly renewed: () => void
}

/** The validity period of a certificate. `name` is the certificate's file. */
export interface CertificateValidity {
  readonly name: string
  readonly subject: string
  readonly beginsAt: Date
  readonly endsAt: Date
}

/** A certificate as Node passes it to `checkServerIdentity`. A root is its own issuer. */
interface ChainedCertificate {
  readonly raw: Buffer
  readonly serialNumber: string
  readonly issuerCertificate?: ChainedCertificate
}

interface Material {
  /** Our certificate, followed by its intermediate certificates. */
  readonly own: readonly X509Certificate[]
  readonly authorities: readonly X509Certificate[]
  readonly context: SecureContextOptions
  readonly lists: readonly RevocationList[]
  readonly expiries: readonly CertificateValidity[]
}

export class Credentials {
  readonly #options: CredentialsOptions
  readonly #events: CredentialsEvents | null
  readonly #files: readonly string[]
  #material: Material
  /** The files' inodes, sizes and times when they were last read. */
  #seen: string

  /** Reads the certificates and keys. Throws TlsError if they are invalid. */
  constructor(options: CredentialsOptions, events: CredentialsEvents | null = null) {
    this.#options = options
    this.#events = events
    const { cert, key, ca, crl } = options
    const files = [cert, key, ca, crl].flatMap((pem) =>
      pem !== undefined && 'file' in pem ? [pem.file] : [],
    )
    this.#files = [...new Set(files)]
    // Record the files' metadata before reading them, so that a change in between is noticed later.
    this.#seen = fileStampOf(this.#files)
    this.#material = materialOf(options)
  }

  /** The options for new connections. The object stays the same until a file changes. */
  get context(): SecureContextOptions {
    return this.#current().context
  }

  /** SHA-256 of the trusted authority at the root of our certificate, or null if there is none. */
  get authority(): Uint8Array | null {
    const { own, authorities } = this.#current()
    const found = authorities.find((root) => own.some((one) => isSignedBy(one, root)))
    return found === undefined ? null : fingerprintOf(found)
  }

  /** Returns a copy that trusts only the authority with this fingerprint, or null if absent. */
  trustingOnly(fingerprint: Uint8Array): Credentials | null {
    const { authorities } = this.#current()
    const only = authorities.find((one) => equalBytes(fingerprintOf(one), fingerprint))
    return only === undefined
      ? null
      : new Credentials({ ...this.#options, ca: { text: String(only) } })
  }

  get certificate(): X509Certificate | null {
    return this.#current().own[0] ?? null
  }

  get expiries(): readonly CertificateValidity[] {
    return this.#current().expiries
  }

  /**
   * Whether this certificate or one of its presented issuers is revoked. A resumed session presents
   * no issuers, but that is safe: no TLS session can be resumed after a file has changed.
   */
  isRevoked(certificate: X509Certificate): boolean {
    const { lists } = this.#current()
    if (lists.length === 0) return false
    const isListed = (serial: string): boolean => lists.some(({ serials }) => serials.has(serial))
    let shown: X509Certificate | undefined = certificate
    while (shown !== undefined && !isListed(plainSerial(shown.serialNumber)))
      shown = shown.issuerCertificate
    return shown !== undefined
  }

  /**
   * Whether a server's certificate or one of its intermediate authorities is revoked. Unlike etcd's
   * check of clients, this compares the issuer too: the list may be from a separate CA for client
   * certificates, which counts through the same serial numbers.
   */
  isServerRevoked(certificate: ChainedCertificate): boolean {
    const { raw, serialNumber, issuerCertificate: next } = certificate
    const isListed = this.#current().lists.some(
      ({ issuer, serials }) => serials.has(plainSerial(serialNumber)) && issuer === issuerOf(raw),
    )
    if (isListed) return true
    return next !== undefined && next.issuerCertificate !== next && this.isServerRevoked(next)
  }

  #current(): Material {
    const look = fileStampOf(this.#files)
    if (look === this.#seen) return this.#material
    this.#seen = look
    try {
      this.#material = materialOf(this.#options)
      this.#events?.renewed()
    } catch (error) {
      this.#events?.damaged(messageOf(error))
    }
    return this.#material
  }
}

/** Fingerprints the files' metadata. It follows symlinks, which Kubernetes volumes swap. */
function fileStampOf(files: readonly string[]): string {
  let look = ''
  for (const file of files) {
    try {
      const { dev, ino, size, ctimeNs } = statSync(file, { bigint: true })
      look += `${dev}:${ino}:${size}:${ctimeNs} `
    } catch {
      // Ignore the error here. It is reported when the file is read.
      look += 'none '
    }
  }
  return look
}

/** Reads and validates the certificates, key and revocation list. Throws TlsError. */
function materialOf(options: CredentialsOptions): Material {
  const { cert, key, ca, crl, ...rules } = options
  const own = cert === undefined ? [] : readCertificates(cert)
  const authorities = ca === undefined ? [] : readCertificates(ca)
  const privateKey = key === undefined ? null : readPrivateKey(key)
  const [leaf] = own
  if (leaf !== undefined && cert !== undefined) {
    if (privateKey === null || key === undefined)
      throw new TlsError(`${nameOf(cert, 'a certificate')}: its private key is missing`)
    if (!leaf.checkPrivateKey(createPrivateKey(privateKey)))
      throw new TlsError(
        `${nameOf(key, 'the key')} is not the key of ${nameOf(cert, 'the certificate')}`,
      )
  }
  const context: SecureContextOptions = {
    ...rules,
    // HTTP/2 forbids renegotiation (RFC 9113, 9.2.1), and Go's servers never renegotiate.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
    ...(leaf === undefined ? {} : { cert: own.map(String).join('') }),
    ...(privateKey === null ? {} : { key: privateKey }),
    ...(ca === undefined ? {} : { ca: authorities.map(String) }),
  }
  try {
    createSecureContext(context)
  } catch (error) {
    throw new TlsError(`TLS: ${messageOf(error)}`)
  }
  const expiries = [
    ...own.map((one) => expiryOf(one, nameOf(cert ?? { text: '' }, 'certificate'))),
    ...authorities.map((one) => expiryOf(one, nameOf(ca ?? { text: '' }, 'authority'))),
  ]
  return {
    own,
    authorities,
    context,
    lists: crl === undefined ? [] : readRevocationLists(crl),
    expiries,
  }
}

function isSignedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey)
}

function fingerprintOf(certificate: X509Certificate): Uint8Array {
  return createHash('sha256').update(certificate.raw).digest()
}

function expiryOf(certificate: X509Certificate, name: string): CertificateValidity {
  const subject = certificate.subject?.replaceAll('\n', ', ') ?? ''
  return {
    name,
    subject,
    beginsAt: new Date(certificate.validFrom),
    endsAt: new Date(certificate.validTo),
  }
}
