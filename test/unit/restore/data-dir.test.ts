import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { importStore } from '../../../src/machine/backup/import.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { realDisk } from '../../../src/node/host/disk.js'
import { openBackup } from '../../../src/node/restore/backup-file.js'
import { writeDirectoryFiles, writeRestored } from '../../../src/node/restore/data-dir.js'
import { backupOf, readerOf } from '../backup/helpers.js'
import { speak } from '../machine/helpers.js'

let dir: string

beforeAll(() => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-restore-'))
})

afterAll(() => rmSync(dir, { recursive: true, force: true }))

function fileOf(value: string): Uint8Array {
  const machine = new KvMachine()
  speak(machine).put({ key: 'k', value })
  return backupOf(machine)
}

const MEMBERS = ['n1', 'n2', 'n3']

/** Returns the uid of the restored member. */
async function restore(folder: string, value = 'v', nodeId = 'n1'): Promise<string> {
  const dataDir = join(dir, folder)
  const owner = { clusterId: 'c', nodeId, protocol: 'raft' } as const
  const store = importStore(readerOf(fileOf(value)))
  await writeRestored(store, { dataDir, owner, members: MEMBERS })
  return JSON.parse(readFileSync(join(dataDir, 'node.json'), 'utf8')).uid
}

describe('the data directory of a restored member', () => {
  test('contains the same state as that of every other member, and the names of all members', async () => {
    const uids = [
      await restore('a1'),
      await restore('a2', 'v', 'n2'),
      await restore('a3', 'v', 'n3'),
    ]
    const read = (folder: string, file: string) => readFileSync(join(dir, folder, file))
    const snapshot = join('snap', 'snap-00000000000001.snap')
    expect(read('a2', snapshot).equals(read('a1', snapshot))).toBe(true)
    const from = (folder: string) => JSON.parse(String(read(folder, 'node.json'))).restoredFrom
    expect(from('a2')).toBe(from('a1'))
    const log = read('a3', join('wal', 'wal-00000000000001.seg')).toString('latin1')
    for (const uid of uids) expect(log).toContain(uid)
    expect(new Set(uids).size).toBe(3)
  })

  test('has another uid if it is restored from another file', async () => {
    expect(await restore('b1', 'other')).not.toBe(await restore('b2'))
  })

  test('is named in the error if the disk is full', async () => {
    const dataDir = join(dir, 'full')
    const files: typeof realDisk.files = Object.create(realDisk.files)
    files.open = (path, _mode, done) =>
      setImmediate(done, { code: 'ENOSPC', operation: 'open', path, message: 'ENOSPC' }, null)
    const owner = { clusterId: 'c', nodeId: 'n1', protocol: 'raft' } as const
    const target = { dataDir, owner, members: MEMBERS }
    const store = importStore(readerOf(fileOf('v')))
    const written = writeDirectoryFiles(store, target, dataDir, { ...realDisk, files })
    await expect(written).rejects.toThrow(join(dataDir, 'snap'))
  })

  test('is never written over another one, or over the rest of an interrupted attempt', async () => {
    await restore('c')
    await expect(restore('c')).rejects.toThrow(/not empty/)
    mkdirSync(join(dir, 'd', 'restoring', 'snap'), { recursive: true })
    writeFileSync(join(dir, 'd', 'restoring', 'node.json'), '{}')
    mkdirSync(join(dir, 'd', 'wal'))
    mkdirSync(join(dir, 'd', 'lost+found'))
    await restore('d')
    mkdirSync(join(dir, 'e', 'wal'), { recursive: true })
    mkdirSync(join(dir, 'e', 'restoring'))
    await expect(restore('e')).rejects.toThrow(/not empty/)
    expect(readdirSync(join(dir, 'd')).sort()).toEqual(['lost+found', 'node.json', 'snap', 'wal'])
  })
})

describe('a file that is no snapshot', () => {
  const good = fileOf('v')
  const saved = (bytes: Uint8Array): string => {
    const path = join(dir, 'file')
    writeFileSync(path, bytes)
    return path
  }
  const needed = { skipHashCheck: false, sumNeeded: true }

  test.each([
    [Uint8Array.of(0x1f, 0x8b, 8, 0), /file: it is compressed with gzip: unpack it first$/],
    [good, /snapshot missing hash but --skip-hash-check=false/],
    [Buffer.concat([good, new Uint8Array(32)]), /it is damaged: expected sha256 0000/],
  ])('is rejected, and the error names the file and the cause', (bytes, problem) => {
    expect(() => openBackup(saved(bytes), needed)).toThrow(problem)
  })

  test('is reported if it does not exist', () => {
    expect(() => openBackup(join(dir, 'none'), needed)).toThrow(
      /none cannot be read: .*no such file/,
    )
  })

  test('may lack its checksum if that is allowed', () => {
    const { file, close } = openBackup(saved(good), { ...needed, skipHashCheck: true })
    expect(file.bytes).toBe(good.length)
    close()
  })
})
