/** What a second writer may do to an archive. The simulator's fault `second-writer` has whole nodes. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { Folder } from '../../../src/node/archive/folder.js'
import { Journal } from '../../../src/node/archive/journal.js'
import { FIRST_BRANCH_PREFIX } from '../../../src/node/archive/names.js'
import { findResumePosition, type WriterState } from '../../../src/node/archive/resume-position.js'
import { findRestoreSource } from '../../../src/node/archive/sources.js'
import { listArchive } from '../../../src/node/archive/survey.js'
import { recordRollback } from '../../../src/node/archive/undo.js'
import { bucketSnapshot } from '../../../src/self-test/nodes/archive/bucket.js'
import { folderWith } from '../../support/disk-steps.js'
import { begun, Written } from './written.js'

const A = 'a'.repeat(12)
const SECOND = { sequence: 2, revision: 2 }
const STRANGER: WriterState = { members: ['11111111'], index: 9, mark: {}, hasHad: () => null }

function upToThree(): Written {
  const archive = begun()
  archive.piece()
  archive.piece()
  return archive
}

describe('the place of a store', () => {
  const position = async ({ objects }: Written, writer: Partial<WriterState>) =>
    findResumePosition(await listArchive(bucketSnapshot(objects)), { ...STRANGER, ...writer })

  it.each<[string, Partial<WriterState>]>([
    ['a restore whose head has moved', { mark: { archiveOrigin: `${A}-2-2` } }],
    ['an undo whose head has moved', { mark: { archiveOrigin: `${A}-1-1`, archiveUndoes: 2 } }],
    ['a restore of 0.5.0 into the last piece', { mark: { archiveOrigin: `${A}-3-2` } }],
    [
      'a copy that lacks only a change of users',
      { members: ['00000000'], index: 2, hasHad: () => true },
    ],
    ['another store that once had the newest state', { hasHad: () => true }],
  ])('is none for %s', async (_, writer) => {
    expect(await position(upToThree(), writer)).toBeNull()
  })

  it.each([
    [0, false],
    [3, false],
    [4, true],
  ])('without a history follows its record: through %i, %s', async (index, isOwn) => {
    const archive = upToThree()
    archive.branch('b', { members: STRANGER.members, isRecorded: true })
    archive.piece()
    const found = await position(archive, { through: () => index })
    expect(found?.isOwn ?? false).toBe(isOwn)
  })

  it('is none for a copy of a cluster with a higher index and a lower revision', async () => {
    const journal = new Journal(new KvMachine(), { now: () => 0, wall: () => 0 }, 0)
    const copy = { members: ['00000000'], hasHad: journal.hasHad.bind(journal) }
    expect(await position(upToThree(), copy)).toBeNull()
  })

  it('undoes only what its restore has asked for', async () => {
    const plain = await position(upToThree(), { mark: { archiveOrigin: `${A}-3-3` } })
    expect(plain).not.toHaveProperty('restored')
    const mark = { archiveOrigin: `${A}-2-2`, archiveUndoes: 3 }
    expect(await position(upToThree(), { mark })).toMatchObject({ restored: SECOND })
  })

  it('is known to a member that has joined a restored one', async () => {
    const archive = upToThree()
    archive.branch('b', { members: STRANGER.members })
    expect(await position(archive, { hasHad: () => true })).toMatchObject({ hasHead: true })
  })
})

describe('the settings of an undo', () => {
  const undo = { setting: '10m ago', wanted: { at: 2_000 }, restored: SECOND, hasPeers: false }

  it('act until the head moves, and then only let further members start', async () => {
    const archive = upToThree()
    const objects = bucketSnapshot(archive.objects)
    const claim = async (more = {}) =>
      recordRollback(objects, (await listArchive(objects)).lineages[0]!, { ...undo, ...more })
    expect([await claim(), await claim()]).toEqual([true, true])
    await objects.put(archive.piece(), [])
    await expect(claim({ restored: { sequence: 3, revision: 3 } })).rejects.toThrow(
      'Remove that setting',
    )
    expect(await claim({ hasPeers: true })).toBe(false)
    expect(await claim({ setting: '11m ago' })).toBe(true)
  })

  it('are refused in a cluster, too, if a command has made that undo long ago', async () => {
    const archive = upToThree()
    archive.branch('b', { parent: { id: A, sequence: 3, index: 3, restored: SECOND } })
    archive.backup({ sequence: 4 })
    const objects = bucketSnapshot(archive.objects)
    const [lineage] = (await listArchive(objects)).lineages
    await expect(recordRollback(objects, lineage!, { ...undo, hasPeers: true })).rejects.toThrow(
      'already',
    )
  })
})

describe('an archive without a backup', () => {
  it('is empty only if none has ever arrived', async () => {
    const archive = new Written()
    archive.branch('a')
    const source = () => findRestoreSource(bucketSnapshot(archive.objects), {})
    await expect(source()).rejects.toThrow('has no backup')
    archive.objects.set(FIRST_BRANCH_PREFIX + A, new Uint8Array(0))
    expect(await source()).toMatchObject({ type: 'Empty' })
    archive.piece()
    await expect(source()).rejects.toThrow('the backup before them is missing')
  })

  it('is empty if the first object of a crashed start arrives during the look', async () => {
    const objects = bucketSnapshot(new Written().objects)
    objects.isEmpty = () => objects.put(FIRST_BRANCH_PREFIX + A, []).then(() => false)
    expect(await findRestoreSource(objects, {})).toMatchObject({ type: 'Empty' })
  })

  it('is empty if a crash has left only its first folder', async () => {
    const path = folderWith()
    mkdirSync(join(path, 'branches'))
    expect(await findRestoreSource(new Folder(path), {})).toMatchObject({ type: 'Empty' })
    mkdirSync(join(path, 'backups'))
    await expect(findRestoreSource(new Folder(path), {})).rejects.toThrow('is not empty')
  })
})
