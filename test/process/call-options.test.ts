/** Options that the calls of an embedded node and of the clients do not know. */

import { expect, it, onTestFinished, vi } from 'vitest'
import { Client, op } from '../../src/client/index.js'
import { initCluster } from '../../src/index.js'
import { openTables, table } from '../../src/tables/index.js'
import { quorate } from './support/cluster.js'
import { embedded, PATIENT } from './support/embedded-nodes.js'

const ODD = { ...PATIENT, odd: 1 }

/** Returns a function that lists the calls that have warned, each with its option. */
function warnings(): () => string[] {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  return () =>
    warn.mock.calls.flatMap(
      ([text]) => /(\S+) ignores .*"(\w+)"/.exec(String(text))?.slice(1).join(' ') ?? [],
    )
}

it('each call of a node warns once', async () => {
  const warned = warnings()
  const node = await (await embedded(1)).start('n1')
  for (const text of ['a', 'b']) await node.submit(Buffer.from(text), ODD)
  await node.query(Buffer.from(''), { ...ODD, consistency: 'stale' })
  await expect(node.members.remove('n9', ODD)).rejects.toThrow()
  await expect(initCluster({ ...ODD, ...{ dataDir: 'data' }, peers: {} })).rejects.toThrow('peers')
  expect(warned()).toEqual(['submit odd', 'query odd', 'remove odd', 'initCluster odd'])
})

it('clients warn of unknown options, and of none that they or tables pass on', async () => {
  const warned = warnings()
  const node = await (await embedded(1, 'raft', true)).start('n1', { listenClient: '127.0.0.1:0' })
  const endpoints = [node.clientEndpoint!]
  const client = new Client({ endpoints, ...{ odd: 1 } })
  onTestFinished(() => client.close())
  await client.put('k', 'v', { ...ODD, prevKv: true })
  await client.range('k', { ...PATIENT, prefix: true })
  await node.client.get('k', { ...PATIENT, ...{ consistency: 'stale' } })
  await (await node.client.lock('lock', { ttl: 30, ...PATIENT })).release()
  op.put('k', 'v', { prevKv: true, ...{ ttl: 5 } })
  const db = openTables(
    { endpoints, ...{ dataDir: undefined, archive: 'folder' } },
    { rows: table() },
  )
  await db.write(() => 1, { ...PATIENT, once: 'id' })
  await db.clear('rows')
  await db.close()
  const streamed = await quorate(['get', 'k', '--stream', '--endpoints', endpoints.join()])
  expect(streamed).toMatchObject({ code: 0, stderr: '' })
  expect(warned()).toEqual([
    'Client odd',
    'put odd',
    'range consistency',
    'lock timeoutMs',
    'op.put ttl',
    'EtcdClient archive',
  ])
})
