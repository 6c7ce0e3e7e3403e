/** The checksum of a backup when it is saved and when it is read, and which backups a folder keeps. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { exportMachine, importMachine } from '../../../src/machine/backup/own-machine.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { backupAt, saveInFolder, verifyBackup } from '../../../src/node/restore/backup-folder.js'
import { withBackup } from '../../../src/node/restore/restore.js'
import { writeAtomically, writeBackup } from '../../../src/node/restore/write-backup.js'
import { afterEachCrash, folderWith } from '../../support/disk-steps.js'
import { backupOf } from '../backup/helpers.js'
import { Counter } from '../machine/counter.js'
import { speak } from '../machine/helpers.js'

/** A file is read in parts of this size. */
const MIB = 2 ** 20
const LARGE = new Uint8Array(MIB + 1).fill(7)
const withSum = (bytes: Uint8Array) => [bytes, createHash('sha256').update(bytes).digest()]

function ofStore(...values: (string | Uint8Array)[]): Uint8Array {
  const { machine, put } = speak(new KvMachine())
  for (const value of values) put({ key: 'k', value })
  return backupOf(machine)
}

function ofMachine(state: Uint8Array): Uint8Array {
  const machine = Object.assign(new Counter(), { snapshot: () => [state] })
  return Buffer.concat([...exportMachine(new SessionMachine(machine), 'c')])
}

function fileOf(...pieces: Uint8Array[]): string {
  const path = join(folderWith(), 'backup.db')
  writeFileSync(path, Buffer.concat(pieces))
  return path
}

describe('a backup that is read', () => {
  const open = (path: string) => withBackup(path, {}, () => {})

  it.each([
    ['the store', ofStore],
    ['a machine', ofMachine],
  ])(
    'of %s is refused for a bit on either side of a part, and without its checksum',
    async (_, of) => {
      const whole = Buffer.concat(withSum(of(LARGE)))
      await open(fileOf(whole))
      for (const at of [MIB - 1, MIB, whole.length - 33, whole.length - 1])
        await expect(open(fileOf(whole.with(at, whole[at]! ^ 1)))).rejects.toThrow('it is damaged')
      for (const cut of [1, 32])
        await expect(open(fileOf(whole.subarray(0, -cut)))).rejects.toThrow(
          /missing hash|it is damaged/,
        )
    },
  )

  it('gives a machine all of a state that is longer than a part', async () => {
    const path = fileOf(...withSum(ofMachine(LARGE)))
    const { chunks } = await withBackup(path, {}, ({ file }) => importMachine(file))
    expect(Buffer.concat(chunks).equals(LARGE)).toBe(true)
  })
})

it.each([
  ['nothing', []],
  ['no checksum', [Uint8Array.of(1)]],
  ['a wrong checksum', [Uint8Array.of(1), new Uint8Array(32)]],
])('a backup replaces no file if %s has arrived', async (_, pieces) => {
  const folder = folderWith('old.db')
  await expect(writeBackup(join(folder, 'old.db'), 'n1', pieces)).rejects.toThrow('is incomplete')
  expect(readdirSync(folder)).toEqual(['old.db'])
  expect(readFileSync(join(folder, 'old.db'), 'utf8')).toBe('old.db')
})

describe('a folder of backups', () => {
  const save = (folder: string, keep: number, ...values: string[]) =>
    saveInFolder(folder, 'n1', withSum(ofStore(...values)), { keep, warn() {} })

  it('keeps exactly the newest, also of one revision and one millisecond', async () => {
    vi.useFakeTimers({ toFake: ['Date'] })
    onTestFinished(() => void vi.useRealTimers())
    const folder = folderWith()
    const paths = [await save(folder, 2), await save(folder, 2), await save(folder, 2)]
    expect(readdirSync(folder).map((name) => join(folder, name))).toEqual(paths.slice(1))
  })

  it('still has its only backup after a crash of the next', async () => {
    const prepare = async () => {
      const folder = folderWith()
      await save(folder, 1, 'a')
      return folder
    }
    for await (const folder of afterEachCrash(prepare, (one) => save(one, 1, 'a', 'b')))
      expect(verifyBackup(backupAt(folder))).toBe(2)
  })
})

it.each([[[]], [[MIB]], [[0, MIB - 1, 1, 5]], [[3, 2 * MIB + 1, 0]]])(
  'writes chunks of %j bytes unchanged',
  async (lengths) => {
    const path = join(folderWith(), 'file')
    const chunks = lengths.map((length, i) => Buffer.alloc(length, `chunk ${i}`))
    await writeAtomically(path, chunks)
    expect(readFileSync(path).equals(Buffer.concat(chunks))).toBe(true)
  },
)
