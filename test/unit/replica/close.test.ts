import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { Lifecycle } from '../../../src/node/life.js'
import { closeLog } from '../../../src/replica/storage.js'
import type { Wal } from '../../../src/wal/wal.js'
import { appendBatch, memory, opened } from '../wal/support.js'

function closing(wal: Wal, graceMs: number): Promise<void> {
  return new Promise((done) => closeLog(wal, { graceMs, clock: new Lifecycle(SILENT).clock }, done))
}

/** A descriptor that is closed twice may belong to another file by then. */
it('closing a log while its last sync ends closes each of its two files once', async () => {
  let closes = 0
  const disk = memory({
    fail: (operation) => {
      if (operation === 'close') closes++
      return null
    },
  })
  const { wal } = opened(disk)
  appendBatch(wal, 1)
  const closed = closing(wal, 300)
  disk.turns.drain()
  await closed
  expect(closes).toBe(2)
})

it('closes the files of a log whose disk failed', async () => {
  let closes = 0
  let isBroken = false
  const disk = memory({
    fail: (operation) => {
      if (operation === 'close') closes++
      return isBroken && operation === 'datasync' ? 'EIO' : null
    },
  })
  const { wal } = opened(disk)
  appendBatch(wal, 1)
  isBroken = true
  const closed = closing(wal, 20)
  await expect
    .poll(() => {
      disk.turns.drain()
      return closes
    })
    .toBe(2)
  await closed
})

it('closing a log while a sync hangs ends after the sync and writes nothing more', async () => {
  const disk = memory()
  const { wal } = opened(disk)
  appendBatch(wal, 1)
  wal.sync(() => {})
  const closed = closing(wal, 20)
  // Longer than the grace period.
  await sleep(40)
  disk.turns.drain()
  await closed
  disk.fs.kill()
  const [state, batch, ...rest] = opened(disk).records.map(({ kind }) => kind)
  expect([state, batch, rest]).toEqual(['state', 'batch', []])
})
