/** Options that the calls of an embedded node and of the clients do not know. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, op } from '../../src/client/index.js'
import { initCluster } from '../../src/index.js'
import { openTables, table } from '../../src/tables/index.js'
import { quorate } from './support/cluster.js'
import { embedded, PATIENT } from './support/embedded-nodes.js'

const ODD = { ...PATIENT, odd: 1 }

const unknown = (kind: string, call: string, option = 'odd') => ({
  kind,
  message: expect.stringContaining(`${call} has the unknown option "${option}"`),
})

it('each call of a node rejects an unknown option', async () => {
  const node = await (await embedded(1)).start('n1')
  const calls = {
    submit: () => node.submit(Buffer.from('a'), ODD),
    query: () => node.query(Buffer.from(''), { ...ODD, consistency: 'stale' }),
    remove: () => node.members.remove('n9', ODD),
    initCluster: () => initCluster({ ...ODD, ...{ dataDir: 'data' }, peers: {} }),
  }
  for (const [name, call] of Object.entries(calls))
    await expect(call()).rejects.toMatchObject(unknown('Invalid', name))
  await node.submit(Buffer.from('b'), { ...PATIENT, ...{ odd: undefined } })
  await Reflect.apply(node.close, node, ['SIGTERM'])
})

it('clients reject unknown options, but none that they or tables pass on', async () => {
  const node = await (await embedded(1, 'raft', true)).start('n1', { listenClient: '127.0.0.1:0' })
  const endpoints = [node.clientEndpoint!]
  const client = new Client({ endpoints, ...{ odd: undefined } })
  onTestFinished(() => client.close())
  const calls: [string, string, () => Promise<unknown>][] = [
    ['Client', 'odd', async () => new Client({ endpoints, ...{ odd: 1 } })],
    ['put', 'odd', () => client.put('k', 'v', { ...ODD, prevKv: true })],
    ['status', 'odd', () => client.status(endpoints.join(), ODD)],
    ['leases', 'odd', () => node.client.leases(ODD)],
    [
      'range',
      'consistency',
      () => node.client.get('k', { ...PATIENT, ...{ consistency: 'stale' } }),
    ],
    ['lock', 'timeoutMs', () => node.client.lock('lock', { ttl: 30, ...PATIENT })],
    ['op.put', 'ttl', async () => op.put('k', 'v', { prevKv: true, ...{ ttl: 5 } })],
  ]
  for (const [name, option, call] of calls)
    await expect(call()).rejects.toMatchObject(unknown('InvalidRequest', name, option))
  expect((await client.range('k', { ...PATIENT, prefix: true })).count).toBe(0)
  await (await node.client.lock('lock', { ttl: 30 })).release()

  const layout = { rows: table() }
  await using odd = openTables({ endpoints, ...{ archive: 'folder' } }, layout, { onError() {} })
  await expect(odd.open()).rejects.toThrow('EtcdClient has the unknown option "archive"')
  await using db = openTables({ endpoints, ...{ dataDir: undefined } }, layout)
  await db.write(() => 1, { ...PATIENT, once: 'id' })
  await db.clear('rows')
  const streamed = await quorate(['get', 'k', '--stream', '--endpoints', endpoints.join()])
  expect(streamed).toMatchObject({ code: 0, stderr: '' })
})

it('tables reject an unknown option of their node, even if another holds the directory', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-options-'))
  onTestFinished(() => rmSync(dataDir, { recursive: true }))
  await using holder = openTables({ dataDir }, {})
  await holder.open()
  await using odd = openTables({ dataDir, ...{ odd: 1 } }, {}, { onError() {} })
  await expect(odd.open()).rejects.toThrow('the option odd is unknown')
})
