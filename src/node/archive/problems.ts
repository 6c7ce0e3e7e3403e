/** Describes an archive's forks and gaps to the operator. */

import { problem } from '../../diagnostics/problems.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import { timeText } from '../host/times.js'
import { lineageHeadsText } from './replay.js'
import type { ArchiveWriter } from './writer.js'

export function forkProblem(url: string, writer: ArchiveWriter): Problem {
  const { lineages, ownLineage, isFork } = writer.ancestry
  const others = lineageHeadsText(lineages.filter((one) => one !== ownLineage))
  if (ownLineage === null && !isFork)
    return problem('archive-forked', {
      what: `this store is behind its archive ${url}, and its next write forks the archive`,
      cause: `another store has continued it: ${others}`,
      next: 'stop this store, move its data directory away, and restore it. If the other store is the wrong one, stop that, let this one write, and delete the other branch with `quorate snapshot forget`',
    })
  const own = ownBranchText(writer)
  return problem('archive-forked', {
    what: `the archive ${url} has the histories of several stores, so nothing is pruned, and a restore has to name one`,
    cause: isFork
      ? `this store is behind the archive, or is a different store, and lacks what is archived: ${others}`
      : `another instance, a copy of this one or a new, empty store has written to it: ${others}`,
    next: `stop the wrong store, move its data directory away, and delete its branch with \`quorate snapshot forget\`; this store writes ${own}, and \`quorate snapshot list\` shows all`,
  })
}

/**
 * Names this store's branch in the advice on resolving a fork. Never names the previous leader's
 * branch: if this store is a copy, the original may still write to that branch.
 */
function ownBranchText({ ancestry: { ownLineage }, writtenBranch }: ArchiveWriter): string {
  if (ownLineage === null) return 'a new branch'
  const { branch, head } = ownLineage
  const next = `a new branch after revision ${head.revision} of ${branch.id}`
  return writtenBranch?.id ?? `${next} (delete no branch until it has archived a write there)`
}

export function gapProblem(url: string, from: number | null): Problem {
  if (from === null)
    return problem('archive-gap', {
      what: `the archive ${url} has lost objects, and cannot restore some points in time before its next backup`,
      cause: 'something else has deleted them, such as a lifecycle rule or a cleanup',
      next: 'find and stop what deletes them; the leader saves the backup automatically',
    })
  return problem('archive-gap', {
    what: `the archive ${url} has a gap from ${timeText(from)} to its next backup`,
    cause: 'the store has compacted these changes before they could be sent',
    next: 'nothing, once that backup is saved; keep more history to outlast such an outage',
  })
}
