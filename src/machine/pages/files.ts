/**
 * The disk interface of the page store. A checkpoint writes the changed pages into one new file,
 * and a table of where each page is. No file is ever modified, so a crash cannot harm an earlier
 * checkpoint. The host writes, reads and deletes the files.
 */

export interface PageFile {
  /** The log index of the checkpoint that wrote the file. */
  readonly index: number
  readonly digest: string
  readonly bytes: number
}

/** The pages of a checkpoint that is being written. */
export interface PageWrite {
  /** Earlier files that the checkpoint still needs. The page table numbers the new file last. */
  readonly kept: readonly PageFile[]
  /** The content of the new file. Each chunk is valid until the next one is pulled. */
  content: Iterator<Uint8Array>
  /** How much of the content was pulled, from 0 to 1. */
  readonly share: number
  /** Called once: with the new file when the whole checkpoint is on disk, otherwise with null. */
  end(file: PageFile | null): void
}

/** The files of a checkpoint that is restored. The host stops the node if one cannot be read. */
export interface StoredPages {
  readonly files: readonly PageFile[]
  /** Returns null after an error. The bytes are valid until the next call. */
  readNow(file: PageFile, at: number, length: number): Uint8Array | null
  /** One read at a time. `done` is skipped on error, and its bytes last until the next call. */
  read(file: PageFile, at: number, length: number, done: (bytes: Uint8Array) => void): void
  /** Reports that the page at this offset is corrupted. */
  damaged(file: PageFile, at: number): void
  /** Called when no more pages will be read. */
  close(): void
}

/** Thrown by every use of a store after a page read failed. The host reports the cause. */
export class PageError extends Error {
  override readonly name = 'PageError'

  constructor() {
    super('a page of the store cannot be read, and the node is stopping')
  }
}

/** Wraps a background task so that it ends silently if a page cannot be read. */
export function ignoringPageErrors(task: () => void): () => void {
  return () => {
    try {
      task()
    } catch (error) {
      if (!(error instanceof PageError)) throw error
    }
  }
}

/** A page file, with the bookkeeping that decides whether to keep it. */
export interface TrackedPageFile {
  /** A positive id that is unique among the store's files since startup. */
  readonly serial: number
  /** Null while the file is being written, and permanently if that failed. */
  file: PageFile | null
  /** The bytes of the file's pages that have not changed since it was written. */
  liveBytes: number
  /** The file's number in the newest page table, or -1 if that checkpoint rewrites its pages. */
  number: number
}

/** The maximum ratio of dead bytes to live bytes on disk. */
const DEAD_SHARE_MAX = 1 / 2
const DEFRAGMENTED_SHARE_MAX = 1 / 16
/** A file with at least this fraction of all live bytes is not merged, unless it is small. */
const JOINED_SHARE_MAX = 1 / 64

interface Choice {
  /** The approximate number of bytes that the checkpoint has to write anyway. */
  readonly changedBytes: number
  readonly isDefragmenting?: boolean
  /** Files below this size may always be merged. */
  readonly fileBytes: number
  /** The oldest file is rewritten if its live bytes do not exceed this. */
  readonly renewedBytes: number
}

/**
 * Returns the files that a checkpoint keeps, oldest first. The pages of the others are rewritten.
 * So there are few files, they are mostly live, and every file is eventually rewritten.
 */
export function filesToKeep(files: readonly TrackedPageFile[], choice: Choice): TrackedPageFile[] {
  const bytesOf = ({ file }: TrackedPageFile): number => file?.bytes ?? 0
  const kept = new Set(files.filter(({ file, liveBytes }) => file !== null && liveBytes > 0))
  const [oldest] = kept
  if (oldest !== undefined && oldest.liveBytes <= choice.renewedBytes) kept.delete(oldest)
  let written = choice.changedBytes
  const live = [...kept].reduce((sum, one) => sum + one.liveBytes, written)
  let dead = [...kept].reduce((sum, one) => sum + bytesOf(one) - one.liveBytes, 0)
  const deadShareMax = choice.isDefragmenting === true ? DEFRAGMENTED_SHARE_MAX : DEAD_SHARE_MAX
  const liveShare = (one: TrackedPageFile): number => one.liveBytes / bytesOf(one)
  for (const one of [...kept].sort((a, b) => liveShare(a) - liveShare(b))) {
    if (dead <= deadShareMax * live) break
    kept.delete(one)
    dead -= bytesOf(one) - one.liveBytes
    written += one.liveBytes
  }
  const joinedBytesMax = Math.max(choice.fileBytes, JOINED_SHARE_MAX * live)
  // Merge small files as in a binary counter: each rewrite at least doubles a page's file size.
  for (const one of [...kept].sort((a, b) => a.liveBytes - b.liveBytes)) {
    if (one.liveBytes > written || one.liveBytes >= joinedBytesMax) break
    kept.delete(one)
    written += one.liveBytes
  }
  return [...kept]
}
