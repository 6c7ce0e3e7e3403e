import { describe, expect, it } from 'vitest'
import { VERSION } from '../../../src/base/version.js'
import type { Request } from '../../../src/consensus/contract.js'
import {
  decodeFeatures,
  encodeFeatures,
  FEATURES,
  type Feature,
  NO_FEATURES,
  releaseOf,
  SUPPORTED_FEATURES,
} from '../../../src/consensus/features.js'
import { decodeBatch, encodeBatch } from '../../../src/consensus/pbft/encoding.js'
import { decodeEntry, encodeEntry } from '../../../src/consensus/raft/codec-parts.js'

const put: Request = { session: 3, seq: 1, ackedThrough: 0, command: Uint8Array.of(1, 2) }
const opening: Request = { session: 0, seq: 7, ackedThrough: 0, command: new Uint8Array(0) }
const unmarked: Request = { ...opening, seq: 8, command: encodeFeatures(SUPPORTED_FEATURES) }
const enabling: Request = { ...unmarked, enables: true }

const raft = {
  encode: (requests: Request[]) =>
    encodeEntry({ index: 5, term: 2, time: 9, configuration: null, sizeBytes: 0, requests }),
  decode: (bytes: Uint8Array) => decodeEntry(bytes)?.requests ?? null,
}
const pbft = {
  encode: (requests: Request[]) => encodeBatch({ time: 9, requests }),
  decode: (bytes: Uint8Array) => decodeBatch(bytes, 100)?.requests ?? null,
}

describe.each([
  ['raft', raft],
  ['pbft', pbft],
])('%s', (_, codec) => {
  it('decodes a request that enables features, and the others unchanged', () => {
    const requests = [put, opening, enabling]
    expect(codec.decode(codec.encode(requests))).toEqual(requests)
  })

  it('ends such an entry so that 0.1.0 rejects it', () => {
    const plain = codec.encode([put, unmarked])
    expect(codec.encode([put, enabling])).toEqual(Uint8Array.of(...plain, 1))
    expect(codec.decode(plain)).toEqual([put, unmarked])
  })

  it('rejects an unknown flag, and one that applies to no request', () => {
    expect(codec.decode(Uint8Array.of(...codec.encode([unmarked]), 2))).toBeNull()
    expect(codec.decode(Uint8Array.of(...codec.encode([put]), 1))).toBeNull()
  })
})

it('rejects a feature of a later release over Raft, and leaves it to the machine over PBFT', () => {
  const requests = [{ ...enabling, command: encodeFeatures(['of-a-later-release' as Feature]) }]
  expect(raft.decode(raft.encode(requests))).toBeNull()
  expect(pbft.decode(pbft.encode(requests))).toEqual(requests)
})

it('names the senders of requests so that 0.2.0 rejects the entry', () => {
  const anybody = { ...put, user: '' }
  const requests = [put, { ...opening, user: 'ann' }, anybody, { ...enabling, user: 'ann' }]
  expect(raft.decode(raft.encode(requests))).toEqual(requests)
  const [plain, named] = [raft.encode([put]), raft.encode([anybody])]
  expect(named.subarray(0, plain.length + 1)).toEqual(Uint8Array.of(...plain, 2))
  // A name that is not in the list.
  expect(raft.decode(Uint8Array.of(...named.subarray(0, -1), 2))).toBeNull()
})

it('encodes features independently of their order, and rejects other bytes', () => {
  const bytes = encodeFeatures(SUPPORTED_FEATURES)
  expect(encodeFeatures(new Set([...SUPPORTED_FEATURES].reverse()))).toEqual(bytes)
  expect(decodeFeatures(bytes)).toEqual(SUPPORTED_FEATURES)
  for (const none of [[], [0], [1], [255, 255, 255, 255, 15], [...bytes, 0]])
    expect(decodeFeatures(Uint8Array.from(none))).toBeNull()
})

it('lists releases in the order of their versions, up to this one', () => {
  const order = ['0.1.0', ...Object.values(FEATURES), VERSION]
  const number = (release: string) =>
    release.split('.').reduce((sum, part) => 1_000 * sum + Number(part), 0)
  expect(order.toSorted((a, b) => number(a) - number(b))).toEqual(order)
  expect(releaseOf(NO_FEATURES)).toBe('0.1.0')
  expect(releaseOf(SUPPORTED_FEATURES)).toBe(Object.values(FEATURES).at(-1))
})
