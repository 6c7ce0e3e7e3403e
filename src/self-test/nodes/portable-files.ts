/** Normalizes paths for the simulated disk. On Windows, `node:path` produces backslashes. */
import type { Done, File } from '../../wal/file-system.js'
import { MemoryFileSystem } from '../../wal/memory-file-system.js'

export function withSlashes(path: string): string {
  return path.replaceAll('\\', '/')
}

/** An in-memory file system that accepts either path separator, and stores names with slashes. */
export class PortableFiles extends MemoryFileSystem {
  override mkdir(path: string, done: Done<void>): void {
    super.mkdir(withSlashes(path), done)
  }

  override list(path: string, done: Done<string[]>): void {
    super.list(withSlashes(path), done)
  }

  override open(path: string, mode: 'create' | 'existing', done: Done<File>): void {
    super.open(withSlashes(path), mode, done)
  }

  override rename(from: string, to: string, done: Done<void>): void {
    super.rename(withSlashes(from), withSlashes(to), done)
  }

  override unlink(path: string, done: Done<void>): void {
    super.unlink(withSlashes(path), done)
  }

  override syncDirectory(path: string, done: Done<void>): void {
    super.syncDirectory(withSlashes(path), done)
  }
}
