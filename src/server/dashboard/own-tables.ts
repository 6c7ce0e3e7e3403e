/**
 * Serves the "Tables" tab from a node's own store. Each request gets its own client, whose calls
 * are authorized with the token or certificate of the page's user.
 */
import { OWN_NODE } from '../../client/endpoints.js'
import { EtcdClient } from '../../client/etcd/client.js'
import { LocalChannel } from '../../rpc/local-channel.js'
import { type CallContext, type Route, streaming, unary } from '../../rpc/types.js'
import { Inspector } from '../../tables/tools/inspector.js'
import { answerTables, asRpcError, textOf } from './table-answers.js'
import type { TablePath } from './table-requests.js'

/** The delay before the client is closed: a write may release its queue ticket after responding. */
const LINGER_MS = 1_000

interface Served {
  readonly routes: readonly Route[]
  onError(error: unknown, path: string): void
}

export async function serveLocalTables(
  { routes, onError }: Served,
  path: TablePath,
  fields: Readonly<Record<string, unknown>>,
  context: CallContext,
): Promise<unknown> {
  const prefix = textOf(fields, 'prefix')
  const server = {
    routes: new Map(routes.map((route) => [route.method.path, asCaller(route, context)])),
    metadata: {},
    onError,
  }
  const client = new EtcdClient({
    endpoints: [OWN_NODE],
    attemptTimeoutMs: Number.POSITIVE_INFINITY,
    dial: (endpoint) => new LocalChannel(endpoint, server),
  })
  let tables: Inspector | undefined
  try {
    tables = new Inspector(client, { prefix })
    // Use stale reads of this node's state, which work even without a quorum. They cannot show the
    // outcome of a save, so the page then asks for the latest state.
    const reading = fields.isLatest === true ? {} : ({ consistency: 'stale' } as const)
    return await answerTables(path, { tables, fields }, reading)
  } catch (error) {
    throw asRpcError(error)
  } finally {
    void tables?.close()
    setTimeout(() => client.close(), LINGER_MS).unref()
  }
}

function asCaller(route: Route, caller: CallContext): Route {
  const of = (call: CallContext): CallContext => ({
    peer: caller.peer,
    path: caller.path,
    certificate: caller.certificate,
    metadata: (key) => caller.metadata(key),
    get cancelled() {
      return call.cancelled || caller.cancelled
    },
    remainingMs: () => call.remainingMs(),
    onCancelled: (callback) => call.onCancelled(callback),
    yieldTurn: () => call.yieldTurn(),
    setTrailer: () => {},
  })
  return route.kind === 'unary'
    ? unary(route.method, (request, call) => route.handler(request, of(call)))
    : streaming(route.method, (stream, call) => route.handler(stream, of(call)))
}
