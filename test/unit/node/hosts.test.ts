/** Imitates the systems and mounts that behave differently from a local disk on Linux. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { constants } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { planCluster } from '../../../src/cli/dev/folder.js'
import { secretFileOf, withKeys } from '../../../src/cli/dev/keys.js'
import { writeKeyFile } from '../../../src/cli/new-file.js'
import { generateSecret, readSecretFile } from '../../../src/crypto/cluster-secret.js'
import { Store } from '../../../src/machine/kv/store.js'
import { Folder } from '../../../src/node/archive/folder.js'
import { DirectoryLock } from '../../../src/node/directory/lock.js'
import { descriptorsMax } from '../../../src/node/host/descriptors.js'
import { realDisk } from '../../../src/node/host/disk.js'
import { writeRestored } from '../../../src/node/restore/data-dir.js'
import { writeAtomically } from '../../../src/node/restore/write-backup.js'
import { lockAsOwner } from '../../../src/node/shared/directory.js'
import { requireInstalled, resolveInstalled } from '../../../src/os/package-files.js'
import { folderWith, observe } from '../../support/disk-steps.js'
import { lacks } from '../../support/facilities.js'

const OWNER = { clusterId: 'c', nodeId: 'n1', protocol: 'raft' } as const
const RENAMING_WRITES: Record<string, (root: string) => unknown> = {
  'a small file': (root) => realDisk.replace(join(root, 'a'), 'text'),
  'a synchronous write': (root) => realDisk.replaceNow(join(root, 'a'), 'text'),
  'a backup': (root) => writeAtomically(join(root, 'a'), [Uint8Array.of(1)]),
  'an archive': (root) => new Folder(root).put('a', [Uint8Array.of(1)]),
  'a restore': (dataDir) => writeRestored(new Store(), { dataDir, owner: OWNER, members: ['n1'] }),
}

function fail(code: string): never {
  throw Object.assign(new Error(code), { code })
}

function overrideStats(call: 'statSync' | 'fstatSync', fields: Partial<fs.Stats>): void {
  const real = fs[call]
  vi.spyOn(fs, call).mockImplementation((...args: unknown[]) => {
    const stats = Reflect.apply(real, fs, args)
    return stats && Object.assign(stats, fields)
  })
  syncBuiltinESMExports()
}

function restoreMocks(): void {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
}

afterEach(restoreMocks)

describe.skipIf(lacks('file modes'))('where all files have the mode 777', () => {
  const plan = (protocol: 'raft' | 'pbft') =>
    planCluster({ protocol, dataDir: '', restart: true }, null, null)

  beforeEach(() => {
    vi.spyOn(fs, 'chmodSync').mockImplementation(() => fail('EPERM'))
    overrideStats('fstatSync', { mode: 0o100777 })
  })

  it('dev reopens its PBFT keys', () => {
    const [dir, cluster] = [folderWith(), plan('pbft')]
    expect(withKeys(dir, cluster)).toEqual(withKeys(dir, cluster))
  })

  it('the secret of dev is accepted, until it moves to a mount with modes', () => {
    const dir = folderWith()
    withKeys(dir, plan('raft'))
    expect(readSecretFile(secretFileOf(dir)).secret).toHaveLength(64)
    restoreMocks()
    fs.chmodSync(secretFileOf(dir), 0o777)
    expect(() => readSecretFile(secretFileOf(dir))).toThrow('mode 777')
  })

  it('any other secret is rejected, even beside that of dev', () => {
    const dir = folderWith()
    withKeys(dir, plan('raft'))
    const file = join(dirname(secretFileOf(dir)), 'production.secret')
    writeKeyFile(file, generateSecret())
    expect(() => readSecretFile(file)).toThrow('move the file to another file system')
  })
})

it.skipIf(lacks('file modes'))(
  "root opens another user's store only if the mount fixes the owner",
  async () => {
    const dir = folderWith()
    await (await DirectoryLock.take(dir)).release()
    vi.spyOn(process as Required<NodeJS.Process>, 'geteuid').mockReturnValue(0)
    overrideStats('statSync', { uid: 4711 })
    await expect(lockAsOwner(dir, {})).rejects.toThrow('4711')
    overrideStats('fstatSync', { uid: 4711 })
    await (await lockAsOwner(dir, {}))!.release()
    expect(fs.readdirSync(dir)).toEqual(['node.lock'])
  },
)

it('stale lock files are deleted where rmSync silently does nothing', async () => {
  const dir = folderWith('lock', 'lock.wanted')
  vi.spyOn(fs, 'rmSync').mockImplementation(() => {})
  syncBuiltinESMExports()
  await (await DirectoryLock.take(dir)).release()
  expect(fs.readdirSync(dir)).toEqual(['node.lock'])
})

it('without /proc, the limit on open files needs no diagnostic report, which queries DNS', () => {
  const expected = descriptorsMax()
  const getReport = vi.spyOn(process.report, 'getReport')
  vi.spyOn(fs, 'readFileSync').mockImplementation(() => fail('ENOENT'))
  syncBuiltinESMExports()
  expect(descriptorsMax()).toBe(expected)
  expect(getReport).not.toHaveBeenCalled()
})

it.each([`Unknown system error -${constants.errno.ENOLCK}`, 'ENOTSUP'])(
  'a file system without locks is named as the cause of %s',
  async (code) => {
    const prebuilds = join(dirname(resolveInstalled('fs-native-extensions')!), 'prebuilds')
    const addon = join(prebuilds, `${process.platform}-${process.arch}/fs-native-extensions.node`)
    vi.spyOn(Object(requireInstalled(addon)), 'tryLock').mockImplementation(() => fail(code))
    await expect(DirectoryLock.take(folderWith())).rejects.toThrow('does not support locks')
  },
)

it.skipIf(lacks('directory syncs')).each(
  Object.entries({
    ...RENAMING_WRITES,
    'a key': (root: string) => writeKeyFile(join(root, 'a'), 'text'),
    'the log': promisify(realDisk.files.syncDirectory),
  }),
)('%s names a file system that cannot sync directories', async (_, write) => {
  const root = folderWith()
  const rejectSync = (step: string) => step === 'sync .' && fail('EINVAL')
  await expect(observe(root, () => write(root), rejectSync)).rejects.toMatchObject({
    message: expect.stringContaining('cannot sync directories (EINVAL)'),
  })
})

it.each(Object.entries(RENAMING_WRITES))(
  'on Windows, %s retries a blocked rename',
  async (_, write) => {
    const root = folderWith()
    const { platform } = process
    const runAs = (value: string) => void Object.defineProperty(process, 'platform', { value })
    onTestFinished(() => runAs(platform))
    const blocked = new Set<string>()
    const blockOnce = (step: string) => {
      if (!step.startsWith('rename')) return
      // The platform changes only until the retry, because a lock would load the addon of Windows.
      if (blocked.has(step)) return runAs(platform)
      blocked.add(step)
      runAs('win32')
      fail('EBUSY')
    }
    await observe(root, () => write(root), blockOnce)
    expect(blocked.size).toBeGreaterThan(0)
  },
)
