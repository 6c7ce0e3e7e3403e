/** Prepares the data directory of a node that auto-joins. No file in it is ever deleted. */
import { join } from 'node:path'
import type { Log } from '../../base/log.js'
import type { JoinResponse } from '../../gen/quorate/peer/v1/peer.js'
import { diskFailed } from '../../replica/errors.js'
import {
  IDENTITY_FILE,
  isQuorateFile,
  LOCKS,
  RESTORING_FOLDER,
  UID_FILE,
} from '../directory/files.js'
import { writeMembers } from '../directory/known.js'
import { setAside } from '../directory/set-aside.js'
import type { Disk } from '../host/disk.js'
import { withDiskErrors } from '../host/small-file.js'

/**
 * Moves a node's files into `former-UID`. The directory itself stays, as it may be a mount point.
 * The restore marker and the identity file move last, so that an interrupted move is resumed.
 */
export function moveAside(dataDir: string, uid: string, disk: Disk, log: Log): Promise<void> {
  return withDiskErrors(dataDir, async () => {
    const rank = (name: string) => [RESTORING_FOLDER, IDENTITY_FILE].indexOf(name)
    const names = (await disk.list(dataDir))
      .filter((name) => isQuorateFile(name) && !LOCKS.includes(name))
      .sort((a, b) => rank(a) - rank(b))
    if (names.length === 0) return
    const folder = await setAside(dataDir, uid, names, disk)
    log.warn({ folder }, 'moved the files of a former member aside: delete them to free the space')
  })
}

/**
 * Binds the data directory to the member that the leader has admitted. The binding takes effect
 * only with the second write, of the member list. Throws NodeError.
 */
export async function bindToMember(
  dataDir: string,
  uid: string,
  { proof: _, ...admitted }: JoinResponse,
  disk: Disk,
): Promise<void> {
  await withDiskErrors(dataDir, () => disk.replace(join(dataDir, UID_FILE), uid))
  if (!(await writeMembers(dataDir, admitted, disk)))
    throw diskFailed(`${dataDir}: no space left on the disk`)
}
