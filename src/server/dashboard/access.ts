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
 * A header that the dashboard sends with every data request. A page of another site cannot set it,
 * unless this node allows that through CORS.
 */
export const PAGE_HEADER = 'x-quorate-dashboard'

/** Headers that proxies add. A request with any of them does not count as local. */
const FORWARDED = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via'] as const

export type DashboardRequest = Pick<IncomingMessage, 'headers' | 'socket'>

export interface AccessRules {
  /** This node's host names, in lower case. */
  readonly names: ReadonlySet<string>
  /** Whether authentication is enabled, so that each request is checked against its user. */
  hasUsers(): boolean
}

/** Returns why a dashboard request is rejected, or null. `isData` is false for static files. */
export function rejection(
  request: DashboardRequest,
  rules: AccessRules,
  isData: boolean,
): string | null {
  const { headers, socket } = request
  const host = headers.host ?? ''
  const isSecure = 'encrypted' in socket
  // Skip the Host check over TLS, where the browser verifies the name against the certificate.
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
  // A client without an address uses a Unix socket, and so is local.
  if (remoteAddress === undefined || remoteAddress === localAddress) return true
  return /^(::ffff:)?127\.|^::1$/.test(remoteAddress)
}

/** Whether a Host header (`name`, `name:port`, `1.2.3.4:port`, `[::1]:port`) may mean this node. */
function isOwnName(host: string, names: ReadonlySet<string>): boolean {
  const name = host.replace(/:\d*$/, '').toLowerCase()
  return name === 'localhost' || isIP(name.replace(/^\[|\]$/g, '')) !== 0 || names.has(name)
}
