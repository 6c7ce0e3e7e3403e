import fc from 'fast-check'
import { expect, it } from 'vitest'
import { BackupError } from '../../../src/machine/backup/bolt-reader.js'
import { Store } from '../../../src/machine/kv/store.js'
import type { ChangeBatch } from '../../../src/node/archive/journal.js'
import { collect } from '../../../src/node/archive/objects.js'
import { HistoryCompactedError, readPiece, writePiece } from '../../../src/node/archive/piece.js'

const span = (bytes: Uint8Array) => ({ bytes, from: 0, to: bytes.length })

/** A revision for each list, with values of these lengths. */
function written(revisions: number[][]) {
  const store = new Store()
  for (const lengths of revisions) {
    for (const [at, length] of lengths.entries())
      store.put(span(Uint8Array.of(200 + at)), span(new Uint8Array(length).fill(length)), '0')
    store.commit()
  }
  const batch = {
    type: 'Exact',
    time: 7,
    metadataChanges: [],
    revision: store.revision,
    compactRevision: -1,
  }
  return { store, blocks: writePiece('name', { store }, 1, [batch as unknown as ChangeBatch]) }
}

it('reads what it has written, in chunks of any size', async () => {
  const lengths = fc.array(fc.oneof(fc.nat(50), fc.nat(100_000)), { minLength: 1, maxLength: 3 })
  const check = async (revisions: number[][], size: number) => {
    const bytes = Buffer.concat([...written(revisions).blocks])
    const chunks = Array.from({ length: bytes.length / size + 1 }, (_, at) =>
      bytes.subarray(at * size, (at + 1) * size),
    )
    const [, ...records] = (await collect(readPiece('name', chunks))).flat()
    const read = records.map((one) => (one.type === 'Put' ? one.value.length : one.type))
    expect(read).toEqual(revisions.flatMap((one) => [...one, 'Commit']))
  }
  const sizes = fc.integer({ min: 5_000, max: 200_000 })
  await fc.assert(fc.asyncProperty(fc.array(lengths, { maxLength: 5 }), sizes, check), {
    numRuns: 30,
  })
})

it('refuses each changed byte, each cut, a missing block, and another name', async () => {
  const refuses = (chunks: Uint8Array[], name = 'name') =>
    expect(collect(readPiece(name, chunks))).rejects.toThrow(BackupError)
  const bytes = Buffer.concat([...written([[3, 0], [5]]).blocks])
  for (let at = 0; at < bytes.length; at++) {
    await refuses([bytes.map((byte, i) => (i === at ? byte ^ 1 : byte))])
    await refuses([bytes.subarray(0, at)])
  }
  await refuses([bytes, Uint8Array.of(0)])
  await refuses([bytes], 'other')
  await refuses([...written([[60_000], [60_000], [60_000]]).blocks].toSpliced(1, 1))
})

it('ends if the rest of its changes is compacted meanwhile', () => {
  const { store, blocks } = written([[60_000], [60_000], [60_000], [60_000]])
  blocks.next()
  store.compact(store.revision)
  expect(() => [...blocks]).toThrow(HistoryCompactedError)
})
