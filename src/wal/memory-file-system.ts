/**
 * An in-memory file system that tracks what is synced. `crash` simulates a power loss: each
 * unsynced write or directory change is kept, lost or torn, in any order. Options inject other
 * faults.
 */
import { chance, type RandomState } from '../base/random.js'
import { type Done, type File, type FileError, type FileSystem, parentOf } from './file-system.js'
import {
  alter,
  applyPowerLoss,
  isReadable,
  loseUnsyncedWrites,
  newSimulatedFile,
  type SimulatedFile,
  sectorsOf,
  sync,
  writeTo,
} from './memory-medium.js'

export type Operation =
  | 'mkdir'
  | 'list'
  | 'create'
  | 'open'
  | 'read'
  | 'write'
  | 'datasync'
  | 'size'
  | 'close'
  | 'rename'
  | 'unlink'
  | 'syncDirectory'

export interface MemoryFileSystemOptions {
  /** Runs a completion later, never immediately. */
  readonly soon: (operation: Operation, path: string, task: () => void) => void
  /** Returns an error code for a call, or null. Called once when the call is made. */
  readonly fail?: (operation: Operation, path: string) => string | null
  /** Returns how many of the given bytes are written. */
  readonly writes?: (path: string, length: number) => number
  /** Whether a failed sync loses its data, although it can be read until a crash. */
  readonly failedSyncLoses?: boolean
}

/** The durable content of every file at one moment. */
export type DiskImage = ReadonlyMap<string, Uint8Array>

export class MemoryFileSystem implements FileSystem {
  readonly #options: MemoryFileSystemOptions
  /** Files by name, as listed now and as listed after a crash. */
  #names = new Map<string, SimulatedFile>()
  #syncedNames = new Map<string, SimulatedFile>()
  /** Directories whose parents are not synced yet. */
  readonly #newDirectories = new Set<string>()
  readonly #directories = new Set<string>()
  /** Incremented by each crash, so that file handles from before the crash have no effect. */
  #life = 0

  constructor(options: MemoryFileSystemOptions) {
    this.#options = options
  }

