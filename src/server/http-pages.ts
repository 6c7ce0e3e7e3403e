/**
 * HTTP endpoints on the client port for operators and scripts, in etcd's formats: /version,
 * /health, /livez, /readyz and /metrics.
 */
import type { RequestListener, ServerResponse } from 'node:http'
import { sendError } from '../rpc/http/status.js'
import { Code } from '../rpc/status.js'
import { ETCD_VERSION } from './etcd/version.js'
import type { OpenPath } from './methods.js'

export interface HealthPageParts {
  /** Returns why writes and linearizable reads are not served now, or null. */
  notReady(): string | null
  /** Checks for a quorum. Resolves within a bounded time, with null if a quorum has responded. */
  noQuorum?(): Promise<string | null>
  /** Returns why not even stale reads are served, or null. */
  notServing(): string | null
  /** Returns why this member's state may be wrong, or null. */
  suspect?(): string | null
  /** The active alarms by etcd's names. */
  alarms(): readonly string[]
  /** False if the process has failed or is about to exit. */
  alive(): boolean
  /** Called for each request of `/health`. */
  probed?(healthy: boolean): void
  /** Called after each check of `/livez` or `/readyz`. */
  checked?(type: ProbeType, name: string, passed: boolean): void
  metrics(): Promise<{ readonly type: string; readonly text: string }>
}

export type ProbeType = 'livez' | 'readyz'

/** A health check. Returns the problem, or null if the check passes. */
type Check = () => string | null | Promise<string | null>

type Page = (response: ServerResponse, asked: URLSearchParams) => void | Promise<void>

/** The paths served here. They authenticate no caller, so each must be OPEN in HTTP_RULES. */
type PagePath = OpenPath | `/${ProbeType}/${string}`

/** Returns the handler for a health, version or metrics path, or null for any other path. */
export type Pages = (path: string) => RequestListener | null

export function createPages(parts: HealthPageParts): Pages {
  const linearizable = linearizableCheck(parts)
  const pages: ReadonlyMap<string, Page> = new Map<PagePath, Page>([
    ['/version', sendVersion],
    [
      '/health',
      async (response, asked) => {
        const isLocal = asked.get('serializable') === 'true'
        const problem =
          alarmed(parts.alarms(), asked) ??
          (asked.getAll('exclude').includes('CORRUPT') ? null : parts.suspect?.()) ??
          (isLocal ? parts.notServing() : await linearizable())
        parts.probed?.(problem === null)
        sendHealth(response, problem)
      },
    ],
    ...probePages(parts, linearizable),
    [
      '/metrics',
      async (response) => {
        const { type, text } = await parts.metrics()
        send(response, 200, type, text)
      },
    ],
  ])
  return (path) => {
    const page = pages.get(path)
    if (page === undefined) return null
    return (request, response) => {
      if (request.method !== 'GET' && request.method !== 'HEAD') {
        response.setHeader('Allow', 'GET, HEAD')
        const message = `expected GET, got ${request.method}`
        sendError(response, { status: 405, code: Code.UNIMPLEMENTED, message })
        return
      }
      const { searchParams } = new URL(request.url ?? '', 'http://node')
      Promise.resolve(page(response, searchParams)).catch(() => response.destroy())
    }
  }
}

/** Returns an active alarm, or null. `?exclude=NOSPACE` ignores alarms of that kind. */
function alarmed(alarms: readonly string[], asked: URLSearchParams): string | null {
  const excluded = new Set(asked.getAll('exclude'))
  const raised = alarms.find((alarm) => !excluded.has(alarm))
  return raised === undefined ? null : `ALARM ${raised}`
}

/** Returns `/livez` and `/readyz`, and a page for each of their checks, with etcd's names. */
function probePages(parts: HealthPageParts, linearizable: Check): [path: PagePath, page: Page][] {
  const serving = () => parts.notServing()
  const probes: { readonly [type in ProbeType]: ReadonlyMap<string, Check> } = {
    livez: new Map([['serializable_read', () => (parts.alive() ? null : 'the node is stopping')]]),
    // NOSPACE does not fail the readiness check, because a full store still serves reads.
    readyz: new Map<string, Check>([
      ['data_corruption', () => (parts.alarms().includes('CORRUPT') ? 'ALARM CORRUPT' : null)],
      ['serializable_read', serving],
      ['linearizable_read', linearizable],
    ]),
  }
  return (['livez', 'readyz'] as const).flatMap((type) => {
    const checks = probes[type]
    const page =
      (names: readonly string[]): Page =>
      async (response, asked) => {
        const excluded = new Set(asked.getAll('exclude'))
        const lines = await Promise.all(
          names
            .filter((name) => !excluded.has(name))
            .map(async (name) => ({ name, problem: (await checks.get(name)?.()) ?? null })),
        )
        for (const { name, problem } of lines) parts.checked?.(type, name, problem === null)
        sendProbe(response, lines, asked.has('verbose'))
      }
    const names = [...checks.keys()]
    const all: [PagePath, Page] = [`/${type}`, page(names)]
    return [all, ...names.map((name): [PagePath, Page] => [`/${type}/${name}`, page([name])])]
  })
}

/**
 * Returns the check for a quorum. As in etcd, every probe runs it, because a member notices a lost
 * majority only after a timeout. Probes need no login, so to bound the load, all that arrive during
 * one check share the next.
 */
function linearizableCheck(parts: HealthPageParts): Check {
  let current: Promise<unknown> = Promise.resolve()
  let next: Promise<string | null> | null = null
  const ask = async () => {
    next = null
    return parts.notReady() ?? (await parts.noQuorum?.()) ?? null
  }
  return () => {
    const known = parts.notReady()
    if (known !== null) return known
    next ??= current.then(ask, ask)
    current = next
    return next
  }
}

function sendVersion(response: ServerResponse): void {
  const body = JSON.stringify({ etcdserver: ETCD_VERSION, etcdcluster: ETCD_VERSION })
  send(response, 200, 'application/json', body)
}

/** Sends the /health response. `health` is a string, because clients compare it with "true". */
function sendHealth(response: ServerResponse, problem: string | null): void {
  const body = JSON.stringify({ health: String(problem === null), reason: problem ?? '' })
  send(response, problem === null ? 200 : 503, 'application/json', body)
}

/** Sends a /livez or /readyz response. It lists the checks after a failure, or with `?verbose`. */
function sendProbe(
  response: ServerResponse,
  checks: readonly { readonly name: string; readonly problem: string | null }[],
  isVerbose: boolean,
): void {
  const failed = checks.some(({ problem }) => problem !== null)
  const lines = checks.map(({ name, problem }) =>
    problem === null ? `[+]${name} ok\n` : `[-]${name} failed: ${problem}\n`,
  )
  const body = `${failed || isVerbose ? lines.join('') : ''}${failed ? '' : 'ok\n'}`
  send(response, failed ? 503 : 200, 'text/plain; charset=utf-8', body)
}

function send(response: ServerResponse, status: number, type: string, body: string): void {
  response.writeHead(status, {
    'Content-Type': type,
    'Content-Length': Buffer.byteLength(body),
    'X-Content-Type-Options': 'nosniff',
  })
  response.end(body)
}
