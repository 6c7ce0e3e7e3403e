/**
 * Lists an archive's branches (one per leader) and backups, and links them into store histories,
 * called lineages.
 */
import { dataRefused } from '../../replica/errors.js'
import {
  BACKUPS,
  BRANCHES,
  type Branch,
  CHANGES,
  FIRST_BRANCH_PREFIX,
  FORMAT,
  parseBackup,
  parseBranch,
  parsePiece,
  pieceListingStart,
  piecesFolder,
  RENEW_SUFFIX,
  type RestoredState,
  type StoredRestorePoint,
} from './names.js'
import {
  collect,
  inParallel,
  type ListedObject,
  type ListRange,
  type ObjectStore,
} from './objects.js'

/** The part of a branch that belongs to one store's history, up to this sequence and log index. */
export interface BranchRange {
  readonly branch: Branch
  readonly sequence: number
  readonly index: number
}

/** One store's archived history: its newest leader's branch, and that branch's ancestors. */
export interface Lineage {
  readonly branch: Branch
  readonly head: StoredRestorePoint
  /** The branches that make up the history, oldest first. `backups` is in the same order. */
  readonly ranges: readonly BranchRange[]
  readonly backups: readonly StoredRestorePoint[]
}

export interface ArchiveListing {
  /** The sorted names of all objects in `backups/` and `branches/`. */
  readonly names: readonly string[]
  /** The newest restore point of each branch that was examined, by branch id. */
  readonly heads: ReadonlyMap<string, StoredRestorePoint | undefined>
  readonly branches: readonly Branch[]
  readonly backups: readonly StoredRestorePoint[]
  /** The names of the backups that have a `snapshot renew` marker. */
  readonly renewed: ReadonlySet<string>
  /** The store histories, newest first. More than one means that the archive is forked. */
  readonly lineages: readonly Lineage[]
  /** Late uploads of deposed leaders. They are not forks: `lineages` has the same changes. */
  readonly late: readonly Lineage[]
}

/** A quick listing of the archive checks this many of the newest branches for late uploads. */
const RECENT_BRANCHES = 4
export const REQUESTS_AT_ONCE = 16

/**
 * Lists the archive. With `quickFor`, assumes that each old branch ends where its successor begins,
 * except for the branches in `quickFor`. This bounds the number of requests. Throws NodeError.
 */
export async function listArchive(
  objects: ObjectStore,
  quickFor?: readonly (string | undefined)[],
): Promise<ArchiveListing> {
  const announced = await collect(objects.list(BRANCHES))
  const branches = branchesOf(objects, announced)
  const listed = await collect(objects.list(BACKUPS))
  const names = [
    ...listed.map(({ name }) => `${BACKUPS}/${name}`),
    ...announced.map(({ name }) => `${BRANCHES}/${name}`),
  ]
  const backups = listed.flatMap((one) => parseBackup(one) ?? [])
  const asked = listed.filter(({ name }) => name.endsWith(RENEW_SUFFIX))
  const renewed = new Set(
    asked.map(({ name }) => `${BACKUPS}/${name.slice(0, -RENEW_SUFFIX.length)}`),
  )
  backups.sort((a, b) => a.sequence - b.sequence)
  const heads = new Map<string, StoredRestorePoint | undefined>()
  const recent = branches.slice(-RECENT_BRANCHES)
  const isWanted = (one: Branch) => !quickFor || quickFor.includes(one.id) || recent.includes(one)
  const findHead = async ({ id, isWhole }: Branch): Promise<void> => {
    const backup = backups.findLast(({ branch }) => branch === id)
    const piece = isWhole ? undefined : (await piecesOf(objects, id, { pageHint: 1 }).next()).value
    heads.set(id, piece && piece.sequence >= (backup?.sequence ?? 0) ? piece : backup)
  }
  // Drop empty branches, and repeat: the parent of an empty branch may be the end of a history.
  for (let kept = branches; ;) {
    const continued = new Map<string | undefined, number>()
    for (const { parent } of kept)
      continued.set(parent?.id, Math.max(parent?.sequence ?? 0, continued.get(parent?.id) ?? 0))
    const due = kept.filter(
      (one) => !heads.has(one.id) && (isWanted(one) || !continued.has(one.id)),
    )
    await collect(inParallel(due, REQUESTS_AT_ONCE, findHead))
    const filled = kept.filter(({ id }) => continued.has(id) || heads.get(id) !== undefined)
    if (filled.length < kept.length) {
      kept = filled
      continue
    }
    const byId = new Map(kept.map((one) => [one.id, one]))
    const ends = kept.flatMap((branch) => {
      const head = heads.get(branch.id)
      if (head === undefined || head.sequence <= (continued.get(branch.id) ?? 0)) return []
      return lineageTo(branch, head, byId, backups)
    })
    ends.sort((a, b) => b.head.time - a.head.time)
    const late = ends.filter((one) => ends.some((other) => other !== one && covers(other, one)))
    const lineages = ends.filter((one) => !late.includes(one))
    return { names, heads, branches, backups, renewed, late, lineages }
  }
}

/** True if every store that started this archive stopped before its first backup arrived. */
export function neverHadBackup({ names, branches, backups, lineages }: ArchiveListing): boolean {
  const isBegun = names.some((name) => name.startsWith(FIRST_BRANCH_PREFIX))
  const hasPoints = backups.length > 0 || lineages.length > 0
  return (
    isBegun && !hasPoints && branches.every(({ id }) => names.includes(FIRST_BRANCH_PREFIX + id))
  )
}