  mkdir(path: string, done: Done<void>): void {
    this.#run('mkdir', path, done, () => {
      if (!this.#directories.has(path)) this.#newDirectories.add(path)
      this.#directories.add(path)
      return null
    })
  }

  list(path: string, done: Done<string[]>): void {
    this.#run('list', path, done, () => {
      const prefix = `${path}/`
      return [...this.#names.keys()]
        .filter((name) => name.startsWith(prefix) && !name.slice(prefix.length).includes('/'))
        .map((name) => name.slice(prefix.length))
        .sort()
    })
  }

  open(path: string, mode: 'create' | 'existing', done: Done<File>): void {
    this.#run(mode === 'create' ? 'create' : 'open', path, done, () => {
      let node = this.#names.get(path)
      if (mode === 'existing') {
        if (node === undefined) throw new Failed('ENOENT')
      } else {
        node = newSimulatedFile(new Uint8Array(0))
        this.#names.set(path, node)
      }
      return this.#handle(path, node as SimulatedFile)
    })
  }

  rename(from: string, to: string, done: Done<void>): void {
    this.#run('rename', from, done, () => {
      const node = this.#names.get(from)
      if (node === undefined) throw new Failed('ENOENT')
      this.#names.delete(from)
      this.#names.set(to, node)
      return null
    })
  }

  unlink(path: string, done: Done<void>): void {
    this.#run('unlink', path, done, () => {
      if (!this.#names.delete(path)) throw new Failed('ENOENT')
      return null
    })
  }

  syncDirectory(path: string, done: Done<void>): void {
    this.#run('syncDirectory', path, done, () => {
      const prefix = `${path}/`
      for (const name of this.#syncedNames.keys())
        if (name.startsWith(prefix) && !this.#names.has(name)) this.#syncedNames.delete(name)
      for (const [name, node] of this.#names)
        if (name.startsWith(prefix)) this.#syncedNames.set(name, node)
      for (const made of this.#newDirectories)
        if (parentOf(made) === path) this.#newDirectories.delete(made)
      return null
    })
  }

  /** Simulates a process crash without a power loss: everything that was written remains. */
  kill(): void {
    this.#life++
  }

  /** The power fails: each unsynced change is kept or lost at random. */
  crash(random: RandomState): void {
    this.#life++
    const names = new Map(this.#syncedNames)
    // Each unsynced change of a directory may or may not have happened.
    for (const [name, node] of this.#names)
      if (names.get(name) !== node && chance(random, 0.5)) names.set(name, node)
    for (const name of this.#syncedNames.keys())
      if (!this.#names.has(name) && chance(random, 0.5)) names.delete(name)
    for (const made of this.#newDirectories) {
      if (chance(random, 0.5)) continue
      this.#directories.delete(made)
      for (const name of names.keys()) if (name.startsWith(`${made}/`)) names.delete(name)
    }
    this.#newDirectories.clear()
    for (const node of new Set(names.values())) applyPowerLoss(node, random)
    this.#names = names
    this.#syncedNames = new Map(names)
  }

  /** Returns the current content of a file for tests and faults, or null. */
  content(path: string): Uint8Array | null {
    return this.#names.get(path)?.current.slice() ?? null
  }

  /** Returns the content that would certainly survive a power loss now, or null. */
  durableContent(path: string): Uint8Array | null {
    return this.#syncedNames.get(path)?.synced.slice() ?? null
  }

  /** Changes bytes in place, also for open handles. Returns false if there is no such file. */
  alter(path: string, at: number, change: (bytes: Uint8Array) => void): boolean {
    const node = this.#names.get(path)
    if (node === undefined) return false
    alter(node, at, change)
    return true
  }

  /** Makes sectors unreadable until they are written again or `mend` is called. */
  spoil(path: string, at: number, length: number): boolean {
    const node = this.#names.get(path)
    if (node === undefined) return false
    for (const sector of sectorsOf(at, length)) node.unreadable.add(sector)
    return true
  }

  isSpoiled(path: string): boolean {
    return (this.#names.get(path)?.unreadable.size ?? 0) > 0
  }

  mend(): void {
    for (const node of this.#names.values()) node.unreadable.clear()
  }

  /** Returns a copy of the durable content. No write may be in flight. */
  snapshotImage(): DiskImage {
    const image = new Map<string, Uint8Array>()
    for (const [path, node] of this.#syncedNames) image.set(path, node.synced.slice())
    return image
  }

  /** Restores an image and drops all later changes. No process may be using the disk. */
  restoreImage(image: DiskImage): void {
    this.#life++
    this.#names = new Map()
    this.#syncedNames = new Map()
    this.#directories.clear()
    this.#newDirectories.clear()
    for (const [path, bytes] of image) {
      this.overwrite(path, bytes)
      for (let end = path.indexOf('/', 1); end > 0; end = path.indexOf('/', end + 1))
        this.#directories.add(path.slice(0, end))
    }
  }

  wipe(): void {
    this.restoreImage(new Map())
  }

  /** Replaces a file's durable content, to simulate bit rot or to set up a test. */
  overwrite(path: string, bytes: Uint8Array): void {
    const node = newSimulatedFile(bytes)
    this.#names.set(path, node)
    this.#syncedNames.set(path, node)
  }

  remove(path: string): void {
    this.#names.delete(path)
    this.#syncedNames.delete(path)
  }

  /** Durably renames a file or directory, without syncing its content. False if it is missing. */
  move(from: string, to: string): boolean {
    const isMoved = (path: string): boolean => path === from || path.startsWith(`${from}/`)
    const moved = (path: string): string => (isMoved(path) ? to + path.slice(from.length) : path)
    if (![...this.#names.keys(), ...this.#directories].some(isMoved)) return false
    const file = this.#names.get(from)
    if (file !== undefined) this.#syncedNames.set(from, file)
    this.#newDirectories.delete(from)
    for (const names of [this.#names, this.#syncedNames])
      for (const [path, node] of [...names].filter(([path]) => isMoved(path))) {
        names.delete(path)
        names.set(moved(path), node)
      }
    for (const directories of [this.#directories, this.#newDirectories])
      for (const path of [...directories].filter(isMoved)) {
        directories.delete(path)
        directories.add(moved(path))
      }
    return true
  }

  paths(): string[] {
    return [...this.#names.keys()].sort()
  }

  /** Returns a second disk with the same content, all of it synced. */
  copy(options: MemoryFileSystemOptions): MemoryFileSystem {
    const other = new MemoryFileSystem(options)
    for (const [path, node] of this.#names) other.overwrite(path, node.current)
    return other
  }

  #handle(path: string, node: SimulatedFile): File {
    const life = this.#life
    return {
      path,
      read: (at, length, done) =>
        this.#run('read', path, done, () => {
          if (!isReadable(node, at, length)) throw new Failed('EIO')
          return node.current.slice(at, at + length)
        }),
      readNow: (at, length) =>
        isReadable(node, at, length)
          ? node.current.slice(at, at + length)
          : errorOf('EIO', 'read', path),
      write: (at, bytes, done) => {
        const length = Math.min(
          bytes.length,
          this.#options.writes?.(path, bytes.length) ?? bytes.length,
        )
        const taken = bytes.slice(0, length)
        this.#run('write', path, done, () => {
          writeTo(node, { at, bytes: taken })
          return taken.length
        })
      },
      writeNow: (at, bytes) => {
        if (life === this.#life) writeTo(node, { at, bytes })
        return null
      },
      datasync: (done) => {
        // The sync covers only the writes that were made before it was requested.
        const covered = node.unsynced.length
        const failed: Done<void> = (error, value) => {
          if (error !== null && this.#options.failedSyncLoses === true)
            loseUnsyncedWrites(node, covered)
          done(error, value)
        }
        this.#run('datasync', path, failed, () => {
          sync(node, covered)
          return null
        })
      },
      size: (done) => this.#run('size', path, done, () => node.current.length),
      close: (done) => this.#run('close', path, done, () => null),
    }
  }

  #run<T>(operation: Operation, path: string, done: Done<T>, act: () => T): void {
    const life = this.#life
    const code = this.#options.fail?.(operation, path) ?? null
    this.#options.soon(operation, path, () => {
      if (life !== this.#life) return
      if (code !== null) return done(errorOf(code, operation, path), null)
      let value: T
      try {
        value = act()
      } catch (thrown) {
        if (thrown instanceof Failed) return done(errorOf(thrown.code, operation, path), null)
        throw thrown
      }
      done(null, value)
    })
  }
}

class Failed extends Error {
  readonly code: string

  constructor(code: string) {
    super(code)
    this.code = code
  }
}

function errorOf(code: string, operation: string, path: string): FileError {
  return { code, operation, path, message: `${code}: ${operation} ${path}` }
}
