/** Signatures and MACs of one cluster and epoch are invalid in another. */
import { describe, expect, it } from 'vitest'
import { handshakeSeals } from '../../../src/consensus/authentication/handshake-seals.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { macKey } from '../../../src/consensus/authentication/macs.js'
import type { SigningRealm } from '../../../src/consensus/authentication/realm.js'
import {
  signAsDelegate,
  signReplies,
  signRequests,
  signSubscription,
  signWarrant,
} from '../../../src/consensus/authentication/sealed.js'
import { named, REALM, signerOf } from '../../support/keys.js'

const [N1, CLIENT, PROGRAM] = [signerOf(1), signerOf(9), signerOf(10)]
const REQUEST = { session: 4, seq: 1, ackedThrough: 0, command: Uint8Array.of(7) }
const REPLIES = { replica: 'n1', view: 3, answers: [] }

const keyring = (realm: SigningRealm): Keyring =>
  new Keyring({
    ...realm,
    replicas: [named('n1', N1)],
    clients: [named('c', CLIENT)],
    allowAnonymousClients: false,
  })

/** Creates one here, and returns whether it is valid there. */
const KINDS: readonly [string, (here: SigningRealm, there: SigningRealm) => boolean][] = [
  [
    'a request',
    (here, there) => {
      const [signed] = signRequests({ ...here, signer: CLIENT }, [REQUEST])
      return keyring(there).verifyRequest(signed!)
    },
  ],
  [
    'a warrant',
    (here, there) => {
      const warrant = signWarrant({ ...here, signer: CLIENT }, 4, PROGRAM.publicKey)
      // The request itself is signed for the right cluster: only the warrant is not.
      const asked = { voice: { ...there, signer: CLIENT }, request: REQUEST, warrant }
      const [signed] = signAsDelegate({ ...there, signer: PROGRAM }, [asked])
      return keyring(there).verifyRequest(signed!)
    },
  ],
  [
    'a reply',
    (here, there) => {
      const [seal] = signReplies({ ...here, signer: N1 }, [REPLIES])
      return keyring(there).verifyReplies(REPLIES, seal!)
    },
  ],
  [
    'a wish to hear replies',
    (here, there) => {
      const auth = signSubscription({ ...here, signer: CLIENT }, 'n1')
      return keyring(there).verifyListen('n1', auth) !== null
    },
  ],
  ...(['start', 'announcement'] as const).map(
    (purpose): [string, (here: SigningRealm, there: SigningRealm) => boolean] => [
      `of a handshake, the ${purpose}`,
      (here, there) => {
        const sealsIn = (realm: SigningRealm) =>
          handshakeSeals('n1', { ...realm, signer: N1 }, keyring(realm))
        const bytes = Uint8Array.of(1, 2)
        return sealsIn(there).isGood('n1', purpose, bytes, sealsIn(here).seal(purpose, bytes))
      },
    ],
  ),
  [
    'a key for MACs',
    (here, there) => {
      const of = { context: 'a kind', from: CLIENT.publicKey, to: N1.publicKey }
      const keyIn = (realm: SigningRealm) => macKey({ ...realm, signer: N1, replicas: [] }, of)
      return Buffer.compare(keyIn(here)!, keyIn(there)!) === 0
    },
  ],
]

describe.each(KINDS)('%s', (_, counts) => {
  it('21: is valid only in its own cluster and epoch', () => {
    const elsewhere = [
      { ...REALM, epoch: 1 },
      { ...REALM, clusterId: 'c2' },
    ]
    expect(counts(REALM, REALM)).toBe(true)
    for (const other of elsewhere) {
      expect(counts(other, other)).toBe(true)
      expect(counts(other, REALM)).toBe(false)
      expect(counts(REALM, other)).toBe(false)
    }
  })
})
