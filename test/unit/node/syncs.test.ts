/** A killed process loses nothing that it has written, so only the order of the calls shows a missing sync. */
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { Store } from '../../../src/machine/kv/store.js'
import { Folder } from '../../../src/node/archive/folder.js'
import { realDisk } from '../../../src/node/host/disk.js'
import { removeIfExistsSync } from '../../../src/node/host/small-file.js'
import { writeRestored } from '../../../src/node/restore/data-dir.js'
import { writeAtomically } from '../../../src/node/restore/write-backup.js'
import { folderWith, observe, stepsOf } from '../../support/disk-steps.js'
import { lacks } from '../../support/facilities.js'

/** Some versions of Node remove the contents of a folder with calls that are observed too. */
const withoutContents = (steps: string[]) => steps.filter((step) => !/^remove .*\//.test(step))

describe.skipIf(lacks('directory syncs'))('against a power loss', () => {
  it.each(['replace', 'replaceNow'] as const)(
    '%s syncs a small file, and then its name',
    async (call) => {
      const root = folderWith()
      const steps = await stepsOf(root, () => realDisk[call](join(root, 'a'), 'text'))
      expect(steps.slice(-3)).toEqual(['sync a.tmp', 'rename a.tmp a', 'sync .'])
    },
  )

  it('a move syncs the new name before the old one', async () => {
    const root = folderWith('from/a', 'to/b')
    const steps = await stepsOf(root, () =>
      realDisk.rename(join(root, 'from/a'), join(root, 'to/a')),
    )
    expect(steps).toEqual(['rename from/a to/a', 'sync to', 'sync from'])
  })

  it('each new directory is synced in its parent', async () => {
    const root = folderWith()
    const steps = await stepsOf(root, () => realDisk.makeDirectory(join(root, 'a/b')))
    expect(steps).toEqual(['sync .', 'sync a'])
  })

  it('a directory that exists is synced in its parent, unless that is inaccessible', async () => {
    const root = folderWith('a/b')
    const make = () => realDisk.makeDirectory(join(root, 'a'))
    const failWith = (code: string) => () => {
      throw Object.assign(new Error(code), { code })
    }
    expect(await stepsOf(root, make)).toEqual(['sync .'])
    for (const code of ['EACCES', 'EINVAL']) await observe(root, make, failWith(code))
    await expect(observe(root, make, failWith('EIO'))).rejects.toThrow('EIO')
  })

  it('a restore syncs the removal of leftovers before it removes their mark', async () => {
    const dataDir = folderWith('restoring/node.json', 'wal/1')
    const owner = { clusterId: 'c', nodeId: 'n1', protocol: 'raft' } as const
    const steps = await stepsOf(dataDir, () =>
      writeRestored(new Store(), { dataDir, owner, members: ['n1'] }),
    )
    const beforeMark = steps.slice(0, steps.indexOf('remove restoring/node.json') + 1)
    expect(withoutContents(beforeMark).slice(0, 2)).toEqual(['remove wal', 'sync .'])
  })

  it('a removal is synced, and that of a missing file needs no directory', async () => {
    const root = folderWith('a')
    const remove = (path: string) => stepsOf(root, () => removeIfExistsSync(join(root, path)))
    expect(await remove('a')).toEqual(['sync .'])
    expect(await remove('missing/a')).toEqual([])
  })

  it('a backup is synced, and then its name', async () => {
    const root = folderWith()
    const steps = await stepsOf(root, () => writeAtomically(join(root, 'a'), [Uint8Array.of(1)]))
    expect(steps).toEqual(['sync a.part', 'rename a.part a', 'sync .'])
  })

  it('an object of an archive is synced, and then its new folder and its name', async () => {
    const root = folderWith('.unfinished/other')
    const steps = await stepsOf(root, () => new Folder(root).put('a/b', [Uint8Array.of(1)]))
    const shown = steps.map((step) => step.replace(/\.unfinished\/\w+/, 'part'))
    expect(shown[0]).toBe('sync part')
    expect(shown.slice(-3)).toEqual(['rename part a/b', 'sync a', 'sync .'])
  })

  it('an archive syncs the names of folders that it finds, once', async () => {
    const root = folderWith('archive/.unfinished/other', 'archive/a/other')
    const archive = new Folder(join(root, 'archive'))
    const syncsOf = async (name: string) =>
      (await stepsOf(root, () => archive.put(name, [Uint8Array.of(1)]))).slice(2)
    expect(await syncsOf('a/b')).toEqual(['sync archive/a', 'sync archive', 'sync .'])
    expect(await syncsOf('a/c')).toEqual(['sync archive/a'])
    await Promise.all(['a/other', 'a/b', 'a/c'].map((name) => archive.delete(name)))
    expect(await syncsOf('a/d')).toContain('sync archive')
  })

  it('a restore syncs the directory before and after it gets its node.json', async () => {
    const dataDir = folderWith()
    const owner = { clusterId: 'c', nodeId: 'n1', protocol: 'raft' } as const
    const steps = await stepsOf(dataDir, () =>
      writeRestored(new Store(), { dataDir, owner, members: ['n1'] }),
    )
    expect(withoutContents(steps).slice(-5)).toEqual([
      'sync .',
      'rename restoring/node.json node.json',
      'sync .',
      'remove restoring',
      'sync .',
    ])
  })
})
