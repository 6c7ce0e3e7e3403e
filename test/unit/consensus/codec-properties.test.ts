/**
 * A node can read whatever it logs or sends: its own values, and those that it has decoded from a
 * faulty peer's bytes. `QUORATE_TESTS=all` runs 100 times as many cases.
 */
import { deepStrictEqual } from 'node:assert'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { concat, EMPTY } from '../../../src/base/bytes.js'
import { decodeFeatures, encodeFeatures, featureSet } from '../../../src/consensus/features.js'
import {
  decodeKeyChange,
  encodeKeyChange,
  type KeyChange,
} from '../../../src/consensus/key-change.js'
import { decodeVersion, encodeVersion } from '../../../src/consensus/machine-version.js'
import { decodeVote } from '../../../src/consensus/maintenance-vote.js'
import { decodeEpochProof, encodeEpochProof } from '../../../src/consensus/pbft/codec.js'
import {
  BATCH_REQUESTS_MAX,
  decodeBatch,
  encodeBatch,
} from '../../../src/consensus/pbft/encoding.js'
import { pbft } from '../../../src/consensus/pbft/index.js'
import type { EpochProof } from '../../../src/consensus/pbft/messages.js'
import { decodeEntry, encodeEntry } from '../../../src/consensus/raft/codec-parts.js'
import { raft } from '../../../src/consensus/raft/index.js'
import {
  encodeVote,
  features,
  keyChange,
  listOf,
  version,
  vote,
} from '../../support/arbitraries/consensus.js'
import * as anyPbft from '../../support/arbitraries/pbft.js'
import * as anyRaft from '../../support/arbitraries/raft.js'

const SCALE = process.env.QUORATE_TESTS === 'all' ? 100 : 1
/** Generating a value costs more than decoding it, so each is mutated several times. */
const MUTANTS_PER_VALUE = 8

/** 2^20, 2^32-1, 2^53-1, 2^53, 2^64-1, and a zero with padding. */
const VARINTS = [
  '808040',
  'ffffffff0f',
  'ffffffffffffff0f',
  '8080808080808010',
  'ffffffffffffffffff01',
  '808000',
]

const mutation = fc.record({
  kind: fc.constantFrom('flip', 'fill', 'insert', 'delete', 'truncate', 'splice', 'varint'),
  offset: fc.nat(),
  length: fc.oneof(fc.constant(1), fc.integer({ min: 2, max: 40 })),
  value: fc.nat(),
})
type Mutation = typeof mutation extends fc.Arbitrary<infer T> ? T : never

const mutants = fc.array(fc.array(mutation, { minLength: 1, maxLength: 2 }), {
  minLength: MUTANTS_PER_VALUE,
  maxLength: MUTANTS_PER_VALUE,
})

function mutate(bytes: Uint8Array, { kind, offset, length, value }: Mutation): Uint8Array {
  const at = offset % (bytes.length + 1)
  const replace = (count: number, by: Uint8Array) =>
    concat([bytes.subarray(0, at), by, bytes.subarray(at + count)])
  switch (kind) {
    case 'flip':
      return replace(1, Uint8Array.of((bytes[at] ?? 0) ^ (1 << (value % 8))))
    case 'fill':
      return bytes.slice().fill(value, at, at + length)
    case 'insert':
      return replace(0, new Uint8Array(length).fill(value))
    case 'delete':
      return replace(length, EMPTY)
    case 'truncate':
      return bytes.slice(0, at)
    case 'splice':
      return replace(length, bytes.subarray(value % (bytes.length + 1)).subarray(0, length))
    case 'varint':
      return replace(1, Buffer.from(VARINTS[value % VARINTS.length]!, 'hex'))
  }
}

/** Copies deeply into plain objects. Resets an entry's `sizeBytes`, which is an estimate and is not encoded. */
function copyOf<T>(value: T): T
function copyOf(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint8Array) return new Uint8Array(value)
  if (value instanceof Set) return new Set(value)
  if (Array.isArray(value)) return value.map(copyOf)
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => [key, key === 'sizeBytes' ? 64 : copyOf(field)]),
  )
}

interface Codec<T> {
  encode(value: T): Uint8Array
  decode(bytes: Uint8Array): T | null
}

