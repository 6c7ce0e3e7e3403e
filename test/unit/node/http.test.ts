/** The client port over HTTP/1.1 loads etcd's JSON gateway with the first request for it. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it } from 'vitest'
import { type HttpParts, httpListener } from '../../../src/node/ports/http.js'

it('a gateway that cannot be loaded is reported and tried again', async () => {
  const errors: string[] = []
  let broken = true
  const parts = {
    alarms: () => [],
    notReady: () => null,
    notServing: () => null,
    alive: () => true,
    metrics: async () => ({ type: 'text/plain', text: '' }),
    onError: (error: unknown, path: string) => errors.push(`${path}: ${error}`),
    get routes() {
      if (broken) throw new Error('its file is gone')
      return []
    },
  } satisfies HttpParts
  const known = {
    http: { hosts: [], origins: [] },
    listenClients: [{ host: '127.0.0.1', port: 0 }],
    advertiseClients: [],
    initialCluster: [],
  }
  const server = createServer(httpListener(known, parts))
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  const { port } = server.address() as AddressInfo
  const ask = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).status
  expect(await ask('/v3/kv/range')).toBe(500)
  expect(errors).toEqual(['/v3/kv/range: Error: its file is gone'])
  expect(await ask('/health')).toBe(200)
  broken = false
  expect(await ask('/v3/kv/range')).toBe(404)
  server.closeAllConnections()
  server.close()
})
