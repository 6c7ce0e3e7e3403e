/** `snapshot save` for PBFT: requests a backup, and accepts it only if f+1 replicas confirm it. */
import { randomBytes } from 'node:crypto'
import { present } from '../../base/assert.js'
import { Channels } from '../../client/channels.js'
import type { Client } from '../../client/client.js'
import { endpointOf, mayFollowHint } from '../../client/endpoints.js'
import { asReadError, ClientError } from '../../client/errors.js'
import { markAsKeyValue } from '../../client/key-value-mark.js'
import { CONFIRM_BACKUP } from '../../client/methods.js'
import { ConfirmedBackup, UnconfirmedError } from '../../client/pbft/confirmed-backup.js'
import { replyKeyring } from '../../client/pbft/connect-cluster.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import { quorum } from '../../consensus/pbft/quorum.js'
import type { ClusterKeys } from '../../crypto/cluster-file.js'
import { BACKUP_ID_BYTES } from '../../machine/kv/backup-command.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import { Code } from '../../rpc/status.js'
import { keysOf, signingKeyOf } from '../cluster-keys.js'
import { CliError, complain, EXIT, lineOf } from '../errors.js'
import { note } from '../output.js'
import { type ClientFlags, dialOf, endpointsOf, withClient } from '../session.js'

/**
 * Saves a backup that f+1 replicas confirm. Returns null on success, or why confirmation is
 * impossible. Such a reason also needs f+1 replicas, or a faulty replica could force the fallback
 * to its own unconfirmed backup.
 */
export async function saveConfirmed(
  given: ClientFlags,
  write: (pieces: AsyncIterable<Uint8Array>) => Promise<void>,
): Promise<string | null> {
  if (signingKeyOf(given) === null) return 'add --signing-key to have it confirmed'
  const keys = keysOf(given)
  const [cluster, signer] = [present(keys.cluster), present(keys.signer)]
  const flags = withAllReplicas(given, cluster)
  const keyring = replyKeyring(cluster)
  const id = randomBytes(BACKUP_ID_BYTES)
  const pbft = { cluster, signer, keyring }
  const obstacle = await withClient(flags, (client) => order(client, id, cluster), { pbft })
  if (obstacle !== null) return obstacle
  const channels = new Channels(dialOf(flags), flags.dialTimeout)
  const backup = new ConfirmedBackup({
    ...{ clusterId: cluster.clusterId, id, signer, keyring },
    endpoints: replicasAt(flags, cluster, keyring),
    timeoutMs: flags.commandTimeout,
    open: (endpoint) => channels.to(endpoint).stream(CONFIRM_BACKUP),
    warn: complain,
  })
  try {
    note(`confirmed by ${(await backup.save(write)).join(', ')}`)
    await backup.close('')
    return null
  } catch (error) {
    await backup.close(lineOf(error))
    throw error instanceof UnconfirmedError ? new CliError(EXIT.unavailable, error.message) : error
  } finally {
    channels.close()
  }
}

/** Appends all replicas' endpoints if `--endpoints` names only some. */
function withAllReplicas(flags: ClientFlags, { replicas, endpoints }: ClusterKeys): ClientFlags {
  if (endpointsOf(flags).length >= replicas.length) return flags
  return { ...flags, endpoints: [flags.endpoints, ...endpoints.values()].join(',') }
}

async function order(client: Client, id: Uint8Array, cluster: ClusterKeys): Promise<string | null> {
  try {
    const [code] = await client.submit(markAsKeyValue(encodeCommand(CommandTag.BACKUP, id)))
    if (code === Code.OK) return null
    if (code === Code.UNIMPLEMENTED) return 'replicas confirm backups after quorate upgrade finish'
    throw new CliError(
      EXIT.notPermitted,
      '--signing-key: a backup needs a key with the role root or quorate:backup',
    )
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    if (error.kind === 'InvalidRequest' && (await runsOwnMachine(client, cluster)))
      return 'replicas confirm only backups of the key-value store'
    throw asReadError(error)
  }
}

/**
 * True if a quorum reports a custom state machine. f+1 would not suffice, since `withAllReplicas`
 * may list a faulty replica under two addresses.
 */
async function runsOwnMachine(client: Client, { replicas }: ClusterKeys): Promise<boolean> {
  const all = await Promise.all(client.endpoints.map((one) => client.status(one).catch(() => null)))
  return all.filter((status) => status?.machine !== undefined).length >= quorum(replicas.length)
}

/** Maps endpoints to replicas, including changes made since the cluster file was written. */
function replicasAt(
  flags: ClientFlags,
  cluster: ClusterKeys,
  { replicaKeys }: Keyring,
): Map<string, string | undefined> {
  const dialed = (endpoints: string) =>
    endpointsOf({ ...flags, endpoints }).map((one) => endpointOf(one))
  const given = dialed(flags.endpoints)
  const found = new Map<string, string | undefined>(given.map((one) => [one, undefined]))
  for (const [name, listed] of cluster.endpoints)
    for (const endpoint of dialed(listed)) if (found.has(endpoint)) found.set(endpoint, name)
  for (const { replica, addresses } of replicaKeys.changes.slice(cluster.changes?.length))
    if (addresses?.endpoint && mayFollowHint(given, addresses.endpoint))
      found.set(endpointOf(addresses.endpoint), replica)
  return new Map([...found].filter(([, name]) => name === undefined || replicaKeys.has(name)))
}
