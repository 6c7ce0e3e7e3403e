/**
 * A store's pages by id: in memory, on disk, or both. After a restart, a page is read when it is
 * first needed, and the rest are read in the background. Pages are never evicted.
 */
import { assert, present } from '../../base/assert.js'
import type { Steps } from '../../base/steps.js'
import type { Reader } from '../../base/varint.js'
import { Checkpoint, isIntact, readPage } from './checkpoint.js'
import {
  filesToKeep,
  PageError,
  type PageFile,
  type StoredPages,
  type TrackedPageFile,
} from './files.js'
import { HEAD_BYTES, type PageLocation, PageLocations } from './locations.js'
import { newDetachedPage, type Page, rowOf } from './page.js'
import { Slabs } from './slabs.js'

export interface PageLimits {
  readonly pageBytes: number
  readonly slabValuesMax: number
  readonly pageFileBytes: number
  readonly snapshotChunkBytes: number
  readonly snapshotChunkKeys: number
}

/** The size of one background read, in pages. */
const READ_AHEAD_PAGES = 32
/** The background reader yields after skipping this many pages that are already loaded. */
const PASSED_MAX = 1_024
/** Rows of a checkpoint's table that are read in one step. */
const STEP_ROWS = 256
/** The share of written bytes spent on rewriting the oldest file, so that bit rot is noticed. */
const RENEWED_SHARE = 1 / 8

export class Pages {
  readonly limits: PageLimits
  /** Whether checkpoints also rewrite files in which only a few pages are outdated. */
  isDefragmenting = false
  readonly #slabs: Slabs
  readonly #locations = new PageLocations()
  #ids = 0
  readonly #freeIds: number[] = []
  /** The page files in use, oldest first. */
  #files: TrackedPageFile[]
  readonly #stored: StoredPages | null
  /** Set after a page could not be read, which may have left a tree half changed. */
  #isBroken = false
  #copy = newDetachedPage(0)
  #checkpoints = 0
  #checkpoint: Checkpoint | null = null
  #changedBytes = 0
  #renewedBytes = 0

  /** If `stored` is given, call `readTable` next to load the checkpoint's page table. */
  constructor(limits: PageLimits, stored: StoredPages | null = null) {
    this.limits = limits
    this.#slabs = new Slabs(limits.pageBytes, limits.slabValuesMax)
    this.#stored = stored
    this.#files = (stored?.files ?? []).map((file, number) => keptFile(number + 1, file, number))
  }

  /** Whether `shrink` has work. */
  get isSparse(): boolean {
    return this.#slabs.isSparse
  }

  get shrinks(): number {
    return this.#slabs.shrinks
  }

