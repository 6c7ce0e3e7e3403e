/**
 * `quorate pki renew`: renews certificates without changing their keys. So only certificates have
 * to be copied to the machines, the private keys need not be in the folder, and a node never sees a
 * certificate that does not match its key.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf } from '../../base/error-code.js'
import {
  type Authority,
  certificateExpiry,
  renew,
  renewAuthority,
} from '../../crypto/certificates.js'
import { readPrivateFile } from '../../crypto/private-file.js'
import { pemOrDer, textOf } from '../../crypto/text-file.js'
import { replaceFileSync } from '../../node/host/small-file.js'
import { withUsageErrors } from '../cluster-keys.js'
import { usageError } from '../errors.js'
import { print, printJson } from '../output.js'
import { type NamedHosts, parseNamedHosts } from '../parse/hosts.js'
import { CA_CERTIFICATE, CA_KEY, certificateFileOf, hostsOf } from './pki.js'

const MODE = 0o644
const EXTENSION = '.crt'
const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'

interface RenewFlags {
  readonly dir: string
  readonly days?: number
  readonly json?: boolean
}

export async function renewPki(names: readonly string[], flags: RenewFlags): Promise<void> {
  const { dir, days } = flags
  const old = authorityIn(dir)
  const asked = parseNamedHosts(names.join(','))
  if ('problem' in asked) throw usageError(asked.problem)
  const holders = asked.value.length > 0 ? asked.value : holdersIn(dir)
  // Read all certificates before writing any, so that an invalid one changes nothing.
  const certificates = holders.map((one) => ({
    ...one,
    certificate: certificateIn(dir, one.name, old),
  }))
  // A certificate cannot outlive the CA's certificate, so renew that too if needed.
  const isLasting =
    new Date(new X509Certificate(old.certificate).validTo) >= certificateExpiry(days)
  const authority = isLasting ? old : await renewAuthority(old)
  const renewed: { readonly file: string; readonly text: string }[] = []
  for (const { name, hosts, certificate } of certificates) {
    const isServer = certificate.keyUsage?.includes(SERVER_AUTH) === true
    const change = hosts.length === 0 ? {} : { hosts: isServer ? hostsOf(name, hosts) : hosts }
    const text = await renew(authority, certificate.toString(), { ...change, days })
    renewed.push({ file: join(dir, certificateFileOf(name)), text })
  }
  if (!isLasting) renewed.unshift({ file: join(dir, CA_CERTIFICATE), text: authority.certificate })
  for (const { file, text } of renewed) replaceFileSync(file, text, MODE)
  const listed = renewed.map(({ file, text }) => ({
    file,
    validTo: new Date(new X509Certificate(text).validTo).toISOString(),
  }))
  if (flags.json === true) return printJson(listed)
  for (const { file, validTo } of listed) print(`${file}: valid until ${validTo.slice(0, 10)}`)
  print('Copy each to its machine, in place of the old one; the keys stay the same.')
  if (!isLasting)
    print(`Copy ${CA_CERTIFICATE} to every machine: their current copy expires first.`)
}

/** Loads the CA's certificate and key from `dir`, and checks that they match. Throws CliError. */
export function authorityIn(dir: string): Authority {
  const file = join(dir, CA_KEY)
  const key = withUsageErrors(() =>
    textOf(
      readPrivateFile(file, 'it is required to sign new certificates: set --dir to its directory'),
    ),
  )
  const certificate = read(join(dir, CA_CERTIFICATE))
  let fits: boolean
  try {
    fits = certificate.checkPrivateKey(createPrivateKey(key))
  } catch {
    throw usageError(`${file} is not a PEM private key without passphrase`)
  }
  if (!fits) throw usageError(`${file} is not the key of ${join(dir, CA_CERTIFICATE)}`)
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
function certificateIn(dir: string, name: string, authority: Authority): X509Certificate {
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