function describeCodec<T>(
  subject: string,
  values: fc.Arbitrary<NoInfer<T>>,
  codec: Codec<T>,
): void {
  // Without the copy, a round trip would prove little. The encoders return the cached input bytes of a
  // decoded object, and they overwrite long commands in their argument with decoded ones.
  const encode = (value: T) => codec.encode(copyOf(value))
  const assertRoundTrip = (value: T) =>
    deepStrictEqual(copyOf(codec.decode(encode(value))), copyOf(value))

  describe(subject, () => {
    it('decodes to itself', () => {
      fc.assert(fc.property(values, assertRoundTrip), { numRuns: 200 * SCALE })
    })

    it('with mutated bytes is rejected, or decodes to a value that decodes to itself', () => {
      const outcomes = new Set<string>()
      fc.assert(
        fc.property(values, mutants, (value, all) => {
          const bytes = encode(value)
          for (const mutations of all) {
            const decoded = codec.decode(mutations.reduce(mutate, bytes))
            outcomes.add(decoded === null ? 'rejected' : 'decoded')
            if (decoded !== null) assertRoundTrip(decoded)
          }
        }),
        { numRuns: 100 * SCALE },
      )
      expect(outcomes).toEqual(new Set(['rejected', 'decoded']))
    })
  })
}

describe('Raft', () => {
  const messages = { encode: raft.encodeMessage, decode: raft.decodeMessage }
  const forward = anyRaft.requests.map((requests) => ({
    type: 'Forward' as const,
    term: 1,
    requests,
  }))
  describeCodec('a Forward of admitted requests', forward, messages)
  describeCodec('an entry of admitted requests', anyRaft.entry({ index: 3, term: 2 }), {
    encode: encodeEntry,
    decode: decodeEntry,
  })
  describeCodec('a message', anyRaft.message, messages)
  describeCodec('a list of log records', listOf(anyRaft.record), {
    encode: raft.encodeRecords,
    decode: raft.decodeRecords,
  })
})

describe('PBFT', () => {
  const messages = { encode: pbft.encodeMessage, decode: pbft.decodeMessage }
  const forward = anyPbft.requests.map((requests) => ({ type: 'Forward' as const, requests }))
  describeCodec('a Forward of admitted requests', forward, messages)
  describeCodec('a batch of admitted requests', anyPbft.batch, {
    encode: encodeBatch,
    decode: (bytes) => decodeBatch(bytes, BATCH_REQUESTS_MAX),
  })
  describeCodec('a message', anyPbft.message, messages)
  describeCodec('a list of log records', listOf(anyPbft.record), {
    encode: pbft.encodeRecords,
    decode: pbft.decodeRecords,
  })
})

const proofOf = (change: KeyChange): EpochProof => ({
  change,
  state: '00'.repeat(32),
  checkpoints: [],
})

describe('cluster commands', () => {
  describeCodec('a list of features', features, {
    encode: encodeFeatures,
    decode(bytes) {
      // The encoder adds `upgrade` to every list, but the decoder does not require it.
      const names = decodeFeatures(bytes)
      return names && featureSet(['upgrade', ...names])
    },
  })
  describeCodec('a key change in the proof of an epoch', keyChange.map(proofOf), {
    encode: encodeEpochProof,
    decode: decodeEpochProof,
  })
  describeCodec('a machine version', version, { encode: encodeVersion, decode: decodeVersion })
  describeCodec('a maintenance vote', vote, { encode: encodeVote, decode: decodeVote })
})

describe('invalid UTF-8 that would exceed its limit when it is encoded again', () => {
  const corrupt = (bytes: Uint8Array) =>
    bytes.map((byte) => (byte === 'x'.charCodeAt(0) ? 0xff : byte))

  it('is rejected in the sender of a statement', () => {
    const fields = { epoch: 0, index: 1, digest: '00'.repeat(32), signature: EMPTY }
    const bytes = pbft.encodeMessage({ type: 'Checkpoint', sender: 'x'.repeat(22), ...fields })
    expect(pbft.decodeMessage(bytes)).not.toBe(null)
    expect(pbft.decodeMessage(corrupt(bytes))).toBe(null)
  })

  it('is rejected in the proof of an epoch, but not in a command that 0.6.0 may have committed', () => {
    const keys = { formerKey: EMPTY, publicKey: new Uint8Array(32), signatures: [] }
    const addresses = { peerUrls: [], endpoint: 'x'.repeat(101) }
    const change = { epoch: 0, replica: 'n5', addresses, ...keys }
    const proof = encodeEpochProof(proofOf(change))
    expect(decodeEpochProof(proof)).not.toBe(null)
    expect(decodeEpochProof(corrupt(proof))).toBe(null)
    expect(decodeKeyChange(corrupt(encodeKeyChange(change)))).not.toBe(null)
  })
})
