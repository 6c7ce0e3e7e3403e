/** MACs in addition to a client's signature: what they save a backup, and what they must not decide. */
import { describe, expect, it } from 'vitest'
import { concat } from '../../../src/base/bytes.js'
import { makeAuth, proofOf } from '../../../src/consensus/auth.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { MAC_BYTES } from '../../../src/consensus/authentication/macs.js'
import {
  COUNTED_CLIENTS_MAX,
  KEYS_MAX,
  MAC_REQUESTS_MAX,
  RequestMacs,
  RequestMacVerifier,
  SIGNATURES_BEFORE_MACS,
} from '../../../src/consensus/authentication/request-macs.js'
import {
  macReplies,
  type Replies,
  requestDigest,
  type SigningIdentity,
  signRequests,
  verifyRepliesMac,
} from '../../../src/consensus/authentication/sealed.js'
import type { Signer, Suite } from '../../../src/consensus/authentication/suite.js'
import type { Request } from '../../../src/consensus/contract.js'
import { batchDigest, signedBytes } from '../../../src/consensus/pbft/encoding.js'
import type { Message } from '../../../src/consensus/pbft/messages.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { browserSuite } from '../../../src/self-test/portable-crypto.js'
import { fakeSuite } from '../../../src/sim/fake-suite.js'
import { CLUSTER, REALM, signerOf } from '../../support/keys.js'

const SIGNERS = [1, 2, 3, 4].map(signerOf)
const CLIENT = signerOf(9)
const named = ({ publicKey }: Signer, i: number) => ({ name: `n${i + 1}`, publicKey })
const REPLICAS = SIGNERS.map(named)
const FAKES = [1, 2, 3, 4].map((n) => fakeSuite.signer(new Uint8Array(32).fill(n)))
const REPLICAS_OF_FAKES = FAKES.map(named)

/** The keyring of a replica that has just started. */
function startedKeyringOf(n: 1 | 2 | 3 | 4, signer = SIGNERS[n - 1]!): Keyring {
  return new Keyring({
    ...REALM,
    replicas: REPLICAS,
    clients: [{ name: 'c1', publicKey: CLIENT.publicKey }],
    allowAnonymousClients: false,
    own: { name: `n${n}`, signer },
  })
}

/** The keyring of a replica that has verified enough signatures of the client to accept its MACs. */
function keyringOf(n: 1 | 2 | 3 | 4): Keyring {
  const keys = startedKeyringOf(n)
  for (const one of KNOWN) expect(keys.verifyRequest(one)).toBe(true)
  return keys
}

/** `bare`: number of requests that are signed without MACs first. */
function voice(clusterId = CLUSTER, signer = CLIENT, bare = 0): SigningIdentity {
  const of = { suite: nodeSuite, signer, clusterId, epoch: 0 }
  return { ...of, macs: new RequestMacs({ ...of, replicas: REPLICAS }, bare) }
}

const request = (seq: number): Request => ({
  session: 4,
  seq,
  ackedThrough: 0,
  command: Uint8Array.of(seq & 255),
})

/** Agrees on its keys with the replicas once. */
const VOICE = voice()
const signed = (seq: number, by = VOICE): Request => signRequests(by, [request(seq)])[0]!

const KNOWN = Array.from({ length: SIGNATURES_BEFORE_MACS }, (_, i) => signed(1_000 + i))
/** The counters of a keyring after those signatures, plus these. */
const beyondKnown = (verifications: number, macs: number) => ({
  verifications: SIGNATURES_BEFORE_MACS + verifications,
  remembered: 0,
  macs,
})

function proposing(requests: readonly Request[]): Message {
  const signature = new Uint8Array(0)
  const batch = { time: 1, requests }
  const digest = batchDigest(nodeSuite.digest, CLUSTER, batch)
  const slot = { epoch: 0, view: 0, index: 7, digest, signature }
  const body = { type: 'Proposed', sender: 'n1', ...slot } as const
  const proposed = { ...body, signature: SIGNERS[0]!.sign(signedBytes(CLUSTER, body)) }
  return { type: 'PrePrepare', proposed, batch }
}

