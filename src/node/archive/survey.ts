/** Surveys an archive: lists its branches and backups, and links them into lineages. */
import { dataRefused } from '../../replica/errors.js'
import {
  BACKUPS,
  BRANCHES,
  type Branch,
  beforePiece,
  CHANGES,
  FIRST,
  FORMAT,
  parseBackup,
  parseBranch,
  parsePiece,
  piecesFolder,
  RENEW,
  type Restored,
  type Stored,
} from './names.js'
import { all, inParallel, type Listed, type ListRange, type Objects } from './objects.js'

/** The part of a branch that belongs to a lineage, up to this sequence and log index. */
export interface Stretch {
  readonly branch: Branch
  readonly sequence: number
  readonly index: number
}

/** One store's archived history: a branch up to its newest point, and its ancestors. */
export interface Line {
  readonly branch: Branch
  readonly head: Stored
  /** Oldest first, as are `backups`. */
  readonly stretches: readonly Stretch[]
  readonly backups: readonly Stored[]
}

export interface Survey {
  /** The sorted names of all objects in `backups/` and `branches/`. */
  readonly names: readonly string[]
  /** The newest point of each branch that the survey examined. */
  readonly heads: ReadonlyMap<string, Stored | undefined>
  readonly branches: readonly Branch[]
  readonly backups: readonly Stored[]
  /** The names of the backups that have a `snapshot renew` marker. */
  readonly renewed: ReadonlySet<string>
  /** Newest first. More than one lineage means that the archive is forked. */
  readonly lines: readonly Line[]
  /** Late uploads of deposed leaders. They are not forks: `lineages` has the same changes. */
  readonly late: readonly Line[]
}

/** A quick survey checks this many of the newest branches for late uploads. */
const RECENT_BRANCHES = 4
export const REQUESTS_AT_ONCE = 16

/**
 * Lists the archive. With `quickly`, it assumes that old branches end where their successors begin,
 * except for the branches named there. This bounds the number of requests. Throws NodeError.
 */
export async function survey(
  objects: Objects,
  quickly?: readonly (string | undefined)[],
): Promise<Survey> {
  const announced = await all(objects.list(BRANCHES))
  const branches = branchesOf(objects, announced)
  const listed = await all(objects.list(BACKUPS))
  const names = [
    ...listed.map(({ name }) => `${BACKUPS}/${name}`),
    ...announced.map(({ name }) => `${BRANCHES}/${name}`),
  ]
  const backups = listed.flatMap((one) => parseBackup(one) ?? [])
  const asked = listed.filter(({ name }) => name.endsWith(RENEW))
  const renewed = new Set(asked.map(({ name }) => `${BACKUPS}/${name.slice(0, -RENEW.length)}`))
  backups.sort((a, b) => a.sequence - b.sequence)
  const heads = new Map<string, Stored | undefined>()
  const recent = branches.slice(-RECENT_BRANCHES)
  const isWanted = (one: Branch) => !quickly || quickly.includes(one.id) || recent.includes(one)
  const findHead = async ({ id, isWhole }: Branch): Promise<void> => {
    const backup = backups.findLast(({ branch }) => branch === id)
    const piece = isWhole ? undefined : (await piecesOf(objects, id, { few: 1 }).next()).value
    heads.set(id, piece && piece.sequence >= (backup?.sequence ?? 0) ? piece : backup)
  }
  // Drop branches without points, and repeat: the parent of such a branch may end a lineage.
  for (let kept = branches; ; ) {
    const continued = new Map<string | undefined, number>()
    for (const { parent } of kept)
      continued.set(parent?.id, Math.max(parent?.sequence ?? 0, continued.get(parent?.id) ?? 0))
    const due = kept.filter(
      (one) => !heads.has(one.id) && (isWanted(one) || !continued.has(one.id)),
    )
    await all(inParallel(due, REQUESTS_AT_ONCE, findHead))
    const filled = kept.filter(({ id }) => continued.has(id) || heads.get(id) !== undefined)
    if (filled.length < kept.length) {
      kept = filled
      continue
    }
    const byId = new Map(kept.map((one) => [one.id, one]))
    const ends = kept.flatMap((branch) => {
      const head = heads.get(branch.id)
      if (head === undefined || head.sequence <= (continued.get(branch.id) ?? 0)) return []
      return lineTo(branch, head, byId, backups)
    })
    ends.sort((a, b) => b.head.time - a.head.time)
    const late = ends.filter((one) => ends.some((other) => other !== one && covers(other, one)))
    const lines = ends.filter((one) => !late.includes(one))
    return { names, heads, branches, backups, renewed, late, lines }
  }
}

