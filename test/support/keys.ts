/** Keys for tests: the n-th key is always the same. */

import type { SigningRealm } from '../../src/consensus/authentication/realm.js'
import type { SigningIdentity } from '../../src/consensus/authentication/sealed.js'
import type { NamedKey, Signer } from '../../src/consensus/authentication/suite.js'
import { nodeSuite } from '../../src/crypto/node.js'

/** The default cluster of these keys. */
export const CLUSTER = 'c1'

export const signerOf = (n: number): Signer => nodeSuite.signer(new Uint8Array(32).fill(n))

export const named = (name: string, { publicKey }: Signer): NamedKey => ({ name, publicKey })

export const REALM: SigningRealm = { suite: nodeSuite, clusterId: CLUSTER, epoch: 0 }

export const voice = (signer: Signer, clusterId = CLUSTER): SigningIdentity => ({
  ...REALM,
  signer,
  clusterId,
})
