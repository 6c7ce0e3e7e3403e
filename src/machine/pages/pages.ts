/**
 * The pages of a store by their ids: in memory, on disk, or both. After a start a page is read when
 * it is first needed, and the others are read in the background. None leaves the memory again.
 */
import { assert, present } from '../../base/assert.js'
import type { Steps } from '../../base/steps.js'
import type { Reader } from '../../base/varint.js'
import { Checkpoint, isIntact, leaveFile, readPage } from './checkpoint.js'
import { filesToKeep, type KeptFile, PageError, type StoredPages } from './files.js'
import { Page } from './page.js'
import { PageList, UNREAD } from './page-list.js'
import { Slabs } from './slabs.js'
import { StoredTable } from './stored-table.js'

export interface PageLimits {
  readonly pageBytes: number
  readonly slabValuesMax: number
  readonly pageFileBytes: number
  readonly snapshotChunkBytes: number
  readonly snapshotChunkKeys: number
}

/** So many pages are read at once in the background. */
const READ_AHEAD_PAGES = 32
/** Rows of a checkpoint's table that are read in one step. */
const STEP_ROWS = 256
/** Share of the written bytes that renews the oldest file, so that its decay cannot go unnoticed. */
const RENEWED_SHARE = 1 / 8

export class Pages {
  readonly limits: PageLimits
  readonly #slabs: Slabs
  /** Emptied when a page cannot be read, as a tree may be half changed then. */
  readonly #byId = new PageList()
  readonly #freeIds: number[] = []
  /** Oldest first. */
  #files: KeptFile[]
  readonly #stored: StoredPages | null
  /** Null once all pages are read. */
  #table: StoredTable | null
  #checkpoints = 0
  #checkpoint: Checkpoint | null = null
  #changedBytes = 0
  #renewedBytes = 0

  /** With `stored`, the pages are those of the table that `readTable` is given. */
  constructor(limits: PageLimits, stored: StoredPages | null = null) {
    this.limits = limits
    this.#slabs = new Slabs(limits.pageBytes, limits.slabValuesMax)
    this.#stored = stored
    this.#files = stored?.files.map((file, number) => ({ file, number, liveBytes: 0 })) ?? []
    this.#table = stored === null ? null : new StoredTable(this.#files, limits.pageBytes)
  }

  /** Whether `shrink` has work. */
  get isSparse(): boolean {
    return this.#slabs.isSparse
  }

  /** Gives some free memory back. Offsets into pages become invalid. */
  shrink(): void {
    this.#slabs.shrink()
  }

  /** Throws PageError. */
  get(id: number): Page {
    return this.loaded(this.find(id))
  }

