import { expect, it, vi } from 'vitest'
import { collect, type ObjectStore } from '../../../src/node/archive/objects.js'
import { deleteLineage, forgetBranch, prune } from '../../../src/node/archive/retention.js'
import { findRestoreSource, retryIfPruned } from '../../../src/node/archive/sources.js'
import { listArchive, orphanedHeads, piecesOf } from '../../../src/node/archive/survey.js'
import { bucketSnapshot } from '../../../src/self-test/nodes/archive/bucket.js'
import { begun, restoredRevision, type Written } from './written.js'

/** The branch `a` has the revisions 1 and 2, `b` 3 and 4, and `c` 5 and 6. Backups are at 1, 4 and 5. */
function ofThreeLeaders(): Written {
  const archive = begun()
  archive.piece()
  archive.branch('b')
  archive.piece()
  archive.piece()
  archive.backup()
  archive.branch('c')
  archive.piece()
  archive.backup()
  archive.piece()
  return archive
}

async function contentOf(objects: ObjectStore) {
  const pieces: number[] = []
  for (const id of await objects.folders('changes'))
    for (const { revision } of await collect(piecesOf(objects, id))) pieces.push(revision)
  const { backups } = await listArchive(objects)
  return { backups: backups.map(({ revision }) => revision), pieces: pieces.sort() }
}

it.each([
  [3_999, { backups: [1, 4, 5], pieces: [2, 3, 4, 5, 6] }],
  [4_000, { backups: [4, 5], pieces: [5, 6] }],
  [5_000, { backups: [5], pieces: [6] }],
])('keeps each moment from %i ms on, wherever the pruning is interrupted', async (since, kept) => {
  const archive = ofThreeLeaders()
  for (let allowed = 0, isDone = false; !isDone; allowed++) {
    const objects = bucketSnapshot(archive.objects)
    const pruneOnce = async () => prune(objects, await listArchive(objects), archive.id, since)
    const remove = objects.delete.bind(objects)
    let left = allowed
    objects.delete = (name) => (left-- > 0 ? remove(name) : Promise.reject(new Error('crashed')))
    await pruneOnce().catch(({ message }) => expect(message).toBe('crashed'))
    isDone = left >= 0

    for (let at = since; at < 7_000; at += 1_000)
      expect(await restoredRevision(objects, { at })).toBe(Math.floor(at / 1_000))
    expect(await orphanedHeads(objects)).toEqual([])
    objects.delete = remove
    await pruneOnce()
    expect(await contentOf(objects)).toEqual(kept)
  }
})

/** Another cluster continues revision 3 with the branch `d`. */
function forked(): ObjectStore {
  const copy = begun()
  copy.piece()
  copy.branch('b')
  copy.piece()
  copy.branch('d', { members: ['11111111'] })
  copy.piece()
  return bucketSnapshot(new Map([...ofThreeLeaders().objects, ...copy.objects]))
}

it('prunes nothing of a forked archive', async () => {
  const objects = forked()
  const remove = vi.spyOn(objects, 'delete')
  await prune(objects, await listArchive(objects), 'c'.repeat(12), 6_000)
  expect(remove).not.toHaveBeenCalled()
})

it('drops one history of a fork, and keeps the last piece that both have', async () => {
  const objects = forked()
  const found = await listArchive(objects)
  const [newest, ...others] = found.lineages
  await deleteLineage(objects, found, newest!, others)
  expect(await contentOf(objects)).toEqual({ backups: [1], pieces: [2, 3, 4] })
  expect(await restoredRevision(objects)).toBe(4)
})

it('forgets only a branch that is listed, or one whose objects are in no history', async () => {
  const objects = forked()
  await expect(forgetBranch(objects, 'b'.repeat(12))).rejects.toThrow('no history that ends in')
  await objects.delete((await listArchive(objects)).names.find((name) => name.includes('_dddd'))!)
  await forgetBranch(objects, 'd'.repeat(12))
  expect(await orphanedHeads(objects)).toEqual([])
  expect(await restoredRevision(objects)).toBe(6)
})

it('repeats a read whose backup is pruned meanwhile, and no other', async () => {
  const archive = ofThreeLeaders()
  const objects = bucketSnapshot(archive.objects)
  const oldest = await retryIfPruned(objects, async () => {
    const found = await listArchive(objects)
    await prune(objects, found, archive.id, 5_000)
    await objects.get(found.backups[0]!.name, 0, 1)
    return found.backups[0]
  })
  expect(oldest).toMatchObject({ revision: 5 })
  const tooOld = vi.fn(() => findRestoreSource(objects, { at: 1_000 }))
  await expect(retryIfPruned(objects, tooOld)).rejects.toThrow('nothing as old')
  expect(tooOld).toHaveBeenCalledOnce()
})
