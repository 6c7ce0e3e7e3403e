/** Parses names with their hosts: `n1`, `n1=10.0.0.1`, or the format of `--initial-cluster`. */

import { isIP } from 'node:net'
import { domainToASCII } from 'node:url'
import { isWildcard } from '../../node/host/addresses.js'
import type { Parsed } from './urls.js'

export interface NamedHosts {
  readonly name: string
  /** IP addresses and host names in ASCII. */
  readonly hosts: readonly string[]
}

/** Parses `n1=HOST,...`. A repeated name gets all its hosts. A bare name must be unique. */
export function parseNamedHosts(text: string): Parsed<NamedHosts[]> {
  const found: NamedHosts[] = []
  for (const part of text.split(',').map((one) => one.trim())) {
    if (part === '') continue
    const [, name = '', , address] = /^([^=]*?)(\s*=\s*(.*))?$/.exec(part) ?? []
    const i = found.findIndex((one) => one.name === name)
    const known = found[i]
    if (known !== undefined && (address === undefined || known.hosts.length === 0))
      return { problem: `${name} is listed twice` }
    const host = address === undefined ? null : parseHost(address)
    if (host !== null && 'problem' in host) return { problem: `${name}: ${host.problem}` }
    const hosts = [...new Set([...(known?.hosts ?? []), ...(host === null ? [] : [host.value])])]
    if (known === undefined) found.push({ name, hosts })
    else found[i] = { name, hosts }
  }
  return { value: found }
}

/** Extracts an IP address or host name, also from a URL or `host:port`. `*.` matches one label. */
export function parseHost(text: string): Parsed<string> {
  const bare = text.replace(/^[a-z]+:\/\//i, '').replace(/\/$/, '')
  // Strip the port, and an IPv6 zone, which is meaningful only on its own machine.
  const [, bracketed] = /^\[([^\]%]+)(?:%[^\]]*)?\](?::\d+)?$/.exec(bare) ?? []
  const host = bracketed ?? (isIP(bare) > 0 ? bare.replace(/%.*$/, '') : bare.replace(/:\d+$/, ''))
  if (isWildcard(host))
    return {
      problem: `${host} is a wildcard address: specify the address that other machines connect to`,
    }
  if (isIP(host) > 0) return { value: host }
  // Reject characters that end a host in a URL, because domainToASCII would drop the rest.
  const isWhole = !/[\s/\\?#@:%]/.test(host)
  const wildcard = host.startsWith('*.') ? '*.' : ''
  const name = isWhole ? domainToASCII(host.slice(wildcard.length)).replace(/\.$/, '') : ''
  // Reject a name whose last label is all digits, which is a mistyped IP address.
  if (!isHostName(name) || /(^|\.)\d+$/.test(name))
    return { problem: `expected a host name or an IP address, got ${JSON.stringify(text)}` }
  return { value: `${wildcard}${name}` }
}

const LABEL = '[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?'
const HOST_NAME = new RegExp(`^${LABEL}(\\.${LABEL})*$`, 'i')

export function isHostName(text: string): boolean {
  return text.length <= 253 && HOST_NAME.test(text)
}
