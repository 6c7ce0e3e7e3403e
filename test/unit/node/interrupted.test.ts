/** Changes of a data directory that take several steps, with a crash before each of them. */
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { SILENT } from '../../../src/base/log.js'
import { Store } from '../../../src/machine/kv/store.js'
import { DEFAULT_LIMITS } from '../../../src/node/config.js'
import { clusterOf, DataDir } from '../../../src/node/directory/data-dir.js'
import { readContents } from '../../../src/node/directory/directory-contents.js'
import { LOCKS } from '../../../src/node/directory/files.js'
import { ownerOf, readMembers, withStoredMembership } from '../../../src/node/directory/known.js'
import { setOwnFilesAside } from '../../../src/node/directory/own-files.js'
import { setFailedStartAside } from '../../../src/node/directory/set-aside.js'
import { realDisk } from '../../../src/node/host/disk.js'
import { toConfig } from '../../../src/node/node-options.js'
import { writeRestored } from '../../../src/node/restore/data-dir.js'
import { clusterIdOfCopies, joinCopiedCluster } from '../../../src/node/start/copy.js'
import { bindToMember, moveAside } from '../../../src/node/start/directory.js'
import { DISK_FAILED } from '../../../src/replica/errors.js'
import { afterEachCrash, folderWith, observe, stepsOf } from '../../support/disk-steps.js'

const owner = { clusterId: 'c', nodeId: 'n1', protocol: 'raft' } as const
const namesIn = (...path: string[]) =>
  readdirSync(join(...path))
    .filter((name) => !LOCKS.includes(name))
    .sort()

describe('files that are moved aside', () => {
  const move = (dir: string) => moveAside(dir, 'uid', realDisk, SILENT)

  it.each(['node.json', 'restoring'])(
    'leave %s until last, and end in one folder after a crash',
    async (mark) => {
      const prepare = () => folderWith('members.json', mark, 'snap/1', 'wal/1', 'notes')
      for await (const dir of afterEachCrash(prepare, move)) {
        expect(namesIn(dir)).toContain(mark)
        await move(dir)
        expect(namesIn(dir)).toEqual(['former-uid', 'notes'])
        expect(namesIn(dir, 'former-uid')).toEqual(['members.json', mark, 'snap', 'wal'])
      }
    },
  )

  it('do not replace those of an earlier move', async () => {
    const dir = folderWith('node.json', 'former-uid/node.json')
    await move(dir)
    expect(readFileSync(join(dir, 'former-uid/node.json'), 'utf8')).toBe('former-uid/node.json')
    expect(namesIn(dir, 'former-uid-copy')).toEqual(['node.json'])
  })

  it('of a failed first start are all moved by the start after a crash', async () => {
    const prepare = async () => {
      const dir = folderWith('forming')
      await (await DataDir.open(dir, owner, { uid: 'uid' })).close()
      cpSync(folderWith('wal/1'), dir, { recursive: true })
      return dir
    }
    const start = (dir: string) => setFailedStartAside(dir, realDisk)
    for await (const dir of afterEachCrash(prepare, start)) {
      await start(dir)
      expect(namesIn(dir, 'former-uid')).toEqual(['forming', 'node.json', 'wal'])
    }
  })

  it('of a take-over are all moved if the command is repeated after a crash', async () => {
    const prepare = () => folderWith('member/snap/db', 'node.json', 'snap/1', 'wal/1')
    for await (const dir of afterEachCrash(prepare, setOwnFilesAside)) {
      await setOwnFilesAside(dir)
      expect(namesIn(dir).filter((name) => !name.startsWith('quorate-undone'))).toEqual(['member'])
    }
  })
})

it('a node that was admitted never has its members without its uid', async () => {
  const ids = {
    nodeId: 'n1',
    clusterId: 'c',
    etcdClusterId: '7',
    clusterToken: 't',
    initialToken: 't',
  }
  const bind = (dir: string) =>
    bindToMember(dir, 'uid', { ...ids, members: [], proof: EMPTY }, realDisk)
  for await (const dir of afterEachCrash(folderWith, bind))
    expect(namesIn(dir)).not.toContain('members.json')
})

describe('a restore', () => {
  // Each restore writes a whole segment of the log.
  beforeEach(() => {
    const spy = vi.spyOn(DEFAULT_LIMITS, 'segmentBytes', 'get').mockReturnValue(65_536)
    return () => spy.mockRestore()
  })

  const growing = { token: 't', listed: [{ name: 'n1', peerUrls: [], isLearner: false }] }

  it.each([
    ['each member', {}, ['snap', 'wal']],
    ['the first member', { growing }, ['members.json', 'snap', 'wal']],
  ])(
    'of %s is whole after a second crash, or can be repeated',
    { tags: 'slow' },
    async (_, more, parts) => {
      const restore = (dataDir: string) =>
        writeRestored(new Store(), { dataDir, owner, members: ['n1'], ...more })
      const crashedOnce = () => folderWith('restoring/node.json', ...parts)
      for await (const dir of afterEachCrash(crashedOnce, restore)) {
        if (!existsSync(join(dir, 'node.json'))) await stepsOf(dir, () => restore(dir))
        expect(readContents(dir)).toMatchObject({ type: 'Member', error: null })
        expect(namesIn(dir)).toEqual(expect.arrayContaining(parts))
      }
    },
  )

  it('fails, and leaves no member, if any sync of its snapshot or log fails', async () => {
    const restore = (dataDir: string) => () =>
      writeRestored(new Store(), { dataDir, owner, members: ['n1'] })
    const isOfData = (step: string) => /^sync restoring.(snap|wal.wal-0+1\.)/.test(step)
    const sound = folderWith()
    const syncs = (await stepsOf(sound, restore(sound))).filter(isOfData)
    expect(syncs.at(-1)).toContain('wal')
    for (const failing of syncs.keys()) {
      const dir = folderWith()
      let count = 0
      const restored = observe(dir, restore(dir), (step) => {
        if (isOfData(step) && count++ === failing) throw new Error('EIO')
      })
      await expect(restored, syncs[failing]).rejects.toMatchObject({ exitCode: DISK_FAILED })
      expect(readContents(dir).type).toBe('Empty')
    }
  })
})

it('a copy of a copy joins its new cluster after a crash, and forgets the starts of its peers', async () => {
  const copiedBy = (share: string, clusterId = '') => ({
    clusterId,
    shares: [share],
    members: [],
    newestId: 'n1',
    newestIndex: 1,
  })
  const relocate = async (dataDir: string, share: string) => {
    const given = toConfig({
      name: 'n1',
      dataDir,
      listenPeer: '127.0.0.1:1',
      peers: { n1: '127.0.0.1:1' },
    })
    const known = await readMembers(dataDir)
    const config = known === null ? given : withStoredMembership(given, known)
    await joinCopiedCluster(config, copiedBy(share, ownerOf(config).clusterId), SILENT, realDisk)
  }
  const prepare = async () => {
    const dir = folderWith()
    await relocate(dir, 'first')
    writeFileSync(join(dir, 'peers.json'), '{"met":[]}')
    return dir
  }
  const id = clusterIdOfCopies(copiedBy('second'))
  for await (const dir of afterEachCrash(prepare, (one) => relocate(one, 'second'))) {
    if (readContents(dir).members?.clusterId !== id) await relocate(dir, 'second')
    const { identity, members } = readContents(dir)
    expect([clusterOf(identity!), members?.clusterId]).toEqual([id, id])
    expect(namesIn(dir)).not.toContain('peers.json')
  }
})
