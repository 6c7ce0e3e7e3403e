/** Checks that a directory's archive has a revision, for `db.close({ archived: true })`. */
import type { DirectoryConnection } from '../../client/directory.js'
import { STATUS } from '../../client/methods.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import type { ArchiveCheck } from '../../tables/store/opener.js'
import type { Node } from '../node.js'

/** Returns the archive check for the node's own process. Run it after the node has closed. */
export function ownArchiveCheck({ data, life }: Node): ArchiveCheck {
  return async (revision) => {
    const drained = data.archiver?.lastDrain
    if (!drained) return life.failure?.message ?? 'the node stopped before it could archive'
    if (drained.fork !== undefined) return forkText(drained.fork)
    return drained.revision >= revision ? null : drained.why
  }
}

export function holderArchiveCheck({ holder, clientOptions }: DirectoryConnection): ArchiveCheck {
  let firstSeen = 0
  return async (revision, timeoutMs) => {
    const channel = clientOptions.dial(clientOptions.endpoints.join())
    const { archive, diagnosis } = await channel
      .unary(STATUS, {}, { timeoutMs })
      .finally(() => channel.close())
    if (archive === undefined) return `${holder.name} runs the node without an archive`
    const fork = diagnosis?.problems.find(({ kind }) => kind === 'archive-forked')
    if (fork !== undefined) return forkText(fork)
    // Accept the reported revision only once it has changed or nothing is pending. After a
    // rollback, the node reports the undone history's revision until its first upload.
    firstSeen ||= archive.revision
    const isCurrent = archive.behindMs === 0 || archive.revision !== firstSeen
    return isCurrent && archive.revision >= revision
      ? null
      : `${holder.name} runs the node, and has not sent them`
  }
}

/** A fork fails the check even if this store's branch has the revision: no restore would use it. */
function forkText({ what, next }: Problem): string {
  return `${what}; ${next}`
}
