/**
 * The state of a PBFT cluster before its first entry, as its cluster file names it. No entry leads to
 * it, so replicas with different files would get different results from one log. The cluster's id
 * does not cover it, because clients of earlier releases compute that id too. So a data directory
 * records it, and handshakes compare it.
 */
import { type Features, featureSet, isFeature, NO_FEATURES, READABLE } from './features.js'

export interface Genesis {
  /** Enabled from the first entry. A client also accepts the names of later releases. */
  readonly features: readonly string[]
  /** The public key, in hex, of a user with the role `root`. With it users are on. */
  readonly root?: string | undefined
  /** Authentication is enabled without a root user. Only signed changes can then grant permissions. */
  readonly authEnabled?: true | undefined
}

/** Each list of features has these. `genesis` keeps out the releases that would ignore the list. */
export const GENESIS_FEATURES = ['upgrade', 'users', 'genesis'] as const

/** Returns that of a cluster file which this release makes. */
export function newGenesis(root?: string, enablesAuth = false): Genesis {
  const features = [...READABLE]
  return enablesAuth && root === undefined ? { features, authEnabled: true } : { features, root }
}

export function startsWithAuth(genesis: Genesis | undefined): boolean {
  return genesis?.root !== undefined || genesis?.authEnabled === true
}

export function featuresAt(genesis: Genesis | undefined): Features {
  return genesis === undefined ? NO_FEATURES : featureSet(genesis.features.filter(isFeature))
}

/** Returns a text that is equal exactly for equal states. It is empty for a file that names none. */
export function genesisText(genesis: Genesis | undefined): string {
  if (genesis === undefined) return ''
  const { features, root, authEnabled } = genesis
  return JSON.stringify({ features: [...new Set(features)].sort(), root, authEnabled })
}
