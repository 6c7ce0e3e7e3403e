/** Manifests: one signature for many requests, each of which can be verified individually. */
import { describe, expect, it } from 'vitest'
import { concat } from '../../../src/base/bytes.js'
import { makeAuth, principalOf, proofOf } from '../../../src/consensus/auth.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import {
  MANIFEST_REQUESTS_MAX,
  makeManifest,
} from '../../../src/consensus/authentication/manifest.js'
import { requestDigest, signRequests } from '../../../src/consensus/authentication/sealed.js'
import type { Suite } from '../../../src/consensus/authentication/suite.js'
import type { Request } from '../../../src/consensus/contract.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { CLUSTER, named, REALM, signerOf, voice } from '../../support/keys.js'

const CLIENT = signerOf(9)
const OTHER = signerOf(8)
const request = (seq: number): Request => ({
  session: 4,
  seq,
  ackedThrough: 0,
  command: Uint8Array.of(seq & 255, seq >> 8),
})

function keyring(suite: Suite = nodeSuite): Keyring {
  const clients = [named('c1', CLIENT), named('c2', OTHER)]
  return new Keyring({
    suite,
    clusterId: CLUSTER,
    epoch: 0,
    replicas: [],
    clients,
    allowAnonymousClients: false,
  })
}

const signed = (count: number, first = 1, signer = CLIENT): Request[] =>
  signRequests(
    voice(signer),
    Array.from({ length: count }, (_, i) => request(first + i)),
  )

/** The request with the client key of `by`, at another place of a manifest. */
const placed = (one: Request, by: Request, place: number, manifest = by.manifest!): Request => ({
  ...one,
  auth: makeAuth(principalOf(by.auth), Uint8Array.of(place)),
  manifest,
})

describe('a manifest', () => {
  it('gives every request the same result as individual verification', () => {
    for (const count of [1, 2, 5]) {
      const good = signed(count)
      const [elsewhere] = signed(count, 100)
      const [stranger] = signed(count, 1, OTHER)
      const warm = keyring()
      for (const [i, one] of good.entries()) {
        const tried = [
          one,
          ...good.map((_, place) => placed(one, one, place)),
          placed(one, one, count),
          placed(one, one, 255),
          placed(one, elsewhere!, i),
          placed(one, stranger!, i, one.manifest),
          placed(one, one, i, stranger!.manifest),
        ]
        for (const each of tried) {
          expect(warm.verifyRequest(one)).toBe(true)
          expect(warm.verifyRequest(each)).toBe(keyring().verifyRequest(each))
        }
        expect(tried.map((each) => warm.verifyRequest(each)).filter(Boolean)).toHaveLength(2)
      }
    }
  })

  it('consists of whole digests with a signature, up to a limit', () => {
    const good = signed(MANIFEST_REQUESTS_MAX)
    const last = good.at(-1)!
    expect(keyring().verifyRequest(last)).toBe(true)
    const manifest = last.manifest!
    for (const other of [
      manifest.subarray(0, -1),
      manifest.subarray(0, -32),
      concat([manifest, new Uint8Array(1)]),
      concat([manifest, new Uint8Array(32)]),
      manifest.subarray(0, 64),
      manifest.subarray(0, 63),
      new Uint8Array(0),
    ])
      expect(keyring().verifyRequest({ ...last, manifest: other })).toBe(false)
    const digests = Array.from({ length: MANIFEST_REQUESTS_MAX + 1 }, (_, i) =>
      requestDigest(REALM, { ...request(i), auth: CLIENT.publicKey }),
    )
    expect(() => makeManifest(nodeSuite, CLIENT, digests)).toThrow()
  })

  it('of a single request is not a list, and a list is not a request', () => {
    const [alone] = signed(1)
    const digest = requestDigest(REALM, alone!)
    expect(keyring().verifyRequest(alone!)).toBe(true)
    // The same signature, followed by the digest.
    const listed = { ...alone!, manifest: concat([alone!.manifest!, digest]) }
    expect(keyring().verifyRequest(listed)).toBe(false)
    const [first] = signed(2)
    const signature = first!.manifest!.subarray(0, 64)
    expect(keyring().verifyRequest({ ...first!, manifest: signature })).toBe(false)
  })

  it('costs one signature, and a hash for each request', () => {
    let hashes = 0
    const counting: Suite = {
      ...nodeSuite,
      digest: (bytes) => {
        hashes++
        return nodeSuite.digest(bytes)
      },
    }
    const keys = keyring(counting)
    for (const one of signed(100)) expect(keys.verifyRequest(one)).toBe(true)
    expect(keys.counters).toEqual({ verifications: 1, remembered: 99, macs: 0 })
    // One for the list, and one for the cache of signatures.
    expect(hashes).toBe(102)
  })

  it('is divided if there are more requests than it can contain', () => {
    const all = signed(2 * MANIFEST_REQUESTS_MAX + 1)
    const keys = keyring()
    for (const one of all) expect(keys.verifyRequest(one)).toBe(true)
    expect(keys.counters.verifications).toBe(3)
    expect(proofOf(all.at(-1)!.auth!)).toEqual(Uint8Array.of(0))
  })
})
