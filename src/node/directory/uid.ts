import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import type { Disk } from '../host/disk.js'
import { nullIfMissing, onDisk } from '../host/small-file.js'
import { UID_FILE } from './files.js'

export const UID: RegExp = /^[0-9a-f]{32}$/

/**
 * Returns the uid, which is the same at each attempt. The member may be bound to it already,
 * although the answer was lost.
 */
export function uidOf(dataDir: string, disk: Disk): Promise<string> {
  return onDisk(dataDir, async () => {
    await disk.makeDirectory(dataDir)
    const file = join(dataDir, UID_FILE)
    const known = await disk.read(file).catch((error: unknown) => nullIfMissing(file, error))
    if (known !== null && UID.test(known)) return known
    const uid = randomBytes(16).toString('hex')
    await disk.replace(file, uid)
    return uid
  })
}
