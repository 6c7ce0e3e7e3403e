import { expect, it } from 'vitest'
import type { Done, File, FileSystem } from '../../../src/wal/file-system.js'
import { appendBatch, fillSegment, memory, open, opened } from './support.js'

/** Counts open files: a program that continues without its node must not run out of them. */
function counted(disk: ReturnType<typeof memory>) {
  const files = new Set<object>()
  const fs = new Proxy<FileSystem>(disk.fs, {
    get: (target, name: Exclude<keyof FileSystem, 'openUncached'>) =>
      name !== 'open'
        ? target[name].bind(target)
        : (path: string, mode: 'create' | 'existing', done: Done<File>) =>
            target.open(path, mode, (error, file) => {
              if (file === null) return done(error, null)
              files.add(file)
              const counting: File = {
                path,
                read: (...of) => file.read(...of),
                write: (...of) => file.write(...of),
                readNow: (...of) => file.readNow(...of),
                writeNow: () => null,
                datasync: (of) => file.datasync(of),
                size: (of) => file.size(of),
                close: (of) => {
                  files.delete(file)
                  file.close(of)
                },
              }
              done(null, counting)
            }),
  })
  return { files, disk: { fs, turns: disk.turns } }
}

/** Every call during the change to a new segment, including the zeros that are written to the one after it. */
it('a log whose disk fails at any call of a rotation leaves no file open after it is closed', () => {
  const left: number[] = []
  for (let nth = 1; nth <= 30; nth++) {
    let calls = Number.NEGATIVE_INFINITY
    const { files, disk } = counted(memory({ fail: () => (++calls === nth ? 'ENOSPC' : null) }))
    const { wal } = opened(disk)
    const batch = fillSegment(disk, wal)
    calls = 0
    wal.sync(() => {})
    disk.turns.drain()
    appendBatch(wal, batch + 1)
    let isClosed = false
    wal.close(() => {
      isClosed = true
    })
    disk.turns.drain()
    expect(isClosed).toBe(true)
    if (files.size > 0) left.push(nth)
  }
  expect(left).toEqual([])
})

it('a log that cannot be opened leaves no file open', () => {
  const left: string[] = []
  for (const isNew of [true, false])
    for (let nth = 1; nth <= 30; nth++) {
      let calls = Number.NEGATIVE_INFINITY
      const { files, disk } = counted(memory({ fail: () => (++calls === nth ? 'ENOSPC' : null) }))
      if (!isNew) {
        const { wal } = opened(disk)
        appendBatch(wal, 1)
        wal.sync(() => wal.close(() => {}))
        disk.turns.drain()
      }
      calls = 0
      const result = open(disk)
      if (result instanceof Error && files.size > 0) left.push(`${isNew ? 'new' : 'old'} ${nth}`)
    }
  expect(left).toEqual([])
})
