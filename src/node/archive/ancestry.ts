/**
 * Decides which of the archive's histories (lineages) a leader continues, and creates the branch to
 * which that leader writes. Does no I/O on the archive.
 */
import { createHash, randomBytes } from 'node:crypto'
import { assert, present } from '../../base/assert.js'
import type { Member } from '../../consensus/contract.js'
import type { Node } from '../node.js'
import type { Journal } from './journal.js'
import type { Branch, RestorePoint } from './names.js'
import { findResumePosition, type ResumePosition } from './resume-position.js'
import { type ArchiveListing, type Lineage, sharesMember } from './survey.js'

const MEMBERS_MAX = 12

interface Source {
  readonly node: Node
  readonly journal: Journal | null
}

export class BranchTracker {
  /** All store histories (lineages) in the archive, as of its last listing. */
  lineages: readonly Lineage[] = []
  /** The archived history that this store continues, or null if all belong to other stores. */
  ownLineage: Lineage | null = null
  /** True if this leader could continue none of the archive's histories, and began a new one. */
  isFork = false
  /** True if this leader continues an archived history from which its cluster was restored. */
  isRestored = false
  /** For each ancestor branch, the sequence number of its last restore point in this history. */
  #ancestors = new Map<string, number>()
  #since = { since: 0, sinceRevision: 0 }
  #parent: Branch['parent'] = null
  #branch: Branch | null = null
  readonly #context: Source

  constructor(source: Source) {
    this.#context = source
  }

  /** The restore point from which this leader's branch continues, or null for a new history. */
  get parent(): Branch['parent'] {
    return this.#parent
  }

  /** The archive branch that this leader writes to. Null until `openBranch`. */
  get branch(): Branch | null {
    return this.#branch
  }

  /** True if the archive has histories, but each of them ends in another store's writes. */
  get isOvertaken(): boolean {
    return this.lineages.length > 0 && this.ownLineage === null
  }

  /** True if a restored cluster has other members, which may not know the restore point. */
  get isRestoredWithPeers(): boolean {
    return this.isRestored && membersOf(this.#context.node).length > 1
  }

  /**
   * Records the log index and revision at which this leader took over. Call this once a quorum has
   * confirmed the leader. Later calls have no effect.
   */
  noteElected(): void {
    if (this.#since.since === 0) this.#markSince()
  }

  /** True if a member of this cluster wrote the last branch of any of these archived histories. */
  sharesMemberWith(lineages: readonly Lineage[]): boolean {
    const own = { members: membersOf(this.#context.node) }
    return lineages.some(({ branch }) => sharesMember(branch, own))
  }

  /** Continues the archived history at `position`. If that is null, starts a new history. */
  begin(found: ArchiveListing, position: ResumePosition | null): void {
    assert(this.#branch === null && this.#parent === null, 'a leader chooses its parent once')
    this.observe(found, position?.lineage)
    this.isFork = this.isOvertaken
    if (position === null) return
    this.#claimSince(found, position)
    const { lineage, isOwn, hasHead, restored } = position
    assert(restored === undefined || !hasHead, 'an undo starts with a backup')
    const { sequence, index } = lineage.head
    this.#parent = { id: lineage.branch.id, sequence, index, restored }
    this.#ancestors = new Map(lineage.ranges.map((one) => [one.branch.id, one.sequence]))
    this.isRestored = !isOwn
  }

  observe({ lineages }: ArchiveListing, ownLineage: Lineage | undefined): void {
    assert(
      ownLineage === undefined || lineages.includes(ownLineage),
      "a leader's line is in its survey",
    )
    this.lineages = lineages
    this.ownLineage = ownLineage ?? null
  }

  /** Returns the branch for the next upload, and creates a branch if none is open. */
  openBranch(): Branch {
    this.#branch ??= this.#newBranch()
    return this.#branch
  }

  /** Makes the next upload start a new branch. */
  closeBranch(): void {
    this.#markSince()
    this.#branch = null
  }

  /** Makes this restore point of the current branch the parent of the next branch. */
  follow(point: RestorePoint): void {
    this.#parent = { id: present(this.#branch, 'the branch of a point').id, ...point }
  }

  /**
   * Starts a new history in the archive if a copy of this cluster has continued this store's
   * history. Otherwise, if the copy's log is ahead, this store's uploads would be mistaken for a
   * deposed leader's late uploads.
   */
  forkFromCopy(head: RestorePoint | null): void {
    assert(this.isOvertaken, 'only an overtaken store leaves its line')
    const isNewRoot = this.#branch?.isFork === true && this.#branch.time > (head?.time ?? 0)
    if (isNewRoot || !this.sharesMemberWith(this.lineages)) return
    this.isFork = true
    this.#parent = null
    this.#branch = null
  }

  lineageIn(found: ArchiveListing): Lineage | undefined {
    return (
      found.lineages.find(({ branch }) => branch.id === this.#branch?.id) ??
      this.resumePositionIn(found)?.lineage ??
      // The restore points that this leader wrote were deleted, so look for an ancestor branch.
      found.lineages.find(
        ({ branch, head }) => head.sequence <= (this.#ancestors.get(branch.id) ?? 0),
      )
    )
  }

  resumePositionIn(found: ArchiveListing): ResumePosition | null {
    const { node, journal } = this.#context
    return findResumePosition(found, {
      members: membersOf(node),
      index: node.replica.appliedIndex(),
      mark: node.dataDir.identity,
      hasHad: (point) => journal?.hasHad(point) ?? null,
      through: isAlone(node) ? (id) => node.data.ownBranches.through(id) : undefined,
    })
  }

  /**
   * In a single-node cluster, extends the new branch's range of log indices back to the end of the
   * node's last branch, across runs that uploaded nothing. The ranges of a copied store and its
   * original then always overlap, which reveals the fork.
   */
  #claimSince({ branches }: ArchiveListing, { isOwn, lineage }: ResumePosition): void {
    const { node } = this.#context
    if (!isAlone(node) || (isOwn && !lineage.branch.isRecorded)) return
    const { ownBranches } = node.data
    const last = branches.reduce((most, { id }) => Math.max(most, ownBranches.through(id)), 0)
    this.#since.since = Math.min(this.#since.since, last + 1)
  }

  #markSince(): void {
    const { replica } = this.#context.node
    this.#since = { since: replica.appliedIndex(), sinceRevision: replica.kv?.revision ?? 0 }
  }

  #newBranch(): Branch {
    const { node, journal } = this.#context
    const id = randomBytes(6).toString('hex')
    return {
      ...{ id, time: node.life.clock.wall(), members: membersOf(node) },
      ...{ isWhole: journal === null, ...this.#since, isFork: this.isFork, parent: this.#parent },
      isRecorded: isAlone(node) && node.data.ownBranches.add(id, this.#parent?.id),
    }
  }
}

/**
 * Identifies the members by hashes of their random directory uids. The cluster id would not do,
 * because clusters with the same member names share it.
 */
export function memberDigests(members: readonly Member[]): string[] {
  return members.flatMap(({ uid }) => (uid === '' ? [] : shortDigest(uid, 8))).slice(0, MEMBERS_MAX)
}

function membersOf({ replica }: Node): string[] {
  return memberDigests(replica.core?.configuration.members ?? [])
}

function isAlone(node: Node): boolean {
  return node.protocol.electsLeader && membersOf(node).length === 1
}

export function shortDigest(text: string, digits: number): string {
  return createHash('sha256').update(text).digest('hex').slice(0, digits)
}
