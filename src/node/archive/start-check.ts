/**
 * Refuses to start a sole voter whose data directory is behind its archive. No peer would reveal
 * that the directory is outdated:
 * 1. The application runs on machine A, and then on machine B, which restores the archive.
 * 2. It starts on A again. That directory has data, so nothing is restored.
 * 3. It serves the old state, and its first upload forks the archive.
 *
 * The check runs before the replica starts, so nothing has been served or appended to the log.
 */
import { messageOf } from '../../base/error-code.js'
import type { CoreStatus } from '../../consensus/contract.js'
import { dataRefused } from '../../replica/errors.js'
import type { ArchiveConfig } from '../config.js'
import { readArchiveRecord } from '../data/archive-record.js'
import { readLimits } from '../data/recorded-limits.js'
import type { Node } from '../node.js'
import { memberDigests } from './ancestry.js'
import { type ObjectStore, openObjectStore } from './objects.js'
import { lineageHeadsText } from './replay.js'
import { findResumePosition, type WriterState } from './resume-position.js'
import { type Lineage, listArchive } from './survey.js'

/** The longest wait for the listing. The node then starts, and its archiver reports any fork. */
const LISTING_MS_MAX = 3_000

/** `core` describes the recovered log. Throws NodeError. */
export async function refuseIfBehindArchive(
  node: Node,
  { location, credentials }: ArchiveConfig,
  core: CoreStatus,
): Promise<void> {
  const { config, dataDir, data, host, life, log } = node
  const { members, voters, votersOutgoing } = core.configuration
  const isSoleVoter = [...voters, ...votersOutgoing].every((id) => id === node.name)
  if (!isSoleVoter || voters.length === 0) return
  data.ownBranches.load()
  if (overridesArchive(node, core, location.url)) return data.archiveRecord.setMayFork(true)
  // The first run of an empty or restored directory may fork the archive too.
  if (config.hasFormed !== true || isJustRestored(node)) return
  const state: WriterState = {
    members: memberDigests(members),
    // A sole voter commits its whole log.
    index: core.lastIndex,
    mark: dataDir.identity,
    // The log is not replayed yet, so the store has no history to compare.
    hasHad: () => null,
    through: (id) => data.ownBranches.through(id),
  }
  const access = { credentials, holdsProcess: life.holdsProcess, failsFast: true }
  const objects = host.archive ?? (await openObjectStore(location, access))
  const timeout = new Promise<never>((_, reject) =>
    life.clock.after(LISTING_MS_MAX, () => reject(new Error('the listing timed out'))),
  )
  const ahead = await Promise.race([lineagesAhead(objects, state), timeout, life.closed]).catch(
    (error: unknown) =>
      log.warn({ why: messageOf(error) }, 'cannot check whether this node is behind its archive'),
  )
  if (objects !== host.archive) objects.close()
  if (!ahead?.length) return
  // A learner may have seen this startup's number, which must then not be used again.
  if (members.length === 1) await dataDir.uncount()
  throw dataRefused(
    `${config.dataDir} is behind its archive ${objects.url}, or belongs to another store (branch ${lineageHeadsText(ahead)}). To continue with the archived state, move the directory away and set --restore-from to the archive. To continue with the directory's state, choose a new archive`,
  )
}

/**
 * True if the operator has chosen this state over the archive's, by forcing a cluster or restoring
 * a file. The choice holds until the archive has that state, or a restart would be refused:
 * 1. The node starts and serves, but the bucket is down or the first backup is slow.
 * 2. The operator restarts it, to remove the flag that forced or restored it.
 */
function overridesArchive(node: Node, core: CoreStatus, url: string): boolean {
  const { config, dataDir, host } = node
  const { newCluster, archiveOrigin } = dataDir.identity
  // `--force-new-cluster` appends a configuration, and each election appends an entry after it.
  if (newCluster !== undefined && core.configuredAt === core.lastIndex) return true
  if (isJustRestored(node)) return archiveOrigin === undefined
  const recorded = readArchiveRecord(config.dataDir, host.disk)
  return recorded?.url === url && recorded.mayFork === true
}

function isJustRestored({ config, dataDir, data, host }: Node): boolean {
  // Each run records its limits, except that of a command with `--data-dir`.
  const hasRun = readLimits(config.dataDir, host.disk) !== undefined || !data.ownBranches.isEmpty
  return dataDir.identity.restoredFrom !== undefined && !hasRun
}

/** Returns the archive's histories if the store can continue none of them, and otherwise none. */
async function lineagesAhead(
  objects: ObjectStore,
  state: WriterState,
): Promise<readonly Lineage[]> {
  const quick = await listArchive(objects, [])
  if (quick.lineages.length === 0 || findResumePosition(quick, state) !== null) return []
  // A quick listing may miss this store's side of a fork, if the other side continued its branch.
  const complete = await listArchive(objects)
  return findResumePosition(complete, state) === null ? complete.lineages : []
}
