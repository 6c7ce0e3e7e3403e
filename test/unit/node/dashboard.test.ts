/** What the dashboard shows while users are on. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it } from 'vitest'
import { DEFAULT_HTTP, type NodeConfig } from '../../../src/node/config.js'
import { dashboardOf } from '../../../src/node/ports/dashboard.js'

type Parts = Parameters<typeof dashboardOf>[0]

function open(protocol: NodeConfig['protocol'], identity: object | null) {
  const config: Partial<NodeConfig> = {
    ...{ protocol, dashboard: 'read', http: DEFAULT_HTTP },
    ...{ listenClients: [], advertiseClients: [], initialCluster: [] },
  }
  const kv = { auth: { enabled: true } }
  const parts = {
    config,
    name: 'n1',
    replica: { kv },
    requests: {
      client: {},
      users: identity && { identity },
      signed: protocol === 'pbft' ? {} : null,
    },
    status: { catchingUp: () => null, diagnose: () => ({ problems: [] }) },
    tls: {},
  }
  const { dashboard } = dashboardOf(parts as unknown as Parts, [], () => {})
  if (dashboard === undefined) throw new Error('there is no dashboard')
  return dashboard
}

const HEADERS = { 'x-quorate-dashboard': '1' }

it('it is open to other machines only if each request belongs to a user', () => {
  const answerTo = (protocol: NodeConfig['protocol']): number => {
    const response = { statusCode: 0, setHeader() {}, end() {} }
    const request = {
      headers: { ...HEADERS, host: '10.0.0.1:2379' },
      socket: { remoteAddress: '10.0.0.2', localAddress: '10.0.0.1' },
    }
    const [asked, answer] = [request, response] as unknown as [IncomingMessage, ServerResponse]
    open(protocol, { enabled: true })('/dashboard/nothing', asked, answer, () => {})
    return response.statusCode
  }
  expect(answerTo('raft')).toBe(404)
  expect(answerTo('pbft')).toBe(403)
})

it('it shows no keys at a replica without a client key', async () => {
  const dashboard = open('pbft', null)
  const server = createServer((request, response) => {
    dashboard(request.url ?? '', request, response, () => {})
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  try {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/dashboard/`
    for (const path of ['keys', 'changes', 'leases', 'tables', 'rows', 'row', 'jobs']) {
      const response = await fetch(url + path, {
        method: 'POST',
        headers: HEADERS,
        body: JSON.stringify({ prefix: '', since: 0 }),
      })
      expect(await response.json()).toMatchObject({ message: 'etcdserver: permission denied' })
    }
  } finally {
    server.closeAllConnections()
    server.close()
  }
})
