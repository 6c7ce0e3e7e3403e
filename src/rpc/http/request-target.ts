/** Validates and normalizes the target of an HTTP/1.1 request (RFC 9112, 3.2). */
import type { IncomingMessage } from 'node:http'

/**
 * Whether there are several Host headers. Such a request is rejected, because a proxy may have used
 * a different one than we would. Node itself rejects a request without a Host header.
 */
export function hasSeveralHosts({ rawHeaders }: IncomingMessage): boolean {
  const names = rawHeaders.filter((_, i) => i % 2 === 0)
  return names.filter((name) => name.toLowerCase() === 'host').length > 1
}

/**
 * Rewrites a request whose target is a whole URL, as sent to a proxy, into a path. The URL's
 * authority replaces the Host header.
 */
export function useOriginForm(request: IncomingMessage): void {
  const [, authority, rest = ''] = /^https?:\/\/([^/?#]*)(.*)$/i.exec(request.url ?? '') ?? []
  if (authority === undefined) return
  request.url = rest.startsWith('/') ? rest : `/${rest}`
  request.headers.host = authority
}
