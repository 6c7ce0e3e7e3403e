/** An object store in a local directory. Each file is synced, then renamed into place. */
import { randomBytes } from 'node:crypto'
import { mkdir, open, readdir, rm, rmdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import { rename } from '../host/file-names.js'
import { syncDirectory, syncFile, syncParentDirectory } from '../host/small-file.js'
import {
  type Chunks,
  collect,
  inParallel,
  type ListedObject,
  type ListRange,
  missingObjectFailure,
  ObjectError,
  type ObjectStore,
} from './objects.js'

const UNFINISHED = '.unfinished'
/** A temporary file that has not been modified for this long is deleted as abandoned. */
const ABANDONED_MS = 3_600_000

export class Folder implements ObjectStore {
  readonly url: string
  /** The directories whose entries in their parents were fsynced. Cleared after each mkdir. */
  readonly #synced = new Set<string>()
  #hasCleanedUp = false
  #isClosed = false

  constructor(path: string) {
    this.url = path
  }

  pathOf(name: string): string {
    return join(this.url, name)
  }

  async put(name: string, chunks: Chunks): Promise<void> {
    const path = this.pathOf(name)
    const part = join(this.url, UNFINISHED, randomBytes(8).toString('hex'))
    const file = await this.#io(async () => {
      if (!this.#hasCleanedUp) await this.#deleteAbandoned()
      return this.#inFolder(dirname(part), () => open(part, 'wx', 0o600))
    })
    try {
      for await (const chunk of chunks) await this.#io(() => file.appendFile(chunk))
      await this.#io(async () => {
        await syncFile(file)
        await file.close()
        await this.#inFolder(dirname(path), () => rename(part, path))
        await syncDirectory(dirname(path))
        await this.#syncNames(dirname(name))
      })
    } catch (error) {
      await file.close().catch(() => {})
      await rm(part, { force: true }).catch(() => {})
      throw error
    }
  }

  get(name: string, from: number, bytes: number): Promise<Uint8Array> {
    return this.#io(async () => {
      const file = await unlessAbsent(open(this.pathOf(name), 'r'))
      const read = await file
        ?.read(Buffer.allocUnsafe(bytes), 0, bytes, from)
        .finally(() => file.close())
      if (read?.bytesRead !== bytes) throw new ObjectError(this.url, missingObjectFailure(name))
      return read.buffer
    })
  }

  async *list(
    folder: string,
    { after = '', pageHint = 16 }: ListRange = {},
  ): AsyncGenerator<ListedObject> {
    const names = (await this.#namesIn(folder)).filter((name) => name > after).sort()
    const look = (name: string) =>
      this.#io(async () => ({
        name,
        found: await unlessAbsent(stat(join(this.url, folder, name))),
      }))
    for await (const { name, found } of inParallel(names, pageHint, look))
      if (found?.isFile()) yield { name, bytes: found.size }
  }

  async folders(folder: string): Promise<string[]> {
    const files = new Set((await collect(this.list(folder))).map(({ name }) => name))
    return (await this.#namesIn(folder)).filter((name) => !files.has(name))
  }

  delete(name: string): Promise<void> {
    return this.#io(async () => {
      await rm(this.pathOf(name), { force: true })
      // Remove parent directories that are now empty, as they would vanish in a bucket.
      for (let up = dirname(name); up !== '.'; up = dirname(up))
        await rmdir(this.pathOf(up)).catch(() => {})
    })
  }

  async isEmpty(): Promise<boolean> {
    return (await this.#namesIn('')).every((name) => name.startsWith('.') || name === 'lost+found')
  }

  volume(): Promise<string> {
    return this.#io(async () => {
      const above = await stat(dirname(this.url))
      // Include the device of the archive's directory, which may itself be the mount point.
      const { dev } = (await unlessAbsent(stat(this.url))) ?? above
      return `${above.dev} ${above.ino} ${dev}`
    })
  }

  close(): void {
    this.#isClosed = true
  }

  #namesIn(folder: string): Promise<string[]> {
    return this.#io(async () => {
      const names = await unlessAbsent(readdir(this.pathOf(folder)))
      // A missing directory counts as empty. If the archive's parent is missing too, its volume is
      // probably not mounted, and `stat` throws.
      if (names === null) await stat(dirname(this.url))
      return names ?? []
    })
  }

  /** Runs `act`, creating `folder` if it is missing. Never creates the archive's parent. */
  async #inFolder<T>(folder: string, act: () => Promise<T>): Promise<T> {
    try {
      return await act()
    } catch (error) {
      if (systemCode(error) !== 'ENOENT' || folder === dirname(this.url)) throw error
    }
    await this.#inFolder(dirname(folder), () => mkdir(folder, { mode: 0o700 })).catch((error) => {
      if (systemCode(error) !== 'EEXIST') throw error
    })
    this.#synced.clear()
    return act()
  }

  /**
   * Fsyncs the directory entries of `folder` and its parents, up to the archive's root. An existing
   * directory may be unsynced: an operator, or a failed or concurrent `put`, may just have created
   * it.
   */
  async #syncNames(folder: string): Promise<void> {
    if (this.#synced.has(folder)) return
    await syncParentDirectory(this.pathOf(folder))
    if (folder !== '.') await this.#syncNames(dirname(folder))
    this.#synced.add(folder)
  }

  async #deleteAbandoned(): Promise<void> {
    for (const name of await this.#namesIn(UNFINISHED)) {
      const path = join(this.url, UNFINISHED, name)
      const found = await unlessAbsent(stat(path))
      if (found !== null && Date.now() - found.mtimeMs > ABANDONED_MS)
        await rm(path, { force: true })
    }
    this.#hasCleanedUp = true
  }

  async #io<T>(act: () => Promise<T>): Promise<T> {
    try {
      if (this.#isClosed) throw new Error('it was closed')
      return await act()
    } catch (error) {
      if (error instanceof ObjectError) throw error
      const failure =
        systemCode(error) === 'ENOENT'
          ? { why: `there is no folder ${dirname(this.url)}`, next: 'create or mount it' }
          : {
              why: messageOf(error),
              next: 'check the permissions and the free space of the folder',
            }
      throw new ObjectError(this.url, failure)
    }
  }
}

function unlessAbsent<T>(result: Promise<T>): Promise<T | null> {
  return result.catch((error: unknown) => {
    if (systemCode(error) !== 'ENOENT') throw error
    return null
  })
}
