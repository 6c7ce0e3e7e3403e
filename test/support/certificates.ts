/** Certificates for tests, created when they are needed. */
import 'reflect-metadata'
import { webcrypto } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as x509 from '@peculiar/x509'

const EC = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const DAY_MS = 86_400_000

interface Issued {
  readonly cert: string
  readonly key: string
  readonly serialNumber: string
}

export interface Wanted {
  /** Subject alternative names: DNS names, addresses and URIs. */
  readonly names?: readonly string[]
  readonly cn?: string
  /** Validity from now on. Negative: the certificate has expired. */
  readonly days?: number
  /** If set, the key usage allows only encipherment, not signatures. */
  readonly onlyEnciphers?: boolean
}

/** Restrictions of an intermediate authority. */
interface Limits {
  readonly hasExpired?: boolean
  readonly onlyServers?: boolean
}

/** A certificate authority and the certificates that it signs, in PEM. */
export class Authority {
  readonly cert: string
  readonly #keys: webcrypto.CryptoKeyPair
  #last = 1

  private constructor(cert: string, keys: webcrypto.CryptoKeyPair) {
    this.cert = cert
    this.#keys = keys
  }

  static async make(cn = 'Test CA'): Promise<Authority> {
    const keys = await webcrypto.subtle.generateKey(EC, true, ['sign', 'verify'])
    const cert = await x509.X509CertificateGenerator.createSelfSigned(
      { ...ofAuthority(), serialNumber: '01', name: `CN=${cn}`, keys },
      webcrypto as never,
    )
    return new Authority(cert.toString('pem'), keys)
  }

  /** An intermediate authority. */
  async authorize(cn: string, serialNumber: string, limits: Limits = {}): Promise<Authority> {
    const keys = await webcrypto.subtle.generateKey(EC, true, ['sign', 'verify'])
    const usual = ofAuthority()
    const usage = new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth])
    const cert = await x509.X509CertificateGenerator.create(
      {
        ...usual,
        ...(limits.hasExpired === true && { notAfter: new Date(Date.now() - DAY_MS) }),
        extensions: [...usual.extensions, ...(limits.onlyServers === true ? [usage] : [])],
        ...{ serialNumber, subject: `CN=${cn}`, publicKey: keys.publicKey },
        issuer: new x509.X509Certificate(this.cert).subject,
        signingKey: this.#keys.privateKey,
      },
      webcrypto as never,
    )
    return new Authority(cert.toString('pem'), keys)
  }

  async issue({
    names = ['localhost', '127.0.0.1'],
    cn = 'test',
    days = 100,
    onlyEnciphers = false,
  }: Wanted = {}) {
    const keys = await webcrypto.subtle.generateKey(EC, true, ['sign', 'verify'])
    const serialNumber = (++this.#last).toString(16).padStart(2, '0')
    const cert = await x509.X509CertificateGenerator.create(
      {
        serialNumber,
        subject: `CN=${cn}`,
        issuer: new x509.X509Certificate(this.cert).subject,
        notBefore: new Date(Date.now() - 200 * DAY_MS),
        notAfter: new Date(Date.now() + days * DAY_MS),
        signingAlgorithm: EC,
        publicKey: keys.publicKey,
        signingKey: this.#keys.privateKey,
        extensions: [
          ...(onlyEnciphers
            ? [new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyEncipherment)]
            : []),
          new x509.ExtendedKeyUsageExtension([
            x509.ExtendedKeyUsage.serverAuth,
            x509.ExtendedKeyUsage.clientAuth,
          ]),
          new x509.SubjectAlternativeNameExtension(
            names.map((value) => ({ type: typeOf(value), value })),
          ),
        ],
      },
      webcrypto as never,
    )
    const pkcs8 = await webcrypto.subtle.exportKey('pkcs8', keys.privateKey)
    const key = x509.PemConverter.encode(pkcs8, 'PRIVATE KEY')
    return { cert: cert.toString('pem'), key, serialNumber } satisfies Issued
  }

  /** DER. */
  async revoke(serials: readonly string[]): Promise<Uint8Array> {
    const list = await x509.X509CrlGenerator.create(
      {
        issuer: new x509.X509Certificate(this.cert).subject,
        signingAlgorithm: EC,
        signingKey: this.#keys.privateKey,
        entries: serials.map((serialNumber) => ({ serialNumber, revocationDate: new Date() })),
      },
      webcrypto as never,
    )
    return new Uint8Array(list.rawData)
  }
}

/** Returns a revocation list in PEM. */
export function listInPem(der: Uint8Array): string {
  return `-----BEGIN X509 CRL-----\n${Buffer.from(der).toString('base64')}\n-----END X509 CRL-----\n`
}

function ofAuthority() {
  return {
    notBefore: new Date(Date.now() - 365 * DAY_MS),
    notAfter: new Date(Date.now() + 365 * DAY_MS),
    signingAlgorithm: EC,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign,
        true,
      ),
    ],
  }
}

function typeOf(value: string): 'ip' | 'url' | 'dns' {
  if (value.includes('://')) return 'url'
  return /^[0-9.]+$|^[0-9a-f:]+$/.test(value) ? 'ip' : 'dns'
}

/** Writes `DIR/NAME.crt` and `DIR/NAME.key`. */
export function writePair(dir: string, name: string, { cert, key }: Issued) {
  const files = { certFile: join(dir, `${name}.crt`), keyFile: join(dir, `${name}.key`) }
  writeFileSync(files.certFile, cert)
  writeFileSync(files.keyFile, key)
  return files
}
