/**
 * What pages need of a disk. A checkpoint writes the pages that have changed into one new file, and
 * a table of where each page is. No file is ever changed, so a crash cannot harm an earlier
 * checkpoint. The host writes, reads and deletes the files.
 */

export interface PageFile {
  /** The entry after which it was written. */
  readonly index: number
  readonly digest: string
  readonly bytes: number
}

/** The pages of a checkpoint that is being written. */
export interface PageWrite {
  /** Earlier files that it still needs. In its table the new file comes after them. */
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
  /** One at a time. Never calls back after an error. The bytes are valid until the next call. */
  read(file: PageFile, at: number, length: number, done: (bytes: Uint8Array) => void): void
  /** The page at this offset is not what was written. */
  damaged(file: PageFile, at: number): void
  /** Nothing more is read. */
  close(): void
}

/** Thrown by every use of a store after one of its pages could not be read. The host knows why. */
export class PageError extends Error {
  override readonly name = 'PageError'

  constructor() {
    super('a page of the store cannot be read, and the node is stopping')
  }
}

/** Returns a task in the background that ends without an error of its own if a page cannot be read. */
export function unlessUnreadable(task: () => void): () => void {
  return () => {
    try {
      task()
    } catch (error) {
      if (!(error instanceof PageError)) throw error
    }
  }
}

/** A file, as its pages know it. */
export interface KeptFile {
  /** Above 0, and that of no other file of the store since its start. */
  readonly serial: number
  /** Null while it is written, and for good if that has failed. */
  file: PageFile | null
  /** Bytes of its pages that have not changed since. */
  liveBytes: number
  /** Its place in the table of the newest checkpoint, or -1 if that writes its pages again. */
  number: number
}

/** Changed pages may take this share of the others on disk. */
const DEAD_SHARE_MAX = 1 / 2
const DEFRAGMENTED_SHARE_MAX = 1 / 16
/** A file with this share of all pages is not joined with others, unless it is small. */
const JOINED_SHARE_MAX = 1 / 64

interface Choice {
  /** About as much is written in any case. */
  readonly changedBytes: number
  readonly isDefragmenting?: boolean
  /** Files below this size are small. */
  readonly fileBytes: number
  /** The oldest file is written again if it has no more live bytes. */
  readonly renewedBytes: number
}

/**
 * Returns the files that a checkpoint keeps, oldest first. The pages of the others are written
 * again. So the files are few, mostly alive, and none is trusted for ever.
 */
export function filesToKeep(files: readonly KeptFile[], choice: Choice): KeptFile[] {
  const bytesOf = ({ file }: KeptFile): number => file?.bytes ?? 0
  const kept = new Set(files.filter(({ file, liveBytes }) => file !== null && liveBytes > 0))
  const [oldest] = kept
  if (oldest !== undefined && oldest.liveBytes <= choice.renewedBytes) kept.delete(oldest)
  let written = choice.changedBytes
  const live = [...kept].reduce((sum, one) => sum + one.liveBytes, written)
  let dead = [...kept].reduce((sum, one) => sum + bytesOf(one) - one.liveBytes, 0)
  const deadShareMax = choice.isDefragmenting === true ? DEFRAGMENTED_SHARE_MAX : DEAD_SHARE_MAX
  const liveShare = (one: KeptFile): number => one.liveBytes / bytesOf(one)
  for (const one of [...kept].sort((a, b) => liveShare(a) - liveShare(b))) {
    if (dead <= deadShareMax * live) break
    kept.delete(one)
    dead -= bytesOf(one) - one.liveBytes
    written += one.liveBytes
  }
  const joinedBytesMax = Math.max(choice.fileBytes, JOINED_SHARE_MAX * live)
  // As in a binary counter: a page is written again only into a file of twice the size.
  for (const one of [...kept].sort((a, b) => a.liveBytes - b.liveBytes)) {
    if (one.liveBytes > written || one.liveBytes >= joinedBytesMax) break
    kept.delete(one)
    written += one.liveBytes
  }
  return [...kept]
}
