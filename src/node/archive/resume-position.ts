/**
 * Finds the archived history (lineage) that a store can continue. A store that is behind the
 * archive, or unrelated to it, has none.
 */
import type { DirectoryOrigin } from '../directory/data-dir.js'
import { type Branch, parseOrigin, type RestoredState, type RestorePoint } from './names.js'
import { type ArchiveListing, type Lineage, sharesMember } from './survey.js'

export interface WriterState {
  /** The hashes of the members' directory uids, as in `Branch.members`. */
  readonly members: readonly string[]
  /** The applied index, which covers everything that earlier leaders applied. */
  readonly index: number
  readonly mark: Pick<DirectoryOrigin, 'archiveOrigin' | 'archiveUndoes'>
  /** Whether the store once had this restore point's state. Null if its history is too short. */
  hasHad(point: RestorePoint): boolean | null
  /** The last log index that this node can have uploaded to a branch. Single-node clusters only. */
  readonly through?: ((id: string) => number) | undefined
}

export interface ResumePosition {
  readonly lineage: Lineage
  /** True if this cluster wrote the history's last upload, false if it restored that history. */
  readonly isOwn: boolean
  /** True if incremental uploads can resume from the history's newest restore point. */
  readonly hasHead: boolean
  /** Set if the store was rolled back to this state, which undoes all later restore points. */
  readonly restored?: RestoredState | undefined
}

export function findResumePosition(
  { lineages, branches }: ArchiveListing,
  writer: WriterState,
): ResumePosition | null {
  const positions = lineages.flatMap((lineage): ResumePosition | [] => {
    const { branch, head } = lineage
    const hasHad = branch.isWhole ? null : writer.hasHad(head)
    const hasHead = hasHad === true
    if (hasHad !== false && mayHaveWritten(writer, branch, head.index))
      return { lineage, isOwn: true, hasHead }
    // Find the restore point that this cluster was restored from. Members that joined after the
    // restore have no record of it, so also check the parents of this cluster's branches.
    const begun = branches.filter((one) => mayHaveWritten(writer, one, one.since))
    const seen = [seenBy(writer, head), ...begun.map(({ parent }) => parent)].find(
      (one) => one?.id === branch.id && head.sequence <= one.sequence,
    )
    if (seen?.restored) return { lineage, isOwn: false, hasHead: false, restored: seen.restored }
    return seen && hasHad !== false ? { lineage, isOwn: false, hasHead } : []
  })
  const rank = ({ isOwn, hasHead }: ResumePosition) => 2 * Number(isOwn) + Number(hasHead)
  return (
    positions.sort((a, b) => rank(b) - rank(a) || b.lineage.head.index - a.lineage.head.index)[0] ??
    null
  )
}

function mayHaveWritten(writer: WriterState, branch: Branch, index: number): boolean {
  if (!sharesMember(branch, writer) || index > writer.index) return false
  return !branch.isRecorded || index <= (writer.through?.(branch.id) ?? index)
}

/**
 * If this data directory was restored from the archive, returns the newest restore point that the
 * restore included or undid.
 */
function seenBy({ mark }: WriterState, head: RestorePoint) {
  const origin = parseOrigin(mark.archiveOrigin)
  if (origin === null) return null
  const { id, sequence, revision } = origin
  if (mark.archiveUndoes !== undefined)
    return { id, sequence: mark.archiveUndoes, restored: { sequence, revision } }
  // A restore that stopped partway through the newest upload does not include that upload.
  return sequence === head.sequence && revision < head.revision
    ? null
    : { id, sequence, restored: undefined }
}