/** The same request with one byte of its proof changed, counted from the end if negative. */
function bent(of: Request, at: number): Request {
  const auth = of.auth!.slice()
  auth[at < 0 ? auth.length + at : at]! ^= 1
  return { ...of, auth }
}

/** The same request with one bit of its signature changed. */
function badlySigned(of: Request): Request {
  const manifest = of.manifest!.slice()
  manifest[5]! ^= 1
  return { ...of, manifest }
}

/** Length of an auth without MACs: the client's key, and a place. */
const WITHOUT_MACS = 33
const withoutMacs = (of: Request): Request => ({
  ...of,
  auth: of.auth!.subarray(0, of.auth!.length - 4 * MAC_BYTES),
})
const macAt = (n: number): number => -(4 - n) * MAC_BYTES - 1

describe.each<[string, Suite, Suite]>([
  ['node, node', nodeSuite, nodeSuite],
  ['node, browser', nodeSuite, browserSuite],
  ['fake, fake', fakeSuite, fakeSuite],
])('the shared secret of two keys: %s', (_, one, other) => {
  const a = one.signer(new Uint8Array(32).fill(1))
  const b = other.signer(new Uint8Array(32).fill(2))
  const c = one.signer(new Uint8Array(32).fill(3))

  it('is the same on both sides, and different with another key', () => {
    const secret = a.agree(b.publicKey)
    expect(secret).toHaveLength(32)
    expect(b.agree(a.publicKey)).toEqual(secret)
    expect(c.agree(a.publicKey)).not.toEqual(secret)
    expect(a.agree(new Uint8Array(31))).toBeNull()
  })
})

it.each([
  ['node', nodeSuite],
  ['browser', browserSuite],
])('a key of small order, or one that is not a point, gives no shared secret: %s', (_, suite) => {
  const { agree } = suite.signer(new Uint8Array(32).fill(1))
  expect(agree(new Uint8Array(32))).toBeNull()
  expect(agree(Uint8Array.from({ length: 32 }, (_, i) => (i === 0 ? 1 : 0)))).toBeNull()
  expect(agree(new Uint8Array(32).fill(0xff))).toBeNull()
})

