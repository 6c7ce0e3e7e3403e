/** Verifies the files of snapshots part by part, without changing them or keeping them open. */
import { EMPTY } from '../base/bytes.js'
import type { Done, FileSystem } from './file-system.js'
import { pageFileName, readPageList } from './page-files.js'
import { PIECE_BYTES, type SnapshotFile, snapshotName } from './snapshot-file.js'
import { corruptSnapshot, SnapshotReader } from './snapshot-reader.js'

/** The number of bytes that are read at once. */
export const PART_BYTES: number = 16 * PIECE_BYTES

export interface NamedFile extends SnapshotFile {
  readonly name: string
}

export function namedSnapshotFile({ index, digest, bytes }: SnapshotFile): NamedFile {
  return { index, digest, bytes, name: snapshotName(index) }
}

/** Verifies snapshot files, one call at a time. Reports corruption as SNAPSHOT_CORRUPT. */
export class SnapshotVerifier {
  readonly #fs: FileSystem
  readonly #dir: string
  #spare: Uint8Array = EMPTY

  constructor(fs: FileSystem, dir: string) {
    this.#fs = fs
    this.#dir = dir
  }

  names(done: Done<string[]>): void {
    this.#fs.list(this.#dir, done)
  }

  /** Returns the page files that a snapshot lists, oldest first. */
  pageFilesOf(snapshot: SnapshotFile, done: Done<NamedFile[]>): void {
    const named = (file: SnapshotFile): NamedFile => ({ ...file, name: pageFileName(file) })
    this.#withOpen(this.#fs, namedSnapshotFile(snapshot), done, (reader, end) =>
      readPageList(reader, (error, files) => end(error, files?.map(named) ?? null)),
    )
  }

  /** Verifies the header, the table and one PART_BYTES-aligned part. Returns the part's length. */
  verifyPart(file: NamedFile, at: number, done: Done<number>): void {
    const fs = this.#fs
    const open: FileSystem['open'] = (path, mode, opened) =>
      fs.openUncached === undefined ? fs.open(path, mode, opened) : fs.openUncached(path, opened)
    const length = Math.min(PART_BYTES, file.bytes - at)
    if (this.#spare.length < length) this.#spare = new Uint8Array(length)
    this.#withOpen({ open }, file, done, (reader, end) =>
      reader.verify(at, length, (error) => end(error, error === null ? length : null), this.#spare),
    )
  }

  /** Verifies a whole file. */
  verify(file: NamedFile, done: Done<void>, from = 0): void {
    this.verifyPart(file, from, (error) => {
      if (error !== null || from + PART_BYTES >= file.bytes) done(error, null)
      else this.verify(file, done, from + PART_BYTES)
    })
  }

  #withOpen<T>(
    fs: Pick<FileSystem, 'open'>,
    file: NamedFile,
    done: Done<T>,
    use: (reader: SnapshotReader, end: Done<T>) => void,
  ): void {
    const path = `${this.#dir}/${file.name}`
    SnapshotReader.openAt(fs, path, file.index, (unopened, reader) => {
      if (reader === null) return done(unopened, null)
      const end: Done<T> = (error, value) => reader.close(() => done(error, value))
      const { digest, bytes } = reader.snapshot
      if (digest === file.digest && bytes === file.bytes) use(reader, end)
      else end(corruptSnapshot(path, 0, 'another file was written under this name'), null)
    })
  }
}
