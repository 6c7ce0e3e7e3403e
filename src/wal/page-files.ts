/**
 * Manages the page files of checkpoints (docs/internals/wal-format.md). They share the format and
 * the directory of snapshots. A checkpoint is a snapshot whose content begins with a list of the
 * page files that it needs. A page file is deleted when no snapshot lists it and it is not in use.
 */
import { EMPTY, toHex } from '../base/bytes.js'
import { Reader, Writer } from '../base/varint.js'
import type { Done, FileError, FileSystem } from './file-system.js'
import { PIECE_BYTES, type SnapshotFile, snapshotIndex } from './snapshot-file.js'
import { corruptSnapshot, SNAPSHOT_CORRUPT, SnapshotReader } from './snapshot-reader.js'

const NAME = /^pages-([0-9a-f]{14})-[0-9a-f]{16}\.pages/
/** Marks the start of a page list. No state machine's snapshot begins with this byte. */
const LIST = 0x50
const DIGEST_BYTES = 32

/** The suffixes that are appended to the name of a corrupt or an unreadable file. */
export const QUARANTINE_SUFFIXES = ['damaged', 'unreadable'] as const
export type QuarantineSuffix = (typeof QUARANTINE_SUFFIXES)[number]

/** The name includes the digest, because different page files can have the same log index. */
export function pageFileName({ index, digest }: SnapshotFile): string {
  return `pages-${index.toString(16).padStart(14, '0')}-${digest.slice(0, 16)}.pages`
}

export function isPageFile(name: string): boolean {
  return NAME.test(name)
}

export function encodePageList(files: readonly SnapshotFile[]): Uint8Array {
  const out = new Writer().byte(LIST).varint(files.length)
  for (const { index, bytes, digest } of files)
    out.varint(index).varint(bytes).hex(digest, DIGEST_BYTES)
  return out.finish()
}

/**
 * Decodes the page list at the start of a snapshot's content, and returns it with its length. A
 * self-contained snapshot has an empty list. Returns null if the list is truncated.
 */
export function decodePageList(
  content: Uint8Array = EMPTY,
): { readonly files: SnapshotFile[]; readonly length: number } | null {
  const files: SnapshotFile[] = []
  if (content[0] !== LIST) return { files, length: 0 }
  const reader = new Reader(content, 1)
  for (let left = reader.varint(); left > 0 && reader.ok; left--) {
    const [index, bytes] = [reader.varint(), reader.varint()]
    files.push({ index, bytes, digest: toHex(reader.take(DIGEST_BYTES)) })
  }
  return reader.ok ? { files, length: reader.at } : null
}

/** Reads the page list of an open snapshot. It always fits into the first 64 KiB. */
export function readPageList(reader: SnapshotReader, done: Done<SnapshotFile[]>): void {
  reader.readAt(0, PIECE_BYTES, (error, piece) =>
    done(error, piece === null ? null : (decodePageList(piece)?.files ?? [])),
  )
}

export class PageFiles {
  readonly #fs: FileSystem
  readonly #dir: string
  /** The log indices of the page files in use, one list per write or transfer in progress. */
  readonly #holds = new Set<readonly number[]>()
  /** For each cleanup in progress, the indices of the page files used since it began. */
  readonly #sweeps = new Set<Set<number>>()
  #unlinks = 0
  #afterUnlinks: (() => void)[] = []
  readonly #open = new Set<SnapshotReader>()

  constructor(fs: FileSystem, dir: string) {
    this.#fs = fs
    this.#dir = dir
  }

  pathOf(file: SnapshotFile): string {
    return `${this.#dir}/${pageFileName(file)}`
  }

