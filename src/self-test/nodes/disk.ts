/** An in-memory disk. A power loss tears unsynced writes. Small files are replaced atomically. */
import { utf8Decode, utf8Encode } from '../../base/utf8.js'
import type { Disk } from '../../node/host/disk.js'
import { dataRefused } from '../../replica/errors.js'
import type { World } from '../../sim/world.js'
import type { MemoryFileSystem, Operation } from '../../wal/memory-file-system.js'
import { snapshotIndex } from '../../wal/snapshot-file.js'
import { PortableFiles, withSlashes } from './portable-files.js'
import type { SimProcess } from './runtime.js'
import { systemError } from './stream.js'

/** The duration of a call that only reaches the page cache. */
const CALL_MS = 0.02
/** Mean duration of a read. The cache is cold at startup, so reads delay a node's readiness. */
const READ_MS = 10
const FREE_BYTES = 2 ** 40

export class MachineDisk implements Disk {
  readonly files: MemoryFileSystem
  process: SimProcess | null = null
  syncMs: number
  /** The write bandwidth for snapshots, and for the log. */
  snapshotBytesPerMs: number = Number.POSITIVE_INFINITY
  logBytesPerMs: number = Number.POSITIVE_INFINITY
  /** The disk's capacity, from which free space is computed, or null if it never fills. */
  capacityBytes: number | null = null
  /** The time of the last rename (ms). */
  renamedAt: number | null = null
  #lockedBy: SimProcess | null = null
  readonly #world: World

  constructor(world: World, syncMs: number) {
    this.#world = world
    this.syncMs = syncMs
    let writeMs = 0
    this.files = new PortableFiles({
      writes: (path, length) => {
        writeMs = length / (path.includes('/snap') ? this.snapshotBytesPerMs : this.logBytesPerMs)
        return length
      },
      soon: (operation, _path, task) =>
        this.process?.after(this.#msOf(operation) + (operation === 'write' ? writeMs : 0), task),
    })
  }

  /** The index of the newest snapshot on this disk, or 0. */
  get snapshotIndex(): number {
    const names = this.files.paths().map((path) => path.slice(path.lastIndexOf('/') + 1))
    return Math.max(0, ...names.map((name) => snapshotIndex(name) ?? 0))
  }

  logFiles(): MemoryFileSystem {
    return this.files
  }

  async read(file: string): Promise<string> {
    await this.#takes('read')
    return this.readNow(file)
  }

  readNow(file: string): string {
    const bytes = this.files.content(withSlashes(file))
    if (bytes === null) throw systemError('ENOENT')
    return utf8Decode(bytes) ?? ''
  }

  async replace(file: string, text: string): Promise<void> {
    await this.#takes('datasync')
    this.replaceNow(file, text)
    await this.#takes('syncDirectory')
  }

  replaceNow(file: string, text: string): void {
    this.files.overwrite(withSlashes(file), utf8Encode(text))
  }

  async remove(file: string): Promise<void> {
    await this.read(file)
    this.files.remove(withSlashes(file))
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#takes('rename')
    if (!this.files.move(withSlashes(from), withSlashes(to))) throw systemError('ENOENT')
    this.renamedAt = this.#world.now
    await this.#takes('syncDirectory')
  }

  async exists(path: string): Promise<boolean> {
    await this.#takes('list')
    return this.files.paths().some((one) => `${one}/`.startsWith(`${withSlashes(path)}/`))
  }

  /** Lists a directory's entries. Empty subdirectories are omitted. */
  async list(directory: string): Promise<string[]> {
    await this.#takes('list')
    return this.listNow(directory)
  }

  listNow(directory: string): string[] {
    const below = this.files.paths().filter((path) => path.startsWith(`${withSlashes(directory)}/`))
    return [...new Set(below.map((path) => path.slice(directory.length + 1).replace(/\/.*/, '')))]
  }

  makeDirectory(): Promise<void> {
    return this.#takes('syncDirectory')
  }

  async freeBytes(): Promise<number> {
    await this.#takes('size')
    return this.capacityBytes === null ? FREE_BYTES : this.capacityBytes - this.bytesIn('')
  }

  async usedBytes(directory: string): Promise<number> {
    await this.#takes('size')
    return this.bytesIn(withSlashes(directory))
  }

  /** Returns the total size of the files in all directories whose path ends with `folder`. */
  bytesIn(folder: string): number {
    const paths = this.files.paths().filter((path) => path.includes(`${folder}/`))
    return paths.reduce((sum, path) => sum + (this.files.content(path)?.length ?? 0), 0)
  }

  /**
   * Locks the data directory. Only an earlier node of the same process can still hold the lock,
   * because a machine runs one process at a time.
   */
  async lock(directory: string): ReturnType<NonNullable<Disk['lock']>> {
    await this.#takes('open')
    if (this.#lockedBy === this.process) throw dataRefused(`${directory} is in use`)
    this.#lockedBy = this.process
    return {
      release: () => {
        this.#lockedBy = null
        return this.#takes('close')
      },
    }
  }

  lockIdOf(directory: string): string {
    return directory
  }

  #takes(operation: Operation): Promise<void> {
    return new Promise((resolve) => this.process?.after(this.#msOf(operation), resolve))
  }

  #msOf(operation: Operation): number {
    if (operation === 'read') return CALL_MS + this.#world.exponential(READ_MS)
    const isSync = operation === 'datasync' || operation === 'syncDirectory'
    return CALL_MS + (isSync ? this.#world.exponential(this.syncMs) : 0)
  }
}
