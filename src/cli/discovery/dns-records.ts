/** The initial members in DNS: etcd's SRV records `_etcd-server-ssl._tcp` and `_etcd-server._tcp`. */
import { promises as dns, type SrvRecord } from 'node:dns'
import { systemCode } from '../../base/error-code.js'
import type { Address, ListenAddress } from '../../node/config.js'
import { urlOf } from '../../node/members/known.js'
import { usageError } from '../errors.js'
import type { Values } from '../serve-values.js'
import type { Found } from './discover.js'

export interface Resolver {
  /** Rejects with the code ENOTFOUND or ENODATA if there are none. */
  recordsOf(name: string): Promise<readonly Pick<SrvRecord, 'name' | 'port'>[]>
  addressesOf(host: string): Promise<readonly string[]>
}

const SYSTEM: Resolver = {
  recordsOf: (name) => dns.resolveSrv(name),
  addressesOf: async (host) => (await dns.lookup(host, { all: true })).map((one) => one.address),
}

/** `own`: this node's peer URLs. Throws CliError. */
export async function fromRecords(
  values: Values,
  own: readonly ListenAddress[],
  resolver: Resolver = SYSTEM,
): Promise<Found> {
  const domain = (values['discovery-srv'] ?? '').toLowerCase().replace(/\.$/, '')
  const suffix =
    values['discovery-srv-name'] === undefined ? '' : `-${values['discovery-srv-name']}`
  const [secure, plain] = [
    `_etcd-server-ssl${suffix}._tcp.${domain}`,
    `_etcd-server${suffix}._tcp.${domain}`,
  ]
  const members: Address[] = [
    ...(await targetsOf(secure, resolver)).map((one) => ({ ...one, secure: true as const })),
    ...(await targetsOf(plain, resolver)),
  ]
  if (members.length === 0)
    throw usageError(`--discovery-srv: there are no SRV records ${secure} or ${plain}`)
  // A forged record could name any host that has a certificate from a public authority.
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

/** A resolver that fails must not pass for one without records: the node would form with a part of the members. */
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

/** The records have no names, and all members need the same ones. */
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
