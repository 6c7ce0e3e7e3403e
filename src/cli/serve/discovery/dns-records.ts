/** Finds the initial members in the SRV records `_etcd-server-ssl._tcp` and `_etcd-server._tcp`. */
import { promises as dns, type SrvRecord } from 'node:dns'
import { readFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { systemCode } from '../../../base/error-code.js'
import type { Address, ListenAddress } from '../../../node/config.js'
import { urlOf } from '../../../node/directory/known.js'
import { usageError } from '../../errors.js'
import type { Values } from '../values.js'
import type { DiscoveredMembers } from './discover.js'

export interface Resolver {
  /** Resolves SRV records. Rejects with the code ENOTFOUND or ENODATA if there are none. */
  recordsOf(name: string): Promise<readonly Pick<SrvRecord, 'name' | 'port'>[]>
  addressesOf(host: string): Promise<readonly string[]>
  /** The text of resolv.conf. */
  settings(): Promise<string>
}

const SYSTEM: Resolver = {
  recordsOf: (name) => dns.resolveSrv(name),
  addressesOf: async (host) => (await dns.lookup(host, { all: true })).map((one) => one.address),
  settings: () => readFile('/etc/resolv.conf', 'utf8').catch(() => ''),
}

/** Returns the members in DNS, and the name of the one with the URLs `own`. Throws CliError. */
export async function discoverInDns(
  values: Values,
  own: readonly ListenAddress[],
  resolver: Resolver = SYSTEM,
): Promise<DiscoveredMembers> {
  const { domain, members } = await search(values, resolver)
  // Without a private CA, accept only hosts in the domain. A forged record could name any host that
  // has a certificate from a public authority.
  const foreign = members.find(({ host, secure }) => secure && !`.${host}`.endsWith(`.${domain}`))
  if (
    foreign !== undefined &&
    values['peer-cert-file'] !== undefined &&
    values['peer-trusted-ca-file'] === undefined
  )
    throw usageError(
      `--discovery-srv: ${foreign.host} is not in ${domain}: that needs --peer-trusted-ca-file`,
    )
  const names = namesOf(members)
  const isOwn = await Promise.all(members.map((one) => isAmong(one, own, resolver)))
  const [name, second] = names.filter((_, i) => isOwn[i])
  if (name === undefined || second !== undefined)
    throw usageError(
      `--initial-advertise-peer-urls: expected exactly one of the members in DNS, ${members.map(urlOf).join(', ')}`,
    )
  return {
    name,
    cluster: members
      .map((one, i) => `${names[i]}=${urlOf(one)}`)
      .sort()
      .join(),
  }
}

/** Returns the first search domain that has SRV records, with its members. Throws CliError. */
async function search(values: Values, resolver: Resolver) {
  const { 'discovery-srv': given = '', 'discovery-srv-name': name } = values
  const suffix = name === undefined ? '' : `-${name}`
  const [secure, plain] = [`_etcd-server-ssl${suffix}._tcp`, `_etcd-server${suffix}._tcp`]
  let failure: unknown = null
  for (const domain of domainsFor(given, await resolver.settings())) {
    const answers = await Promise.allSettled([
      targetsOf(`${secure}.${domain}`, resolver).then((all) =>
        all.map((one): Address => ({ ...one, secure: true })),
      ),
      targetsOf(`${plain}.${domain}`, resolver),
    ])
    const members = answers.flatMap((one) => (one.status === 'fulfilled' ? one.value : []))
    const failed = answers.find((one) => one.status === 'rejected')
    failure ??= failed?.reason
    if (members.length === 0) continue
    if (failed !== undefined) throw failed.reason
    return { domain, members }
  }
  const none = `--discovery-srv: there are no SRV records ${secure}.${given} or ${plain}.${given}`
  throw failure ?? usageError(none)
}

/** Applies the search list of resolv.conf(5). Go does that for SRV records, and Node does not. */
function domainsFor(given: string, settings: string): string[] {
  const plain = (domain: string) => domain.toLowerCase().replace(/\.+$/, '')
  if (given.endsWith('.')) return [plain(given)]
  const last = (line: RegExp) => [...settings.matchAll(line)].at(-1)?.[1]
  const list = last(/^(?:search|domain)[ \t]([^#;\n]*)/gm) ?? hostname().replace(/^[^.]*\.?/, '')
  const longer = (list.match(/\S+/g) ?? []).map((domain) => `${given}.${domain}`)
  // Count the dots in the full SRV name, which has two more labels than the domain.
  const dots = given.split('.').length + 1
  const isFirst = dots >= Number(last(/^options\b.*\bndots:(\d+)/gm) ?? 1)
  return [...new Set((isFirst ? [given, ...longer] : [...longer, given]).map(plain))]
}

/** Resolves SRV records. A DNS failure throws, or the node would bootstrap with too few members. */
async function targetsOf(name: string, { recordsOf }: Resolver): Promise<Address[]> {
  const records = await recordsOf(name).catch((error: unknown) => {
    const code = systemCode(error)
    if (code === 'ENOTFOUND' || code === 'ENODATA') return []
    throw usageError(`--discovery-srv: the records ${name} cannot be read: ${code ?? error}`)
  })
  return records
    .map(({ name, port }) => ({ host: name.toLowerCase().replace(/\.$/, ''), port }))
    .filter(({ host }) => host !== '')
}

/** Derives member names from the hosts, since SRV records have none and all nodes must agree. */
function namesOf(members: readonly Address[]): string[] {
  const short = members.map(({ host }) => host.replace(/\..*/, ''))
  if (new Set(short).size === members.length) return short
  return members.map(({ host, port }) => `${host}-${port}`)
}

async function isAmong(
  member: Address,
  own: readonly ListenAddress[],
  { addressesOf }: Resolver,
): Promise<boolean> {
  const resolved = (host: string) => addressesOf(host).catch((): readonly string[] => [])
  for (const one of own) {
    if ('path' in one || one.port !== member.port || one.secure !== member.secure) continue
    if (one.host.toLowerCase() === member.host) return true
    const [ours, theirs] = await Promise.all([resolved(one.host), resolved(member.host)])
    if (ours.some((address) => theirs.includes(address))) return true
  }
  return false
}
