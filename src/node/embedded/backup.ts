import { resolve } from 'node:path'
import { withKind } from '../../base/error-kind.js'
import type { Node } from '../node.js'
import { writeBackup } from '../restore/write-backup.js'
import { untilCurrent } from '../status/health.js'
import { type EmbeddedNode, SubmitError } from './api.js'
import { requireTime, unavailable, untilCaughtUp } from './commands.js'

/** `requireOpen` throws once the node is closed. */
export function backupOf(node: Node, requireOpen: () => void): EmbeddedNode['backup'] {
  return async (file, { consistency, timeoutMs = node.requests.commandTimeoutMs } = {}) => {
    requireOpen()
    requireTime(timeoutMs)
    if (typeof file !== 'string')
      throw withKind('Invalid', new TypeError('a backup needs the path of its file'))
    const path = resolve(file)
    if (consistency === 'stale') await untilCaughtUp(node, timeoutMs)
    else {
      const why = await untilCurrent(node, timeoutMs)
      if (why !== null)
        throw new SubmitError(
          'NotLeader',
          `${why}; consistency 'stale' saves what this node has`,
          null,
          unavailable(node),
        )
    }
    await writeBackup(path, node.name, node.data.backups.read(requireOpen))
  }
}
