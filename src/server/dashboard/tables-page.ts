/** Serves the dashboard's "Tables" tab without a node, on a loopback port. */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { ClusterAnswer } from '../../diagnostics/dashboard-answers.js'
import type { TablesNotice } from '../../diagnostics/dashboard-tables.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { Inspector } from '../../tables/tools/inspector.js'
import type { Overview } from '../../tables/tools/inspector-api.js'
import type { HttpPath } from '../methods.js'
import { PAGE_HEADER } from './access.js'
import { type PageParts, servePage } from './dashboard.js'
import type { PageRequest } from './requests.js'
import { answerTables } from './table-answers.js'
import { tableRequests } from './table-requests.js'

const HOST = '127.0.0.1'
const KEY_BYTES = 16
const CONNECTIONS_MAX = 100
/**
 * The timeout for reading the tables' overview. It is short, because the dashboard shows that the
 * tables are unreachable only after it.
 */
const NOTICE_TIMEOUT_MS = 2_000

export interface TablesPageParts extends Pick<PageParts, 'mayWrite' | 'folder' | 'onError'> {
  readonly tables: Inspector
  readonly prefix: string
  /** Describes where the tables are stored, for display. */
  readonly place: string
  /** The port to listen on. 0 picks a free port. */
  readonly port: number
  /** Whether a command runs the directory's node, because no application has it open. */
  isBorrowed(): boolean
}

/** Starts the server. Rejects with the system's error if it cannot listen. */
export async function serveTablesPage(
  parts: TablesPageParts,
): Promise<{ readonly url: string; close(): void }> {
  const { tables, prefix, place, mayWrite } = parts
  // The dashboard has the CLI command's permissions, so a secret key keeps other local users out.
  const key = randomBytes(KEY_BYTES).toString('hex')
  const admit: PageParts['admit'] = async (_path, context) => {
    if (timingSafeEqual(digestOf(context.metadata(PAGE_HEADER) ?? ''), digestOf(key))) return
    const message = 'Open the full URL that `quorate tables dashboard` has printed, with its key.'
    throw new RpcError(Code.PERMISSION_DENIED, message)
  }
  const cluster = async (): Promise<ClusterAnswer> => {
    const overview = await tables.overview({ timeoutMs: NOTICE_TIMEOUT_MS }).catch(() => null)
    const notice = { prefix, queues: overview === null ? [] : queuesOf(overview) }
    const application =
      overview === null ? 'unresponsive' : parts.isBorrowed() ? 'stopped' : 'running'
    const withoutNodes = { self: '', user: '', hasKeys: true, nodes: [], samples: [] }
    return { ...withoutNodes, mayWrite, tables: [notice], place, application }
  }
  const requests = new Map<HttpPath, PageRequest>([
    ['/dashboard/cluster', { isWrite: false, answer: cluster }],
    ...tableRequests((path, fields) => answerTables(path, { tables, fields })),
  ])
  const access = { names: new Set<string>(), hasUsers: () => false }
  const page = servePage({ ...parts, access, admit }, requests, 'start it without --read-only')
  const server = createServer((request, response) => {
    response.on('error', () => {})
    const notFound = (): void => void response.writeHead(404).end()
    const [path = ''] = (request.url ?? '').split('?', 1)
    if (!page(path, request, response, notFound)) notFound()
  })
  server.maxConnections = CONNECTIONS_MAX
  await once(server.listen(parts.port, HOST), 'listening')
  return {
    url: `http://${HOST}:${Object(server.address()).port}/?key=${key}`,
    close: () => server.close().closeAllConnections(),
  }
}

function queuesOf({ queues, crons }: Overview): TablesNotice['queues'] {
  const since = (date: Date | undefined) =>
    Math.max(0, Date.now() - (date?.getTime() ?? Date.now()))
  const all = [
    ...queues.map(({ name, dead, oldestDueAt }) => ({ name, dead, waitedMs: since(oldestDueAt) })),
    ...crons.map(({ name, nextAt, isRunning }) => ({
      name: `${name}~cron`,
      dead: 0,
      waitedMs: isRunning ? 0 : since(nextAt),
    })),
  ]
  return all.filter(({ dead, waitedMs }) => dead + waitedMs > 0)
}

const digestOf = (text: string): Buffer => createHash('sha256').update(text).digest()
