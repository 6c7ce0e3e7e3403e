import { toHex } from '../../base/bytes.js'
import { Client } from '../../client/client.js'
import { type AdminChange, encodeAdminChange } from '../../consensus/admin-change.js'
import { SUPPORTED_FEATURES } from '../../consensus/features.js'
import { quorum, weakQuorum } from '../../consensus/pbft/quorum.js'
import type { ClusterKeys } from '../../crypto/cluster-file.js'
import { dropInvalidSignatures, keysOf } from '../../crypto/key-change-file.js'
import { ADMIN_CHANGES_DISABLED, adminRejection } from '../../machine/admin-changes.js'
import { pathExists } from '../../node/host/small-file.js'
import { tooFewResponsesError } from '../agreement.js'
import { adminChangeOf, readChangeFile, signersOf, writeChangeFile } from '../change-file.js'
import { clusterOf } from '../cluster-keys.js'
import { fetchStatuses, successfulStatuses, whySilent } from '../cluster-view.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { escapeControls } from '../format/visible.js'
import { note, print } from '../output.js'
import { isUpgrade, joinWords, splitWords, type Words } from '../parse/admin-command.js'
import { type ClientFlags, withClient, withSubmitter } from '../session.js'
import { show } from './member-sign.js'

interface ProposeFlags extends ClientFlags {
  readonly replaceUsers?: boolean
  readonly number?: number
}

export async function propose(
  file: string,
  commands: readonly string[],
  flags: ProposeFlags,
): Promise<void> {
  const cluster = requireCluster(flags)
  const { replaceUsers: replacesUsers = false } = flags
  if (pathExists(file))
    throw usageError(`${file} already exists and will not be overwritten; choose another file`)
  if (commands.length === 0)
    throw usageError("expected at least one command after the file, such as 'user add app'")
  const lines = commands.map((line) => resolveNames(splitWords(line), cluster))
  const { epoch } = keysOf(cluster)
  const draft = adminChangeOf(lines, { epoch, number: 1, replacesUsers, signatures: [] })
  const number = flags.number ?? (await nextNumber(cluster, flags))
  writeChangeFile(file, { ...signersOf(cluster), change: { ...draft, number }, lines })
  show(file, flags)
  print(
    `On ${quorum(cluster.replicas.length)} replicas: quorate member sign ${file} --signing-key FILE`,
  )
  print(`Then, with any client key: quorate member submit ${file}`)
}

export async function submit(file: string, flags: ClientFlags): Promise<void> {
  const cluster = requireCluster(flags)
  const pending = readChangeFile(file)
  if (!('lines' in pending))
    throw usageError(`${file} changes the replicas: repeat the command that wrote it`)
  if (pending.clusterId !== cluster.clusterId)
    throw usageError(`${file} belongs to a different cluster than ${flags.clusterFile}`)
  const { change } = pending
  const command = encodeAdminChange(verified(file, change, cluster))
  const result = await withSubmitter(flags, (client) => Client.submitSigned(client, command))
  const rejection = adminRejection(change, result)
  if (rejection !== null) throw new CliError(EXIT.generic, rejection)
  print(`change ${change.number} was applied`)
}

function verified(file: string, change: AdminChange, cluster: ClusterKeys): AdminChange {
  const keys = keysOf(cluster)
  // Skip the check if the cluster file is too old to have the signers' keys. The replicas verify
  // the signatures in any case.
  if (change.epoch > keys.epoch) return change
  const problem = keys.problem({ enables: true, command: encodeAdminChange(change) })
  if (problem === null) return change
  const valid = dropInvalidSignatures(change, cluster.clusterId, keys)
  if (valid.signatures.length === change.signatures.length)
    throw usageError(`${file}: ${escapeControls(problem)}`)
  note(`${file}: ${escapeControls(problem)}; the valid signatures suffice`)
  return valid
}

function requireCluster({ clusterFile }: ClientFlags): ClusterKeys {
  if (clusterFile !== undefined) return clusterOf(clusterFile)
  throw usageError('--cluster-file: expected the cluster file, got none')
}

/**
 * Replaces client names by public keys, and lists the features of `upgrade finish`, so that a
 * change means the same with every cluster file and release.
 */
function resolveNames(words: Words, { clients }: ClusterKeys): Words {
  const [noun, verb, name] = words
  if (isUpgrade(words) && name === undefined) return [...words, ...SUPPORTED_FEATURES]
  if (noun !== 'user' || name === undefined || /^[0-9a-f]{64}$/.test(name)) return words
  const client = clients.find((one) => one.name === name)
  if (client !== undefined) return words.with(2, toHex(client.publicKey))
  throw usageError(
    `user ${verb}: expected a public key or the name of a client in the cluster file, got ${joinWords([name])}`,
  )
}

/**
 * Returns the next change number that f+1 replicas have reached. Otherwise a faulty replica could
 * obtain signatures for a future number, and submit that change long after the others have
 * abandoned it.
 */
async function nextNumber(cluster: ClusterKeys, flags: ClientFlags): Promise<number> {
  const seen = await withClient(flags, (client) => fetchStatuses(client, flags))
  const reports = successfulStatuses(seen).flatMap(({ status }) =>
    status.clusterId === cluster.clusterId ? (status.pbft ?? []) : [],
  )
  const needed = weakQuorum(cluster.replicas.length)
  if (reports.length < needed) {
    const cause = whySilent(seen).cause || 'too few endpoints belong to this cluster'
    throw tooFewResponsesError(reports.length, needed, cause)
  }
  const reached = (values: number[]) => values.sort((a, b) => a - b).at(-needed)
  if ((reached(reports.map((one) => one.keyChanges.length)) ?? 0) > keysOf(cluster).epoch)
    throw usageError(`${flags.clusterFile} is outdated: the replicas have changed since`)
  const number = reached(reports.flatMap((one) => one.nextChangeNumber ?? []))
  if (number === undefined) throw new CliError(EXIT.generic, ADMIN_CHANGES_DISABLED)
  return number
}