/** True if every store that started this archive stopped before its first backup arrived. */
export function neverHadState({ names, branches, backups, lines }: Survey): boolean {
  const isBegun = names.some((name) => name.startsWith(FIRST))
  const hasPoints = backups.length > 0 || lines.length > 0
  return isBegun && !hasPoints && branches.every(({ id }) => names.includes(FIRST + id))
}

/** If a restore has undone this state, returns the state that it rolled back to. */
export function undoneTo({ stretches }: Line, { sequence, revision }: Restored): Restored | null {
  let reach = Number.POSITIVE_INFINITY
  for (const { branch } of stretches.toReversed()) {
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
 * Returns the newest point of each branch that has data but no object in `branches/`. Such a branch
 * is in no lineage, so a restore would silently fall back to its parent.
 */
export async function strays(objects: Objects): Promise<Stored[]> {
  // List the branches last, because a leader writes its branch object before any data.
  const folders = await objects.folders(CHANGES)
  const backups = (await all(objects.list(BACKUPS))).flatMap((one) => parseBackup(one) ?? [])
  const known = new Set(branchesOf(objects, await all(objects.list(BRANCHES))).map(({ id }) => id))
  const found = backups.filter(({ branch }) => !known.has(branch))
  for (const id of folders) {
    const head = known.has(id) ? undefined : (await piecesOf(objects, id, { few: 1 }).next()).value
    if (head !== undefined) found.push(head)
  }
  return [...new Map(found.map((one) => [one.branch, one])).values()]
}

/** Yields a branch's pieces, newest first, optionally starting at the sequence `through`. */
export async function* piecesOf(
  objects: Objects,
  branch: string,
  { through, ...range }: Pick<ListRange, 'few'> & { readonly through?: number } = {},
): AsyncGenerator<Stored, undefined> {
  const from = through === undefined ? range : { ...range, after: beforePiece(through) }
  for await (const listed of objects.list(piecesFolder(branch), from)) {
    const piece = parsePiece(branch, listed)
    if (piece !== null) yield piece
  }
}

/** True if both branches were written by the same cluster, or by copies of it. */
export function isKin(a: Pick<Branch, 'members'>, b: Pick<Branch, 'members'>): boolean {
  return a.members.some((member) => b.members.includes(member))
}

function branchesOf(objects: Objects, listed: readonly Listed[]): Branch[] {
  return listed.flatMap(({ name }) => {
    if (Number(/^v(\d+)_/.exec(name)?.[1]) > FORMAT)
      throw dataRefused(`${objects.url}: a later release has written this archive; use that one`)
    return parseBranch(name) ?? []
  })
}

function lineTo(
  branch: Branch,
  head: Stored,
  byId: ReadonlyMap<string, Branch>,
  backups: readonly Stored[],
): Line {
  const stretches = new Map<string, Stretch>()
  let end: Branch['parent'] = { id: branch.id, sequence: head.sequence, index: head.index }
  for (let one = byId.get(end.id); one && end && !stretches.has(one.id); ) {
    stretches.set(one.id, { branch: one, sequence: end.sequence, index: end.index })
    end = one.parent
    one = byId.get(end?.id ?? '')
  }
  const own = backups.filter((one) => one.sequence <= (stretches.get(one.branch)?.sequence ?? 0))
  return { branch, head, stretches: [...stretches.values()].reverse(), backups: own }
}

/**
 * True if `lineage` contains every change that `other` has, so `other` is not a fork:
 * 1. A is leader, and uploads a piece that is slow to arrive.
 * 2. B is elected, does not see that piece, and uploads the same changes itself.
 * Successive leaders of one cluster cover disjoint ranges of the log. A copy of the cluster repeats
 * its original's indices or revisions.
 */
function covers(line: Line, other: Line): boolean {
  const shared = new Map(line.stretches.map(({ branch, sequence }) => [branch, sequence]))
  const roots = [line, other].map(({ stretches }) => stretches[0]?.branch)
  if (roots[0] !== roots[1] && roots.some((root) => root?.isFork)) return false
  const lastOf = ({ branch, index }: Stretch) => Math.max(branch.since, index)
  return other.stretches.every((x) => {
    if (x.sequence <= (shared.get(x.branch) ?? 0)) return true
    const kin = line.stretches.filter((y) => y.branch !== x.branch && isKin(x.branch, y.branch))
    // Two PBFT primaries may back up the same state.
    const isTwin = ({ branch }: Stretch) =>
      branch.isWhole && branch.since === x.branch.since && branch.since === lastOf(x)
    const follows = (y: Stretch) =>
      (x.branch !== other.branch || y.branch.sinceRevision >= other.head.revision) &&
      (y.branch.since > lastOf(x) || (isTwin(y) && y.branch.id > x.branch.id))
    const overlaps = (y: Stretch) =>
      y.branch.since <= lastOf(x) && x.branch.since <= lastOf(y) && !isTwin(y)
    return kin.some(follows) && !kin.some(overlaps)
  })
}
