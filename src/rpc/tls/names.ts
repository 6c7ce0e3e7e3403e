/** Checks the names and addresses in a certificate. */
import type { X509Certificate } from 'node:crypto'
import { reverse } from 'node:dns/promises'
import { isIP } from 'node:net'
import { SYSTEM_RESOLVER } from '../resolver.js'

/**
 * Parsing a certificate costs several times as much as a request. An entry lasts as long as the
 * connection that holds its certificate, which cannot change because renegotiation is disabled.
 */
const COMMON_NAMES = new WeakMap<X509Certificate, string>()

/** Returns the common name, or an empty string. */
export function commonNameOf(certificate: X509Certificate): string {
  const known = COMMON_NAMES.get(certificate)
  if (known !== undefined) return known
  // The text in `subject` escapes characters such as +. The last CN counts, as in Go.
  const name = [certificate.toLegacyObject().subject?.CN ?? ''].flat().at(-1) ?? ''
  COMMON_NAMES.set(certificate, name)
  return name
}

/** Whether the certificate is valid for this server name or address. Ignores the common name. */
export function isValidForHost(certificate: X509Certificate, host: string): boolean {
  if (isIP(host) !== 0) return certificate.checkIP(host) !== undefined
  return certificate.checkHost(host, { subject: 'never' }) !== undefined
}

/** Forward and reverse DNS lookups. Both reject if nothing is found. */
export interface Resolver {
  addressesOf(host: string): Promise<readonly string[]>
  /** Reverse lookups, each of which may find only some of an address's names. */
  readonly namesOf: readonly ((address: string) => Promise<readonly string[]>)[]
}

const fromSystem = async (name: string) => (await SYSTEM_RESOLVER.find(name)).addresses

const RESOLVER: Resolver = {
  addressesOf: fromSystem,
  namesOf: [
    // The system resolver returns only one name, but also knows /etc/hosts.
    fromSystem,
    // A DNS query returns all names.
    reverse,
  ],
}

/**
 * Checks a connecting peer as etcd does: its IP address must be in the certificate, or belong to
 * one of the certificate's host names. Returns the problem, or null. A certificate without
 * addresses and host names passes.
 */
export async function addressProblem(
  certificate: X509Certificate,
  remoteAddress: string,
  resolver = RESOLVER,
): Promise<string | null> {
  const names = certificate.subjectAltName ?? ''
  const hosts = [...names.matchAll(/(?:^|, )DNS:([^,"]+)/g)].map(([, name = '']) => name)
  const hasAddresses = /(?:^|, )IP Address:/.test(names)
  if (hosts.length === 0 && !hasAddresses) return null
  const address = remoteAddress.replace(/^::ffff:(?=[0-9.]+$)/, '')
  if (certificate.checkIP(address) !== undefined) return null
  if (hosts.length > 0 && (await belongsTo(address, hosts, resolver))) return null
  return `it is for ${names}, not for ${address}`
}

async function belongsTo(
  address: string,
  hosts: readonly string[],
  { addressesOf, namesOf }: Resolver,
): Promise<boolean> {
  const plain = hosts.filter((host) => !host.startsWith('*.'))
  const isOwn = (name: string) => hosts.some((host) => isNamed(name, host))
  return (
    (await isAny(plain.map(async (host) => (await addressesOf(host)).includes(address)))) ||
    (await isAny(namesOf.map(async (find) => (await find(address)).some(isOwn))))
  )
}

/** Resolves at the first true result, since the other lookups may hang until they time out. */
function isAny(answers: readonly Promise<boolean>[]): Promise<boolean> {
  const found = answers.map(async (one) => (await one) || Promise.reject(new Error('not found')))
  return Promise.any(found).catch(() => false)
}

/** Whether a name matches a certificate's name. `*.` matches any number of labels, as in etcd. */
function isNamed(found: string, host: string): boolean {
  const name = found.toLowerCase().replace(/\.$/, '')
  const own = host.toLowerCase()
  return own.startsWith('*.') ? name.endsWith(own.slice(1)) : name === own
}
