/**
 * `quorate pki renew`: renews certificates, by default without changing their keys. So only
 * certificates have to be copied to the machines, the private keys need not be in the folder, and a
 * node never sees a certificate that does not match its key.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf } from '../../base/error-code.js'
import {
  type Authority,
  certificateExpiry,
  generateTlsKey,
  renew,
  renewAuthority,
} from '../../crypto/certificates.js'
import { replaceFileSync } from '../../node/host/small-file.js'
import { readPrivateFile } from '../../os/private-file.js'
import { pemOrDer } from '../../os/text-file.js'
import { plainSerial } from '../../rpc/tls/pem.js'
import { withUsageErrors } from '../cluster-keys.js'
import { usageError } from '../errors.js'
import { print, printJson } from '../output.js'
import { type NamedHosts, parseNamedHosts } from '../parse/hosts.js'
import { CA_CERTIFICATE, CA_KEY, certificateFileOf, hostsOf, tlsKeyFileOf } from './pki.js'
import { replacedSerials, revokedSerials, writeReplacedSerials } from './pki-serials.js'

const MODE = 0o644
const EXTENSION = '.crt'
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'

interface RenewFlags {
  readonly dir: string
  readonly days?: number
  readonly newKey?: boolean
  readonly json?: boolean
}

interface Renewal {
  readonly name: string
  readonly text: string
  /** Undefined if the key stays the same. */
  readonly key: string | undefined
  /** The serial numbers of all earlier certificates. */
  readonly replaced: readonly string[]
}

export async function renewPki(names: readonly string[], flags: RenewFlags): Promise<void> {
  const { dir, days, newKey = false } = flags
  const old = authorityIn(dir)
  const asked = parseNamedHosts(names.join(','))
  if ('problem' in asked) throw usageError(asked.problem)
  const isNamed = asked.value.length > 0
  const holders = isNamed ? asked.value : holdersIn(dir)
  const revoked = revokedSerials(dir)
  // Read all certificates before writing any, so that an invalid one changes nothing.
  const certificates = holders.map((one) => ({
    ...one,
    certificate: certificateIn(dir, one.name, old),
  }))
  // The list matches serial numbers, so a renewal would make a revoked key valid again.
  const skipped = certificates.filter(
    ({ certificate }) => !(isNamed && newKey) && revoked.has(plainSerial(certificate.serialNumber)),
  )
  const notes = skipped.map(
    ({ name }) => `${name} is revoked; only \`quorate pki renew ${name} --new-key\` renews it`,
  )
  if (notes.length > 0 && (isNamed || skipped.length === certificates.length))
    throw usageError(notes.join('\n'))
  // A certificate cannot outlive the CA's certificate, so renew that too if needed.
  const isLasting =
    new Date(new X509Certificate(old.certificate).validTo) >= certificateExpiry(days)
  const authority = isLasting ? old : await renewAuthority(old)
  const renewed: Renewal[] = []
  for (const { name, hosts, certificate } of certificates.filter((one) => !skipped.includes(one))) {
    if (newKey) rejectAuthority(name, certificate)
    const isServer = certificate.keyUsage?.includes(SERVER_AUTH) === true
    const change = hosts.length === 0 ? {} : { hosts: isServer ? hostsOf(name, hosts) : hosts }
    const key = newKey ? generateTlsKey() : undefined
    const text = await renew(authority, certificate.toString(), { ...change, days, key })
    const replaced = [...replacedSerials(dir, name), certificate.serialNumber]
    renewed.push({ name, text, key, replaced })
  }
  const listed = [
    ...(isLasting ? [] : [writeCertificate(join(dir, CA_CERTIFICATE), authority.certificate)]),
    ...renewed.map((one) => writeRenewal(dir, one)),
  ]
  if (flags.json === true) return printJson(listed)
  for (const { file, validTo } of listed) print(`${file}: valid until ${validTo.slice(0, 10)}`)
  for (const note of notes) print(note)
  print(
    newKey
      ? `Copy each to its machine, with its new ${tlsKeyFileOf('NAME')}. An old key works until its certificates expire.\nTo reject it sooner, run \`quorate pki revoke NAME\` first, and then this command again: revoke also covers the new certificate.`
      : 'Copy each to its machine, in place of the old one; the keys stay the same.',
  )
  if (!isLasting)
    print(`Copy ${CA_CERTIFICATE} to every machine: their current copy expires first.`)
}

