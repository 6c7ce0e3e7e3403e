/** Validates and normalizes the target of an HTTP/1.1 request (RFC 9112, 3.2). */
import type { IncomingMessage } from 'node:http'

/**
 * Whether there are several Host headers. Such a request is rejected, because a proxy may have used
 * a different one than we would. Node itself rejects requests without any.
 */
export function hasSeveralHosts({ rawHeaders }: IncomingMessage): boolean {
  const names = rawHeaders.filter((_, i) => i % 2 === 0)
  return names.filter((name) => name.toLowerCase() === 'host').length > 1
}

/**
 * Handles requests with a whole URL as their target, as sent to a proxy. Its authority then
 * replaces the Host header.
 */
export function useOriginForm(request: IncomingMessage): void {
  const [, authority, rest = ''] = /^https?:\/\/([^/?#]*)(.*)$/i.exec(request.url ?? '') ?? []
  if (authority === undefined) return
  request.url = rest.startsWith('/') ? rest : `/${rest}`
  request.headers.host = authority
}
