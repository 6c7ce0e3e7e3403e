/** `restoreFrom`: fills an empty data directory from a backup, before the node starts. */
import { randomBytes } from 'node:crypto'
import { type Log, SILENT } from '../../base/log.js'
import { clusterIdOf } from '../../crypto/cluster-id.js'
import { BackupError } from '../../machine/backup/bolt-reader.js'
import {
  exportMachine,
  importMachine,
  type MachineBackup,
} from '../../machine/backup/own-machine.js'
import {
  areMachinesCompatible,
  identityOf,
  machineDisplayName,
  STORE,
} from '../../machine/identity.js'
import { Store } from '../../machine/kv/store.js'
import { SessionMachine } from '../../machine/machine.js'
import type { MachineIdentity, StateMachine } from '../../machine/state-machine.js'
import { restoredClusterToken } from '../auto-join/restored.js'
import type { NodeConfig, RestoreConfig } from '../config.js'
import { initialNames, membersAtStartup } from '../directory/known.js'
import { setFailedStartAside } from '../directory/set-aside.js'
import type { Host } from '../host/host.js'
import { backupAt } from '../restore/backup-folder.js'
import { writeRestored } from '../restore/data-dir.js'
import { isArchived, type RestoreOptions } from '../restore/restore.js'
import { warnApplication } from '../rules/option-check.js'
import type { StartPlan } from '../start-plan.js'
import { restoreMember } from './restore-member.js'
import { setUnusedStoreAside } from './unused-store.js'

/** Restores the backup or archive into the data directory. Throws NodeError. */
export async function restoreAtStart(
  { from, followsFailedStart, followsUnusedStore }: Extract<StartPlan, { type: 'Restore' }>,
  config: NodeConfig,
  {
    machine,
    log,
    host,
  }: { readonly machine?: StateMachine; readonly log: Log; readonly host: Host },
): Promise<void> {
  const { name, dataDir, protocol } = config
  const members = initialNames(config)
  const owner = {
    clusterId: clusterIdOf(config.clusterToken, members),
    nodeId: name,
    protocol,
    genesis: config.pbft?.genesis,
  }
  const warn = (text: string) => warnApplication(log === SILENT ? undefined : log, text)
  const isPlain = from.isOwnArchive !== true && !isArchived(from.path)
  const path = isPlain ? backupAt(from.path) : from.path
  // Move old files aside through `host.disk`: the caller may already hold the directory's lock, and
  // only that host knows it.
  const setAside = async (): Promise<void> => {
    if (followsFailedStart) await setFailedStartAside(dataDir, host.disk)
    if (!followsUnusedStore) return
    const folder = await setUnusedStoreAside(dataDir, host.disk)
    warn(`moved a store without application data to ${folder} before the restore`)
  }
  const options = { ...optionsOf(from, config, { machine, log }), warn, beforeWriting: setAside }
  const state = await restoreMember(path, { dataDir, members, owner, isLocked: true }, options)
  if (state === null) warn(beginsEmpty(path))
  else log.info({ path }, 'restored a backup')
}

/**
 * Restores this member as a single-node cluster, which the others then auto-join. The cluster id is
 * random, so that no directory of an earlier cluster can take part. Throws NodeError.
 */
export async function restoreFirstMember(
  from: RestoreConfig,
  config: NodeConfig,
  { machine, log }: { readonly machine?: StateMachine; readonly log: Log },
): Promise<void> {
  const { name, dataDir, protocol } = config
  const clusterId = randomBytes(8).toString('hex')
  const peers = membersAtStartup(config)
  const listed = peers.filter(({ id }) => id === name)
  const growing = { token: restoredClusterToken(clusterId, peers.length), listed }
  const owner = { clusterId, nodeId: name, protocol }
  const target = { dataDir, members: [name], owner, growing, isLocked: true }
  const { path } = from
  const state = await restoreMember(path, target, {
    ...optionsOf(from, config, { machine, log }),
    chosen: (file) => log.info({ file }, 'restoring the newest backup'),
    warn: (text) => log.warn({}, text),
  })
  if (state !== null) return log.info({ path }, 'restored a backup')
  // The archive is empty. Create an empty cluster, because the others are waiting to join it.
  log.warn({}, beginsEmpty(path))
  await writeRestored(machine === undefined ? new Store() : backupOfNew(machine), target)
}

function optionsOf(
  { path: _, ...from }: RestoreConfig,
  { archive }: NodeConfig,
  { machine, log }: { readonly machine: StateMachine | undefined; readonly log: Log },
): Omit<RestoreOptions, 'warn'> {
  return {
    ...from,
    credentials: archive?.credentials,
    dated: (time) => log.info({ asOf: new Date(time).toISOString() }, 'restoring the archive'),
    report: (progress) => log.info({ progress }, 'restore in progress'),
    check: (saved) => requireMachine(saved, machine),
  }
}

function beginsEmpty(path: string): string {
  return `the archive ${path.replace(/\?.*/, '')} is empty, so this node starts with a new store`
}

function backupOfNew(machine: StateMachine): MachineBackup {
  const bytes = Buffer.concat([...exportMachine(new SessionMachine(machine), '')])
  return importMachine({
    bytes: bytes.length,
    read: (at, length) => bytes.subarray(at, at + length),
  })
}

function requireMachine({ name, version }: MachineIdentity, machine?: StateMachine): void {
  const own = machine === undefined ? STORE : identityOf(machine)
  if (!areMachinesCompatible(name, own.name))
    throw new BackupError(
      `it is a backup of ${machineDisplayName(name)}, and this node runs ${machineDisplayName(own.name)}`,
    )
  if (version > own.version)
    throw new BackupError(
      `it needs version ${version} or later of the state machine, and this node has ${own.version}`,
    )
}