describe('a request with MACs', () => {
  it('is accepted by each backup without verifying a signature if the primary proposes it', () => {
    const good = signed(1)
    for (const n of [2, 3, 4] as const) {
      const keys = keyringOf(n)
      expect(keys.admit(proposing([good, signed(2)]))).not.toBeNull()
      // The signature of the proposal.
      expect(keys.counters).toEqual(beyondKnown(1, 2))
    }
  })

  it('26: is rejected if it has a valid MAC but an invalid signature, by the primary and in a Forward', () => {
    const bad = badlySigned(signed(1))
    for (const n of [1, 2, 3, 4] as const) {
      const keys = keyringOf(n)
      expect(keys.verifyRequest(bad)).toBe(false)
      expect(keys.admit({ type: 'Forward', requests: [bad] })).toEqual({
        type: 'Forward',
        requests: [],
      })
      expect(keys.counters.macs).toBe(0)
    }
  })

  it('26: with an invalid MAC costs only its backup a verification', () => {
    const bad = bent(signed(1), macAt(2))
    for (const [n, macs] of [
      [2, 0],
      [3, 1],
      [4, 1],
    ] as const) {
      const keys = keyringOf(n)
      expect(keys.admit(proposing([bad]))).not.toBeNull()
      expect(keys.counters).toEqual(beyondKnown(2 - macs, macs))
    }
  })

  it('is rejected if both MAC and signature are invalid', () => {
    const bad = badlySigned(bent(signed(1), macAt(2)))
    expect(keyringOf(2).admit(proposing([bad]))).toBeNull()
  })

  it('has MACs for its content, in this cluster, and for each single replica', () => {
    const good = signed(1)
    const unsigned = badlySigned(good)
    const macs = unsigned.auth!.subarray(-4 * MAC_BYTES)
    const ofN1 = macs.subarray(0, MAC_BYTES)
    const rest = withoutMacs(unsigned).auth!
    const others: Request[] = [
      { ...unsigned, seq: 2 },
      { ...unsigned, command: Uint8Array.of(9) },
      { ...unsigned, ackedThrough: 1 },
      { ...unsigned, readOnly: true },
      { ...unsigned, auth: concat([rest, ofN1, ofN1, macs.subarray(2 * MAC_BYTES)]) },
      badlySigned(signed(1, voice('c2'))),
      badlySigned(signed(1, voice(CLUSTER, signerOf(10)))),
      { ...unsigned, auth: makeAuth(signerOf(10).publicKey, proofOf(unsigned.auth!)) },
    ]
    expect(keyringOf(2).admit(proposing([unsigned]))).not.toBeNull()
    // With n1's MAC in place of n2's, it is valid for all replicas except n2.
    expect(keyringOf(3).admit(proposing([others[4]!]))).not.toBeNull()
    // One of them names another client, which this replica does not know.
    const taken = others.map((other) => keyringOf(2).admit(proposing([other])))
    for (const one of taken) expect([null, 'unneeded']).toContain(one)
  })

  it('has MACs for all replicas or for none, whichever replica checks', () => {
    const good = signed(1)
    const auths = [
      good.auth!.subarray(0, -1),
      good.auth!.subarray(0, -MAC_BYTES),
      concat([good.auth!, new Uint8Array(MAC_BYTES)]),
      concat([withoutMacs(good).auth!, Uint8Array.of(0)]),
    ]
    for (const n of [1, 2] as const)
      for (const auth of auths) {
        expect(keyringOf(n).verifyRequest({ ...good, auth })).toBe(false)
        expect(keyringOf(n).admit(proposing([{ ...good, auth }]))).toBeNull()
      }
    expect(keyringOf(2).verifyRequest(good)).toBe(true)
    expect(keyringOf(2).verifyRequest(withoutMacs(good))).toBe(true)
    expect(keyringOf(2).admit(proposing([withoutMacs(good)]))).not.toBeNull()
  })

  it('has none if a signature covers many requests, and none at first', () => {
    const many = Array.from({ length: MAC_REQUESTS_MAX + 1 }, (_, i) => request(i + 1))
    const few = many.slice(1)
    const macsOf = (by: SigningIdentity, requests: readonly Request[]) =>
      signRequests(by, requests).map((one) => one.auth!.length > WITHOUT_MACS)
    expect(macsOf(voice(), many)).not.toContain(true)
    expect(macsOf(voice(), few)).not.toContain(false)
    const beginner = voice(CLUSTER, CLIENT, 2)
    const lengths = [1, 2, 3].map((seq) => signed(seq, beginner).auth!.length)
    expect(lengths[0]).toBe(lengths[1])
    expect(lengths[2]).toBe(lengths[1]! + 4 * MAC_BYTES)
  })
})

