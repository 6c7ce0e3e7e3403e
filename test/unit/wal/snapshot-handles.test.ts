import { expect, it } from 'vitest'
import type { Done, File, FileSystem } from '../../../src/wal/file-system.js'
import type { SnapshotReader } from '../../../src/wal/snapshot-reader.js'
import { SnapshotStore, type SnapshotWriter } from '../../../src/wal/snapshot-store.js'
import { memory, nativeHasher } from './support.js'

/** Records every use of a handle that is closed, as its number may belong to another file by then. */
function watched() {
  const disk = memory()
  const wrong: string[] = []
  const watch = (file: File): File => {
    let underWay = 0
    let isClosed = false
    const run = <T>(what: string, done: Done<T>, act: (over: Done<T>) => void): void => {
      if (isClosed) wrong.push(`${what} behind close`)
      underWay++
      act((error, value) => {
        underWay--
        done(error, value)
      })
    }
    return {
      path: file.path,
      read: (at, length, done) => run('read', done, (over) => file.read(at, length, over)),
      write: (at, bytes, done) => run('write', done, (over) => file.write(at, bytes, over)),
      readNow: (...of) => file.readNow(...of),
      writeNow: () => null,
      datasync: (done) => run('datasync', done, (over) => file.datasync(over)),
      size: (done) => run('size', done, (over) => file.size(over)),
      close: (done) => {
        if (underWay > 0) wrong.push('close under a call')
        isClosed = true
        file.close(done)
      },
    }
  }
  const inner = disk.fs
  const fs = Object.create(inner, {
    open: {
      value: (path: string, mode: 'create' | 'existing', done: Done<File>) =>
        inner.open(path, mode, (error, file) => done(error, file && watch(file))),
    },
  }) as FileSystem
  const bound: FileSystem = {
    mkdir: (...args) => inner.mkdir(...args),
    list: (...args) => inner.list(...args),
    rename: (...args) => inner.rename(...args),
    unlink: (...args) => inner.unlink(...args),
    syncDirectory: (...args) => inner.syncDirectory(...args),
    open: fs.open,
  }
  const soon = (task: () => void) => disk.turns.soon('soon', '', task)
  const store = new SnapshotStore(bound, '/snap', { newHasher: nativeHasher, soon })
  return { store, turns: disk.turns, wrong }
}

it('closes the file of an aborted snapshot once its write has ended', () => {
  const { store, turns, wrong } = watched()
  store.receive(7, (_, receiving: SnapshotWriter | null) => {
    receiving?.write(new Uint8Array(100), () => {})
    receiving?.abort()
  })
  turns.drain()
  expect(wrong).toEqual([])
})

it('closes the file of a snapshot that is no longer sent once its read has ended', () => {
  const { store, turns, wrong } = watched()
  store.write(7, [new Uint8Array(200_000)], () => {})
  turns.drain()
  store.openToSend(7, (_, reader: SnapshotReader | null) => {
    reader?.readAt(0, 200_000, () => {})
    reader?.close()
  })
  turns.drain()
  expect(wrong).toEqual([])
})
