/** Signed replies of a replica that the clients of one program check one after the other. */
import { expect, it } from 'vitest'
import { SignedReplyBatch } from '../../../src/client/pbft/signed-reply-batch.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { MAC_BYTES } from '../../../src/consensus/authentication/macs.js'
import {
  RequestMacs,
  RequestMacVerifier,
  SIGNATURES_BEFORE_MACS,
} from '../../../src/consensus/authentication/request-macs.js'
import { macReplies, type SigningIdentity } from '../../../src/consensus/authentication/sealed.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { CLUSTER, signerOf } from '../../support/keys.js'

const replicas = [{ name: 'n1', publicKey: signerOf(1).publicKey }]
const keyring = new Keyring({
  suite: nodeSuite,
  clusterId: CLUSTER,
  epoch: 0,
  replicas,
  clients: [],
  allowAnonymousClients: false,
})
const REQUEST = new Uint8Array(32)
const answers = [{ session: 4, seq: 1, request: REQUEST, answer: Uint8Array.of(7) }]
const ofN1 = { replica: 'n1', view: 0 }

let hashed = 0
function client(n: number): SigningIdentity {
  const digest = (bytes: Uint8Array) => {
    hashed++
    return nodeSuite.digest(bytes)
  }
  const voice = {
    suite: { ...nodeSuite, digest },
    signer: signerOf(n),
    clusterId: CLUSTER,
    epoch: 0,
  }
  return { ...voice, macs: new RequestMacs({ ...voice, replicas }, 0) }
}

/** The secret that n1 shares with a client after it has verified enough of its signatures. */
function keyWith({ signer: { publicKey }, macs }: SigningIdentity): Uint8Array {
  const own = new RequestMacVerifier('n1', {
    suite: nodeSuite,
    signer: signerOf(1),
    clusterId: CLUSTER,
    epoch: 0,
    replicas,
  })
  for (let i = 0; i < SIGNATURES_BEFORE_MACS; i++) own.verified(publicKey)
  return own.keyOf(publicKey, REQUEST, macs!.of(REQUEST))!
}

it('a reply with a MAC is for one client and is hashed once, even if several clients check it in turns', () => {
  const [a, b] = [client(8), client(9)]
  const mac = macReplies(a, keyWith(a), { ...ofN1, answers })
  for (const [seal, isGood] of [
    [mac, true],
    [new Uint8Array(MAC_BYTES), false],
  ] as const) {
    const batch = new SignedReplyBatch({ voucher: { ...ofN1, seal }, answers })
    hashed = 0
    for (let i = 0; i < 10; i++) {
      expect(batch.isAuthentic(keyring, a)).toBe(isGood)
      expect(batch.isAuthentic(keyring, b)).toBe(false)
    }
    expect(hashed).toBe(1)
  }
})