describe('a key', () => {
  /** A replica that has just started, and the number of secrets that it has computed. */
  function started(): { keys: Keyring; agreed: () => number } {
    let agreed = 0
    const signer = SIGNERS[1]!
    const agree = (key: Uint8Array) => {
      agreed++
      return signer.agree(key)
    }
    return { keys: startedKeyringOf(2, { ...signer, agree }), agreed: () => agreed }
  }

  it('26: gets a shared secret after many verified signatures, which are verified until then', () => {
    const { keys, agreed } = started()
    for (let seq = 1; seq <= SIGNATURES_BEFORE_MACS; seq++) {
      expect(keys.admit(proposing([badlySigned(signed(seq))]))).toBeNull()
      expect(agreed()).toBe(0)
      expect(keys.admit(proposing([signed(seq)]))).not.toBeNull()
    }
    expect(agreed()).toBe(0)
    expect(keys.counters.macs).toBe(0)
    expect(keys.admit(proposing([signed(17), signed(18)]))).not.toBeNull()
    expect(keys.admit(proposing([bent(signed(19), macAt(2))]))).not.toBeNull()
    expect(agreed()).toBe(1)
    expect(keys.counters.macs).toBe(2)
  })

  it('26: gets no shared secret for signatures that need no verification', () => {
    const { keys, agreed } = started()
    const many = Array.from({ length: MAC_REQUESTS_MAX }, (_, i) => request(i + 1))
    const under = signRequests(VOICE, many)
    for (let i = 0; i < 3; i++) expect(keys.admit(proposing(under))).not.toBeNull()
    for (let i = 0; i < 2 * SIGNATURES_BEFORE_MACS; i++) {
      expect(keys.admit(proposing([signed(100)]))).not.toBeNull()
      expect(keys.verifyRequest(badlySigned(signed(200 + i)))).toBe(false)
    }
    // Two signatures are missing.
    for (let seq = 300; seq < 300 + SIGNATURES_BEFORE_MACS - 2; seq++)
      expect(keys.admit(proposing([signed(seq)]))).not.toBeNull()
    expect(agreed()).toBe(0)
    expect(keys.admit(proposing([signed(400)]))).not.toBeNull()
    expect(agreed()).toBe(1)
  })

  it('has a shared secret before its client uses it, however many requests it signs together', () => {
    const { keys, agreed } = started()
    const by = voice(CLUSTER, CLIENT, SIGNATURES_BEFORE_MACS)
    let seq = 0
    const ask = (requests: number): number => {
      const before = keys.counters.macs
      const together = Array.from({ length: requests }, () => request(++seq))
      expect(keys.admit(proposing(signRequests(by, together)))).not.toBeNull()
      return keys.counters.macs - before
    }
    for (let i = 0; i < SIGNATURES_BEFORE_MACS; i++) expect(ask([1, 8, 100][i % 3]!)).toBe(0)
    expect(agreed()).toBe(0)
    expect([ask(1), ask(8), ask(100), ask(2)]).toEqual([1, 8, 0, 2])
    expect(agreed()).toBe(1)
  })
})

describe('a reply with a MAC', () => {
  const replies: Replies = {
    replica: 'n2',
    view: 3,
    answers: [{ session: 4, seq: 1, request: new Uint8Array(32), answer: Uint8Array.of(7) }],
  }
  const keyFor = (keys: Keyring, { auth, ...said }: Request): Uint8Array | null =>
    keys.replyKey(auth!, requestDigest(REALM, { auth: auth!, ...said }))
  const keyOf = (n: 1 | 2 | 3 | 4) => keyFor(keyringOf(n), signed(1))!

  it('26: is valid for the named replica, for the client that sent the request, and for its content', () => {
    const mac = macReplies(VOICE, keyOf(2), replies)
    expect(mac).toHaveLength(MAC_BYTES)
    expect(verifyRepliesMac(VOICE, replies, mac)).toBe(true)
    for (const replica of ['n1', 'n3', 'n4', 'n5'])
      expect(verifyRepliesMac(VOICE, { ...replies, replica }, mac)).toBe(false)
    // A reply in the name of another replica.
    expect(verifyRepliesMac(VOICE, replies, macReplies(VOICE, keyOf(3), replies))).toBe(false)
    expect(verifyRepliesMac(VOICE, { ...replies, view: 4 }, mac)).toBe(false)
    expect(verifyRepliesMac(VOICE, { ...replies, answers: [] }, mac)).toBe(false)
    expect(verifyRepliesMac(voice(CLUSTER, signerOf(10)), replies, mac)).toBe(false)
    expect(verifyRepliesMac(voice('c2'), replies, mac)).toBe(false)
    expect(verifyRepliesMac(VOICE, replies, mac.subarray(1))).toBe(false)
  })

  it('is not sent to a client without a shared secret, so it costs no computation', () => {
    let agreed = 0
    const agree = (key: Uint8Array) => {
      agreed++
      return CLIENT.agree(key)
    }
    const beginner = voice(CLUSTER, { ...CLIENT, agree })
    expect(verifyRepliesMac(beginner, replies, macReplies(VOICE, keyOf(2), replies))).toBe(false)
    expect(agreed).toBe(0)
  })

  it('is sent only to clients that showed a valid MAC for this request', () => {
    const keys = keyringOf(2)
    expect(keyFor(keys, signed(1))).not.toBeNull()
    expect(keyFor(keys, withoutMacs(signed(1)))).toBeNull()
    expect(keyFor(keys, bent(signed(1), macAt(2)))).toBeNull()
    expect(keyFor(keys, { ...signed(1), seq: 2 })).toBeNull()
    expect(keyFor(startedKeyringOf(2), signed(1))).toBeNull()
  })
})

