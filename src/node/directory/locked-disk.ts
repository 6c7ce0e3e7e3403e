/**
 * The disk as a node uses it while it holds its data directory's lock. It recreates a deleted
 * subdirectory, and caches small files so that they can be rewritten. If the data directory was
 * removed, moved or replaced, it creates, renames and deletes nothing, since that path may now hold
 * another node's data.
 */
import { basename, dirname, join } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import type { Done, File, FileError, FileSystem } from '../../wal/file-system.js'
import type { Disk, Lock } from '../host/disk.js'
import { readIfExists } from '../host/small-file.js'
import { lockIdOf } from './lock.js'

const DIRECTORY_LOST = 'DIRECTORY_LOST'
/**
 * How long a check that no other process has taken the directory stays valid. This is far below the
 * 2 s that such a process waits first (holder-file.ts).
 */
export const CHECK_VALID_MS = 100

export class LockedDisk {
  /** The error message for a data directory that was removed, moved or replaced. */
  readonly whyLost: string
  readonly whyTakenOver: string
  readonly files: FileSystem
  readonly #disk: Disk
  readonly #path: string
  readonly #lock: Lock
  #lockId: string | null
  #checkValidUntil = 0
  /** The cached contents of the small files by name, except a file that is being replaced. */
  readonly #texts = new Map<string, string>()

  constructor(disk: Disk, path: string, lock: Lock) {
    this.whyLost = `${path} was removed or replaced while it was open`
    this.whyTakenOver = `${path} was taken over by another process, because its mount does not share file locks; open the directory from one place only`
    this.files = this.#guard(disk.files)
    this.#disk = disk
    this.#path = path
    this.#lock = lock
    this.#lockId = lockIdOf(path, disk)
  }