  /** Returns the page without reading it. One that is unread is kept only by `loaded`. */
  find(id: number): Page {
    const page = this.#byId.at(id)
    if (page === undefined) throw new PageError()
    return page === UNREAD ? present(this.#table).pageOf(id) : present(page, 'page')
  }

  /** Throws PageError. */
  loaded(page: Page): Page {
    if (page.slab !== null) return page
    const file = present(page.file?.file, 'file of a page')
    const bytes = present(this.#stored).readNow(file, page.fileAt, page.fileBytes)
    if (bytes !== null && this.#install(page, bytes)) return page
    this.#byId.clear()
    throw new PageError()
  }

  /** Must be called before a page is changed. */
  change(page: Page): Page {
    if (page.changedIn === this.#checkpoints) return page
    this.#checkpoint?.preserve(page)
    leaveFile(page)
    page.changedIn = this.#checkpoints
    this.#changedBytes += page.usedBytes
    return page
  }

  /** Returns a new, empty page that may be changed. */
  add(level: number): Page {
    const page = new Page(this.#freeIds.pop() ?? this.#byId.length, this.limits.pageBytes)
    this.#slabs.place(page, page.size)
    page.level = level
    page.changedIn = this.#checkpoints
    this.#byId.set(page.id, page)
    this.#changedBytes += page.size
    return page
  }

  free(page: Page): void {
    this.#slabs.release(this.change(page))
    this.#byId.set(page.id, null)
    this.#freeIds.push(page.id)
  }

  /** Gives a changed page the usual size, or more if so many bytes need it. */
  resize(page: Page, usedBytes: number): void {
    const size = Math.max(this.limits.pageBytes, usedBytes)
    if (size !== page.size) this.#slabs.place(page, size)
  }

  /** Returns a copy that is no part of a tree, until `dropCopy`. */
  copyOf(page: Page): Page {
    const other = new Page(page.id, page.size)
    this.#slabs.place(other, page.size)
    other.fill(page.level, page.slots, page.cells)
    return other
  }

  dropCopy(page: Page): void {
    leaveFile(page)
    this.#slabs.release(page)
  }

  /**
   * Begins a checkpoint, after the one before has ended. `unreadable`: the digests of files whose
   * pages have to be written again.
   */
  checkpoint(unreadable: ReadonlySet<string>): Checkpoint {
    if (this.#byId.length === 0) throw new PageError()
    assert(this.#checkpoint?.isOver !== false, 'two checkpoints at once')
    const readable = this.#files.filter(({ file }) => !unreadable.has(file?.digest ?? ''))
    this.#renewedBytes += RENEWED_SHARE * this.#changedBytes
    const kept = filesToKeep(readable, {
      changedBytes: this.#changedBytes,
      fileBytes: this.limits.pageFileBytes,
      renewedBytes: this.#renewedBytes,
    })
    if (kept[0] !== this.#files[0]) this.#renewedBytes = 0
    for (const file of this.#files) file.number = kept.indexOf(file)
    this.#checkpoint = new Checkpoint(this, this.#byId.copy(), kept)
    this.#files = [...kept, this.#checkpoint.newFile]
    this.#checkpoints++
    this.#changedBytes = 0
    return this.#checkpoint
  }

  /** Reads the next rows of a checkpoint's table. Throws SnapshotError. */
  *readTable(reader: Reader): Steps<void> {
    while (reader.left > 0) {
      const id = this.#byId.length
      const isUsed = present(this.#table).read(reader, id)
      this.#byId.push(isUsed ? UNREAD : null)
      if (!isUsed) this.#freeIds.push(id)
      if (this.#byId.length % STEP_ROWS === 0) yield
    }
  }

  /** Reads the pages that nobody has needed yet, file by file, and then closes the files. */
  readAhead(): void {
    const stored = present(this.#stored)
    const runs = this.#runs()
    const next = (): void => {
      const { done, value: pages } = runs.next()
      if (done === true) return stored.close()
      const first = present(pages[0])
      const last = present(pages.at(-1))
      const from = first.fileAt
      stored.read(present(first.file?.file), from, last.fileAt + last.fileBytes - from, (bytes) => {
        for (const page of pages.filter(({ id }) => this.#byId.at(id) === UNREAD)) {
          const at = page.fileAt - from
          if (!this.#install(page, bytes.subarray(at, at + page.fileBytes))) return
        }
        next()
      })
    }
    next()
  }

  /** Yields unread pages that are close to each other in one file. */
  *#runs(): Generator<Page[], undefined> {
    const spanBytes = READ_AHEAD_PAGES * this.limits.pageBytes
    const table = present(this.#table)
    let run: Page[] = []
    for (const id of table.ids()) {
      if (this.#byId.at(id) !== UNREAD) continue
      const page = table.pageOf(id)
      const [first = page] = run
      if (page.file !== first.file || page.fileAt - first.fileAt >= spanBytes) {
        yield run
        run = []
      }
      run.push(page)
    }
    if (run.length > 0) yield run
    this.#table = null
  }

  /** Returns false if the bytes are damaged. */
  #install(page: Page, bytes: Uint8Array): boolean {
    if (!isIntact(page, bytes)) {
      this.#stored?.damaged(present(page.file?.file), page.fileAt)
      return false
    }
    this.#slabs.place(page, page.size)
    readPage(page, bytes)
    this.#byId.set(page.id, page)
    return true
  }
}
