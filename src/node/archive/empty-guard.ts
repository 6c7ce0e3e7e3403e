/**
 * Detects that an archive has become empty after this member saw a backup in it.
 * In a bucket, the leader then starts a new archive. In a directory, requests fail instead, unless
 * the directory was emptied in place while the node ran. This prevents the following after a disk
 * is unmounted:
 * 1. The new archive would be written to the very disk whose loss it should survive.
 * 2. The next mount would hide that archive, and the leader would fork the old one.
 */
import { detachCommand } from '../data/archive-record.js'
import type { Node } from '../node.js'
import { BACKUPS, BRANCHES } from './names.js'
import { ObjectError, type ObjectStore } from './objects.js'

/** The interval between checks for the archive's first backup. It doubles from `min` to `max`. */
const POLL_INTERVAL_MS = { min: 1_000, max: 60_000 }
const REPORTED_MS = 3_600_000

export function withEmptyGuard(objects: ObjectStore, node: Node): ObjectStore {
  const guard = new EmptyArchiveGuard(objects, node)
  node.status.listeners.add(() => guard.tick(node.life.clock.now()))
  return {
    url: objects.url,
    async put(name, chunks) {
      await guard.check()
      await objects.put(name, chunks)
      if (name.startsWith(`${BACKUPS}/`)) node.data.archiveRecord.record(true)
    },
    async *list(folder, range) {
      await guard.check()
      yield* objects.list(folder, range)
    },
    get: (name, from, bytes) => objects.get(name, from, bytes),
    namesFrom: objects.namesFrom?.bind(objects),
    folders: (folder) => objects.folders(folder),
    delete: (name) => objects.delete(name),
    isEmpty: () => objects.isEmpty(),
    close: () => objects.close(),
  }
}

class EmptyArchiveGuard {
  readonly #objects: ObjectStore
  readonly #node: Node
  /** The id of the file system on which the archive last passed `check`, or '' for a bucket. */
  #volume: string | null = null
  #pollAt: number
  #pauseMs = POLL_INTERVAL_MS.min
  #reportedUntil = Number.POSITIVE_INFINITY

  constructor(objects: ObjectStore, node: Node) {
    this.#objects = objects
    this.#node = node
    this.#pollAt = node.life.clock.now() + POLL_INTERVAL_MS.min
  }

  /** Throws ObjectError if the archive is a directory that has become empty. */
  async check(): Promise<void> {
    const volume = (await this.#objects.volume?.()) ?? ''
    if (volume === this.#volume) return
    const { isFilled } = this.#node.data.archiveRecord
    if (!(await this.#findBackup()) && isFilled && !(await this.#has(BRANCHES))) this.#emptied()
    this.#volume = volume
  }

  tick(now: number): void {
    const { data, status, life } = this.#node
    if (now >= this.#reportedUntil) {
      this.#reportedUntil = Number.POSITIVE_INFINITY
      status.problems.note('archive-gap', null)
    }
    if (data.archiveRecord.isFilled || now < this.#pollAt) return
    this.#pollAt = Number.POSITIVE_INFINITY
    this.#pauseMs = Math.min(POLL_INTERVAL_MS.max, 2 * this.#pauseMs)
    const pause = (): void => {
      this.#pollAt = life.clock.now() + this.#pauseMs
    }
    // Ignore errors: the archiver already reports an unreadable archive.
    this.#findBackup().then(pause, pause)
  }

  #emptied(): void {
    const { config, status, life } = this.#node
    const { url } = this.#objects
    if (this.#objects.volume !== undefined)
      throw new ObjectError(url, {
        why: 'the folder has become empty, as if its disk were not mounted',
        next: `mount it. To start a new archive there instead, run ${detachCommand(config.dataDir)}`,
      })
    this.#reportedUntil = life.clock.now() + REPORTED_MS
    status.problems.note('archive-gap', {
      what: `the archive ${url} has become empty, and cannot restore any point in time before its next backup`,
      cause: 'its objects were deleted, or its endpoint leads to another server',
      next: 'find out which; the leader saves the backup automatically',
    })
  }

  async #findBackup(): Promise<boolean> {
    const isFound = await this.#has(BACKUPS)
    if (isFound) this.#node.data.archiveRecord.record(true)
    return isFound
  }

  async #has(folder: string): Promise<boolean> {
    for await (const _ of this.#objects.list(folder, { pageHint: 1 })) return true
    return false
  }
}