describe('the shared secrets that a replica stores', () => {
  const REQUEST = new Uint8Array(32)
  const ofCluster = { suite: fakeSuite, clusterId: CLUSTER, epoch: 0, replicas: REPLICAS_OF_FAKES }
  const honest = fakeSuite.signer(new Uint8Array(32).fill(9))
  const macs = new RequestMacs({ ...ofCluster, signer: honest }, 0).of(REQUEST)
  let strangers = 0

  function started() {
    let agreed = 0
    const agree = (key: Uint8Array) => {
      if (key === honest.publicKey) agreed++
      return FAKES[1]!.agree(key)
    }
    const own = new RequestMacVerifier('n2', { ...ofCluster, signer: { ...FAKES[1]!, agree } })
    /** Verifies signatures of a client; returns whether a request with MACs is then accepted by its MAC. */
    const come = (client: Uint8Array, signatures: number): boolean => {
      for (let i = 0; i < signatures; i++) own.verified(client)
      return own.keyOf(client, REQUEST, macs) !== null
    }
    /** Requests with `keys` new keys, each with this number of signatures. */
    const flood = (keys: number, signatures: number): void => {
      for (let i = 0; i < keys; i++) {
        const stranger = new Uint8Array(32).fill(0xff)
        new DataView(stranger.buffer).setUint32(0, ++strangers)
        come(stranger, signatures)
      }
    }
    return { come, flood, agreed: () => agreed }
  }

  it('26: are not replaced by those of ever new keys', { tags: 'slow' }, () => {
    const { come, flood, agreed } = started()
    expect(come(honest.publicKey, SIGNATURES_BEFORE_MACS)).toBe(true)
    flood(2 * COUNTED_CLIENTS_MAX, 1)
    flood(2 * COUNTED_CLIENTS_MAX, SIGNATURES_BEFORE_MACS - 1)
    expect(come(honest.publicKey, 0)).toBe(true)
    expect(agreed()).toBe(1)
  })

  it('26: are not replaced by keys with verified signatures while they are in use', {
    tags: 'slow',
  }, () => {
    const { come, flood, agreed } = started()
    expect(come(honest.publicKey, SIGNATURES_BEFORE_MACS)).toBe(true)
    for (let i = 0; i < 8; i++) {
      flood(KEYS_MAX / 2, SIGNATURES_BEFORE_MACS)
      expect(come(honest.publicKey, 0)).toBe(true)
    }
    expect(agreed()).toBe(1)
  })

  it('26: can be computed again after the same number of verified signatures as for others', () => {
    const { come, flood, agreed } = started()
    expect(come(honest.publicKey, SIGNATURES_BEFORE_MACS)).toBe(true)
    flood(KEYS_MAX, SIGNATURES_BEFORE_MACS)
    expect(come(honest.publicKey, 0)).toBe(false)
    expect(come(honest.publicKey, SIGNATURES_BEFORE_MACS - 1)).toBe(false)
    expect(come(honest.publicKey, 1)).toBe(true)
    expect(agreed()).toBe(2)
  })

  it('26: are delayed for a new client by no more than a limited number of other keys', {
    tags: 'slow',
  }, () => {
    const { come, flood } = started()
    for (let i = 1; i < SIGNATURES_BEFORE_MACS; i++) {
      expect(come(honest.publicKey, 1)).toBe(false)
      flood(COUNTED_CLIENTS_MAX / 2, 1)
    }
    expect(come(honest.publicKey, 1)).toBe(true)
    const other = started()
    for (let i = 0; i <= SIGNATURES_BEFORE_MACS; i++) {
      expect(other.come(honest.publicKey, 1)).toBe(false)
      other.flood(COUNTED_CLIENTS_MAX, 1)
    }
  })
})
