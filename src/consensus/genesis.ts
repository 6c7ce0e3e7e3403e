/**
 * The state of a PBFT cluster before its first entry, as defined by its cluster file. It is not in
 * the log, so replicas with different files would get different results from the same log. The
 * cluster id does not cover this state, because clients of earlier releases compute that id too.
 * Instead the data directory records it, and handshakes compare it.
 */
import {
  type Features,
  featureSet,
  isFeature,
  NO_FEATURES,
  SUPPORTED_FEATURES,
} from './features.js'

export interface Genesis {
  /** The features enabled from the first entry. A client also accepts names of later releases. */
  readonly features: readonly string[]
  /** The public key, in hex, of a user with the role `root`. Setting it enables authentication. */
  readonly root?: string | undefined
  /** Authentication is enabled without a root user. Only signed changes can then grant permissions. */
  readonly authEnabled?: true | undefined
}

/** Features of every new cluster file. `genesis` locks out releases that would ignore the list. */
export const GENESIS_FEATURES = ['upgrade', 'users', 'genesis'] as const

/** Returns the initial state for a cluster file that this release creates. */
export function newGenesis(root?: string, enablesAuth = false): Genesis {
  const features = [...SUPPORTED_FEATURES]
  return enablesAuth && root === undefined ? { features, authEnabled: true } : { features, root }
}

export function startsWithAuth(genesis: Genesis | undefined): boolean {
  return genesis?.root !== undefined || genesis?.authEnabled === true
}

export function featuresAt(genesis: Genesis | undefined): Features {
  return genesis === undefined ? NO_FEATURES : featureSet(genesis.features.filter(isFeature))
}

/** Returns a canonical text for comparing initial states. Empty if the cluster file has none. */
export function genesisText(genesis: Genesis | undefined): string {
  if (genesis === undefined) return ''
  const { features, root, authEnabled } = genesis
  return JSON.stringify({ features: [...new Set(features)].sort(), root, authEnabled })
}
