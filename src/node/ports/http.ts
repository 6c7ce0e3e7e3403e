/** Serves HTTP/1.1 on the client port: etcd's JSON gateway and the pages for operators. */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import type { CallTally } from '../../rpc/call-tally.js'
import { type AllowedHostsAndOrigins, checkHostAndOrigin } from '../../rpc/http/callers.js'
import type { Gateway } from '../../rpc/http/gateway.js'
import { sendError } from '../../rpc/http/status.js'
import { CLIENT_PORT_LIMITS, limitsWithin } from '../../rpc/limits.js'
import { Code } from '../../rpc/status.js'
import type { Route } from '../../rpc/types.js'
import type { WorkQueue } from '../../rpc/work-queue.js'
import type { Dashboard } from '../../server/dashboard/dashboard.js'
import { createPages, type HealthPageParts } from '../../server/http-pages.js'
import type { NodeConfig } from '../config.js'
import { memoryMax } from '../host/memory.js'

type HttpConfig = Pick<
  NodeConfig,
  'http' | 'listenClients' | 'advertiseClients' | 'initialCluster'
> &
  Partial<Pick<NodeConfig, 'listenMetrics'>>

export interface HttpParts extends HealthPageParts {
  /** Absent if this port serves no dashboard. */
  readonly dashboard?: Dashboard
  readonly routes: readonly Route[]
  readonly tally?: CallTally
  /** Called with the bytes reserved for a request or response (`GatewayOptions.onReserved`). */
  readonly onReserved?: (bytes: number) => void
  readonly jsonQueue?: WorkQueue
  readonly onError: (error: unknown, path: string) => void
}

export function httpListener(config: HttpConfig, parts: HttpParts): RequestListener {
  const callers = allowedCallersOf(config)
  const pages = createPages(parts)
  // The JSON gateway is created at its first request, because loading its descriptors would take a
  // tenth of the node's startup time.
  let gateway: Promise<Gateway> | null = null
  const makeGateway = async (): Promise<Gateway> => {
    const { createGateway } = await import('../../rpc/http/gateway.js')
    return createGateway({ ...limitsWithin(CLIENT_PORT_LIMITS, memoryMax()), ...parts })
  }
  const serveGateway = (path: string, request: IncomingMessage, response: ServerResponse) => {
    gateway ??= makeGateway()
    gateway.then(
      (find) => {
        // The caller disconnected while the gateway loaded, and no later event would say so.
        if (request.destroyed) return
        const found = find(path)
        if (found !== null) found(request, response)
        else sendError(response, { status: 404, code: Code.NOT_FOUND, message: 'no such page' })
      },
      (error: unknown) => {
        // The import can fail if an upgrade replaced the files while the node runs. Continue
        // without the JSON gateway, and try again at the next request.
        gateway = null
        parts.onError(error, path)
        sendError(response, { status: 500, code: Code.INTERNAL, message: 'internal error' })
      },
    )
  }
  return (request, response) => {
    response.on('error', () => {})
    const path = (request.url ?? '').split('?', 1)[0] ?? ''
    if (parts.dashboard?.(path, request, response, serveGateway) === true) return
    if (!checkHostAndOrigin(request, response, callers)) return
    if (request.method === 'OPTIONS') {
      response.writeHead(204, { Allow: 'POST, GET, HEAD, OPTIONS' }).end()
      return
    }
    const page = pages(path)
    if (page === null) serveGateway(path, request, response)
    else page(request, response)
  }
}

export function allowedCallersOf(config: HttpConfig): AllowedHostsAndOrigins {
  const { http, listenClients, listenMetrics = [], advertiseClients, initialCluster } = config
  const addresses = [
    ...initialCluster.map(({ address }) => address),
    ...listenClients,
    ...listenMetrics,
  ]
  const names = addresses.flatMap((address) => ('host' in address ? [address.host] : []))
  for (const address of advertiseClients) names.push(address.replace(/^https:\/\/|:\d+$/g, ''))
  return {
    hosts: new Set([...names, ...http.hosts].map((name) => name.toLowerCase())),
    origins: new Set(http.origins.map((origin) => origin.toLowerCase())),
  }
}
