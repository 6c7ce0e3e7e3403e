/** Which state a restore from an archive gives, and what it refuses. */
import { describe, expect, it } from 'vitest'
import { Folder } from '../../../src/node/archive/folder.js'
import { FORMAT } from '../../../src/node/archive/names.js'
import { chunksOf, collect, READ_BYTES } from '../../../src/node/archive/objects.js'
import { findRestoreSource } from '../../../src/node/archive/sources.js'
import type { RestoreTarget } from '../../../src/node/config.js'
import { bucketSnapshot } from '../../../src/self-test/nodes/archive/bucket.js'
import { folderWith } from '../../support/disk-steps.js'
import { begun, restoredRevision, Written } from './written.js'

const restore = ({ objects }: Written, wanted?: RestoreTarget) =>
  restoredRevision(bucketSnapshot(objects), wanted)

it('restores each revision from its first to its last millisecond, across backups and leaders', async () => {
  const archive = begun()
  archive.piece()
  archive.branch('b')
  archive.piece()
  archive.backup()
  archive.piece()
  for (const revision of [1, 2, 3, 4])
    for (const wanted of [{ revision }, { at: 1_000 * revision }, { at: 1_000 * revision + 999 }])
      expect(await restore(archive, wanted)).toBe(revision)
  await expect(restore(archive, { at: 999 })).rejects.toThrow('has nothing as old')
  await expect(restore(archive, { revision: 5 })).rejects.toThrow('does not have revision 5')
})

describe('a restore refuses', () => {
  it('all that follows a missing piece, and nothing before it', async () => {
    const archive = begun()
    archive.piece()
    archive.objects.delete(archive.piece())
    archive.piece()
    expect(await restore(archive, { at: 2_000 })).toBe(2)
    for (const wanted of [{ at: 2_001 }, {}])
      await expect(restore(archive, wanted)).rejects.toThrow('lacks piece 3')
    await expect(restore(archive, { revision: 4 })).rejects.toThrow('does not have revision 4')
  })

  it('a time before a change that was applied late', async () => {
    const archive = begun()
    archive.piece({ type: 'Late' })
    expect(await restore(archive, { at: 1_000 })).toBe(1)
    await expect(restore(archive, { at: 1_001 })).rejects.toThrow('does not know the states')
  })

  it.each([{ hash: '0'.repeat(16) }, { revision: 3 }])(
    'a piece with right checksums that does not lead to %j',
    async (wrong) => {
      const archive = begun()
      archive.piece(wrong)
      await expect(restore(archive)).rejects.toThrow('does not lead to the state')
    },
  )

  it('to apply pieces to a backup of another revision than its name says', async () => {
    const archive = new Written()
    archive.branch('a')
    archive.backup({ revision: 2 })
    archive.piece()
    await expect(restore(archive)).rejects.toThrow('it has revision 1')
  })

  it('a piece that deletes a key which its backup lacks', async () => {
    const archive = begun()
    archive.store.put({ key: 'not archived' })
    archive.piece({ sequence: 2 }, () => archive.store.del({ key: 'not archived' }))
    await expect(restore(archive)).rejects.toThrow('deletes a key that is not there')
  })

  it('an archive to which a later release has added a branch', async () => {
    const archive = begun()
    archive.objects.set(`branches/v${FORMAT + 1}_any`, new Uint8Array(0))
    await expect(restore(archive)).rejects.toThrow('a later release')
  })

  it('the newest state if the branch of its last piece is missing', async () => {
    const archive = begun()
    archive.objects.delete(archive.branch('b'))
    archive.piece()
    const folder = new Folder(folderWith(...archive.objects.keys()))
    await expect(findRestoreSource(folder, {})).rejects.toThrow('is missing in branches/')
    expect(await findRestoreSource(folder, { at: 1_000 })).toMatchObject({ type: 'Archive' })
  })

  it('a file that is a byte shorter than it was listed', async () => {
    await expect(new Folder(folderWith('abc')).get('abc', 0, 4)).rejects.toThrow('truncated')
  })
})

it.each([READ_BYTES - 1, READ_BYTES, READ_BYTES + 1])(
  'reads all of an object of %i bytes',
  async (bytes) => {
    const content = Buffer.alloc(bytes, 'abc')
    const chunks = await collect(
      chunksOf(bucketSnapshot(new Map([['a', content]])), { name: 'a', bytes }),
    )
    expect(Buffer.concat(chunks).equals(content)).toBe(true)
  },
)
