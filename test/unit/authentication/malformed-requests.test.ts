/** Requests that a listed client has signed correctly, and that no replica may order. */
import { describe, expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { Writer } from '../../../src/base/varint.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { signRequests } from '../../../src/consensus/authentication/sealed.js'
import type { Request } from '../../../src/consensus/contract.js'
import { encodeFeatures, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import { batchDigest, signedBytes } from '../../../src/consensus/pbft/encoding.js'
import type { PrePrepare } from '../../../src/consensus/pbft/messages.js'
import { CLUSTER, named, REALM, signerOf, voice } from '../../support/keys.js'

const CLIENT = signerOf(9)
const keyring = new Keyring({
  ...REALM,
  replicas: [1, 2, 3, 4].map((n) => named(`n${n}`, signerOf(n))),
  clients: [named('client', CLIENT)],
  allowAnonymousClients: false,
})

function signed(fields: Partial<Request>): Request {
  const request = { session: 1, seq: 2, ackedThrough: 0, command: Uint8Array.of(200), ...fields }
  return signRequests(voice(CLIENT), [request])[0]!
}

function proposal(requests: Request[]): PrePrepare {
  const batch = { time: 1, requests }
  const slot = { view: 0, index: 1, digest: batchDigest(REALM.suite.digest, CLUSTER, batch) }
  const body = { type: 'Proposed', ...slot, sender: 'n1', epoch: 0, signature: EMPTY } as const
  const signature = signerOf(1).sign(signedBytes(CLUSTER, body))
  return { type: 'PrePrepare', proposed: { ...body, signature }, batch }
}

function repeatedFeature(count: number): Uint8Array {
  const w = new Writer().varint(count)
  for (let i = 0; i < count; i++) w.text('users')
  return w.finish()
}

const VALID = [
  signed({}),
  signed({ seq: 3, readOnly: true }),
  signed({ session: 0, command: EMPTY }),
  signed({ session: 0, seq: 3, command: encodeFeatures(SUPPORTED_FEATURES), enables: true }),
]

it('admits each kind of well-formed request in a proposal', () => {
  const message = proposal(VALID)
  expect(keyring.admit(message)).toBe(message)
})

describe.each<[string, Partial<Request>]>([
  ['a command without a session', { session: 0 }],
  ['a query without a session', { session: 0, readOnly: true }],
  ['an unknown cluster command', { session: 0, enables: true }],
  ['a cluster command whose flag was removed', { session: 0, command: encodeFeatures([]) }],
  ['a command whose flag was added', { enables: true }],
  ['a long list of features', { session: 0, command: repeatedFeature(1_000), enables: true }],
  ['a seq of 0', { seq: 0 }],
  ['a seq that is acknowledged', { ackedThrough: 2 }],
])('%s', (_, fields) => {
  const requests = [signed(fields), ...VALID]

  it('is removed from a Forward', () => {
    expect(keyring.admit({ type: 'Forward', requests })).toEqual({
      type: 'Forward',
      requests: VALID,
    })
  })

  it('invalidates a proposal', () => {
    expect(keyring.admit(proposal(requests))).toBeNull()
  })
})
