/**
 * Creates the certificates of a cluster: its authority, and those that it signs for members and
 * clients. Names, usages and constraints are those that OpenSSL, Go and Node require.
 */
import 'reflect-metadata'
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  webcrypto,
  X509Certificate,
} from 'node:crypto'
import { isIP } from 'node:net'
import * as x509 from '@peculiar/x509'
import { type Holder, uriOf } from './certificate-names.js'

const DAY_MS = 24 * 60 * 60 * 1_000
/** Certificates are valid from this long before their creation, as other clocks may be behind. */
const BACKDATED_MS = 60 * 60 * 1_000
const AUTHORITY_DAYS = 3_650
const DAYS = 365

/** Every TLS library supports the P-256 curve. */
const CURVE = 'P-256'
const KEY = { name: 'ECDSA', namedCurve: CURVE }
const SIGNING = { name: 'ECDSA', hash: 'SHA-256' }
const SERIAL_BYTES = 16
/** The limit that X.520 sets. */
const COMMON_NAME_CHARS_MAX = 64
const CRL_NUMBER = '2.5.29.20'
const DER_INTEGER = 0x02

/** Certificate and private key of an authority, in PEM. */
export interface Authority {
  readonly certificate: string
  readonly key: string
}

export interface CertificateRequest {
  readonly holder: Holder
  /** Host names and IP addresses of the holder. */
  readonly hosts: readonly string[]
  /** PEM, public or private. */
  readonly key: string
  /** Default: a year. */
  readonly days?: number | undefined
}

/** Returns a private key (PKCS8, PEM). */
export function generateTlsKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: CURVE })
  return privateKey.export({ format: 'pem', type: 'pkcs8' }).toString()
}

export async function makeAuthority(cluster: string): Promise<Authority> {
  const key = generateTlsKey()
  // Put the cluster's name in the subject, because a system may trust several Quorate CAs.
  const subject = [{ O: ['Quorate'] }, { CN: [`${cluster.slice(0, 48)} authority`] }]
  const names = namesExtension([], uriOf({ role: 'authority', cluster, name: '' }))
  return { key, certificate: await selfSigned(subject, key, [names]) }
}

/**
 * Creates a key and a self-signed certificate for both server and client use. It is a CA
 * certificate, so that clients can trust it directly.
 */
export async function makeSelfSigned(hosts: readonly string[], days: number): Promise<Authority> {
  const key = generateTlsKey()
  const usages = [x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]
  const extensions = [namesExtension(hosts), new x509.ExtendedKeyUsageExtension(usages)]
  const subject = [{ O: ['Quorate'] }, { CN: ['self-signed'] }]
  return { key, certificate: await selfSigned(subject, key, extensions, days) }
}

/**
 * Returns a new certificate with the same key and subject. Certificates that the authority has
 * issued are valid under both the old and the new one.
 */
export async function renewAuthority({ certificate, key }: Authority): Promise<Authority> {
  const { subjectName, extensions } = parse(certificate)
  const names = extensions.filter((one) => one instanceof x509.SubjectAlternativeNameExtension)
  return { key, certificate: await selfSigned(subjectName.toJSON(), key, names) }
}

async function selfSigned(
  subject: x509.JsonName,
  key: string,
  extensions: readonly x509.Extension[],
  days = AUTHORITY_DAYS,
): Promise<string> {
  const publicKey = publicKeyOf(key)
  const certificate = await x509.X509CertificateGenerator.create({
    ...validity(days),
    serialNumber: newSerial(),
    subject,
    issuer: subject,
    publicKey,
    signingKey: await signingKeyOf(key),
    signingAlgorithm: SIGNING,
    extensions: [
      ...extensions,
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.keyCertSign |
          x509.KeyUsageFlags.cRLSign |
          x509.KeyUsageFlags.digitalSignature,
        true,
      ),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
    ],
  })
  return pemOf(certificate)
}

/** Issues a certificate, and returns it as PEM. */
export async function certify(authority: Authority, request: CertificateRequest): Promise<string> {
  const { holder, hosts, key, days } = request
  // Members connect to each other, so their certificates serve as both server and client.
  const usages = [x509.ExtendedKeyUsage.clientAuth]
  // A client with its own host names is also a server, such as a gateway.
  const isServer = holder.role === 'member' || hosts.length > 0
  if (isServer) usages.unshift(x509.ExtendedKeyUsage.serverAuth)
  const publicKey = publicKeyOf(key)
  return sign(authority, {
    subject: [{ O: ['Quorate'] }, { CN: [holder.name.slice(0, COMMON_NAME_CHARS_MAX)] }],
    publicKey,
    days,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(usages),
      namesExtension(hosts, uriOf(holder)),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
    ],
  })
}

/**
 * Returns the certificate (PEM) with a new validity and, if given, other hosts or another key (PEM).
 */
