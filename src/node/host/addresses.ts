/** Binds a server to its addresses, compares them, and writes them as text. */
import { messageOf } from '../../base/error-code.js'
import { NodeError, USAGE } from '../../replica/errors.js'
import type { Security, Server } from '../../rpc/types.js'
import type { Address, InitialMember, ListenAddress } from '../config.js'

/**
 * Opens all addresses or none. Returns the first TCP address, otherwise the first socket. Throws
 * NodeError.
 */
export async function bind(
  server: Server,
  addresses: readonly ListenAddress[],
  what: string,
): Promise<string> {
  const opened = new Set<string>()
  for (const address of addresses) {
    try {
      if ('path' in address)
        await server.listenSocket(address.path, address.secure === true ? 'tls' : 'plaintext')
      else if (address.port === 0 || !opened.has(canonical(hostPort(address)))) {
        opened.add(canonical(hostPort(address)))
        const listen = (host: string) =>
          server.listen(host, address.port, securityOf(address, addresses))
        if (address.dualStack === true) await listen('::').catch(() => listen('0.0.0.0'))
        else await listen(address.host).catch((error) => orIPv4(error, address.host, listen))
      }
    } catch (error) {
      await server.close(0)
      throw listenError(what, hostPort(address), messageOf(error))
    }
  }
  const first = addresses.find((one) => 'host' in one) ?? addresses[0]
  if (first === undefined) return ''
  if ('path' in first) return endpointOf(first)
  const named = first.dualStack === true ? { host: first.host } : {}
  return endpointOf({ ...first, ...server.address, ...named })
}

/** Falls back from `::` to `0.0.0.0` if the kernel has no IPv6. */
function orIPv4<T>(error: unknown, host: string, listen: (host: string) => Promise<T>): Promise<T> {
  if (canonical(host) !== '::' || !messageOf(error).includes('EAFNOSUPPORT')) throw error
  return listen('0.0.0.0')
}

/** Returns whether a port speaks plaintext or TLS. A port listed with both schemes accepts both. */
function securityOf(address: Address, all: readonly ListenAddress[]): Security {
  const spoken = new Set(
    all.flatMap((one) => (isSameAddress(one, address) ? [one.secure === true] : [])),
  )
  if (address.port === 0 || spoken.size === 1) return address.secure === true ? 'tls' : 'plaintext'
  return 'either'
}

/** Returns the endpoint for clients: `host:port`, `https://host:port`, or the URL of a socket. */
export function endpointOf(address: ListenAddress): string {
  if ('path' in address) return `unix${address.secure === true ? 's' : ''}://${address.path}`
  return `${address.secure === true ? 'https://' : ''}${hostPort(address)}`
}

/** Returns `host:port`, or the path of a Unix socket. */
export function hostPort(address: ListenAddress): string {
  if ('path' in address) return address.path
  const { host, port } = address
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

export function addressesOf({ address, others = [] }: InitialMember): readonly ListenAddress[] {
  return [address, ...others]
}

/**
 * Returns a host, `host:port` or URL with its IPv6 address in the shortest form (RFC 5952). Use it
 * only to compare: ids are derived from addresses as they were written.
 */
export function canonical(text: string): string {
  const shortest = (host: string): string =>
    URL.canParse(`x://[${host}]`) ? new URL(`x://[${host}]`).hostname.slice(1, -1) : host
  return /^[0-9a-f:.]+$/i.test(text)
    ? shortest(text)
    : text.replace(/(?<=^\[|^https?:\/\/\[)[0-9a-f:.]+(?=\])/i, shortest)
}

export function isSameAddress(a: ListenAddress, b: ListenAddress): boolean {
  if ('path' in a || 'path' in b) return 'path' in a && 'path' in b && a.path === b.path
  return a.port === b.port && canonical(a.host) === canonical(b.host)
}

export function hasUrl(urls: readonly string[], url: string): boolean {
  return urls.some((one) => canonical(one) === canonical(url))
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || canonical(host) === '::1' || /^127(\.[0-9]{1,3}){3}$/.test(host)
}

/** Whether the host stands for all interfaces, so that it cannot be used to reach this node. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || canonical(host) === '::'
}

export function listenError(what: string, where: string, why: string): NodeError {
  return new NodeError(USAGE, `${what} cannot listen on ${where}: ${why}; ${remedyFor(why)}`)
}

function remedyFor(why: string): string {
  if (why.includes('EAI_AGAIN')) return 'start again once the DNS server responds'
  return /EADDRNOTAVAIL|ENOTFOUND/.test(why)
    ? 'use an address of this machine'
    : 'choose another port'
}
