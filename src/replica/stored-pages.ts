/** Reads a restored state machine's pages from its checkpoint. A failed read stops the node. */
import { present } from '../base/assert.js'
import { EMPTY } from '../base/bytes.js'
import type { PageFile, StoredPages } from '../machine/pages/files.js'
import type { Done, FileError } from '../wal/file-system.js'
import type { PageFiles, QuarantineSuffix } from '../wal/page-files.js'
import { corruptSnapshot, SNAPSHOT_CORRUPT, type SnapshotReader } from '../wal/snapshot-reader.js'
import { diskFailed, fileFailed } from './errors.js'
import type { ReplicaEvents } from './surroundings.js'

type Events = Pick<ReplicaEvents, 'failed' | 'note'>

/** Queues a task behind the state machine's current work. */
export type InOrder = (task: () => void) => void

interface Around {
  readonly events: Events
  readonly inOrder: InOrder
}

/**
 * Opens a checkpoint's page files. They stay open, so that they can be read even after later
 * checkpoints have deleted them.
 */
export function openPages(
  store: PageFiles,
  files: readonly PageFile[],
  around: Around,
  done: Done<StoredPages>,
): void {
  const readers = new Map<PageFile, SnapshotReader>()
  const next = (i: number): void => {
    const file = files[i]
    if (file === undefined) return done(null, new OpenPages(store, readers, around))
    store.open(file, (error, reader) => {
      if (reader === null) return done(error, null)
      readers.set(file, reader)
      next(i + 1)
    })
  }
  next(0)
}

class OpenPages implements StoredPages {
  readonly files: readonly PageFile[]
  readonly #store: PageFiles
  readonly #readers: ReadonlyMap<PageFile, SnapshotReader>
  readonly #events: Events
  readonly #inOrder: InOrder
  #isDamaged = false
  /** Reusable buffers for `readNow` and `read`. Allocating one would cost more than the read. */
  #forNow: Uint8Array = EMPTY
  #forAhead: Uint8Array = EMPTY

  constructor(store: PageFiles, readers: ReadonlyMap<PageFile, SnapshotReader>, around: Around) {
    this.files = [...readers.keys()]
    this.#store = store
    this.#readers = readers
    this.#events = around.events
    this.#inOrder = around.inOrder
  }

  readNow(file: PageFile, at: number, length: number): Uint8Array | null {
    this.#forNow = atLeast(this.#forNow, length)
    const bytes = present(this.#readers.get(file)).readUnverifiedNow(at, length, this.#forNow)
    if (bytes instanceof Uint8Array) return bytes
    this.#fail(file, bytes)
    return null
  }

  /** Prefetches pages after the state machine's queued work, so as not to slow down log replay. */
  read(file: PageFile, at: number, length: number, done: (bytes: Uint8Array) => void): void {
    this.#forAhead = atLeast(this.#forAhead, length)
    const read: Done<Uint8Array> = (error, bytes) =>
      bytes === null ? this.#fail(file, error) : done(bytes)
    const reader = present(this.#readers.get(file))
    this.#inOrder(() => reader.readUnverified(at, length, read, this.#forAhead))
  }

  damaged(file: PageFile, at: number): void {
    const error = corruptSnapshot(this.#store.pathOf(file), at, 'a page has changed since')
    this.#setAside(file, 'damaged', error)
  }

  /** Quarantines the file and stops the node. A restart treats the checkpoint as lost. */
  #setAside(file: PageFile, why: QuarantineSuffix, { message }: FileError): void {
    if (this.#isDamaged) return
    this.#isDamaged = true
    this.#events.note({ rule: 'recovery', event: 'page-damaged' })
    this.#store.setAside(file, why, (error) => {
      const moved =
        error === null
          ? 'The file is set aside'
          : `It cannot be set aside (${error.message}), so move it out of its folder`
      const advice = 'Start the node again: it recovers without it if it can'
      this.#events.failed(diskFailed(`${message}. ${moved}. ${advice}`))
    })
  }

  close(): void {
    for (const reader of this.#readers.values()) this.#store.close(reader)
  }

  #fail(file: PageFile, error: FileError | null): void {
    if (error?.code === SNAPSHOT_CORRUPT) this.#setAside(file, 'unreadable', error)
    else this.#events.failed(fileFailed(error))
  }
}

function atLeast(memory: Uint8Array, length: number): Uint8Array {
  return memory.length >= length ? memory : new Uint8Array(length)
}
