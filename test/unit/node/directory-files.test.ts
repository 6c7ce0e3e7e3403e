import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { createNode, type SoleNodeOptions } from '../../../src/index.js'
import { BRANCHES_FILE, isQuorateFile } from '../../../src/node/directory/files.js'
import { makeDirectory } from '../../../src/node/host/small-file.js'
import { folderWith } from '../../support/disk-steps.js'

const POLL = { timeout: 30_000 }

async function start(options: SoleNodeOptions) {
  const node = await createNode({
    log: { ...SILENT },
    limits: { segmentBytes: 65_536 },
    ...options,
  })
  onTestFinished(() => node.close())
  await node.leaderKnown({ timeoutMs: POLL.timeout })
  return node
}

async function put(options: SoleNodeOptions, key: string): Promise<void> {
  const node = await start(options)
  await node.client.put(key, '')
  await node.close()
}

it('creates a nested directory for concurrent callers', async () => {
  const path = join(folderWith(), 'var', 'lib', 'db')
  await Promise.all([path, path, path, path].map(makeDirectory))
  expect(existsSync(path)).toBe(true)
})

it('restores beside system files, and names any other file', { tags: 'slow' }, async () => {
  const restoreFrom = folderWith()
  await put({ dataDir: folderWith(), archive: restoreFrom }, 'key')
  const stray = ['.DS_Store', '.gitkeep', 'desktop.ini', 'lock.wanted.tmp']
  const dataDir = folderWith(...stray)
  expect((await (await start({ dataDir, restoreFrom })).client.range('key')).kvs).toHaveLength(1)
  expect(readdirSync(dataDir)).toEqual(expect.arrayContaining(stray))
  await expect(start({ dataDir: folderWith('notes'), restoreFrom })).rejects.toThrow('"notes"')
})

it('rewrites each file that is deleted under a running node', {
  tags: 'slow',
  timeout: 120_000,
}, async () => {
  const options = { dataDir: folderWith(), archive: folderWith() }
  const first = await start(options)
  await expect.poll(() => first.status().archiveBehindMs, POLL).toBe(0)
  const names = readdirSync(options.dataDir).filter((name) => !name.endsWith('.tmp'))
  await first.close()
  expect(names).toContain(BRANCHES_FILE)
  expect(names.filter((name) => !isQuorateFile(name))).toEqual([])
  await Promise.all(
    names.map(async (name) => {
      const own = { dataDir: folderWith(), archive: folderWith() }
      const path = join(own.dataDir, name)
      await put(own, 'before')
      // After an idle run, the next start only reads its files.
      await (await start(own)).close()
      const node = await start(own)
      rmSync(path, { recursive: true, maxRetries: 5 })
      // This folder is empty, and returns with the first snapshot.
      await expect
        .poll(() => existsSync(path) || name === 'snap', { ...POLL, message: name })
        .toBe(true)
      await node.close()
      await put(own, 'after')
      const { client } = await start({ dataDir: folderWith(), restoreFrom: own.archive })
      expect((await client.range('', { prefix: true })).kvs, name).toHaveLength(2)
    }),
  )
})

it('does not extend an ended branch when the log grows', async () => {
  const options = { dataDir: folderWith(), archive: folderWith() }
  const firstBranch = () =>
    JSON.parse(readFileSync(join(options.dataDir, BRANCHES_FILE), 'utf8'))[0]
  await put(options, 'archived')
  await put({ dataDir: options.dataDir }, 'not archived')
  const ended = firstBranch()
  expect(ended).toEqual([expect.any(String), expect.any(Number)])
  await put(options, 'archived again')
  expect(firstBranch()).toEqual(ended)
})