/**
 * If a restore has rolled the store back past the given state, returns the state that it rolled
 * back to. Otherwise returns null.
 */
export function rollbackTargetOf(
  { ranges }: Lineage,
  { sequence, revision }: RestoredState,
): RestoredState | null {
  let reach = Number.POSITIVE_INFINITY
  for (const { branch } of ranges.toReversed()) {
    const { parent } = branch
    // Skip a restore that was itself undone.
    if (parent?.restored === undefined || parent.sequence >= reach) continue
    if (sequence > parent.sequence) break
    const { restored } = parent
    if ((sequence - restored.sequence || revision - restored.revision) > 0) return restored
    reach = restored.sequence
  }
  return null
}

/**
 * Returns the newest restore point of each branch that has data but no object in `branches/`. Such
 * a branch belongs to no history, so a restore would silently fall back to its parent.
 */
export async function orphanedHeads(objects: ObjectStore): Promise<StoredRestorePoint[]> {
  // List the branches last, because a leader writes its branch object before any data.
  const folders = await objects.folders(CHANGES)
  const backups = (await collect(objects.list(BACKUPS))).flatMap((one) => parseBackup(one) ?? [])
  const known = new Set(
    branchesOf(objects, await collect(objects.list(BRANCHES))).map(({ id }) => id),
  )
  const found = backups.filter(({ branch }) => !known.has(branch))
  for (const id of folders) {
    const head = known.has(id)
      ? undefined
      : (await piecesOf(objects, id, { pageHint: 1 }).next()).value
    if (head !== undefined) found.push(head)
  }
  return [...new Map(found.map((one) => [one.branch, one])).values()]
}

/** Yields a branch's incremental uploads, newest first, from the sequence `through` down. */
export async function* piecesOf(
  objects: ObjectStore,
  branch: string,
  { through, ...range }: Pick<ListRange, 'pageHint'> & { readonly through?: number } = {},
): AsyncGenerator<StoredRestorePoint, undefined> {
  const from = through === undefined ? range : { ...range, after: pieceListingStart(through) }
  for await (const listed of objects.list(piecesFolder(branch), from)) {
    const piece = parsePiece(branch, listed)
    if (piece !== null) yield piece
  }
}

/** True if both branches were written by the same cluster, or by copies of it. */
export function sharesMember(a: Pick<Branch, 'members'>, b: Pick<Branch, 'members'>): boolean {
  return a.members.some((member) => b.members.includes(member))
}

function branchesOf(objects: ObjectStore, listed: readonly ListedObject[]): Branch[] {
  return listed.flatMap(({ name }) => {
    if (Number(/^v(\d+)_/.exec(name)?.[1]) > FORMAT)
      throw dataRefused(`${objects.url}: a later release has written this archive; use that one`)
    return parseBranch(name) ?? []
  })
}

function lineageTo(
  branch: Branch,
  head: StoredRestorePoint,
  byId: ReadonlyMap<string, Branch>,
  backups: readonly StoredRestorePoint[],
): Lineage {
  const ranges = new Map<string, BranchRange>()
  let end: Branch['parent'] = { id: branch.id, sequence: head.sequence, index: head.index }
  for (let one = byId.get(end.id); one && end && !ranges.has(one.id);) {
    ranges.set(one.id, { branch: one, sequence: end.sequence, index: end.index })
    end = one.parent
    one = byId.get(end?.id ?? '')
  }
  const own = backups.filter((one) => one.sequence <= (ranges.get(one.branch)?.sequence ?? 0))
  return { branch, head, ranges: [...ranges.values()].reverse(), backups: own }
}

/**
 * True if the history `lineage` contains every change in `other`. Without this check, a late upload
 * would be mistaken for a fork:
 * 1. A is leader, and sends an upload that is slow to arrive.
 * 2. B is elected, does not see that upload, and uploads the same changes itself.
 * Successive leaders of one cluster cover disjoint ranges of the log. A copy of the cluster repeats
 * its original's indices or revisions.
 */
function covers(lineage: Lineage, other: Lineage): boolean {
  const shared = new Map(lineage.ranges.map(({ branch, sequence }) => [branch, sequence]))
  const roots = [lineage, other].map(({ ranges }) => ranges[0]?.branch)
  if (roots[0] !== roots[1] && roots.some((root) => root?.isFork)) return false
  const lastOf = ({ branch, index }: BranchRange) => Math.max(branch.since, index)
  return other.ranges.every((x) => {
    if (x.sequence <= (shared.get(x.branch) ?? 0)) return true
    const sameCluster = lineage.ranges.filter(
      (y) => y.branch !== x.branch && sharesMember(x.branch, y.branch),
    )
    // Two PBFT primaries may back up the same state, which is not a fork.
    const isDuplicate = ({ branch }: BranchRange) =>
      branch.isWhole && branch.since === x.branch.since && branch.since === lastOf(x)
    const follows = (y: BranchRange) =>
      (x.branch !== other.branch || y.branch.sinceRevision >= other.head.revision) &&
      (y.branch.since > lastOf(x) || (isDuplicate(y) && y.branch.id > x.branch.id))
    const overlaps = (y: BranchRange) =>
      y.branch.since <= lastOf(x) && x.branch.since <= lastOf(y) && !isDuplicate(y)
    return sameCluster.some(follows) && !sameCluster.some(overlaps)
  })
}
