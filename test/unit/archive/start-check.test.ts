/** Real single nodes that start on an archive in a folder, which another store has continued. */
import { execFileSync } from 'node:child_process'
import { cpSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { createNode, type SoleNodeOptions } from '../../../src/index.js'
import { Folder } from '../../../src/node/archive/folder.js'
import { ObjectError } from '../../../src/node/archive/objects.js'
import { openTables, table } from '../../../src/tables/index.js'
import { folderWith } from '../../support/disk-steps.js'

const log = { ...SILENT }

/** Runs a node once, puts the key, and returns all its keys. */
async function run(options: Partial<SoleNodeOptions>, key?: string): Promise<string> {
  await using node = await createNode({ dataDir: folderWith(), log, ...options })
  if (key !== undefined) await node.client.put(key, '')
  const { kvs } = await node.client.range('', { prefix: true })
  return kvs.map(({ key }) => Buffer.from(key)).join('')
}

/** The directory `old` has the key a. The archive also has b, which `next` has put. */
async function overtaken() {
  const archive = folderWith()
  const own = { archive, restoreFrom: archive }
  const [old, next] = [
    { ...own, dataDir: folderWith() },
    { ...own, dataDir: folderWith() },
  ]
  await run(old, 'a')
  await run(next, 'b')
  return { archive, own, old, next }
}

/** Runs a node once while the archive rejects every call of this method, and puts the key. */
async function runInOutage(
  options: Partial<SoleNodeOptions>,
  method: 'list' | 'put',
  key: string,
): Promise<void> {
  const failing = vi.spyOn(Folder.prototype, method).mockImplementation(() => {
    throw new ObjectError('archive', { why: 'denied', next: 'allow it', isPermanent: true })
  })
  await run(options, key).finally(() => failing.mockRestore())
}

function firstBackupIn(archive: string): string {
  return join(archive, 'backups', readdirSync(join(archive, 'backups')).sort()[0]!)
}

function filesIn(folder: string): Record<string, string> {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((one) => one.isFile() && !/^lock|\.tmp$/.test(one.name))
    .map((one) => join(one.parentPath, one.name))
  return Object.fromEntries(files.map((path) => [path, readFileSync(path, 'base64')]))
}

it('refuses a directory that is behind its archive, and changes neither', async () => {
  const { archive, own, old } = await overtaken()
  const before = [filesIn(old.dataDir), filesIn(archive)]
  await expect(run(old)).rejects.toMatchObject({
    kind: 'DataRefused',
    message: expect.stringMatching(/behind its archive.*move the directory away.*a new archive/),
  })
  const db = openTables({ ...old, log }, { rows: table() }, { onError() {} })
  await expect(db.open()).rejects.toMatchObject({ kind: 'Refused' })
  await db.close()
  expect([filesIn(old.dataDir), filesIn(archive)]).toEqual(before)
  expect(await run(own)).toBe('ab')
  expect(await run({ dataDir: old.dataDir, archive: folderWith() })).toBe('a')
})

describe('refuses', { tags: 'slow' }, () => {
  it('a copy whose log and revision are ahead of the archive', async () => {
    const [archive, dataDir, copy] = [folderWith(), folderWith(), folderWith()]
    await run({ dataDir, archive }, 'a')
    cpSync(dataDir, copy, { recursive: true })
    await run({ dataDir, archive }, 'b')
    for (const key of 'xyz') await run({ dataDir: copy }, key)
    await expect(run({ dataDir: copy, archive })).rejects.toThrow('behind its archive')
  })

  it('a restored directory that has run before', async () => {
    const { own, next } = await overtaken()
    await run(own, 'c')
    await expect(run(next)).rejects.toThrow('behind its archive')
  })

  it('a restored file once it is archived, and at any other archive', async () => {
    const { archive: other } = await overtaken()
    const archive = folderWith()
    const restored = { dataDir: folderWith(), archive }
    await runInOutage({ ...restored, restoreFrom: firstBackupIn(other) }, 'put', 'x')
    await expect(run({ ...restored, archive: other })).rejects.toThrow('behind its archive')
    await run(restored)
    await run({ archive, restoreFrom: archive }, 'c')
    await expect(run(restored)).rejects.toThrow('behind its archive')
  })

  it('a forced directory that has run before, although the option is still set', async () => {
    const archive = folderWith()
    const forced = { archive, dataDir: folderWith(), forceNewCluster: true }
    await run({ ...forced, forceNewCluster: false }, 'a')
    await run(forced, 'b')
    await run({ archive, restoreFrom: archive }, 'c')
    await expect(run(forced)).rejects.toThrow('behind its archive')
  })
})

describe('starts', { tags: 'slow' }, () => {
  it('the newest directory, also with changes that are not archived', async () => {
    const { next } = await overtaken()
    await run({ dataDir: next.dataDir }, 'c')
    expect(await run(next)).toBe('abc')
  })

  it('an undo, also after a run without the archive', async () => {
    const own = { archive: folderWith() }
    const first = { ...own, dataDir: folderWith() }
    await run(first, 'a')
    const restoreAt = new Date()
    await expect.poll(Date.now).toBeGreaterThan(restoreAt.getTime() + 100)
    await run(first, 'b')
    const dataDir = folderWith()
    await run({ dataDir, restoreFrom: own.archive, restoreAt })
    expect(await run({ ...own, dataDir }, 'c')).toBe('ac')
    expect(await run({ ...own, dataDir })).toBe('ac')
    expect(await run({ restoreFrom: own.archive })).toBe('ac')
  })

  it('a staging copy, with or without its own archive', async () => {
    const { archive, next } = await overtaken()
    const plain = { dataDir: folderWith(), restoreFrom: archive }
    const archiving = { ...plain, dataDir: folderWith(), archive: folderWith() }
    for (const staging of [plain, archiving]) await run(staging, 'x')
    await run(next, 'c')
    for (const staging of [plain, archiving]) expect(await run(staging)).toBe('abx')
  })

  it('a forced survivor, and then either side of its fork', async () => {
    const { old, next } = await overtaken()
    expect(await run({ ...old, forceNewCluster: true }, 'x')).toBe('ax')
    expect([await run(old), await run(next)]).toEqual(['ax', 'ab'])
  })

  it('a restored file', async () => {
    const { archive } = await overtaken()
    const restored = { dataDir: folderWith(), archive, restoreFrom: firstBackupIn(archive) }
    expect(await run(restored, 'x')).toMatch(/^a?x$/)
    expect(await run(restored)).toMatch(/^a?x$/)
  })

  it('a restored file whose first runs could not write to the archive', async () => {
    const { archive } = await overtaken()
    const restored = { dataDir: folderWith(), archive }
    await runInOutage({ ...restored, restoreFrom: firstBackupIn(archive) }, 'list', 'x')
    await runInOutage(restored, 'put', 'y')
    expect(await run(restored)).toMatch(/^a?xy$/)
  })

  it('a forced survivor whose first run could not write to the archive', async () => {
    const { old } = await overtaken()
    await runInOutage({ ...old, forceNewCluster: true }, 'put', 'x')
    expect(await run(old)).toBe('ax')
  })

  it('a restored file that a command has inspected', async () => {
    const { archive } = await overtaken()
    const dataDir = folderWith()
    const quorate = (...args: string[]) =>
      execFileSync(process.execPath, ['bin/quorate.js', ...args, '--data-dir', dataDir], {
        stdio: 'pipe',
      })
    quorate('snapshot', 'restore', firstBackupIn(archive), '--name', 'n1')
    quorate('status')
    expect(await run({ dataDir, archive }, 'x')).toMatch(/^a?x$/)
  })

  it('an empty directory', async () => {
    const { archive } = await overtaken()
    expect(await run({ archive }, 'x')).toBe('x')
  })

  it.each([
    ['fails', () => Promise.reject(new ObjectError('archive', { why: 'down', next: 'wait' }))],
    ['hangs', () => new Promise<never>(() => {})],
  ])('a node whose archive %s', async (_, respond) => {
    const { old } = await overtaken()
    const list = vi.spyOn(Folder.prototype, 'list').mockImplementationOnce(async function* () {
      yield await respond()
    })
    onTestFinished(() => list.mockRestore())
    expect(await run(old, 'x')).toBe('ax')
  })
})
