/** Finds and reads the source of a restore: an archive, or a backup in a bucket. */
import { mkdtemp, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { dataRefused, NodeError } from '../../replica/errors.js'
import type { RestoreTarget } from '../config.js'
import { makeDirectory, withDiskErrors } from '../host/small-file.js'
import { isBackup } from '../restore/backup-folder.js'
import { type Location, parentOf } from '../rules/location.js'
import { BACKUPS, BRANCHES } from './names.js'
import {
  chunksOf,
  collect,
  type ListedObject,
  type ObjectStore,
  type ObjectStoreOptions,
  openObjectStore,
} from './objects.js'
import type { Progress } from './progress.js'
import {
  chainTo,
  orphanedBranchText,
  pointText,
  type RestoreChain,
  selectLineage,
} from './replay.js'
import { type Lineage, listArchive, neverHadBackup, orphanedHeads } from './survey.js'

const READS_MAX = 10

export type RestoreSource = { readonly objects: ObjectStore } & (
  | {
      readonly type: 'Archive'
      readonly lineage: Lineage
      readonly chain: RestoreChain
      /** The highest revision of any branch, also of undone and forked ones. */
      readonly highestRevision: number
      readonly backup: ListedObject
    }
  | { readonly type: 'Backup'; readonly backup: ListedObject }
  | { readonly type: 'Empty' }
)

/**
 * Finds the archive or backup at `location`, and calls `use` with it. Retries if a leader prunes
 * the archive meanwhile. Throws NodeError.
 */
export async function withSource<T>(
  location: Location,
  wanted: RestoreTarget,
  access: ObjectStoreOptions,
  use: (source: RestoreSource) => Promise<T>,
): Promise<T> {
  const objects = await openObjectStore(location, access)
  return retryIfPruned(objects, async () => {
    const source = await findRestoreSource(objects, wanted)
    const single = source.type === 'Empty' ? await singleObject(location, access) : null
    return use(single ?? source).finally(() => single?.objects.close())
  }).finally(() => objects.close())
}

/**
 * Retries a failed read of the archive if its list of backups changed meanwhile. Pruning deletes a
 * backup before its incremental uploads, so an unchanged list means that pruning was not the cause.
 */
export async function retryIfPruned<T>(objects: ObjectStore, read: () => Promise<T>): Promise<T> {
  const backups = async () => (await collect(objects.list(BACKUPS))).map(({ name }) => name).join()
  for (let count = 1, before = await backups(); ; count++)
    try {
      return await read()
    } catch (error) {
      const mayRepeat =
        error instanceof NodeError && error.kind === 'DataRefused' && count < READS_MAX
      const after = mayRepeat ? await backups() : before
      if (after === before) throw error
      before = after
    }
}

/** Selects what to restore. Throws NodeError if there are objects but none is restorable. */
export async function findRestoreSource(
  objects: ObjectStore,
  wanted: RestoreTarget,
): Promise<RestoreSource> {
  const found = await listArchive(objects)
  const isUnused = neverHadBackup(found)
  if (found.branches.length > 0 && !isUnused) {
    const lineage = selectLineage(objects, found, wanted.branch)
    const { head } = lineage
    const isPastHead =
      wanted.revision === undefined && (wanted.at ?? Number.POSITIVE_INFINITY) > head.time
    const orphan =
      isPastHead && (await orphanedHeads(objects)).find(({ time }) => time >= head.time)
    if (orphan)
      throw dataRefused(
        `${objects.url}: ${orphanedBranchText(orphan)}; the last restorable point before it is ${pointText(head)}`,
      )
    const chain = await chainTo(objects, lineage, wanted)
    const points = [...found.heads.values(), ...found.backups]
    const highestRevision = points.reduce((most, one) => Math.max(most, one?.revision ?? 0), 0)
    return { type: 'Archive', objects, lineage, chain, highestRevision, backup: chain.backup }
  }
  const backup = (await datedBackupsIn(objects)).at(-1)
  if (backup !== undefined) return { type: 'Backup', objects, backup }
  if (!isUnused)
    await requireEmpty(objects).catch(async (error: unknown) => {
      // List the archive again: a crashed node's first upload may have arrived in the meantime.
      if (!neverHadBackup(await listArchive(objects))) throw error
    })
  return { type: 'Empty', objects }
}

/** Throws NodeError if a location where no archive or backup was found contains other objects. */
export async function requireEmpty(objects: ObjectStore): Promise<void> {
  if ((await objects.isEmpty()) || (await hasBareFolder(objects))) return
  const why =
    (await orphanedHeads(objects)).length > 0
      ? ': its objects in branches/ were deleted, and a running leader starts a new archive within a minute'
      : ', and no quorate-TIME.db'
  throw dataRefused(`${objects.url} is not empty, but has no archive${why}`)
}

/** True if the archive has only an empty `branches` folder, left by a crash in its first write. */
async function hasBareFolder(objects: ObjectStore): Promise<boolean> {
  if (objects.pathOf === undefined) return false
  const folders = (await objects.folders('')).filter((name) => !/^(\.|lost\+found$)/.test(name))
  const files = [...(await collect(objects.list(''))), ...(await collect(objects.list(BRANCHES)))]
  return folders.join() === BRANCHES && files.length === 0
}

/** Returns the backups with a date in their name, oldest first. */
export async function datedBackupsIn(objects: ObjectStore): Promise<ListedObject[]> {
  return (await collect(objects.list(''))).filter(({ name }) => isBackup(name))
}

async function singleObject(
  location: Location,
  access: ObjectStoreOptions,
): Promise<RestoreSource | null> {
  const [parent, name] = (location.type === 'Bucket' && parentOf(location)) || []
  // An archive's credentials may not allow listing its parent prefix.
  if (parent === undefined || name === undefined || access.isArchive) return null
  const objects = await openObjectStore(parent, access)
  for await (const backup of objects.list('', { after: name.slice(0, -1) })) {
    if (backup.name === name) return { type: 'Backup', objects, backup }
    if (backup.name > name) break
  }
  objects.close()
  return null
}

/** Calls `use` with the object's local path. Bucket objects are downloaded to `scratch`. */
export async function withLocalFile<T>(
  objects: ObjectStore,
  object: ListedObject,
  scratch: string,
  use: (path: string) => T | Promise<T>,
  progress?: Progress,
): Promise<T> {
  if (objects.pathOf !== undefined) {
    progress?.(object.bytes)
    return use(objects.pathOf(object.name))
  }
  const folder = await withDiskErrors(scratch, async () => {
    await makeDirectory(scratch)
    return mkdtemp(join(scratch, 'quorate-'))
  })
  try {
    const path = join(folder, 'backup.db')
    await withDiskErrors(scratch, async () => {
      const file = await open(path, 'wx', 0o600)
      try {
        for await (const chunk of chunksOf(objects, object)) {
          await file.appendFile(chunk)
          progress?.(chunk.length)
        }
      } finally {
        await file.close()
      }
    })
    return await use(path)
  } catch (error) {
    if (error instanceof Error)
      error.message = error.message.replace(
        join(folder, 'backup.db'),
        `${objects.url}/${object.name}`,
      )
    throw error
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
