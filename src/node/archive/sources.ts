/** What a restore can be given besides a local backup: an archive, or backups in a bucket. */
import { mkdir, mkdtemp, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { dataRefused } from '../../replica/errors.js'
import type { Wanted } from '../config.js'
import { onDisk } from '../host/small-file.js'
import { isBackup } from '../restore/backup-folder.js'
import { type Location, parentOf } from './location.js'
import { type Chain, chainTo, lineIn, pointText, strayText } from './moments.js'
import { type Access, all, chunksOf, type Listed, type Objects, openObjects } from './objects.js'
import { type Line, strays, survey } from './survey.js'

/** The caller closes `objects`. */
export type Source = { readonly objects: Objects } & (
  | {
      readonly type: 'Archive'
      readonly line: Line
      readonly chain: Chain
      readonly backup: Listed
    }
  | { readonly type: 'Backup'; readonly backup: Listed }
  | { readonly type: 'Empty' }
)

/** Throws NodeError, also if the place has objects and nothing to restore. */
export async function findSource(
  location: Location,
  wanted: Wanted,
  access: Access,
): Promise<Source> {
  const objects = await openObjects(location, access)
  try {
    const source = await sourceIn(objects, wanted)
    return (source.type === 'Empty' && (await singleObject(location, access))) || source
  } catch (error) {
    objects.close()
    throw error
  }
}

/** As `findSource`, for a place that is no single object. */
export async function sourceIn(objects: Objects, wanted: Wanted): Promise<Source> {
  const found = await survey(objects)
  if (found.branches.length > 0) {
    const line = lineIn(objects, found, wanted.branch)
    const { head } = line
    const isPastHead =
      wanted.revision === undefined && (wanted.at ?? Number.POSITIVE_INFINITY) > head.time
    const stray = isPastHead && (await strays(objects)).find(({ time }) => time >= head.time)
    if (stray)
      throw dataRefused(
        `${objects.url}: ${strayText(stray)}; the last moment before it is ${pointText(head)}`,
      )
    const chain = await chainTo(objects, line, wanted)
    return { type: 'Archive', objects, line, chain, backup: chain.backup }
  }
  const backup = (await datedBackupsIn(objects)).at(-1)
  if (backup !== undefined) return { type: 'Backup', objects, backup }
  await requireEmpty(objects)
  return { type: 'Empty', objects }
}

/** For a place without a branch or a dated backup. Throws NodeError. */
export async function requireEmpty(objects: Objects): Promise<void> {
  if (await objects.isEmpty()) return
  const why =
    (await strays(objects)).length > 0
      ? ': what it had in branches/ was deleted, and a running leader begins anew within a minute'
      : ', and no quorate-TIME.db'
  throw dataRefused(`${objects.url} is not empty, but has no archive${why}`)
}

/** The oldest comes first. */
export async function datedBackupsIn(objects: Objects): Promise<Listed[]> {
  return (await all(objects.list(''))).filter(({ name }) => isBackup(name))
}

async function singleObject(location: Location, access: Access): Promise<Source | null> {
  const [parent, name] = (location.type === 'Bucket' && parentOf(location)) || []
  // Credentials for an archive need not allow a listing of what is beside it.
  if (parent === undefined || name === undefined || access.isArchive) return null
  const objects = await openObjects(parent, access)
  for await (const backup of objects.list('', { after: name.slice(0, -1) })) {
    if (backup.name === name) return { type: 'Backup', objects, backup }
    if (backup.name > name) break
  }
  objects.close()
  return null
}

/** Calls `use` with the object as a local file. One from a bucket is kept below `scratch` meanwhile. */
export async function withFile<T>(
  objects: Objects,
  object: Listed,
  scratch: string,
  use: (path: string) => T | Promise<T>,
): Promise<T> {
  if (objects.pathOf !== undefined) return use(objects.pathOf(object.name))
  const folder = await onDisk(scratch, async () => {
    await mkdir(scratch, { recursive: true, mode: 0o700 })
    return mkdtemp(join(scratch, 'quorate-'))
  })
  try {
    const path = join(folder, 'backup.db')
    await onDisk(scratch, async () => {
      const file = await open(path, 'wx', 0o600)
      try {
        for await (const chunk of chunksOf(objects, object)) await file.appendFile(chunk)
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
