/** Which paths of the client port the dashboard serves. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createDashboard, servePage } from '../../../../src/server/dashboard/dashboard.js'

const folder = mkdtempSync(join(tmpdir(), 'quorate-dashboard-'))
let server: Server
let base = ''

beforeAll(async () => {
  mkdirSync(join(folder, 'dashboard/assets'), { recursive: true })
  writeFileSync(join(folder, 'dashboard/index.html'), 'the page')
  writeFileSync(join(folder, 'dashboard/assets/main.js'), 'the script')
  writeFileSync(join(folder, 'secret.js'), 'not to be served')
  const dashboard = createDashboard({
    ...{ folder, mayWrite: false, self: 'n1', routes: [], store: null },
    access: { names: new Set(), hasUsers: () => false },
    members: () => [],
    watchers: new Set(),
    gauges: async () => [],
    samples: () => [],
    agreedTimeMs: () => 0,
    connect: () => {
      throw new Error('connects to nobody')
    },
    admit: async () => {},
    userOf: () => '',
    requireRead: () => {},
    requireRoot: async () => {},
    passedOn: () => ({}),
    onError: () => {},
  })
  server = createServer((request, response) => {
    const gateway = (path: string) => response.end(`gateway ${path}`)
    if (!dashboard(request.url ?? '', request, response, gateway)) response.end('not the dashboard')
  })
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
})
afterAll(() => {
  server.closeAllConnections()
  server.close()
  rmSync(folder, { recursive: true })
})

const get = async (path: string) => {
  const response = await fetch(base + path, { redirect: 'manual' })
  return { status: response.status, headers: response.headers, text: await response.text() }
}
const post = async (path: string, body = '{}') => {
  const headers = { 'x-quorate-dashboard': '1' }
  const response = await fetch(base + path, { method: 'POST', headers, body })
  return { status: response.status, text: await response.text() }
}

it('leaves all other paths to other handlers', async () => {
  for (const path of [
    '/health',
    '/metrics',
    '/v3/kv/range',
    '/version',
    '/playgrounds',
    '/dashboards',
  ])
    expect((await get(path)).text, path).toBe('not the dashboard')
})

it('serves its page without inline scripts, and no file outside of its folder', async () => {
  const { text, headers } = await get('/')
  expect(text).toBe('the page')
  expect(headers.get('content-security-policy')).toContain("script-src 'self';")
  expect((await get('/assets/main.js')).text).toBe('the script')
  expect(await get('/playground')).toMatchObject({ status: 308 })
  for (const path of ['/assets/..%2f..%2fsecret.js', '/assets/%2e%2e/secret.js', '/assets/none.js'])
    expect((await get(path)).text, path).not.toContain('to be served')
})

it('reads, and writes only where that is enabled', async () => {
  expect(await post('/dashboard/v3/kv/range')).toEqual({
    status: 200,
    text: 'gateway /v3/kv/range',
  })
  for (const path of ['v3/kv/txn', 'partition', 'faults', 'save-row', 'retry-jobs', 'cancel-jobs'])
    expect(await post(`/dashboard/${path}`), path).toMatchObject({
      status: 403,
      text: expect.stringContaining('--dashboard=write'),
    })
  for (const path of ['v3/kv/put', 'v3/cluster/member/add', 'quorate.v1.Quorate/SubmitCommand'])
    expect((await post(`/dashboard/${path}`)).status, path).toBe(404)
  expect((await post('/dashboard/keys', 'no json')).status).toBe(400)
  expect((await post('/dashboard/keys', '{}')).status).toBe(400)
  expect((await get('/dashboard/cluster')).status).toBe(403)
})

it('lets the event loop turn between slow requests that are ready together', async () => {
  const count = 4
  const waiting: (() => void)[] = []
  const admit = () =>
    new Promise<void>((resolve) => {
      if (waiting.push(resolve) === count) for (const one of waiting) one()
    })
  const events: string[] = []
  const answer = () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6)
    events.push('request')
    setImmediate(() => events.push('turn'))
    return {}
  }
  const access = { names: new Set<string>(), hasUsers: () => false }
  const parts = { folder, mayWrite: false, access, admit, onError: () => {} }
  const page = servePage(parts, new Map([['/dashboard/keys', { isWrite: false, answer }]]), '')
  const slow = createServer((request, response) =>
    page('/dashboard/keys', request, response, () => {}),
  )
  await new Promise<void>((done) => slow.listen(0, '127.0.0.1', done))
  const url = `http://127.0.0.1:${(slow.address() as AddressInfo).port}`
  const init = { method: 'POST', headers: { 'x-quorate-dashboard': '1' }, body: '{}' }
  await Promise.all(Array.from({ length: count }, async () => (await fetch(url, init)).text()))
  slow.closeAllConnections()
  slow.close()
  expect(events.indexOf('turn')).toBeLessThan(events.lastIndexOf('request'))
})