export async function renew(
  authority: Authority,
  certificate: string,
  change: {
    readonly hosts?: readonly string[]
    readonly days?: number | undefined
    readonly key?: string | undefined
  },
): Promise<string> {
  const old = parse(certificate)
  const { hosts, days, key } = change
  const publicKey = key === undefined ? old.publicKey : publicKeyOf(key)
  const keyId = await x509.SubjectKeyIdentifierExtension.create(publicKey)
  const uris = old
    .getExtension(x509.SubjectAlternativeNameExtension)
    ?.names.items.filter(({ type }) => type === 'url')
  const extensions = old.extensions
    .filter((one) => !(one instanceof x509.AuthorityKeyIdentifierExtension))
    .map((one) => (key !== undefined && one.type === keyId.type ? keyId : one))
    .map((one) =>
      hosts !== undefined && one instanceof x509.SubjectAlternativeNameExtension
        ? namesExtension(hosts, ...(uris ?? []).map(({ value }) => value))
        : one,
    )
  return sign(authority, {
    subject: old.subjectName.toJSON(),
    publicKey,
    days,
    extensions,
  })
}

/**
 * Returns a revocation list (PEM) of these serial numbers (hex). It expires with the authority's
 * certificate, so that nobody has to sign it again on a schedule.
 */
export async function makeRevocationList(
  authority: Authority,
  serials: readonly string[],
): Promise<string> {
  const issuer = parse(authority.certificate)
  const thisUpdate = new Date(Date.now() - BACKDATED_MS)
  const list = await x509.X509CrlGenerator.create({
    issuer: issuer.subjectName,
    thisUpdate,
    nextUpdate: issuer.notAfter,
    signingKey: await signingKeyOf(authority.key),
    signingAlgorithm: SIGNING,
    extensions: [
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      listNumberExtension(),
    ],
    entries: serials.map((serial) => ({
      serialNumber: serial.length % 2 === 0 ? serial : `0${serial}`,
      revocationDate: thisUpdate,
      // Without a reason, the library writes an empty list of extensions, which RFC 5280 forbids.
      reason: x509.X509CrlReason.privilegeWithdrawn,
    })),
  })
  // The library's own label is "CRL", which OpenSSL and Go reject.
  return `${x509.PemConverter.encode(list.rawData, 'X509 CRL').trimEnd()}\n`
}

/** RFC 5280 (5.2.3) requires an increasing number in each list. This one is the time in ms. */
function listNumberExtension(): x509.Extension {
  const integer = Buffer.from([DER_INTEGER, 6, 0, 0, 0, 0, 0, 0])
  integer.writeUIntBE(Date.now(), 2, 6)
  return new x509.Extension(CRL_NUMBER, false, integer)
}

interface Unsigned {
  readonly subject: x509.JsonName
  readonly publicKey: x509.PublicKey
  readonly days: number | undefined
  readonly extensions: readonly x509.Extension[]
}

/** Signs a certificate. It expires no later than the authority's own certificate. */
async function sign(authority: Authority, unsigned: Unsigned): Promise<string> {
  const { subject, publicKey, days = DAYS, extensions } = unsigned
  const issuer = parse(authority.certificate)
  const { notBefore, notAfter } = validity(days)
  const certificate = await x509.X509CertificateGenerator.create({
    notBefore: notBefore < issuer.notBefore ? issuer.notBefore : notBefore,
    notAfter: notAfter > issuer.notAfter ? issuer.notAfter : notAfter,
    serialNumber: newSerial(),
    subject,
    issuer: issuer.subjectName.toJSON(),
    publicKey,
    signingKey: await signingKeyOf(authority.key),
    signingAlgorithm: SIGNING,
    extensions: [
      ...extensions,
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  })
  return pemOf(certificate)
}

function namesExtension(hosts: readonly string[], ...uris: readonly string[]): x509.Extension {
  return new x509.SubjectAlternativeNameExtension([
    ...hosts.map((host) => ({ type: isIP(host) > 0 ? 'ip' : 'dns', value: host }) as const),
    ...uris.map((value) => ({ type: 'url', value }) as const),
  ])
}

function validity(days: number): { readonly notBefore: Date; readonly notAfter: Date } {
  return { notBefore: new Date(Date.now() - BACKDATED_MS), notAfter: certificateExpiry(days) }
}

export function certificateExpiry(days = DAYS): Date {
  return new Date(Date.now() + days * DAY_MS)
}

/** Returns a positive number, as RFC 5280 requires, of constant length. */
function newSerial(): string {
  const bytes = randomBytes(SERIAL_BYTES)
  bytes[0] = ((bytes[0] ?? 0) & 0x3f) | 0x40
  return bytes.toString('hex')
}

function publicKeyOf(pem: string): x509.PublicKey {
  return new x509.PublicKey(createPublicKey(pem).export({ format: 'der', type: 'spki' }))
}

function signingKeyOf(pem: string): Promise<webcrypto.CryptoKey> {
  const der = createPrivateKey(pem).export({ format: 'der', type: 'pkcs8' })
  return webcrypto.subtle.importKey('pkcs8', der, KEY, false, ['sign'])
}

function parse(pem: string): x509.X509Certificate {
  return new x509.X509Certificate(new X509Certificate(pem).raw)
}

function pemOf(certificate: x509.X509Certificate): string {
  return `${certificate.toString('pem').trimEnd()}\n`
}
