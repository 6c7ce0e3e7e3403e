/** What a data directory remembers: its limits and its archive. */
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { connectToDirectory } from '../../src/client/directory.js'
import { EtcdClient } from '../../src/client/index.js'
import { createNode, type EmbeddedNode, type SoleNodeOptions } from '../../src/index.js'
import { readArchiveRecord } from '../../src/node/data/archive-record.js'
import { realDisk } from '../../src/node/host/disk.js'
import { borrowDirectory } from '../../src/node/shared/borrow.js'
import { openTables } from '../../src/tables/index.js'
import { quorate } from './support/cluster.js'
import { embedded, PATIENT, POLL } from './support/embedded-nodes.js'

const QUIET = { info() {}, warn() {}, error() {} }
const warnings = (node: EmbeddedNode) => expect.poll(() => node.status().warnings?.join(), POLL)
const sent = (node: EmbeddedNode) => expect.poll(() => node.status().archiveBehindMs, POLL).toBe(0)

async function site() {
  const { root } = await embedded(1)
  const [dataDir, mount] = [join(root, 'data'), join(root, 'mount')]
  const archive = join(mount, 'app')
  mkdirSync(mount)
  const start = async (options: Partial<SoleNodeOptions> = {}) => {
    const node = await createNode({ dataDir, log: QUIET, ...options })
    onTestFinished(() => node.close())
    await node.leaderKnown(PATIENT)
    await node.client.put('key', 'value')
    if (options.archive !== undefined && readdirSync(mount).length > 0) await sent(node)
    return node
  }
  return {
    ...{ root, dataDir, mount, archive, start },
    runOnce: async (options: Partial<SoleNodeOptions>) => (await start(options)).close(),
    set: (key: string, ...flags: string[]) =>
      quorate(['tables', 'set', 'rows', key, '1', '--create', '--data-dir', dataDir, ...flags]),
    objects: () => readdirSync(mount, { recursive: true }),
    unmount() {
      renameSync(mount, `${mount}.disk`)
      mkdirSync(mount)
    },
    async archived(prefix: string) {
      const node = await start({ dataDir: join(root, 'restored'), restoreFrom: archive })
      return (await node.client.range(prefix, { prefix: true })).kvs.length
    },
  }
}

/** Returns a client of the node as a command runs it. */
async function borrowed(dataDir: string): Promise<EtcdClient> {
  const end = new AbortController()
  const running = borrowDirectory(dataDir, { signal: end.signal, archive: undefined, warn() {} })
  await expect.poll(() => connectToDirectory(dataDir), POLL).not.toBeNull()
  const client = new EtcdClient((await connectToDirectory(dataDir))!.clientOptions)
  onTestFinished(() => {
    client.close()
    end.abort()
    return running
  })
  return client
}

it("a command has the program's quota and compaction", async () => {
  const { dataDir, runOnce } = await site()
  const autoCompaction = { mode: 'periodic', ms: 500 } as const
  await runOnce({ limits: { quotaBytes: 1.5e6, autoCompaction } })
  const client = await borrowed(dataDir)
  await client.put('large', new Uint8Array(1e6))
  await expect
    .poll(() => client.get('key', { revision: 2 }).catch(String), POLL)
    .toMatch(/compacted/)
  await expect(client.put('more', new Uint8Array(1e6))).rejects.toThrow(/space/)
})

it("a command has the default quota of the program's memory", async () => {
  const { dataDir, runOnce } = await site()
  await runOnce({ listenClient: '127.0.0.1:0' })
  const file = join(dataDir, 'node.limits')
  writeFileSync(file, readFileSync(file, 'utf8').replace(/(?<="defaultQuotaBytes": )\d+/, '500000'))
  await expect((await borrowed(dataDir)).put('large', new Uint8Array(1e6))).rejects.toThrow(/space/)
})

it('a command writes only to an archive that it is given, and warns if the archive lacks its changes', async () => {
  const { dataDir, archive, runOnce, set, objects, archived, unmount } = await site()
  await runOnce({ archive: { to: archive, keep: '30d' } })
  const before = objects()
  expect(await set('a')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining(`without --archive, changes are not archived to ${archive}`),
  })
  expect(await set('b', '--archive', `${archive}2`)).toMatchObject({ code: 2 })
  expect(objects()).toEqual(before)
  // A slow start is mentioned.
  const stderr = expect.stringMatching(/^(quorate: waiting: .*\n)*$/)
  expect(await set('c', '--archive', archive)).toMatchObject({ code: 0, stderr })
  expect(await archived('/tables/rows/')).toBe(2)
  expect(readArchiveRecord(dataDir, realDisk)?.keepMs).toBe(30 * 86_400_000)
  unmount()
  expect((await set('d', '--archive', archive)).stderr).toMatch(/lacks the last changes.*empty/)
})

it('a copy without the archive reports that until it is detached', async () => {
  const { root, dataDir, archive, start, runOnce, set, objects } = await site()
  const original = join(root, 'original')
  await runOnce({ dataDir: original, archive })
  cpSync(original, dataDir, { recursive: true })
  const before = objects()
  const node = await start()
  await warnings(node).toContain(`sends no changes to the archive ${archive}`)
  expect((await set('a', '--archive', archive)).stderr).toContain('runs the node without it')
  expect(await quorate(['snapshot', 'detach', dataDir])).toMatchObject({ code: 0 })
  await warnings(node).toBe('')
  await node.close()
  expect((await start()).status().warnings).toEqual([])
  expect(objects()).toEqual(before)
})

it('a folder that is unmounted under a running node gets nothing, and all once it is back', async () => {
  const { mount, archive, start, objects, unmount, archived } = await site()
  const node = await start({ archive })
  await sent(node)
  unmount()
  await node.client.put('later', 'value')
  await warnings(node).toContain('has become empty')
  expect(objects()).toEqual([])
  renameSync(`${mount}.disk`, mount)
  await warnings(node).toBe('')
  await node.close()
  expect(await archived('later')).toBe(1)
})

it('a folder that is empty at a start begins anew only once it is detached', async () => {
  const { dataDir, archive, start, runOnce, objects, unmount, archived } = await site()
  await runOnce({ archive })
  unmount()
  const node = await start({ archive })
  await node.client.put('later', 'value')
  await warnings(node).toContain('has become empty')
  expect(objects()).toEqual([])
  await quorate(['snapshot', 'detach', dataDir])
  await sent(node)
  await warnings(node).toBe('')
  expect(await archived('later')).toBe(1)
})

it('another archive takes the place of the recorded one', async () => {
  const { dataDir, archive, start, runOnce } = await site()
  await runOnce({ archive })
  expect((await start({ archive: `${archive}2` })).status().warnings).toEqual([])
  expect(readArchiveRecord(dataDir, realDisk)).toMatchObject({ to: `${archive}2`, isFilled: true })
})

it("the metrics of the holder and of its client have the node's problems", async () => {
  const { dataDir, archive, runOnce } = await site()
  await runOnce({ archive })
  for (const prefix of ['/holder/', '/client/']) {
    const db = openTables({ dataDir, log: QUIET }, {}, { prefix })
    onTestFinished(() => db.close())
    await expect
      .poll(async () => (await db.metrics()).match(/^quorate_problem.* 1$/gm), POLL)
      .toEqual(['quorate_problem{kind="archive-behind"} 1'])
  }
})
