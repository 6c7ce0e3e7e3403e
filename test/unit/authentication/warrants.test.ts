/** Warrants: for which client and session the key of a program may sign. */
import { describe, expect, it } from 'vitest'
import { concat } from '../../../src/base/bytes.js'
import { nextInt, seededRandom } from '../../../src/base/random.js'
import { makeAuth, proofOf } from '../../../src/consensus/auth.js'
import { Keyring, type KeyringOptions } from '../../../src/consensus/authentication/keyring.js'
import {
  RequestMacs,
  SIGNATURES_BEFORE_MACS,
} from '../../../src/consensus/authentication/request-macs.js'
import {
  type DelegatedRequest,
  requestDigest,
  signAsDelegate,
  signRequests,
  signWarrant,
} from '../../../src/consensus/authentication/sealed.js'
import type { Signer } from '../../../src/consensus/authentication/suite.js'
import { encodeWarrantProof, type Warrant } from '../../../src/consensus/authentication/warrants.js'
import type { Request } from '../../../src/consensus/contract.js'
import { batchDigest, signedBytes } from '../../../src/consensus/pbft/encoding.js'
import type { Message } from '../../../src/consensus/pbft/messages.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { CLUSTER, named, REALM, signerOf, voice } from '../../support/keys.js'

const SESSION = 4
const N1 = signerOf(1)
const N2 = signerOf(2)
const REPLICAS = [named('n1', N1), named('n2', N2)]
const CLIENT = signerOf(9)
const OTHER = signerOf(10)
const PROGRAM = signerOf(20)
const STRANGER = signerOf(21)

/** A keyring that permits both clients, but not the program's key. */
function keyring(extra: Partial<KeyringOptions> = {}): Keyring {
  return new Keyring({
    ...REALM,
    replicas: REPLICAS,
    clients: [named('c1', CLIENT), named('c2', OTHER)],
    allowAnonymousClients: false,
    ...extra,
  })
}

function warrantBy(
  signer: Signer,
  { session = SESSION, delegate = PROGRAM.publicKey, clusterId = CLUSTER } = {},
): Warrant {
  return signWarrant(voice(signer, clusterId), session, delegate)
}

/** A client's request with its warrant for that session. */
function asks(signer: Signer, seq: number, extra: Partial<Request> = {}): DelegatedRequest {
  const command = Uint8Array.of(seq)
  const request = { session: SESSION, seq, ackedThrough: 0, command, ...extra }
  const warrant = warrantBy(signer, { session: request.session })
  return { voice: voice(signer), request, warrant }
}

const sealAll = (asked: readonly DelegatedRequest[], by = PROGRAM): Request[] =>
  signAsDelegate({ suite: nodeSuite, signer: by }, asked)
const sealOne = (asked: DelegatedRequest, by = PROGRAM): Request => sealAll([asked], by)[0]!

const ASKED = asks(CLIENT, 1)
const GOOD = sealOne(ASKED)

/** Whether it is valid for a keyring that knows nothing, and for one that knows the client's warrant. */
function verdicts(request: Request, extra: Partial<KeyringOptions> = {}): boolean[] {
  const knowing = keyring(extra)
  knowing.verifyRequest(GOOD)
  return [keyring(extra), knowing].map((keys) => keys.verifyRequest(request))
}

function proposing(requests: readonly Request[]): Message {
  const signature = new Uint8Array(0)
  const batch = { time: 1, requests }
  const digest = batchDigest(nodeSuite.digest, CLUSTER, batch)
  const slot = { epoch: 0, view: 0, index: 7, digest, signature }
  const body = { type: 'Proposed', sender: 'n1', ...slot } as const
  const proposed = { ...body, signature: N1.sign(signedBytes(CLUSTER, body)) }
  return { type: 'PrePrepare', proposed, batch }
}

