import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, op } from '../../src/client/index.js'
import { createNode, type EmbeddedNode } from '../../src/index.js'
import { reserveMark } from '../../src/machine/kv/reserve.js'
import type { NodeLimits } from '../../src/node/config.js'
import { openTables, table } from '../../src/tables/index.js'
import { freePorts } from '../support/ports.js'

const QUOTA_BYTES = 256 * 1024
const HOUR = { mode: 'periodic', ms: 3_600_000 } as const

async function start(limits: Partial<NodeLimits>, more = {}): Promise<EmbeddedNode> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-full-'))
  const node = await createNode({
    dataDir,
    limits: { quotaBytes: QUOTA_BYTES, ...limits },
    ...more,
  })
  onTestFinished(() => node.close().then(() => rmSync(dataDir, { recursive: true })))
  return node
}

it.each([
  ['begins with tables', {}, false, true],
  ['has the setting', { compactWhenFull: true, autoCompaction: HOUR }, true, true],
  ['had data before', {}, true, false],
  ['has a retention', { autoCompaction: HOUR }, false, false],
  ['has the setting off', { compactWhenFull: false }, false, false],
])('history fills a store, or not, that %s', async (_what, limits, isUsed, compacts) => {
  const node = await start(limits)
  if (isUsed) await node.client.put('earlier', '')
  const db = openTables(node, { texts: table<string>() })
  onTestFinished(() => db.close())
  const overwrite = async () => {
    for (let n = 0; n < 6; n++)
      await db.write(({ texts }) => texts.set('one', 'x'.repeat(QUOTA_BYTES / 4)))
  }
  if (compacts) await overwrite()
  else await expect(overwrite()).rejects.toMatchObject({ kind: 'Refused' })
  const first = node.client.range('earlier', { revision: 2 })
  if (compacts) await expect(first).rejects.toMatchObject({ kind: 'Compacted' })
  else await first
})

it('the reserve is bounded for clients of quorate.v1, too', async () => {
  const listenClient = `127.0.0.1:${(await freePorts(1))[0]}`
  const node = await start({}, { listenClient })
  const client = new Client({ endpoints: [listenClient] })
  onTestFinished(() => client.close())
  await expect(node.client.put('large', 'x'.repeat(QUOTA_BYTES))).rejects.toThrow('space exceeded')
  await expect.poll(async () => (await node.client.alarms()).alarms).toHaveLength(1)
  const compare = [reserveMark(Buffer.from('any'))]
  const put = (key: string) =>
    client.txn({ compare, success: [op.put(key, 'x'.repeat(900_000))], failure: [] })
  await put('first')
  await put('second')
  await expect(put('third')).rejects.toThrow('space exceeded')
})
