/** A running log is verified, and replaced by one batch. */
import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.js'
import { utf8Encode } from '../../../src/base/utf8.js'
import type { MemoryFileSystem } from '../../../src/wal/memory-file-system.js'
import type { OpenedWal } from '../../../src/wal/open.js'
import { SPARE_NAME } from '../../../src/wal/segments.js'
import type { Wal } from '../../../src/wal/wal.js'
import {
  aboutOf,
  appendBatch,
  batchesOf,
  DIR,
  fillSegment,
  memory,
  open,
  opened,
  payloadOf,
  segmentPaths,
} from './support.js'

const BATCHES = 40

function filled() {
  const disk = memory()
  const { wal } = opened(disk)
  for (let batch = 1; batch <= BATCHES; batch++) appendBatch(wal, batch)
  wal.sync(() => {})
  disk.turns.drain()
  return { disk, wal }
}

function damaged(disk: ReturnType<typeof memory>, wal: Wal): string[] {
  const found: string[] = []
  for (const segment of wal.written())
    segment.verifyPart(disk.fs, 0, (error) => error && found.push(`${error.code} ${error.path}`))
  disk.turns.drain()
  return found
}

const flip = (at: number) => (fs: MemoryFileSystem, path: string) =>
  fs.alter(path, at, (bytes) => bytes.set([bytes[0]! ^ 1]))

it.each<[string, (fs: MemoryFileSystem, path: string) => unknown]>([
  ['a bit of its header', flip(100)],
  ['a bit of a record', flip(600)],
  ['an unreadable sector', (fs, path) => fs.spoil(path, 600, 1)],
  ['its loss', (fs, path) => fs.remove(path)],
])('a segment that was read at the start or written since shows %s', (_, damage) => {
  const { disk, wal: former } = filled()
  former.close(() => {})
  disk.turns.drain()
  const { wal } = opened(disk)
  for (let batch = BATCHES + 1; batch <= 2 * BATCHES; batch++) appendBatch(wal, batch)
  wal.sync(() => {})
  disk.turns.drain()
  expect(damaged(disk, wal)).toEqual([])
  const paths = segmentPaths(disk.fs).sort()
  for (const path of paths) damage(disk.fs, path)
  expect(damaged(disk, wal).sort()).toEqual(paths.map((path) => `WAL_CORRUPT ${path}`))
})

it('the old log is deleted only once the batch that replaces it is on disk', () => {
  const last = BATCHES + 1
  for (let steps = 0, isOver = false; !isOver; steps++) {
    const { disk, wal } = filled()
    const about = aboutOf(last, () => utf8Encode('state'), 0)
    wal.append(last, payloadOf(last), { ...about, replacesLog: true })
    wal.sync(() => {})
    for (let i = 0; i < steps; i++) isOver = !disk.turns.step()
    if (isOver) expect(wal.written().map(({ path }) => path)).toEqual(segmentPaths(disk.fs))
    disk.turns.drop()
    disk.fs.crash(seededRandom(steps))
    const batches = batchesOf(opened(disk).records)
    if (isOver) expect(batches).toEqual([last])
    else if (!batches.includes(last)) expect(batches.length).toBe(BATCHES)
  }
})

it('the log goes on if its prepared file is deleted at any step of a rotation', () => {
  for (let steps = 0, isOver = false; !isOver; steps++) {
    const disk = memory()
    const { wal } = opened(disk)
    const last = fillSegment(disk, wal)
    wal.sync(() => {})
    for (let i = 0; i < steps; i++) isOver = !disk.turns.step()
    disk.fs.remove(`${DIR}/${SPARE_NAME}`)
    disk.turns.drain()
    expect(wal.durableBatch).toBe(last)
    disk.fs.crash(seededRandom(steps))
    expect(batchesOf(opened(disk).records)).toHaveLength(last)
  }
})

it('the log fails if one prepared file after the other is deleted', () => {
  let code: string | null = null
  const disk = memory({ fail: (operation) => (operation === 'rename' ? code : null) })
  const failures: unknown[] = []
  const { wal } = open(disk, { onFailure: (error) => failures.push(error) }) as OpenedWal
  const last = fillSegment(disk, wal)
  code = 'ENOENT'
  wal.sync(() => {})
  disk.turns.drain()
  expect([failures.length, wal.durableBatch]).toEqual([1, last - 1])
})
