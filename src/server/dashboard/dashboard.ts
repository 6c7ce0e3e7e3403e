/** Serves the dashboard's files and data over HTTP/1.1 on the client port, with access checks. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { join } from 'node:path'
import { toHex } from '../../base/bytes.js'
import { ByteBudget } from '../../rpc/byte-budget.js'
import { FairScheduler } from '../../rpc/fair-scheduler.js'
import { readBody } from '../../rpc/http/body.js'
import { HttpContext } from '../../rpc/http/context.js'
import { sendError, sendJson, toHttpError } from '../../rpc/http/status.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { CallContext } from '../../rpc/types.js'
import { type HttpPath, isHttpPath } from '../methods.js'
import { type AccessRules, rejection } from './access.js'
import { sendFile } from './files.js'
import { type PageRequest, pageRequests, type RequestParts } from './requests.js'

const BODY_BYTES_MAX = 64 * 1024
/** Maximum size of all request bodies that are being read. */
const BODIES_BYTES_MAX = 4 * 1024 * 1024
const TIMEOUT_MS = 5_000

/** The paths of etcd's JSON gateway that the dashboard uses, and whether each one writes. */
const GATEWAY: ReadonlyMap<string, boolean> = new Map([
  ['/v3/kv/range', false],
  ['/v3/auth/authenticate', false],
  ['/v3/kv/txn', true],
  ['/v3/lease/revoke', true],
])

export interface PageParts {
  readonly mayWrite: boolean
  readonly access: AccessRules
  /** Rejects with RpcError unless the caller meets the route's rule in HTTP_RULES. */
  admit(path: HttpPath, context: CallContext): Promise<void>
  /** The directory of the built pages: `dist/web`. */
  readonly folder: string
  onError(error: unknown, path: string): void
}

type Serve = (path: string, request: IncomingMessage, response: ServerResponse) => void

/** Serves a dashboard request. Returns false if the path does not belong to the dashboard. */
export type Dashboard = (
  path: string,
  request: IncomingMessage,
  response: ServerResponse,
  gateway: Serve,
) => boolean

export function createDashboard(parts: PageParts & RequestParts): Dashboard {
  return servePage(parts, pageRequests(parts), 'start the node with --dashboard=write')
}

/** Creates the dashboard's handler. `advice` tells the user how to enable writes. */
export function servePage(
  parts: PageParts,
  requests: ReadonlyMap<HttpPath, PageRequest>,
  advice: string,
): Dashboard {
  const bodies = new ByteBudget(BODIES_BYTES_MAX)
  const scheduler = new FairScheduler()

  const answer = async (
    path: HttpPath,
    { answer: run, bytesMax = BODY_BYTES_MAX, timeoutMs = TIMEOUT_MS }: PageRequest,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> => {
    const context = new HttpContext(request, response, { timeoutMs, scheduler })
    try {
      const body = await readBody(request, bytesMax, bodies, async () => {})
      if (body === 'too large')
        throw new RpcError(Code.RESOURCE_EXHAUSTED, 'the request is too large')
      if (body === 'overloaded')
        throw new RpcError(Code.RESOURCE_EXHAUSTED, 'too many requests at once: try again')
      await parts.admit(path, context)
      // Yield first. A listing may take milliseconds, so hundreds must not run without a break.
      await context.yieldTurn()
      const result = await run(fieldsOf(body.toString('utf8')), context)
      if (!response.closed) sendJson(response, 200, JSON.stringify(result, withHex))
    } catch (error) {
      if (!(error instanceof RpcError)) parts.onError(error, path)
      const known =
        error instanceof RpcError ? error : new RpcError(Code.INTERNAL, 'internal error')
      if (!response.closed) sendError(response, toHttpError(known))
    }
  }

  const serveData = (
    path: string,
    request: IncomingMessage,
    response: ServerResponse,
    gateway: Serve,
  ): void => {
    const hasRow = isHttpPath(path)
    const found = hasRow ? requests.get(path) : undefined
    const method = path.slice('/dashboard'.length)
    const isWrite = found?.isWrite ?? GATEWAY.get(method)
    response.setHeader('Cache-Control', 'no-store')
    if (isWrite === undefined) noSuchPage(response)
    else if (request.method !== 'POST')
      sendError(response, { status: 405, code: Code.UNIMPLEMENTED, message: 'expected POST' })
    else if (isWrite && !parts.mayWrite) {
      const message = `this dashboard is read-only: ${advice}`
      sendError(response, { status: 403, code: Code.PERMISSION_DENIED, message })
    } else if (!hasRow || found === undefined) gateway(method, request, response)
    else answer(path, found, request, response).catch(() => response.destroy())
  }

  return (path, request, response, gateway) => {
    const isData = path.startsWith('/dashboard/')
    const file = isData ? null : fileOf(path)
    if (file === null && !isData) return false
    const why = rejection(request, parts.access, isData)
    if (why !== null && !isData)
      response.writeHead(403, { 'Content-Type': 'text/plain; charset=utf-8' }).end(`${why}\n`)
    else if (why !== null)
      sendError(response, { status: 403, code: Code.PERMISSION_DENIED, message: why })
    else if (file === null) serveData(path, request, response, gateway)
    else if (path === '/playground') response.writeHead(308, { Location: '/playground/' }).end()
    else {
      const [page, name] = file
      sendFile(join(parts.folder, page), name, request, response).then(
        (isSent) => {
          if (!isSent) noSuchPage(response)
        },
        () => response.destroy(),
      )
    }
    return true
  }
}

/** Maps a URL path to an app (dashboard or playground) and a file in its directory, or to null. */
function fileOf(path: string): readonly [page: string, name: string] | null {
  if (path === '/' || path.startsWith('/assets/'))
    return ['dashboard', path.slice(1) || 'index.html']
  const found = /^\/playground(?:\/(.*))?$/.exec(path)
  return found === null ? null : ['playground', found[1] || 'index.html']
}

function noSuchPage(response: ServerResponse): void {
  sendError(response, { status: 404, code: Code.NOT_FOUND, message: 'no such page' })
}

/** Parses a request body as a JSON object. Throws RpcError if it is not one. */
function fieldsOf(text: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(text || '{}')
    if (typeof value === 'object' && value !== null) return { ...value }
  } catch {}
  throw new RpcError(Code.INVALID_ARGUMENT, 'expected a JSON object')
}

/**
 * A JSON replacer that converts bytes to hex. It reads the original from `this`, because a Buffer's
 * `toJSON` has already replaced `value`.
 */
function withHex(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const given = this[key]
  return given instanceof Uint8Array ? toHex(given) : value
}
