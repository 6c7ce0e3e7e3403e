/**
 * The certificate, key, trusted authorities and revocation lists of one side of TLS. Changed files
 * are read again for the next connection. If they are invalid, the previous content stays in use.
 */
import { constants, createHash, createPrivateKey, type X509Certificate } from 'node:crypto'
import { statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import {
  createSecureContext,
  type SecureContextOptions,
  type SecureVersion,
  type TLSSocket,
} from 'node:tls'
import { equalBytes } from '../../base/bytes.js'
import { messageOf, systemCode } from '../../base/error-code.js'
import { clusterOfAuthority, REVOCATION_LIST } from '../../crypto/certificate-names.js'
import { ChainChecker, isSignedBy, type ListUse, presentedBy } from './chain.js'
import {
  nameOf,
  type Pem,
  readCertificates,
  readPrivateKey,
  readRevocationLists,
  TlsError,
} from './pem.js'
import { RevocationWatch } from './revocation-watch.js'

export interface CredentialsOptions {
  /** Our certificate, followed by its intermediate certificates. */
  readonly cert?: Pem
  readonly key?: Pem
  /** Trusted authorities. Default: Node's. */
  readonly ca?: Pem
  /** Revocation lists, in addition to the one beside a `ca` file of `quorate pki`. */
  readonly crl?: Pem | readonly Pem[]
  readonly minVersion?: SecureVersion
  readonly maxVersion?: SecureVersion
  /** The permitted cipher suites, in OpenSSL's syntax. */
  readonly ciphers?: string
}

export interface CredentialsEvents {
  /** Called once per change if the changed files cannot be used. */
  readonly damaged?: (reason: string) => void
  readonly renewed?: () => void
  /** Called once per change with each of `foreignListsOf`, after the first chain has been checked. */
  readonly foreignList?: (name: string) => void
}

/** The validity period of a certificate. `name` is the certificate's file. */
export interface CertificateValidity {
  readonly name: string
  readonly subject: string
  readonly beginsAt: Date
  readonly endsAt: Date
}

interface Material {
  /** Our certificate, followed by its intermediate certificates. */
  readonly own: readonly X509Certificate[]
  readonly authorities: readonly X509Certificate[]
  readonly context: SecureContextOptions
  readonly lists: readonly Pem[]
  readonly checker: ChainChecker
  readonly expiries: readonly CertificateValidity[]
}

export class Credentials {
  readonly #options: CredentialsOptions
  readonly #events: CredentialsEvents | null
  readonly #files: readonly string[]
  readonly #listFiles: readonly string[]
  readonly #watch = new RevocationWatch(() => this.#pollLists())
  #material: Material
  /** The files' inodes, sizes and times when they were last read. */
  #seen: string
  /** The same for the revocation lists that are in use. */
  #listsInUse: string
  /** The checker whose foreign lists have been reported. */
  #reported: ChainChecker | null = null

  /** Reads the certificates and keys. Throws TlsError if they are invalid. */
  constructor(options: CredentialsOptions, events: CredentialsEvents | null = null) {
    this.#options = options
    this.#events = events
    const { cert, key, ca, crl } = options
    this.#listFiles = filesOf([crl, listBeside(ca)].flat())
    this.#files = [...filesOf([cert, key, ca]), ...this.#listFiles]
    // Record the files' metadata before reading them, so that a change in between is noticed later.
    this.#seen = fileStampOf(this.#files)
    this.#listsInUse = fileStampOf(this.#listFiles)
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
    const { authorities, lists } = this.#current()
    const only = authorities.find((one) => equalBytes(fingerprintOf(one), fingerprint))
    return only === undefined
      ? null
      : new Credentials({ ...this.#options, ca: { text: String(only) }, crl: lists })
  }

  get certificate(): X509Certificate | null {
    return this.#current().own[0] ?? null
  }

  get expiries(): readonly CertificateValidity[] {
    return this.#current().expiries
  }

  get lists(): readonly ListUse[] {
    return this.#current().checker.lists
  }

  /**
   * Checks the other side's certificate after OpenSSL has accepted it. Returns null, or why it is
   * rejected, without a subject: "is revoked".
   */
  problemOf(socket: TLSSocket): string | null {
    const { checker } = this.#current()
    if (!checker.isNeeded) return null
    const certificate = presentedBy(socket)
    const problem = certificate === null ? 'is missing' : checker.problemOf(certificate)
    if (checker !== this.#reported) {
      this.#reported = checker
      for (const name of foreignListsOf([this])) this.#events?.foreignList?.(name)
    }
    return problem
  }

  /** Closes a connection that `problemOf` has just accepted once a changed list rejects it. */
  closeWhenRevoked(socket: TLSSocket): void {
    if (this.#listFiles.length > 0) this.#watch.add(socket, this.#material.checker)
  }

  /** Reloads only for a changed list, or a half-replaced certificate and key would be reported. */
  #pollLists(): ChainChecker {
    const isChanged = fileStampOf(this.#listFiles) !== this.#listsInUse
    return (isChanged ? this.#current() : this.#material).checker
  }

  #current(): Material {
    const look = fileStampOf(this.#files)
    if (look === this.#seen) return this.#material
    this.#seen = look
    const lists = fileStampOf(this.#listFiles)
    try {
      this.#material = materialOf(this.#options)
      this.#listsInUse = lists
      this.#events?.renewed?.()
    } catch (error) {
      this.#events?.damaged?.(messageOf(error))
    }
    return this.#material
  }
}

/**
 * Returns the files with a revocation list that none of these credentials can use. A node's ports
 * may have different CAs, and share one file with the lists of both.
 */
export function foreignListsOf(all: readonly Credentials[]): string[] {
  const uses = all.flatMap(({ lists }) => lists)
  const used = uses.filter(({ isForeign }) => !isForeign).map(({ list }) => list.signature)
  const foreign = uses.filter(({ list }) => !used.some((one) => one.equals(list.signature)))
  return [...new Set(foreign.map(({ list }) => list.name))]
}

export function foreignListText(name: string): string {
  return `a revocation list in ${name} revokes nothing, because it is from an unknown CA`
}

function warn(text: string): void {
  process.emitWarning(`tls: ${text}`, 'QuorateWarning')
}

/** The events of a client, which has no log. A revocation must not fail silently. */
export const AS_WARNINGS: CredentialsEvents = {
  damaged: (reason) => warn(`the changed files cannot be used, so the old ones stay: ${reason}`),
  foreignList: (name) => warn(foreignListText(name)),
}

/** Returns where `quorate pki revoke` writes the list of this CA. The file need not exist. */
function listBeside(ca: Pem | undefined): { readonly file: string } | undefined {
  return ca !== undefined && 'file' in ca
    ? { file: join(dirname(ca.file), REVOCATION_LIST) }
    : undefined
}

/** Returns the configured lists, and the one beside a CA of `quorate pki`. */
function listsOf(
  { ca, crl = [] }: CredentialsOptions,
  authorities: readonly X509Certificate[],
): Pem[] {
  const given = [crl].flat()
  const beside = listBeside(ca)
  const isOfPki = authorities.some((one) => clusterOfAuthority(one.subjectAltName) !== null)
  if (beside === undefined || !isOfPki || isMissing(beside.file)) return given
  const isGiven = given.some((one) => 'file' in one && resolve(one.file) === resolve(beside.file))
  return isGiven ? given : [...given, beside]
}

/** Any other error is reported when the file is read, so that no list is skipped silently. */
function isMissing(file: string): boolean {
  try {
    statSync(file)
    return false
  } catch (error) {
    return systemCode(error) === 'ENOENT'
  }
}

function filesOf(pems: readonly (Pem | undefined)[]): string[] {
  return [...new Set(pems.flatMap((pem) => (pem !== undefined && 'file' in pem ? [pem.file] : [])))]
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

/** Reads and validates the certificates, key and revocation lists. Throws TlsError. */
function materialOf(options: CredentialsOptions): Material {
  const { cert, key, ca, crl: _, ...rules } = options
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
  const lists = listsOf(options, authorities)
  const checker = new ChainChecker(authorities, lists.flatMap(readRevocationLists), own)
  // A resumed session has no intermediate certificates, so its chain could not be checked.
  const noResumption = checker.isNeeded ? constants.SSL_OP_NO_TICKET : 0
  const context: SecureContextOptions = {
    ...rules,
    // HTTP/2 forbids renegotiation (RFC 9113, 9.2.1), and Go's servers never renegotiate.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION | noResumption,
    ...(leaf === undefined ? {} : { cert: own.map(String).join('') }),
    ...(privateKey === null ? {} : { key: privateKey }),
    ...(ca === undefined ? {} : { ca: checker.trusted }),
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
  return { own, authorities, context, lists, checker, expiries }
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
