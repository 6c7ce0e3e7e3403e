import { expect, it } from 'vitest'
import type { FileSystem } from '../../../src/wal/file-system.js'
import { inspectWal } from '../../../src/wal/inspect.js'
import type { WalError } from '../../../src/wal/refusal.js'
import { appendBatch, DIR, memory, nativeHasher, opened } from './support.js'

/**
 * `quorate wal verify` while the node runs: 1. It lists the segments. 2. The node creates or deletes one. 3. It
 * reads them.
 */
it.each(['begins', 'drops'])(
  'a log is reported as intact if its node %s a segment during the inspection',
  (what) => {
    const disk = memory()
    const { wal } = opened(disk)
    let batch = 0
    const grow = (segments: number) => {
      while (wal.counters.segments < segments) {
        appendBatch(wal, ++batch)
        wal.sync(() => {})
        disk.turns.drain()
      }
    }
    grow(3)
    let lists = 0
    const fs = new Proxy<FileSystem>(disk.fs, {
      get: (target, name: Exclude<keyof FileSystem, 'openUncached'>) =>
        name !== 'list'
          ? target[name].bind(target)
          : (path: string, done: Parameters<FileSystem['list']>[1]) =>
              target.list(path, (error, names) => {
                if (++lists === 1) {
                  if (what === 'begins') grow(4)
                  else wal.release(10 * batch)
                  disk.turns.drain()
                }
                done(error, names)
              }),
    })
    const seen: (WalError | null)[] = []
    inspectWal(fs, DIR, nativeHasher, (error) => seen.push(error))
    disk.turns.drain()
    expect(seen).toEqual([null])
  },
)
