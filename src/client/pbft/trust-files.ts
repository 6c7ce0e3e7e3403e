/** Loads a PBFT client's trusted keys from the files that `quorate pki` writes. */
import type { PbftTrust } from './connect-cluster.js'

/** The files for `readPbftTrust`, as `quorate pki` writes them. */
export interface PbftTrustFiles {
  /** `cluster.json`: the public keys of the replicas. */
  readonly clusterFile: string
  /**
   * The file with this client's private key. If absent, a new key is generated, which only clusters
   * that allow anonymous clients accept.
   */
  readonly keyFile?: string
}

/**
 * Reads a cluster file and a client's key for `ClientOptions.pbft`. Throws an Error that names the
 * file and what is wrong with it.
 *
 *     const pbft = await readPbftTrust({ clusterFile: 'pki/cluster.json', keyFile: 'pki/alice.key' })
 *     const client = new Client({ endpoints, pbft })
 */
export async function readPbftTrust({ clusterFile, keyFile }: PbftTrustFiles): Promise<PbftTrust> {
  // Imported lazily, because Raft clients do not need the signature code.
  const { readClusterFile } = await import('../../crypto/cluster-file.js')
  const cluster = readClusterFile(clusterFile)
  if (keyFile === undefined) return { cluster }
  const { readKeyFile } = await import('../../crypto/key-file.js')
  return { cluster, signer: readKeyFile(keyFile) }
}
