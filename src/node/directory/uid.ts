import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import type { Disk } from '../host/disk.js'
import { nullIfMissing, withDiskErrors } from '../host/small-file.js'
import { UID_FILE } from './files.js'

export const UID: RegExp = /^[0-9a-f]{32}$/

/**
 * Returns the directory's uid, which is stored so that each join attempt uses the same uid. The
 * cluster may already have bound the member to it even if the response was lost.
 */
export function uidOf(dataDir: string, disk: Disk): Promise<string> {
  return withDiskErrors(dataDir, async () => {
    await disk.makeDirectory(dataDir)
    const file = join(dataDir, UID_FILE)
    const known = await disk.read(file).catch((error: unknown) => nullIfMissing(file, error))
    if (known !== null && UID.test(known)) return known
    const uid = randomBytes(16).toString('hex')
    await disk.replace(file, uid)
    return uid
  })
}
