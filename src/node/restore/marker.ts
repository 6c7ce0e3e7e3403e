/** Marks a data directory as being restored, so that no node takes it for a new one. */
import { rmdir } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { readContents } from '../directory/directory-contents.js'
import { RESTORING_FOLDER } from '../directory/files.js'
import { makeDirectory, pathExists, withDiskErrors } from '../host/small-file.js'

/**
 * Runs a restore with the `restoring` folder in place from its beginning. Otherwise:
 * 1. A restore is killed while it reads a large backup, before it has written anything.
 * 2. The node starts, finds an empty directory, and serves an empty store.
 *
 * A restore that fails before it writes, or finds nothing to restore, leaves no trace.
 */
export async function withRestoreMarker<T>(dataDir: string, restore: () => Promise<T>): Promise<T> {
  if (readContents(dataDir).type !== 'Empty') return await restore()
  const marker = resolve(join(dataDir, RESTORING_FOLDER))
  const created: string[] = []
  for (let dir = marker; !pathExists(dir) && dir !== dirname(dir); dir = dirname(dir))
    created.push(dir)
  try {
    await withDiskErrors(dataDir, () => makeDirectory(marker))
    return await restore()
  } finally {
    // This removes only empty directories.
    for (const dir of created) await rmdir(dir).catch(() => {})
  }
}
