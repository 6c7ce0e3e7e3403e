/**
 * Decides who may use the dashboard. A page of another site can make its visitor's browser send
 * requests here, and can point its own host name at this address (DNS rebinding). Both are
 * rejected, whoever the visitor is.
 */
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { certificateOf } from '../../rpc/tls/acceptor.js'

export type DashboardMode = 'off' | 'read' | 'write'

/**
 * A header that the page sends with every request for data. A page of another site cannot, unless
 * this node allows it.
 */
export const PAGE_HEADER = 'x-quorate-dashboard'

/** Headers of proxies. A request with one of them does not come from this machine. */
const FORWARDED = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via'] as const

export type DashboardRequest = Pick<IncomingMessage, 'headers' | 'socket'>

export interface AccessRules {
  /** Names of this node in lower case. */
  readonly names: ReadonlySet<string>
  /** Whether each request is checked against the permissions of its user. */
  hasUsers(): boolean
}

/** Returns why the request is rejected, or null. `isData`: it asks for data, not a file. */
export function rejection(
  request: DashboardRequest,
  rules: AccessRules,
  isData: boolean,
): string | null {
  const { headers, socket } = request
  const host = headers.host ?? ''
  const isSecure = 'encrypted' in socket
  // Over TLS the browser has compared the name with the certificate.
  if (!isSecure && !isOwnName(host, rules.names))
    return `Host ${JSON.stringify(host)} is not a name of this node: use its address instead`
  if (isData && !isOwnPage(headers, `${isSecure ? 'https' : 'http'}://${host}`))
    return "only this node's own page may send this request"
  if (isLocal(request) || certificateOf(socket) !== null || rules.hasUsers()) return null
  return (
    'the dashboard is accessible from the machine of its node, and elsewhere to callers with a certificate or a login. ' +
    'From here: ssh -L 2379:127.0.0.1:2379 THE-MACHINE, then open http://127.0.0.1:2379/'
  )
}

function isOwnPage(headers: IncomingMessage['headers'], own: string): boolean {
  const { origin } = headers
  return headers[PAGE_HEADER] !== undefined && (origin === undefined || origin === own)
}

function isLocal({ headers, socket }: DashboardRequest): boolean {
  if (FORWARDED.some((name) => headers[name] !== undefined)) return false
  const { remoteAddress, localAddress } = socket
  // A Unix socket has no address.
  if (remoteAddress === undefined || remoteAddress === localAddress) return true
  return /^(::ffff:)?127\.|^::1$/.test(remoteAddress)
}

/** `name`, `name:port`, `1.2.3.4:port` or `[::1]:port`. */
function isOwnName(host: string, names: ReadonlySet<string>): boolean {
  const name = host.replace(/:\d*$/, '').toLowerCase()
  return name === 'localhost' || isIP(name.replace(/^\[|\]$/g, '')) !== 0 || names.has(name)
}