  /** True if the path still leads to the locked directory. Renews a deleted lock if possible. */
  confirmLock(): boolean {
    if (this.#lock.isTakenOver?.() === true) return false
    if (lockIdOf(this.#path, this.#disk) === this.#lockId) return true
    if (this.#lock.renew?.() !== true) return false
    this.#lockId = lockIdOf(this.#path, this.#disk)
    return true
  }

  /** Caches the contents of the named files, if they exist. Throws NodeError. */
  keep(names: readonly string[]): void {
    for (const name of names) {
      const text = this.#texts.get(name) ?? readIfExists(join(this.#path, name), this)
      if (text !== null) this.#texts.set(name, text)
    }
  }

  /** The names of the cached files, which must all exist on disk. */
  get kept(): string[] {
    return [...this.#texts.keys()]
  }

  /** Rewrites a cached file. It is synchronous, so that it cannot overwrite newer content. */
  writeAgain(name: string): void {
    const text = this.#texts.get(name)
    if (text !== undefined) this.replaceNow(join(this.#path, name), text)
  }

  logFiles(synced?: (seconds: number) => void): FileSystem {
    return this.#guard(this.#disk.logFiles(synced))
  }

  exists(path: string): Promise<boolean> {
    return this.#disk.exists(path)
  }

  list(directory: string): Promise<string[]> {
    return this.#disk.list(directory)
  }

  freeBytes(path: string): Promise<number | null> {
    return this.#disk.freeBytes(path)
  }

  readNow(file: string): string {
    return this.#disk.readNow(file)
  }

  async replace(file: string, text: string): Promise<void> {
    const name = basename(file)
    let current = this.#texts.get(name)
    this.#requireLock()
    this.#texts.delete(name)
    try {
      await this.#disk.replace(file, text).catch((error: unknown) => {
        // The temporary file was deleted before its rename, so retry once.
        if (systemCode(error) !== 'ENOENT' || !this.confirmLock()) throw error
        return this.#disk.replace(file, text)
      })
      current = text
    } finally {
      if (current !== undefined) this.#texts.set(name, current)
    }
  }

  replaceNow(file: string, text: string): void {
    this.#requireLock()
    this.#disk.replaceNow(file, text)
    this.#texts.set(basename(file), text)
  }

  async remove(file: string): Promise<void> {
    this.#requireLock()
    this.#texts.delete(basename(file))
    await this.#disk.remove(file)
  }

  /**
   * Wraps `fs` so that path operations fail if the directory was moved or replaced. Operations on
   * open files fail only if another process has taken the directory.
   */
  #guard(fs: FileSystem): FileSystem {
    return {
      mkdir: (path, done) => this.#ifLocked(done, () => fs.mkdir(path, done)),
      list: (path, done) => this.#inFolder(path, done, (over) => fs.list(path, over)),
      open: (path, mode, done) =>
        mode === 'create'
          ? this.#inFolder(dirname(path), done, (over) => fs.open(path, mode, this.#fencing(over)))
          : fs.open(path, mode, this.#fencing(done)),
      ...(fs.openUncached && { openUncached: fs.openUncached.bind(fs) }),
      rename: (from, to, done) => this.#ifLocked(done, () => fs.rename(from, to, done)),
      unlink: (path, done) => this.#ifLocked(done, () => fs.unlink(path, done)),
      syncDirectory: (path, done) =>
        this.#inFolder(path, done, (over) => fs.syncDirectory(path, over)),
    }
  }

  #fencing(done: Done<File>): Done<File> {
    if (this.#lock.isTakenOver === undefined) return done
    return (error, file) => done(error, file && this.#fenced(file))
  }

  /**
   * Wraps a file so that writes and syncs fail once another process has taken the directory. A
   * write would corrupt that process's files, and a sync would acknowledge lost data. Every write
   * checks, because the clock of a paused machine may stand still. The sync and the commit mark
   * that follow reuse that check, so a batch costs one `stat`.
   */
  #fenced(file: File): File {
    const { path } = file
    const check = (): FileError | null => {
      this.#checkValidUntil = performance.now() + CHECK_VALID_MS
      if (this.#lock.isTakenOver?.() !== true) return null
      this.#checkValidUntil = 0
      return { code: DIRECTORY_LOST, operation: 'write', path, message: this.whyTakenOver }
    }
    const checkIfDue = (): FileError | null =>
      performance.now() < this.#checkValidUntil ? null : check()
    return {
      path,
      read: file.read.bind(file),
      readNow: file.readNow.bind(file),
      size: file.size.bind(file),
      close: file.close.bind(file),
      write(at, bytes, done) {
        const error = check()
        if (error === null) file.write(at, bytes, done)
        else queueMicrotask(() => done(error, null))
      },
      writeNow: (at, bytes) => checkIfDue() ?? file.writeNow(at, bytes),
      datasync: (done) => file.datasync((error) => done(error ?? checkIfDue(), null)),
    }
  }

  /**
   * Runs `call`. If the folder is missing, creates it and retries. The scrubbers replace the files
   * that were in it.
   */
  #inFolder<T>(folder: string, done: Done<T>, call: (done: Done<T>) => void): void {
    const create = (missing: FileError): void =>
      void this.#disk.makeDirectory(folder).then(
        () => call(done),
        (error: unknown) =>
          done({ ...missing, code: systemCode(error) ?? 'EIO', message: messageOf(error) }, null),
      )
    this.#ifLocked(done, () =>
      call((error, value) =>
        error?.code === 'ENOENT' ? this.#ifLocked(done, () => create(error)) : done(error, value),
      ),
    )
  }

  #ifLocked<T>(done: Done<T>, call: () => void): void {
    if (this.confirmLock()) return call()
    const error = { code: DIRECTORY_LOST, operation: 'write', path: this.#path }
    queueMicrotask(() => done({ ...error, message: this.whyLost }, null))
  }

  #requireLock(): void {
    if (!this.confirmLock()) throw new Error(this.whyLost)
  }
}