  /** Fails with SNAPSHOT_CORRUPT if the file is missing, truncated, or has another digest. */
  open(file: SnapshotFile, done: Done<SnapshotReader>): void {
    const opened: Done<SnapshotReader> = (error, reader) => {
      if (reader === null) return done(error, null)
      const { digest, bytes } = reader.snapshot
      if (digest !== file.digest || bytes !== file.bytes)
        return reader.close(() =>
          done(corruptSnapshot(this.pathOf(file), 0, 'its snapshot lists another file'), null),
        )
      this.#open.add(reader)
      done(null, reader)
    }
    SnapshotReader.openAt(this.#fs, this.pathOf(file), file.index, opened)
  }

  close(reader: SnapshotReader): void {
    if (this.#open.delete(reader)) reader.close()
  }

  /** Closes the files that are still open when the node stops. */
  closeAll(done: () => void): void {
    const [reader] = this.#open
    if (reader === undefined) return done()
    this.#open.delete(reader)
    reader.close(() => this.closeAll(done))
  }

  /**
   * Checks that the page files exist. With `isThorough` it also verifies all of their content, and
   * calls `advanced` for each chunk.
   */
  check(
    files: readonly SnapshotFile[],
    isThorough: boolean,
    done: Done<void>,
    advanced?: () => void,
  ): void {
    const [file, ...rest] = files
    if (file === undefined) return done(null, null)
    this.open(file, (unopened, reader) => {
      if (reader === null) return done(unopened, null)
      const next = (at: number, error: FileError | null): void => {
        advanced?.()
        if (error === null && isThorough && at < file.bytes)
          return reader.readAt(at, PIECE_BYTES, (unread) => next(at + PIECE_BYTES, unread))
        this.close(reader)
        if (error === null) this.check(rest, isThorough, done, advanced)
        else done(error, null)
      }
      next(0, null)
    })
  }

  /** Quarantines a file, so that the next startup does not use the snapshots that list it. */
  setAside(file: SnapshotFile, why: QuarantineSuffix, done: Done<void>): void {
    const path = this.pathOf(file)
    this.#rename(path, `${path}.${why}`, done)
  }

  /** Restores the original name of a file that was quarantined as unreadable. */
  takeBack(file: SnapshotFile, done: Done<void>): void {
    const path = this.pathOf(file)
    this.#rename(`${path}.unreadable`, path, done)
  }

  #rename(from: string, to: string, done: Done<void>): void {
    this.#fs.rename(from, to, (error) =>
      error === null ? this.#fs.syncDirectory(this.#dir, done) : done(error, null),
    )
  }

  /** Protects the files with these indices from deletion until the returned function is called. */
  hold(indices: readonly number[]): () => void {
    this.#holds.add(indices)
    for (const spared of this.#sweeps) for (const index of indices) spared.add(index)
    return () => void this.#holds.delete(indices)
  }

  /** Calls back, possibly synchronously, once no pending deletion could remove a new file. */
  afterDeletions(task: () => void): void {
    if (this.#unlinks === 0) task()
    else this.#afterUnlinks.push(task)
  }

  /** Deletes the page files that no snapshot lists and that are not in use. */
  sweep(done: Done<void>): void {
    const spared = new Set([...this.#holds].flat())
    this.#sweeps.add(spared)
    const end = (error: FileError | null): void => {
      this.#sweeps.delete(spared)
      // A corrupt snapshot's page list is unknown, so keep all page files until it is removed.
      done(error?.code === SNAPSHOT_CORRUPT ? null : error, null)
    }
    this.#fs.list(this.#dir, (unlisted, names) => {
      if (names === null) return end(unlisted)
      const indices = names.map(snapshotIndex).filter((index) => index !== null)
      this.#listedBy(indices, new Set(), (unread, needed) => {
        if (needed === null) return end(unread)
        const isNeeded = (name: string): boolean => needed.has(NAME.exec(name)?.[0] ?? '')
        this.#remove(
          names.filter((name) => isPageFile(name) && !isNeeded(name)),
          spared,
          end,
        )
      })
    })
  }

  #listedBy(indices: readonly number[], names: Set<string>, done: Done<Set<string>>): void {
    const [index, ...rest] = indices
    if (index === undefined) return done(null, names)
    SnapshotReader.open(this.#fs, this.#dir, index, (unopened, reader) => {
      if (reader === null) return done(unopened, null)
      readPageList(reader, (unread, files) => {
        reader.close()
        if (files === null) return done(unread, null)
        for (const file of files) names.add(pageFileName(file))
        this.#listedBy(rest, names, done)
      })
    })
  }

  #remove(
    names: readonly string[],
    spared: Set<number>,
    done: (e: FileError | null) => void,
  ): void {
    const isFree = (name: string): boolean =>
      !spared.has(Number.parseInt(NAME.exec(name)?.[1] ?? '', 16))
    const [first, ...rest] = names.filter(isFree)
    if (first === undefined) return done(null)
    this.#unlinks++
    this.#fs.unlink(`${this.#dir}/${first}`, (error) => {
      if (--this.#unlinks === 0) for (const task of this.#afterUnlinks.splice(0)) task()
      if (error !== null && error.code !== 'ENOENT') done(error)
      else this.#remove(rest, spared, done)
    })
  }
}