  /** The memory of the pages, including those that are not loaded yet. */
  get memoryBytes(): number {
    const pages = this.#ids - this.#freeIds.length
    return Math.max(this.#slabs.pageBytes, pages * this.limits.pageBytes)
  }

  /** Sets how much free memory `shrink` leaves for new pages. */
  keepFree(bytes: number): void {
    this.#slabs.keptBytes = bytes
  }

  /** Releases some free memory. If that increments `shrinks`, all `Page` handles are invalid. */
  shrink(): void {
    this.#slabs.shrink()
  }

  /** Returns a page, reading it from disk if needed. Throws PageError if that fails. */
  get(id: number): Page {
    if (this.#isBroken) throw new PageError()
    return this.#slabs.pageAt(rowOf(id)) ?? this.#read(id)
  }

  /** Must be called before a page is changed. */
  change(page: Page): Page {
    if (page.changedIn === this.#checkpoints) return page
    this.#checkpoint?.preserve(page)
    this.#locations.leave(page.id)
    page.changedIn = this.#checkpoints
    this.#changedBytes += page.usedBytes
    return page
  }

  /** Returns a new, empty page that may be changed. */
  add(level: number): Page {
    const page = this.#slabs.add(rowOf(this.#freeIds.pop() ?? this.#ids++), this.limits.pageBytes)
    page.empty(level)
    page.changedIn = this.#checkpoints
    this.#changedBytes += page.size
    return page
  }

  free(page: Page): void {
    this.#slabs.release(this.change(page))
    this.#freeIds.push(page.id)
  }

  /** Gives a changed page the standard size, or more if `usedBytes` needs it. */
  resize(page: Page, usedBytes: number): void {
    const size = Math.max(this.limits.pageBytes, usedBytes)
    if (size !== page.size) this.#slabs.move(page, size)
  }

  /** Returns a scratch copy outside any tree, which is valid until the next call. */
  copyOf(page: Page): Page {
    if (this.#copy.size < page.size) this.#copy = newDetachedPage(page.size)
    this.#copy.fill(page.level, page.slots, page.cells)
    return this.#copy
  }

  /**
   * Starts a checkpoint. The previous one must have ended. `unreadable` has the digests of files
   * whose pages must be rewritten.
   */
  checkpoint(unreadable: ReadonlySet<string>): Checkpoint {
    if (this.#isBroken) throw new PageError()
    assert(this.#checkpoint?.isOver !== false, 'two checkpoints at once')
    const readable = this.#files.filter(({ file }) => !unreadable.has(file?.digest ?? ''))
    this.#renewedBytes += Math.floor(RENEWED_SHARE * this.#changedBytes)
    const kept = filesToKeep(readable, {
      changedBytes: this.#changedBytes,
      isDefragmenting: this.isDefragmenting,
      fileBytes: this.limits.pageFileBytes,
      renewedBytes: this.#renewedBytes,
    })
    if (kept[0] !== this.#files[0]) this.#renewedBytes = 0
    for (const file of this.#files) file.number = kept.indexOf(file)
    const checkpoints = ++this.#checkpoints
    const newFile = keptFile((this.#stored?.files.length ?? 0) + checkpoints, null, kept.length)
    const [slabs, locations, pages] = [this.#slabs, this.#locations, this.#ids]
    this.#checkpoint = new Checkpoint(this, { slabs, locations, pages, checkpoints, kept, newFile })
    this.#files = [...kept, newFile]
    this.#changedBytes = 0
    return this.#checkpoint
  }

  /** Reads the next rows of a checkpoint's table. Throws SnapshotError. */
  *readTable(reader: Reader): Steps<void> {
    while (reader.left > 0) {
      const id = this.#ids++
      if (!this.#locations.read(reader, id, this.#files)) this.#freeIds.push(id)
      if (this.#ids % STEP_ROWS === 0) yield
    }
  }

  /** Loads the remaining pages in the background, file by file, and then closes the files. */
  readAhead(): void {
    const stored = present(this.#stored)
    const runs = this.#runs()
    const next = (): void => {
      const { done, value: locations } = runs.next()
      if (done === true) return stored.close()
      // Issue a dummy read to yield to other work.
      if (locations.length === 0) return stored.read(present(stored.files[0]), 0, 1, next)
      const { file, at: from } = present(locations[0])
      const last = present(locations.at(-1))
      stored.read(present(file.file), from, last.at + last.bytes - from, (bytes) => {
        for (const location of locations.filter(({ id }) => this.#unread(id) !== null)) {
          const at = location.at - from
          if (this.#install(location, bytes.subarray(at, at + location.bytes)) === null) return
        }
        next()
      })
    }
    next()
  }

  /** Yields runs of unread pages that are adjacent in one file, or an empty run to pause. */
  *#runs(): Generator<PageLocation[], undefined> {
    const spanBytes = READ_AHEAD_PAGES * this.limits.pageBytes
    let run: PageLocation[] = []
    let passed = 0
    for (const id of this.#locations.idsRead()) {
      const location = this.#unread(id)
      const [first = location] = run
      const isOver =
        location === null || first === null
          ? ++passed > PASSED_MAX
          : location.file !== first.file || location.at - first.at >= spanBytes
      if (isOver) {
        yield run
        run = []
        passed = 0
      }
      if (location !== null) run.push(location)
    }
    if (run.length > 0) yield run
  }

  /** Returns the location of a page that is not loaded yet, or null. */
  #unread(id: number): PageLocation | null {
    return this.#isBroken || this.#slabs.pageAt(rowOf(id)) !== null ? null : this.#locations.of(id)
  }

  #read(id: number): Page {
    const location = present(this.#locations.of(id), 'page')
    const file = present(location.file.file, 'file of a page')
    const bytes = present(this.#stored).readNow(file, location.at, location.bytes)
    const page = bytes === null ? null : this.#install(location, bytes)
    if (page !== null) return page
    this.#isBroken = true
    throw new PageError()
  }

  /** Verifies a page read from disk, and loads it into memory. Returns null if it is corrupted. */
  #install(location: PageLocation, bytes: Uint8Array): Page | null {
    if (!isIntact(location, bytes)) {
      this.#stored?.damaged(present(location.file.file), location.at)
      return null
    }
    const size = Math.max(this.limits.pageBytes, location.bytes - HEAD_BYTES)
    const page = this.#slabs.add(rowOf(location.id), size)
    page.changedIn = -1
    readPage(page, bytes)
    return page
  }
}

function keptFile(serial: number, file: PageFile | null, number: number): TrackedPageFile {
  return { serial, file, liveBytes: 0, number }
}
