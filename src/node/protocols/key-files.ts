/** Reads the keys of a PBFT node and checks them against the initial members. */

import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { equalBytes, toHex } from '../../base/bytes.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import { isFeature } from '../../consensus/features.js'
import { kindOf } from '../../consensus/key-change.js'
import { type ClusterKeys, readClusterFile } from '../../crypto/cluster-file.js'
import { readKeyFile } from '../../crypto/key-file.js'
import { KeyFileError } from '../../os/private-file.js'
import { readTextFile } from '../../os/text-file.js'
import { NodeError } from '../../replica/errors.js'
import type { PbftKeys } from '../config.js'

/** The files with the keys of a PBFT replica. */
export interface PbftFiles {
  /** Written by `quorate pki`. The running node accepts clients that are added to it. */
  readonly clusterFile: string
  /** The replica's private key: PKCS8 in PEM, mode 0600. */
  readonly keyFile: string
  /**
   * The private key that this node uses as a client, for in-process `submit` and `query` calls. It
   * must differ from the replica's key. Without it the node replicates, but cannot submit requests.
   */
  readonly clientKeyFile?: string
  /**
   * With a state machine of your own: signs each `raw` command of `SubmitCommand` with
   * `clientKeyFile`. Whoever reaches the client port then acts with that key. Default: false.
   */
  readonly signRawCommands?: boolean
}

export interface LoadedKeys {
  readonly keys: PbftKeys
  /** The cluster token from the cluster file, which signatures and handshakes contain. */
  readonly token: string
}

const USAGE = 2

/** Throws NodeError if a file is missing or invalid, or the cluster's members are not `names`. */
export function readKeys(files: PbftFiles, names: readonly string[]): LoadedKeys {
  try {
    const cluster = readClusterFile(files.clusterFile)
    const { replicas, clients, allowAnonymousClients, changes = [], token, genesis } = cluster
    const unknown = genesis?.features.filter((name) => !isFeature(name)) ?? []
    if (unknown.length > 0)
      throw new NodeError(
        USAGE,
        `${files.clusterFile} names features that this release lacks (${unknown.join(', ')}): start the release that made the file`,
      )
    const told = replicas.map((one) => one.name)
    if (!areSameNodes(cluster, names))
      throw new NodeError(
        USAGE,
        `${files.clusterFile} names ${told.join(', ')}, and the initial cluster is ${names.join(', ')}: they must be the same nodes`,
      )
    const { clientKeyFile } = files
    return {
      token,
      keys: {
        replicas,
        clients,
        allowAnonymousClients,
        changes,
        genesis,
        clusterFileText: readTextFile(files.clusterFile),
        clusterFilePath: statSync(files.clusterFile).isFile()
          ? resolve(files.clusterFile)
          : undefined,
        signer: readKeyFile(files.keyFile),
        client: clientKeyFile === undefined ? null : clientKeyOf(clientKeyFile, files, cluster),
      },
    }
  } catch (error) {
    if (error instanceof KeyFileError) throw new NodeError(USAGE, error.message)
    throw error
  }
}

/**
 * Whether the flags name the same replicas as the cluster file. Replicas that were added or removed
 * after the bootstrap are ignored, so that a membership change needs no change of flags.
 */
function areSameNodes({ replicas, changes = [] }: ClusterKeys, names: readonly string[]): boolean {
  const isFree = (name: string) =>
    changes.some((one) => one.replica === name && kindOf(one) !== 'replace')
  const fixed = (all: readonly string[]) => all.filter((name) => !isFree(name)).sort()
  return fixed(replicas.map(({ name }) => name)).join() === fixed(names).join()
}

/**
 * Reads the key that the node uses as a client. Throws NodeError if the replicas would not accept
 * the key, because otherwise:
 *
 * 1. The node submits requests signed with that key.
 * 2. No primary orders them.
 * 3. The node times out and votes for a view change. With f+1 such nodes, view changes never end.
 */
function clientKeyOf(file: string, { clusterFile }: PbftFiles, cluster: ClusterKeys): Signer {
  const signer = readKeyFile(file)
  const isIts = (one: { readonly publicKey: Uint8Array }) =>
    equalBytes(one.publicKey, signer.publicKey)
  const replica = cluster.replicas.find(isIts)
  if (replica !== undefined)
    throw new NodeError(
      USAGE,
      `${file} is the key of the replica ${replica.name}; expected the key of a client`,
    )
  if (cluster.allowAnonymousClients || cluster.clients.some(isIts)) return signer
  throw new NodeError(
    USAGE,
    `${file}: its public key ${toHex(signer.publicKey)} is not among the clients in ${clusterFile}; add it there on every node, or use the key of a listed client`,
  )
}