interface Written {
  readonly file: string
  readonly validTo: string
  readonly keyFile?: string
}

/**
 * Writes the certificate last. An interrupted command then leaves neither an unrecorded serial
 * number nor a certificate whose key was never saved, and can be repeated.
 */
function writeRenewal(dir: string, { name, text, key, replaced }: Renewal): Written {
  writeReplacedSerials(dir, name, replaced)
  const file = join(dir, certificateFileOf(name))
  if (key === undefined) return writeCertificate(file, text)
  const keyFile = join(dir, tlsKeyFileOf(name))
  replaceFileSync(keyFile, key)
  return { ...writeCertificate(file, text), keyFile }
}

function writeCertificate(file: string, text: string): Written {
  replaceFileSync(file, text, MODE)
  return { file, validTo: new Date(new X509Certificate(text).validTo).toISOString() }
}

/** Throws CliError if the certificate is that of a CA. */
export function rejectAuthority(name: string, certificate: X509Certificate): void {
  if (certificate.ca)
    throw usageError(
      `${name} is a CA, not a member or client; to replace it, see docs/tls.md#replace-the-ca`,
    )
}

/** Loads the CA's certificate and key from `dir`, and checks that they match. Throws CliError. */
export function authorityIn(dir: string): Authority {
  const file = join(dir, CA_KEY)
  const key = withUsageErrors(() =>
    pemOrDer(
      readPrivateFile(file, 'it is required to sign new certificates: set --dir to its directory'),
    ).toString(),
  )
  const certificate = read(join(dir, CA_CERTIFICATE))
  let fits: boolean
  try {
    fits = certificate.checkPrivateKey(createPrivateKey(key))
  } catch {
    throw usageError(`${file} is not a PEM private key without passphrase`)
  }
  if (!fits) throw usageError(`${file} is not the key of ${join(dir, CA_CERTIFICATE)}`)
  if (certificate.publicKey.asymmetricKeyDetails?.namedCurve !== 'prime256v1')
    throw usageError(`${file} is not an ECDSA P-256 key; use the tool that created this CA`)
  return { certificate: certificate.toString(), key }
}

/** Returns the members and clients whose certificates are in the folder. */
function holdersIn(dir: string): NamedHosts[] {
  const files = readdirSync(dir).filter((file) => file.endsWith(EXTENSION))
  const names = files
    .filter((file) => file !== CA_CERTIFICATE)
    .map((file) => file.slice(0, -EXTENSION.length))
  if (names.length === 0)
    throw usageError(`--dir: ${dir} has no certificate other than ${CA_CERTIFICATE}`)
  return names.sort().map((name) => ({ name, hosts: [] }))
}

/** Reads the certificate of `name` and checks that this authority has signed it. */
export function certificateIn(dir: string, name: string, authority: Authority): X509Certificate {
  const file = join(dir, certificateFileOf(name))
  const certificate = read(file)
  if (!certificate.verify(new X509Certificate(authority.certificate).publicKey))
    throw usageError(`${file} was not signed with ${join(dir, CA_KEY)}`)
  return certificate
}

/** Reads a certificate in PEM or DER format. */
function read(file: string): X509Certificate {
  let bytes: Buffer
  try {
    bytes = readFileSync(file)
  } catch (error) {
    throw usageError(`${file} cannot be read: ${messageOf(error)}`)
  }
  try {
    return new X509Certificate(pemOrDer(bytes))
  } catch {
    throw usageError(`${file} is not a certificate`)
  }
}
