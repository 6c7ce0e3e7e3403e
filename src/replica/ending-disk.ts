/**
 * A file system that can be shut down with its node. Otherwise a snapshot that is still being
 * written would continue in a directory that another process may already use, or that no longer
 * exists.
 */
import type { Done, File, FileError, FileSystem } from '../wal/file-system.js'
import type { Clock } from './surroundings.js'

type Act<T> = (done: Done<T>) => void

export class EndingDisk implements FileSystem {
  readonly #disk: FileSystem
  readonly #clock: Pick<Clock, 'soon'>
  #underWay = 0
  #ended = false
  #onIdle: (() => void) | null = null

  constructor(disk: FileSystem, clock: Pick<Clock, 'soon'>) {
    this.#disk = disk
    this.#clock = clock
  }

  /** Makes all further operations fail. Calls back, perhaps synchronously, once none is running. */
  end(done: () => void): void {
    this.#ended = true
    if (this.#underWay === 0) done()
    else this.#onIdle = done
  }

  mkdir(path: string, done: Done<void>): void {
    this.#run('mkdir', path, done, (over) => this.#disk.mkdir(path, over))
  }

  list(path: string, done: Done<string[]>): void {
    this.#run('list', path, done, (over) => this.#disk.list(path, over))
  }

  open(path: string, mode: 'create' | 'existing', done: Done<File>): void {
    this.#open(path, done, (over) => this.#disk.open(path, mode, over))
  }

  openUncached(path: string, done: Done<File>): void {
    if (this.#disk.openUncached === undefined) this.open(path, 'existing', done)
    else this.#open(path, done, (over) => this.#disk.openUncached?.(path, over))
  }

  #open(path: string, done: Done<File>, act: Act<File>): void {
    const opened: Done<File> = (error, file) =>
      done(error, file === null ? null : this.#ending(file))
    this.#run('open', path, opened, act)
  }

  rename(from: string, to: string, done: Done<void>): void {
    this.#run('rename', from, done, (over) => this.#disk.rename(from, to, over))
  }

  unlink(path: string, done: Done<void>): void {
    this.#run('unlink', path, done, (over) => this.#disk.unlink(path, over))
  }

  syncDirectory(path: string, done: Done<void>): void {
    this.#run('sync', path, done, (over) => this.#disk.syncDirectory(path, over))
  }

  #ending(file: File): File {
    const { path } = file
    return {
      path,
      read: (at, length, done, spare) =>
        this.#run('read', path, done, (over) => file.read(at, length, over, spare)),
      readNow: (...read) => (this.#ended ? ended('read', path) : file.readNow(...read)),
      write: (at, bytes, done) =>
        this.#run('write', path, done, (over) => file.write(at, bytes, over)),
      writeNow: (at, bytes) => (this.#ended ? ended('write', path) : file.writeNow(at, bytes)),
      datasync: (done) => this.#run('sync', path, done, (over) => file.datasync(over)),
      size: (done) => this.#run('size', path, done, (over) => file.size(over)),
      // Closing still works after shutdown, so that open files do not leak.
      close: (done) => this.#count(done, (over) => file.close(over)),
    }
  }

  #run<T>(operation: string, path: string, done: Done<T>, act: Act<T>): void {
    if (this.#ended) this.#clock.soon(() => done(ended(operation, path), null))
    else this.#count(done, act)
  }

  #count<T>(done: Done<T>, act: Act<T>): void {
    this.#underWay++
    act((error, value) => {
      this.#underWay--
      done(error, value)
      if (this.#underWay > 0) return
      this.#onIdle?.()
      this.#onIdle = null
    })
  }
}

function ended(operation: string, path: string): FileError {
  return { code: 'ENDED', operation, path, message: `${path}: the node has stopped` }
}
