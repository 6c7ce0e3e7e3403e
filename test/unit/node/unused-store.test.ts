import { cpSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { SILENT } from '../../../src/base/log.js'
import { createNode, type EmbeddedNode } from '../../../src/index.js'
import { realDisk } from '../../../src/node/host/disk.js'
import { isUnusedStore, setUnusedStoreAside } from '../../../src/node/start/unused-store.js'
import { openTables, table } from '../../../src/tables/index.js'
import { afterEachCrash, folderWith } from '../../support/disk-steps.js'

const COMMON = { log: { ...SILENT }, limits: { segmentBytes: 65_536 } }
const layout = { rows: table(z.object({ n: z.number() }), { indexes: { n: { on: ['n'] } } }) }

/** Runs an application once, and returns its keys. */
async function run(
  options: { dataDir: string; archive?: string; restoreFrom?: string },
  key?: string,
) {
  await using db = openTables({ ...COMMON, ...options }, layout)
  await db.open()
  await expect.poll(() => db.indexes(), { timeout: 30_000 }).toMatchObject([{ state: 'ready' }])
  if (key !== undefined) await db.write(({ rows }) => rows.set(key, { n: 1 }))
  return (await db.read(({ rows }) => rows.list())).map(([one]) => one)
}

async function archived() {
  const archive = folderWith()
  await run({ dataDir: folderWith(), archive }, 'archived')
  return { archive, restoreFrom: archive }
}

describe('a store without application data', { tags: 'slow' }, () => {
  it('is set aside for a restore', async () => {
    const [dataDir, own] = [folderWith(), await archived()]
    await run({ dataDir })
    expect(await run({ dataDir, ...own }, 'new')).toEqual(['archived', 'new'])
    const former = readdirSync(dataDir).find((name) => name.startsWith('former-'))
    const moved = folderWith()
    cpSync(join(dataDir, former!), moved, { recursive: true })
    expect(await run({ dataDir: moved })).toEqual([])
    expect(await run({ dataDir: folderWith(), ...own })).toEqual(['archived', 'new'])
  })

  it('stays in use if the archive is empty', async () => {
    const [dataDir, archive] = [folderWith(), folderWith()]
    await run({ dataDir })
    expect(await run({ dataDir, archive, restoreFrom: archive }, 'new')).toEqual(['new'])
    expect(readdirSync(dataDir).join()).not.toContain('former-')
  })

  it('is restored after a crash at any step of the move', { timeout: 120_000 }, async () => {
    const [unused, { restoreFrom }] = [folderWith(), await archived()]
    await run({ dataDir: unused })
    const copy = () => {
      const dir = folderWith()
      cpSync(unused, dir, { recursive: true })
      return dir
    }
    for await (const dataDir of afterEachCrash(copy, (dir) => setUnusedStoreAside(dir, realDisk)))
      expect(await run({ dataDir, restoreFrom })).toEqual(['archived'])
  })
})

describe('a store is never set aside', () => {
  async function expectKept(dataDir: string): Promise<void> {
    expect(await isUnusedStore(dataDir, realDisk)).toBe(false)
    await expect(setUnusedStoreAside(dataDir, realDisk)).rejects.toThrow('nothing was restored')
  }

  it.each<[string, (node: EmbeddedNode) => Promise<unknown>]>([
    ['a deleted key', ({ client }) => client.put('key', '').then(() => client.delete('key'))],
    ['a lease without keys', ({ client }) => client.grant(3_600)],
    ['a role', ({ client }) => client.roleAdd('readers')],
  ])('with %s', async (_, write) => {
    const dataDir = folderWith()
    const node = await createNode({ ...COMMON, dataDir })
    await write(node).finally(() => node.close())
    await expectKept(dataDir)
  })

  it('with a row, even if it has lost its log', async () => {
    const dataDir = folderWith()
    await run({ dataDir }, '~format')
    await expectKept(dataDir)
    rmSync(join(dataDir, 'wal'), { recursive: true })
    await expectKept(dataDir)
  })

  it.each(['committed', 'snap'])(
    'with a row that its log has lost, without %s',
    { tags: 'slow' },
    async (name) => {
      const [dataDir, earlier] = [folderWith(), folderWith()]
      await run({ dataDir })
      cpSync(join(dataDir, 'wal'), earlier, { recursive: true })
      const db = openTables({ ...COMMON, dataDir }, layout)
      // Enough entries for a snapshot at shutdown.
      for (let n = 0; n < 20; n++) await db.write(({ rows }) => rows.set('row', { n }))
      await db.close()
      rmSync(join(dataDir, 'wal'), { recursive: true })
      cpSync(earlier, join(dataDir, 'wal'), { recursive: true })
      rmSync(join(dataDir, name), { recursive: true })
      await expectKept(dataDir)
    },
  )

  it('if it had an archive', async () => {
    const dataDir = folderWith()
    await run({ dataDir, archive: folderWith() })
    await expectKept(dataDir)
  })
})