describe('a request under a warrant', () => {
  it("is valid if the client is permitted; the program's key need not be known", () => {
    const open = { clients: [], allowAnonymousClients: true }
    expect(verdicts(GOOD)).toEqual([true, true])
    expect(verdicts(GOOD, open)).toEqual([true, true])
    // The request counts as that of the client, not of the program.
    expect(verdicts(GOOD, { clients: [named('c1', PROGRAM)] })).toEqual([false, false])
    expect(verdicts(sealOne(asks(STRANGER, 1)))).toEqual([false, false])
    expect(verdicts(sealOne(asks(STRANGER, 1)), open)).toEqual([true, true])
  })

  it('costs one verification for the warrant, and one for all requests that are sent together', () => {
    const clients = Array.from({ length: 12 }, (_, i) => signerOf(100 + i))
    const keys = keyring({ clients: [], allowAnonymousClients: true })
    for (let seq = 1; seq <= 3; seq++) {
      const asked = clients.map((client, i) => asks(client, seq, { session: 50 + i }))
      const signed = sealAll(asked)
      for (const one of [...signed].reverse()) expect(keys.verifyRequest(one)).toBe(true)
      expect(keys.counters.verifications).toBe(clients.length + seq)
      const requests = signed.map(({ auth, manifest, ...rest }) => rest)
      expect(requests).toEqual(asked.map(({ request }) => request))
    }
  })

  it('is signed with session, sequence number, acknowledgement, command and readOnly', () => {
    for (const count of [1, 4]) {
      const asked = Array.from({ length: count }, (_, i) => asks(CLIENT, i + 1))
      const signed = sealAll(asked).at(-1)!
      expect(verdicts(signed)).toEqual([true, true])
      const others: Partial<Request>[] = [
        { session: 5 },
        { seq: 99 },
        { ackedThrough: 1 },
        { command: Uint8Array.of(1, 2, 3) },
        { readOnly: true },
      ]
      for (const other of others) expect(verdicts({ ...signed, ...other })).toEqual([false, false])
    }
  })

  it('is proposed and forwarded like others: if invalid it makes a PrePrepare invalid and is omitted from a Forward', () => {
    const [alone] = signRequests(voice(OTHER), [{ ...ASKED.request, seq: 3 }])
    const good = [...sealAll([ASKED, asks(OTHER, 2)]), alone!]
    const bad = sealOne({ ...ASKED, warrant: warrantBy(OTHER) })
    for (const own of [undefined, { name: 'n2', signer: N2 }]) {
      const keys = keyring(own === undefined ? {} : { own })
      expect(keys.admit(proposing(good))).not.toBeNull()
      expect(keys.admit(proposing([...good, bad]))).toBeNull()
      expect(keys.admit({ type: 'Forward', requests: [bad, ...good] })).toEqual({
        type: 'Forward',
        requests: good,
      })
    }
  })
})

describe('a warrant', () => {
  const inSession5 = asks(CLIENT, 1, { session: 5 })
  const forStranger = warrantBy(CLIENT, { delegate: STRANGER.publicKey })
  it.each<[string, Request]>([
    ['in another session', sealOne({ ...inSession5, warrant: ASKED.warrant })],
    ['in another cluster', sealOne({ ...ASKED, warrant: warrantBy(CLIENT, { clusterId: 'c2' }) })],
    ['for another client', sealOne({ ...ASKED, warrant: warrantBy(OTHER) })],
    ['that the program gave itself', sealOne({ ...ASKED, warrant: warrantBy(PROGRAM) })],
    [
      'to another key',
      sealOne({ ...ASKED, warrant: { ...forStranger, delegate: PROGRAM.publicKey } }),
    ],
    ['under the seal of another key', sealOne(ASKED, STRANGER)],
    ["under the seal of another client's", sealOne(ASKED, OTHER)],
    ["under the client's own seal", sealOne(ASKED, CLIENT)],
  ])('21: is not valid %s', (_, request) => {
    expect(verdicts(request)).toEqual([false, false])
    expect(verdicts(request, { allowAnonymousClients: true })).toEqual([false, false])
  })

  it("is not valid with another client's key, nor are its requests in another cluster", () => {
    const moved = makeAuth(OTHER.publicKey, proofOf(GOOD.auth!))
    expect(verdicts({ ...GOOD, auth: moved })).toEqual([false, false])
    const elsewhere = sealOne({ ...ASKED, voice: voice(CLIENT, 'c2') })
    expect(verdicts(elsewhere)).toEqual([false, false])
  })

  it('is required for each client, even if the program signs for others too', () => {
    const [good, others] = sealAll([ASKED, asks(OTHER, 2)])
    // The program signs a request that OTHER never sent, and claims that OTHER signed it directly.
    const forged = { ...others!, auth: makeAuth(OTHER.publicKey, Uint8Array.of(1)) }
    const keys = keyring()
    expect(keys.verifyRequest(good!)).toBe(true)
    expect(keys.verifyRequest(forged)).toBe(false)
  })

  it('26: cannot open a session, because the client signs that itself', () => {
    const opening = asks(CLIENT, 1, { session: 0 })
    const [own] = signRequests(voice(CLIENT), [opening.request])
    expect(verdicts(own!)).toEqual([true, true])
    expect(verdicts(sealOne(opening))).toEqual([false, false])
  })

  it('cannot permit further warrants', () => {
    const byProgram = warrantBy(PROGRAM, { delegate: STRANGER.publicKey })
    const byStranger = sealOne(ASKED, STRANGER)
    const proofs = [ASKED.warrant, byProgram].map((warrant) => encodeWarrantProof(warrant, 0))
    const chain = concat([proofs[0]!.subarray(0, -1), proofs[1]!])
    for (const proof of [chain, ...proofs]) {
      const auth = makeAuth(CLIENT.publicKey, proof)
      expect(verdicts({ ...byStranger, auth })).toEqual([false, false])
    }
  })

  it('for an invalid key is not valid', () => {
    const smallOrder = new Uint8Array(32)
    const offCurve = Uint8Array.from({ length: 32 }, (_, i) => (i === 0 ? 2 : 0))
    // y = p + 3, which is 3 in its canonical encoding.
    const notCanonical = new Uint8Array(32).fill(0xff)
    notCanonical[0] = 0xf0
    notCanonical[31] = 0x7f
    for (const delegate of [smallOrder, offCurve, notCanonical]) {
      const request = sealOne({ ...ASKED, warrant: warrantBy(CLIENT, { delegate }) })
      expect(verdicts(request)).toEqual([false, false])
    }
  })

  it('for an invalid key costs no more if it is sent often', () => {
    let made = 0
    const verifier = (key: Uint8Array) => {
      made++
      return nodeSuite.verifier(key)
    }
    const keys = keyring({ suite: { ...nodeSuite, verifier } })
    const before = made
    const warrant = warrantBy(CLIENT, { delegate: new Uint8Array(32) })
    for (let seq = 1; seq <= 20; seq++)
      expect(keys.verifyRequest(sealOne({ ...asks(CLIENT, seq), warrant }))).toBe(false)
    expect(made - before).toBe(1)
    expect(keys.counters.verifications).toBe(1)
  })

  it('is remembered for many sessions of a client, in whatever order they are used', () => {
    const sessions = [1, 2, 3, 4, 5, 6, 7]
    const keys = keyring()
    for (let seq = 1; seq <= 3; seq++) {
      const signed = sealAll(sessions.map((session) => asks(CLIENT, seq, { session })))
      for (const one of signed) expect(keys.verifyRequest(one)).toBe(true)
      expect(keys.counters.verifications).toBe(sessions.length + seq)
    }
  })

  it('is remembered without the message that contained it', () => {
    const keys = keyring()
    const auth = GOOD.auth!.slice()
    expect(keys.verifyRequest({ ...GOOD, auth })).toBe(true)
    auth.fill(0)
    expect(keys.verifyRequest({ ...GOOD })).toBe(true)
    // Only the signature was looked up: the warrant was already known.
    expect(keys.counters).toEqual({ verifications: 2, remembered: 1, macs: 0 })
  })
})

