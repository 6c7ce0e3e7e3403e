/** The ports of embedded nodes and tables. rules.test.ts has the rule's cases. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest'
import { createNode } from '../../../src/node/create-node.js'
import { openTables, table } from '../../../src/tables/index.js'
import { freePorts } from '../../support/ports.js'

const OPEN = { listenClient: '0.0.0.0:0', advertiseClient: 'db:1' }
const REFUSAL = /^listenClient: everybody .* insecure: true$/

let root = ''
let dataDir = ''
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-open-ports-'))
  dataDir = join(root, 'data')
})
afterEach(() => rmSync(root, { recursive: true }))

function tablesWith(options: object) {
  const db = openTables({ dataDir, ...options }, { users: table() }, { onError: () => {} })
  onTestFinished(() => db.close())
  return db
}

it('an open client port is rejected before the directory is created', async () => {
  await expect(createNode({ dataDir, ...OPEN })).rejects.toThrow(REFUSAL)
  await expect(tablesWith(OPEN).open()).rejects.toThrow(REFUSAL)
  expect(readdirSync(root)).toEqual([])
})

it('tables reject an open client port beside a holder, and take no lock without one', async () => {
  const holder = tablesWith({})
  await holder.open()
  await expect(tablesWith(OPEN).open()).rejects.toThrow(REFUSAL)
  await holder.close()
  const files = () =>
    readdirSync(dataDir, { withFileTypes: true }).map((one) => [
      one.name,
      one.isFile() && readFileSync(join(dataDir, one.name), 'latin1'),
    ])
  const before = files()
  await expect(tablesWith(OPEN).open()).rejects.toThrow(REFUSAL)
  expect(files()).toEqual(before)
})

it('a metrics port without a client port serves probes, but no rows', async () => {
  const listenMetrics = `127.0.0.1:${(await freePorts(1))[0]}`
  const statusOf = async (path: string, init?: RequestInit) =>
    (await fetch(`http://${listenMetrics}${path}`, init)).status
  const db = tablesWith({ listenMetrics })
  await db.write(({ users }) => users.set('ada', 1))
  for (const path of ['/readyz', '/livez', '/metrics'])
    await expect.poll(() => statusOf(path)).toBe(200)
  expect(await statusOf('/v3/kv/range', { method: 'POST', body: '{"key":"YQ=="}' })).toBe(404)
  expect(await statusOf('/')).toBe(404)
  await db.close()
  await expect(statusOf('/livez')).rejects.toThrow()
})
