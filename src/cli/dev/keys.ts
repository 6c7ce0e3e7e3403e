/**
 * Creates the keys of a development cluster in DIR/keys: a shared secret with Raft, and with PBFT
 * two keys for each node, as a replica and as a client.
 */
import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { toHex } from '../../base/bytes.js'
import { generateSecret } from '../../crypto/cluster-secret.js'
import { generateKey, readKeyFile } from '../../crypto/key-file.js'
import { makeDirectorySync, pathExists } from '../../node/host/small-file.js'
import { KeyFileError } from '../../os/private-file.js'
import { CliError, EXIT } from '../errors.js'
import { markAsDevelopmentKey, writeKeyFile } from '../new-file.js'
import type { Cluster } from './folder.js'

const FOLDER = 'keys'
/** The key directory is accessible only to this user, whatever the umask is. */
const FOLDER_MODE = 0o700

export function keyFileOf(dir: string, name: string): string {
  return join(dir, FOLDER, `${name}.key`)
}

/** Returns the name of the client whose key signs the requests of a node's etcd API. */
export function nodeClientOf(name: string): string {
  return `${name}-door`
}

export function secretFileOf(dir: string): string {
  return join(dir, FOLDER, 'cluster.secret')
}

/**
 * Returns the cluster with its public keys, and creates missing keys. A replica whose key was
 * replaced keeps its recorded key, and clients that the user has added stay listed. Throws
 * CliError.
 */
export function withKeys(
  dir: string,
  cluster: Cluster,
  clients: readonly string[] = cluster.nodes.map(({ name }) => nodeClientOf(name)),
): Cluster {
  prepareFolder(join(dir, FOLDER))
  if (cluster.protocol === 'raft') {
    const file = secretFileOf(dir)
    orRefused(() => markAsDevelopmentKey(file))
    if (!pathExists(file)) orRefused(() => writeKeyFile(file, generateSecret()))
    return cluster
  }
  const publicKeyOf = (name: string): string =>
    orRefused(() => {
      const file = keyFileOf(dir, name)
      markAsDevelopmentKey(file)
      if (pathExists(file)) return toHex(readKeyFile(file).publicKey)
      const { pem, publicKey } = generateKey()
      writeKeyFile(file, pem)
      return toHex(publicKey)
    })
  const replaced = new Set(cluster.keyChanges?.map(({ replica }) => replica))
  const added = cluster.clients?.filter(({ name }) => !clients.includes(name)) ?? []
  return {
    ...cluster,
    nodes: cluster.nodes.map((member) =>
      replaced.has(member.name) ? member : { ...member, publicKey: publicKeyOf(member.name) },
    ),
    clients: [...clients.map((name) => ({ name, publicKey: publicKeyOf(name) })), ...added],
    allowAnonymousClients: cluster.allowAnonymousClients ?? true,
  }
}

function prepareFolder(folder: string): void {
  makeDirectorySync(folder)
  try {
    chmodSync(folder, FOLDER_MODE)
  } catch {
    // Some mounts with fixed modes or owners reject chmod. Each key's own mode is still checked.
  }
}

function orRefused<T>(work: () => T): T {
  try {
    return work()
  } catch (error) {
    if (error instanceof KeyFileError) throw new CliError(EXIT.dataRefused, error.message)
    throw error
  }
}
