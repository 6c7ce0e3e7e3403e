/** Reads the cluster file and a client's key file for a command. */

import { equalBytes, toHex } from '../base/bytes.js'
import type { Signer } from '../consensus/authentication/suite.js'
import { type ClusterKeys, readClusterFile } from '../crypto/cluster-file.js'
import { readKeyFile } from '../crypto/key-file.js'
import { KeyFileError } from '../os/private-file.js'
import { readTextFile } from '../os/text-file.js'
import { usageError } from './errors.js'

/** Reads the file of a PBFT cluster. Throws CliError if it is invalid, or of a Raft cluster. */
export function clusterOf(file: string): ClusterKeys {
  if (isOfRaft(file))
    throw usageError(
      `--cluster-file: ${file} belongs to a Raft cluster; expected the file of a PBFT cluster. For Raft, use --endpoints`,
    )
  return orUsage('--cluster-file', () => readClusterFile(file))
}

/** Reads a PBFT cluster file, or returns null for a Raft cluster's file. Throws CliError. */
export function pbftClusterOf(file: string): ClusterKeys | null {
  return isOfRaft(file) ? null : clusterOf(file)
}

function isOfRaft(file: string): boolean {
  try {
    const content: unknown = JSON.parse(readTextFile(file))
    return (
      typeof content === 'object' &&
      content !== null &&
      'protocol' in content &&
      content.protocol === 'raft'
    )
  } catch {
    return false
  }
}

/** Returns a cluster file's endpoints in the form of `--endpoints`, or null. Throws CliError. */
export function endpointsIn(file: string): string | null {
  return [...clusterOf(file).endpoints.values()].join(',') || null
}

/** A file with a private key, and the flag that names it. */
export interface KeyFlag {
  readonly flag: string
  readonly file: string
}

export interface SigningFlags {
  readonly signingKey?: string
}

/** Returns the signing key's file and the flag that names it, or null if none is given. */
export function signingKeyOf({ signingKey }: SigningFlags): KeyFlag | null {
  return signingKey === undefined ? null : { flag: '--signing-key', file: signingKey }
}

/** Loads a private signing key. Throws CliError if the file is unreadable or invalid. */
export function signerOf({ flag, file }: KeyFlag): Signer {
  return orUsage(flag, () => readKeyFile(file))
}

/** Loads the trusted replicas and the client's key, where the flags name them. Throws CliError. */
export function keysOf(flags: SigningFlags & { readonly clusterFile?: string }): {
  readonly cluster?: ClusterKeys
  readonly signer?: Signer
} {
  const { clusterFile } = flags
  const key = signingKeyOf(flags)
  const own = key === null ? {} : { signer: signerOf(key) }
  if (clusterFile === undefined) return own
  const cluster = clusterOf(clusterFile)
  if (key === null) checkNoKey({ cluster, clusterFile })
  else if (own.signer !== undefined) checkKey(own.signer, key, { cluster, clusterFile })
  return { cluster, ...own }
}

/** A cluster file's content, which lists the permitted clients, and its path. */
interface Listed {
  readonly cluster: ClusterKeys
  readonly clusterFile: string
}

/** Throws CliError if the replicas would reject this key. */
export function checkKey(
  { publicKey }: Signer,
  { flag, file }: KeyFlag,
  { cluster, clusterFile }: Listed,
): void {
  if (cluster.allowAnonymousClients) return
  if (cluster.clients.some((one) => equalBytes(one.publicKey, publicKey))) return
  throw usageError(
    `${flag}: the public key ${toHex(publicKey)} of ${file} is not among the clients in ${clusterFile}; add it there on every node, or use the key of ${clientsOf(cluster)}`,
  )
}

/** Throws CliError if the replicas accept only listed keys. */
function checkNoKey({ cluster, clusterFile }: Listed): void {
  if (cluster.allowAnonymousClients) return
  if (cluster.clients.length === 0)
    throw usageError(
      `--cluster-file: ${clusterFile} lists no clients and permits no others; add one with quorate pki add --clients`,
    )
  throw usageError(
    `--signing-key: missing; expected the private key of ${clientsOf(cluster)}, since ${clusterFile} permits no others`,
  )
}

function clientsOf({ clients }: ClusterKeys): string {
  return clients.length === 0 ? 'a listed client' : clients.map(({ name }) => name).join(', ')
}

function orUsage<T>(flag: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (error instanceof KeyFileError) throw usageError(`${flag}: ${error.message}`)
    throw error
  }
}

export function withUsageErrors<T>(work: () => T): T {
  try {
    return work()
  } catch (error) {
    if (error instanceof KeyFileError) throw usageError(error.message)
    throw error
  }
}
