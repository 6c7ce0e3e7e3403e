/** Generates what both protocols encode: configurations, snapshot metadata, cluster commands and requests. */
import fc from 'fast-check'
import { EMPTY } from '../../../src/base/bytes.js'
import type {
  Configuration,
  MemberDetails,
  Request,
  SnapshotMeta,
} from '../../../src/consensus/contract.js'
import { encodeFeatures, featureSet, SUPPORTED_FEATURES } from '../../../src/consensus/features.js'
import {
  encodeKeyChange,
  type KeyChange,
  PEER_URLS_MAX,
  URL_BYTES_MAX,
} from '../../../src/consensus/key-change.js'
import {
  encodeVersion,
  FIRST_VERSION,
  VERSION_MAX,
} from '../../../src/consensus/machine-version.js'
import { SUBJECTS, signVote, type Vote } from '../../../src/consensus/maintenance-vote.js'
import { isWellFormed } from '../../../src/consensus/request-validation.js'

export function listOf<T>(item: fc.Arbitrary<T>, maxLength = 3): fc.Arbitrary<T[]> {
  return fc.array(item, { maxLength })
}

/** Opaque bytes from one random number. Drawing each byte would take most of a test's time. */
export function bytesOf(length: number): fc.Arbitrary<Uint8Array> {
  return fc.nat(0xffff).map((seed) => new Uint8Array(length).map((_, i) => seed + i * (seed >> 8)))
}

export const number = fc.oneof(fc.nat(200), fc.maxSafeNat(), fc.constant(Number.MAX_SAFE_INTEGER))
export const name = fc.constantFrom('a', 'n1', 'n2', 'Node_3.eu-west', 'n'.repeat(63))
export const signature = fc.oneof(bytesOf(64), fc.uint8Array({ maxLength: 2 }))
const text = fc.oneof(fc.string(), fc.constant('Jürgen € 🗳'))
const url = fc.oneof(text, fc.constant('u'.repeat(URL_BYTES_MAX)))

export const members = listOf(fc.record({ id: name, uid: text }))

const details: fc.Arbitrary<MemberDetails> = fc.record(
  {
    name: text,
    peerUrls: listOf(url, 2),
    promotes: fc.boolean(),
    replaces: fc.option(name),
    onlyIfLost: fc.constant(true),
    joinToken: fc.record({ hash: text, expiresAt: number }),
  },
  { requiredKeys: ['name', 'peerUrls', 'promotes', 'replaces'] },
)

export const configuration: fc.Arbitrary<Configuration> = fc.record(
  {
    members: fc.oneof(members, listOf(fc.record({ id: name, uid: text, details }))),
    voters: listOf(name),
    votersOutgoing: listOf(name),
    learners: listOf(name),
    learnersNext: listOf(name),
    autoLeave: fc.boolean(),
    wanted: listOf(name),
  },
  {
    requiredKeys: ['members', 'voters', 'votersOutgoing', 'learners', 'learnersNext', 'autoLeave'],
  },
)

export const snapshot: fc.Arbitrary<SnapshotMeta> = fc.record({
  index: number,
  term: number,
  time: number,
  configuration,
  digest: text,
  bytes: number,
})

export const features = fc
  .subarray([...SUPPORTED_FEATURES])
  .map((names) => featureSet(['upgrade', ...names]))
export const version = fc.integer({ min: FIRST_VERSION + 1, max: VERSION_MAX })
export const vote: fc.Arbitrary<Vote> = fc.record({
  subject: fc.constantFrom(...SUBJECTS),
  value: number,
  epoch: number,
})

const replacement = {
  epoch: number,
  replica: name,
  formerKey: bytesOf(32),
  publicKey: bytesOf(32),
  signatures: listOf(fc.record({ signer: name, signature })),
}

export const keyChange: fc.Arbitrary<KeyChange> = fc.oneof(
  fc.record(replacement),
  fc.record({ ...replacement, publicKey: fc.constant(EMPTY) }),
  fc.record({
    ...replacement,
    formerKey: fc.constant(EMPTY),
    addresses: fc.record({ peerUrls: listOf(url, PEER_URLS_MAX), endpoint: url }),
  }),
)

export function encodeVote(one: Vote): Uint8Array {
  const signer = {
    publicKey: new Uint8Array(32),
    sign: () => new Uint8Array(64),
    agree: () => EMPTY,
  }
  return signVote({ clusterId: 'test', signer }, one, 1).command
}

const clusterCommand = fc.oneof(
  features.map(encodeFeatures),
  keyChange.map(encodeKeyChange),
  version.map(encodeVersion),
  vote.map(encodeVote),
)

const command = fc.oneof(
  { weight: 2, arbitrary: fc.constant(EMPTY) },
  { weight: 2, arbitrary: fc.uint8Array({ maxLength: 40 }) },
  { weight: 4, arbitrary: clusterCommand },
  // The encoders replace long commands by views of the encoding.
  { weight: 1, arbitrary: bytesOf(600) },
)

const counter = fc.oneof(
  { weight: 20, arbitrary: number },
  { weight: 1, arbitrary: fc.constantFrom(-1, 0.5, 2 ** 53, Number.NaN) },
)

/**
 * Generates lists of well-formed requests. All fields are drawn independently, and only the product's
 * validation filters them. So a missing rule shows as a list that does not decode to itself.
 */
export function admittedRequests(
  protocolFields: fc.Arbitrary<Partial<Request>>,
): fc.Arbitrary<Request[]> {
  const oftenZero = fc.oneof(fc.constant(0), counter)
  const fields = fc.record({ session: oftenZero, seq: counter, ackedThrough: oftenZero, command })
  const request = fc
    .tuple(fields, protocolFields, fc.boolean())
    .map(([common, own, enables]): Request => ({ ...common, ...own, ...(enables && { enables }) }))
  return listOf(request.filter(isWellFormed), 5)
}
