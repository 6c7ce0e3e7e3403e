/** Deletes expired or forked history. An interruption leaves the retained states restorable. */
import { dataRefused, NodeError, USAGE } from '../../replica/errors.js'
import { type Branch, branchName, RENEW_SUFFIX, type RestorePoint } from './names.js'
import { collect, inParallel, type ObjectStore } from './objects.js'
import { lineageHeadsText } from './replay.js'
import {
  type ArchiveListing,
  type Lineage,
  listArchive,
  orphanedHeads,
  piecesOf,
  REQUESTS_AT_ONCE,
} from './survey.js'

/**
 * Deletes the objects that are not needed to restore to the time `since` or later. Deletes nothing
 * if the archive is forked, or does not end in the branch `own`. `found` must be a complete
 * listing.
 */
export async function prune(
  objects: ObjectStore,
  found: ArchiveListing,
  own: string,
  since: number,
): Promise<void> {
  const [lineage] = found.lineages
  if (lineage?.branch.id !== own || found.lineages.length > 1) return
  // Find the oldest backup to keep: the one before the first backup that is newer than `since`. A
  // later backup with a wrong date is thus never chosen.
  const newer = lineage.backups.findIndex(({ time }) => time > since)
  const base = (newer < 0 ? lineage.backups : lineage.backups.slice(0, newer)).at(-1)
  if (base === undefined) return
  // Delete deposed leaders' late uploads first. Without their ancestors they look like a fork.
  for (const late of found.late)
    if (lastSharedSequence(late, lineage) <= base.sequence)
      await deleteLineage(objects, found, late, [lineage])
  for (const { name, sequence } of lineage.backups)
    if (sequence < base.sequence) await deleteBackup(objects, found, name)
  for (const { branch, sequence } of lineage.ranges) {
    await deletePieces(objects, branch.id, 0, base.sequence)
    if (sequence >= base.sequence) break
    await objects.delete(branchName(branch))
  }
  const used = [lineage, ...found.late].flatMap(({ ranges }) => ranges.map((one) => one.branch))
  // Delete old branches whose leaders stopped before their first upload.
  for (const branch of without(found.branches, used))
    if (branch.time < base.time) await objects.delete(branchName(branch))
}

/** Resolves a fork by deleting the history that ends in branch `id`. Returns its last state. */
export async function forgetBranch(objects: ObjectStore, id: string): Promise<RestorePoint> {
  const found = await listArchive(objects)
  // Match only a history's last branch. If an ancestor's id matched, running the command again
  // could delete a second history.
  const lineage = found.lineages.find(({ branch }) => branch.id === id)
  if (lineage === undefined) return forgetOrphan(objects, found, id)
  const others = found.lineages.filter((one) => one !== lineage)
  if (others.length === 0)
    throw new NodeError(USAGE, `${objects.url} is not forked, and ${id} is its only history`)
  // Delete deposed leaders' late uploads too, or they would remain as a fork.
  for (const one of [...found.late, lineage]) await deleteLineage(objects, found, one, others)
  return lineage.head
}

/** Deletes the objects that a running store wrote after its branch had been deleted. */
async function forgetOrphan(
  objects: ObjectStore,
  found: ArchiveListing,
  id: string,
): Promise<RestorePoint> {
  const orphan = (await orphanedHeads(objects)).find(({ branch }) => branch === id)
  if (orphan === undefined)
    throw dataRefused(
      `${objects.url} has no history that ends in the branch ${id}: ${lineageHeadsText(found.lineages) || 'it has none at all'}`,
    )
  await deletePieces(objects, id, 0)
  for (const { branch, name } of found.backups)
    if (branch === id) await deleteBackup(objects, found, name)
  return orphan
}

/** Deletes the objects of one archived history, except those that it shares with `others`. */
export async function deleteLineage(
  objects: ObjectStore,
  found: ArchiveListing,
  lineage: Lineage,
  others: readonly Lineage[],
): Promise<void> {
  const shared = others.flatMap(({ ranges }) => ranges)
  for (const { branch } of lineage.ranges.toReversed()) {
    const kept = shared.reduce(
      (most, one) => (one.branch === branch ? Math.max(most, one.sequence) : most),
      0,
    )
    await deletePieces(objects, branch.id, kept)
    for (const { branch: id, sequence, name } of found.backups)
      if (id === branch.id && sequence > kept) await deleteBackup(objects, found, name)
    if (kept > 0) return
    await objects.delete(branchName(branch))
  }
}

/** Returns the sequence number of the last restore point that both histories share, or 0. */
function lastSharedSequence(a: Lineage, b: Lineage): number {
  const ends = new Map(b.ranges.map(({ branch, sequence }) => [branch, sequence]))
  const last = a.ranges.findLast(({ branch }) => ends.has(branch))
  return last === undefined ? 0 : Math.min(last.sequence, ends.get(last.branch) ?? 0)
}

async function deleteBackup(
  objects: ObjectStore,
  { renewed }: ArchiveListing,
  name: string,
): Promise<void> {
  if (renewed.has(name)) await objects.delete(name + RENEW_SUFFIX)
  await objects.delete(name)
}

async function deletePieces(objects: ObjectStore, branch: string, after: number, through?: number) {
  async function* names(): AsyncGenerator<string> {
    for await (const one of piecesOf(objects, branch, through === undefined ? {} : { through })) {
      if (one.sequence <= after) return
      yield one.name
    }
  }
  await collect(inParallel(names(), REQUESTS_AT_ONCE, (name) => objects.delete(name)))
}

function without(branches: readonly Branch[], others: readonly Branch[]): Branch[] {
  const excluded = new Set(others)
  return branches.filter((one) => !excluded.has(one))
}
