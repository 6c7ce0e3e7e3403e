/** Restores one member from an archive, or from a backup in a bucket. */
import { rmdir } from 'node:fs/promises'
import { join } from 'node:path'
import { BoltReader } from '../../machine/backup/bolt-reader.js'
import { bumped, originOf } from '../../machine/backup/import.js'
import type { MachineBackup } from '../../machine/backup/own-machine.js'
import { STORE } from '../../machine/identity.js'
import type { Store } from '../../machine/kv/store.js'
import { dataRefused } from '../../replica/errors.js'
import { RESTORING_FOLDER, readContents } from '../data/directory-contents.js'
import type { OpenBackup } from '../restore/backup-file.js'
import { notEmpty, type Target, writeRestored } from '../restore/data-dir.js'
import {
  type RestoreOptions,
  refuseOldKeys,
  requireNoMoment,
  stateIn,
  USERS_LOST,
  withBackup,
} from '../restore/restore.js'
import { locationOf } from './location.js'
import { endOf, Replay } from './moments.js'
import { originName } from './names.js'
import { findSource, type Source, withFile } from './sources.js'
import { undoneTo } from './survey.js'

const UNDONE = 'an earlier restore has undone this state; `quorate snapshot list` shows the spans'

/** As `restoreMember`. */
export async function restoreArchived(
  from: string,
  target: Target,
  options: RestoreOptions,
): Promise<Store | MachineBackup | null> {
  const { wanted = {}, credentials, isOwnArchive = false } = options
  const { dataDir } = target
  if (readContents(dataDir).type === 'Member') throw notEmpty(dataDir)
  const access = { credentials, isArchive: isOwnArchive }
  const source = await findSource(locationOf(from, '--restore-from'), wanted, access)
  const { objects } = source
  // The volume of the data has space for a backup, and the next restore deletes what is left there.
  const scratch = join(dataDir, RESTORING_FOLDER)
  try {
    if (source.type === 'Empty') {
      if (isOwnArchive) return null
      throw dataRefused(`${objects.url} has no archive and no backup: nothing is there`)
    }
    if (source.type === 'Backup') {
      requireNoMoment(objects.url, options)
      options.chosen?.(`${objects.url}/${source.backup.name}`)
    }
    const { state, mark } = await withFile(objects, source.backup, scratch, (path) =>
      withBackup(path, options, (backup) => rebuild(source, backup, target, options)),
    )
    await options.beforeWriting?.()
    await writeRestored(state, { ...target, ...mark })
    return state
  } finally {
    objects.close()
    await rmdir(scratch).catch(() => {})
  }
}

/** Returns the wanted state, and what its directory notes about the archive. Throws NodeError. */
export async function rebuild(
  source: Source,
  backup: OpenBackup,
  target: Target,
  options: RestoreOptions,
): Promise<{ state: Store | MachineBackup; mark: Pick<Target, 'archiveOrigin'> }> {
  const state = await stateOf(source, backup, target, options)
  if (source.type !== 'Archive') return { state, mark: {} }
  const revision = 'chunks' in state ? 0 : state.revision - (options.bumpRevision ?? 0)
  const restored = { sequence: endOf(source.chain).sequence, revision }
  if (undoneTo(source.line, restored) !== null) options.warn(UNDONE)
  return { state, mark: { archiveOrigin: originName(source.line.branch.id, restored) } }
}

async function stateOf(
  source: Source,
  backup: OpenBackup,
  target: Target,
  options: RestoreOptions,
): Promise<Store | MachineBackup> {
  if (source.type !== 'Archive') return stateIn(backup, target, options)
  if (source.chain.pieces.length === 0) {
    options.dated?.(source.chain.backup.time)
    return stateIn(backup, target, options)
  }
  const { wanted = {}, bumpRevision = 0 } = options
  const isPbft = target.owner.protocol === 'pbft'
  const file = new BoltReader(backup.file)
  options.check?.(STORE)
  refuseOldKeys(originOf(file), target.owner)
  const replay = new Replay(source.objects, source.chain, file)
  await replay.run(wanted)
  if (isPbft && replay.hasUsers) options.warn(USERS_LOST)
  options.dated?.(replay.time)
  const store = replay.finish({ users: !isPbft, leasesRest: isPbft })
  return bumped(store, { bumpRevision, markCompacted: bumpRevision > 0 })
}
