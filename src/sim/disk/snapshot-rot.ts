/** Corrupts snapshot files, and checks them as they would be after a power loss. */
import { equalBytes } from '../../base/bytes.js'
import { nextInt, pick, type RandomState } from '../../base/random.js'
import type { MemoryFileSystem } from '../../wal/memory-file-system.js'
import { decodePageList, pageFileName } from '../../wal/page-files.js'
import {
  PieceSums,
  readSnapshotHeader,
  SNAPSHOT_HEADER_BYTES,
  type SnapshotFile,
  snapshotName,
} from '../../wal/snapshot-file.js'
import { flipBits } from './corruption.js'

/** Flips bits of a file, makes a sector of it unreadable, or deletes it. Returns a description. */
export function corruptFile(
  fs: MemoryFileSystem,
  path: string,
  random: RandomState,
): string | null {
  const size = fs.content(path)?.length ?? 0
  if (size === 0) return null
  switch (pick(random, ['bits', 'bits', 'sector', 'file'] as const)) {
    case 'bits':
      flipBits(fs, { path, at: 0, size }, random)
      return `${path} rots`
    case 'sector':
      fs.spoil(path, nextInt(random, 0, size - 1), 1)
      return `${path} has an unreadable sector`
    case 'file':
      fs.remove(path)
      return `${path} disappears`
  }
}

export interface FileIntegrity {
  readonly path: string
  readonly isIntact: boolean
}

/** Checks the snapshot's main file and, if that is intact, the page files that it lists. */
export function verifySnapshotFiles(
  fs: MemoryFileSystem,
  dir: string,
  of: SnapshotFile,
): FileIntegrity[] {
  const own = `${dir}/${snapshotName(of.index)}`
  const content = intactContent(fs, own, of)
  const pages = (decodePageList(content ?? undefined)?.files ?? []).map((file) => {
    const path = `${dir}/${pageFileName(file)}`
    return { path, isIntact: intactContent(fs, path, file) !== null }
  })
  return [{ path: own, isIntact: content !== null }, ...pages]
}

function intactContent(fs: MemoryFileSystem, path: string, file: SnapshotFile): Uint8Array | null {
  const bytes = fs.durableContent(path)
  if (bytes === null || fs.isSpoiled(path)) return null
  const header = readSnapshotHeader(bytes, file.index)
  if (typeof header === 'string' || header.digest !== file.digest) return null
  const end = SNAPSHOT_HEADER_BYTES + file.bytes
  const content = bytes.subarray(SNAPSHOT_HEADER_BYTES, end)
  const sums = new PieceSums()
  sums.update(content)
  return equalBytes(sums.table(), bytes.subarray(end)) ? content : null
}
