/**
 * Protects the HTTP/1.1 port from web pages. A page in a browser can send requests to any address,
 * and its own host name can be made to point to this node (DNS rebinding). So the Host header must
 * contain a name of this node, and the Origin header a permitted origin.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP } from 'node:net'
import { Code } from '../status.js'
import { sendError } from './status.js'

export interface AllowedHostsAndOrigins {
  /** This node's host names in lower case, or `*`. IP addresses and `localhost` always pass. */
  readonly hosts: ReadonlySet<string>
  /** The permitted web origins as `scheme://host[:port]`, or `*` for any. */
  readonly origins: ReadonlySet<string>
}

/** Checks Host and Origin. Returns false if it has rejected the request with an error. */
export function checkHostAndOrigin(
  request: IncomingMessage,
  response: ServerResponse,
  { hosts, origins }: AllowedHostsAndOrigins,
): boolean {
  const { host, origin } = request.headers
  // Skip the Host check over TLS, where the browser verifies the name against the certificate.
  const isChecked = !('encrypted' in request.socket) && !hosts.has('*')
  if (host !== undefined && isChecked && !isOurs(host, hosts)) {
    const hint = `use the node's address, or allow the name with --host-whitelist`
    forbid(response, `Host ${JSON.stringify(host)} is not a name of this node: ${hint}`)
    return false
  }
  if (origin === undefined) return true
  if (!origins.has('*') && !origins.has(origin.toLowerCase())) {
    const hint = 'allow it with --cors'
    forbid(
      response,
      `pages from ${JSON.stringify(origin)} may not send requests to this node: ${hint}`,
    )
    return false
  }
  response.setHeader('Access-Control-Allow-Origin', origin)
  response.setHeader('Access-Control-Allow-Methods', 'POST, GET, OPTIONS')
  response.setHeader('Access-Control-Allow-Headers', 'accept, content-type, authorization')
  response.setHeader('Vary', 'Origin')
  return true
}

function forbid(response: ServerResponse, message: string): void {
  sendError(response, { status: 403, code: Code.PERMISSION_DENIED, message })
}

/** Whether a Host header (`name`, `name:port`, `1.2.3.4:port`, `[::1]:port`) may mean this node. */
function isOurs(host: string, hosts: ReadonlySet<string>): boolean {
  const bracketed = /^\[([^\]]*)\](?::\d*)?$/.exec(host)?.[1]
  if (bracketed !== undefined) return isIP(bracketed) === 6
  const name = host.replace(/:\d*$/, '').toLowerCase()
  // A trailing dot marks a fully qualified name, which clients use to bypass the search list.
  const isListed = hosts.has(name) || hosts.has(name.replace(/\.$/, ''))
  return isIP(name) === 4 || name === 'localhost' || isListed
}
