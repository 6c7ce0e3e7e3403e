/**
 * Protects the HTTP/1.1 port from web pages. A page in a browser can send requests to any address,
 * and its own host name can be made to point to this node (DNS rebinding). So the Host header must
 * contain a name of this node, and Origin a permitted one.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP } from 'node:net'
import { Code } from '../status.js'
import { sendError } from './status.js'

export interface CallersAllowed {
  /** Names of this node in lower case. Addresses and `localhost` are always permitted. `*`: any. */
  readonly hosts: ReadonlySet<string>
  /** `scheme://host[:port]` of permitted pages. `*`: any. */
  readonly origins: ReadonlySet<string>
}

/** Checks Host and Origin. Returns false if it has rejected the request with an error. */
export function letIn(
  request: IncomingMessage,
  response: ServerResponse,
  { hosts, origins }: CallersAllowed,
): boolean {
  const { host, origin } = request.headers
  // With TLS the browser checks the name in the certificate.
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

/** `name`, `name:port`, `1.2.3.4:port` or `[::1]:port`. */
function isOurs(host: string, hosts: ReadonlySet<string>): boolean {
  const bracketed = /^\[([^\]]*)\](?::\d*)?$/.exec(host)?.[1]
  if (bracketed !== undefined) return isIP(bracketed) === 6
  const name = host.replace(/:\d*$/, '').toLowerCase()
  // A trailing dot marks a fully qualified name, which clients use to bypass the search list.
  const isListed = hosts.has(name) || hosts.has(name.replace(/\.$/, ''))
  return isIP(name) === 4 || name === 'localhost' || isListed
}
