/** Serves the static files of the dashboard and playground, which `scripts/web.mjs` builds. */
import { readFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { extname, join } from 'node:path'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'

const TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
}

/** Security headers that forbid inline scripts, content from other sites, and being framed. */
export const PAGE_HEADERS = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; worker-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'X-Content-Type-Options': 'nosniff',
  'X-Frame-Options': 'DENY',
  'Referrer-Policy': 'no-referrer',
} as const

/** Matches the file names that the build creates. None can escape the directory. */
const FILE = /^(?:assets\/)?[A-Za-z0-9_-][A-Za-z0-9_.-]*$/
const compress = promisify(gzip)

/** Sends the file at the path `file` below `folder`. Resolves to false if it does not exist. */
export async function sendFile(
  folder: string,
  file: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<boolean> {
  const type = TYPES[extname(file)]
  if (type === undefined || !FILE.test(file)) return false
  const bytes = await readFile(join(folder, file)).catch(() => null)
  if (bytes === null) return false
  const isZipped = /\bgzip\b/.test(String(request.headers['accept-encoding']))
  const body = isZipped ? await compress(bytes) : bytes
  response.writeHead(200, {
    ...PAGE_HEADERS,
    'Content-Type': type,
    'Content-Length': body.length,
    // Assets can be cached forever, because their names change with their content.
    'Cache-Control': file.startsWith('assets/') ? 'max-age=31536000, immutable' : 'no-cache',
    Vary: 'Accept-Encoding',
    ...(isZipped ? { 'Content-Encoding': 'gzip' } : {}),
  })
  response.end(request.method === 'HEAD' ? undefined : body)
  return true
}
