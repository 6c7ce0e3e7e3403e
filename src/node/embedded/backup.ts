import { resolve } from 'node:path'
import { messageOf } from '../../base/error-code.js'
import { withKind } from '../../base/error-kind.js'
import type { Node } from '../node.js'
import { untilCurrent } from '../requests/health.js'
import { writeBackup } from '../restore/write-backup.js'
import { type EmbeddedNode, SubmitError } from './api.js'
import { requireTimeout, unavailableKind, untilCaughtUp } from './commands.js'

/** Implements `node.backup`. `requireOpen` throws once the node is closed. */
export function backupOf(node: Node, requireOpen: () => void): EmbeddedNode['backup'] {
  const { backups } = node.data
  return async (file, { consistency, timeoutMs = node.requests.commandTimeoutMs } = {}) => {
    requireOpen()
    requireTimeout(timeoutMs)
    if (typeof file !== 'string')
      throw withKind('Invalid', new TypeError('a backup needs the path of its file'))
    const path = resolve(file)
    try {
      await (consistency === 'stale' ? untilCaughtUp : requireCurrent)(node, timeoutMs)
      await writeBackup(path, node.name, backups.read(requireOpen))
    } catch (error) {
      backups.ended(messageOf(error))
      throw error
    }
    backups.ended(null)
  }
}

async function requireCurrent(node: Node, timeoutMs: number): Promise<void> {
  const why = await untilCurrent(node, timeoutMs)
  if (why !== null)
    throw new SubmitError(
      'NotLeader',
      `${why}; consistency 'stale' saves what this node has`,
      null,
      unavailableKind(node),
    )
}