describe('the proof of a request under a warrant', () => {
  const [ofMany] = sealAll([1, 2, 3, 4, 5].map((seq) => asks(CLIENT, seq)))

  it('is rejected if incomplete, or if any bit of it or of the manifest has changed', () => {
    const keys = keyring()
    for (const good of [GOOD, ofMany!]) {
      const auth = good.auth!
      expect(keys.verifyRequest(good)).toBe(true)
      const bends = (bytes: Uint8Array): Uint8Array[] =>
        Array.from(bytes, (_, at) => {
          const bent = bytes.slice()
          bent[at]! ^= 1 << (at % 8)
          return bent
        })
      for (let at = 0; at < auth.length; at++)
        expect(keys.verifyRequest({ ...good, auth: auth.subarray(0, at) })).toBe(false)
      for (const bent of bends(auth))
        expect(keys.verifyRequest({ ...good, auth: bent })).toBe(false)
      for (const bent of bends(good.manifest!))
        expect(keys.verifyRequest({ ...good, manifest: bent })).toBe(false)
    }
  })

  it('is rejected if anything follows it, even valid MACs', () => {
    const own = { name: 'n2', signer: N2 }
    const keys = keyring({ own })
    const macs = new RequestMacs({ ...voice(CLIENT), replicas: REPLICAS }, 0)
    const known = Array.from(
      { length: SIGNATURES_BEFORE_MACS },
      (_, i) => asks(CLIENT, i + 1).request,
    )
    for (const one of known)
      expect(keys.verifyRequest(signRequests(voice(CLIENT), [one])[0]!)).toBe(true)
    const mac = macs.of(requestDigest(REALM, GOOD))
    const [alone] = signRequests({ ...voice(CLIENT), macs }, [ASKED.request])
    expect(keys.admit(proposing([alone!]))).not.toBeNull()
    expect(keys.counters.macs).toBe(1)
    for (const behind of [mac, new Uint8Array(mac.length), Uint8Array.of(0)]) {
      const request = { ...GOOD, auth: concat([GOOD.auth!, behind]) }
      expect(keys.verifyRequest(request)).toBe(false)
      expect(keys.admit(proposing([request]))).toBeNull()
    }
    expect(keys.admit(proposing([GOOD]))).not.toBeNull()
    expect(keys.counters.macs).toBe(1)
  })

  it('is rejected if it consists of random bytes', () => {
    const random = seededRandom(1)
    const keys = keyring({ allowAnonymousClients: true, own: { name: 'n2', signer: N2 } })
    const start = GOOD.auth!
    for (let i = 0; i < 500; i++) {
      const junk = Uint8Array.from({ length: nextInt(random, 0, 400) }, () =>
        nextInt(random, 0, 255),
      )
      // Truncated after the client's key, the mark or the delegate, or within the warrant's signature.
      const kept = [32, 33, 65, nextInt(random, 66, start.length - 2)][i % 4]!
      const request = { ...GOOD, auth: concat([start.subarray(0, kept), junk]) }
      expect(keys.verifyRequest(request)).toBe(false)
      if (i % 10 === 0) expect(keys.admit(proposing([request]))).toBeNull()
    }
    expect(keys.verifyRequest(GOOD)).toBe(true)
  })
})
