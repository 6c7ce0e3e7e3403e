import { base64Decode } from '@bufbuild/protobuf/wire'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  PutRequest,
  RangeResponse,
  type ResponseOp,
  TxnResponse,
} from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { etcdBindings } from '../../../src/rpc/http/bindings.js'
import { JSON_CHUNK_BYTES } from '../../../src/rpc/http/json-chunks.js'
import type { JsonCodec } from '../../../src/rpc/http/json-codec.js'
import { splitJson } from '../../../src/rpc/http/json-text.js'
import { Code } from '../../../src/rpc/status.js'
import { b } from '../machine/helpers.js'

const bindings = etcdBindings()
const codecOf = (name: string) => bindings.find(({ method }) => method.endsWith(name))!.codec
const [range, txn] = [codecOf('KV/Range'), codecOf('KV/Txn')]

it('rejects an answer whose JSON would not fit into memory before decoding it', () => {
  const large = new Uint8Array(32 * 1024 * 1024 + 1)
  const refusal = expect.objectContaining({
    code: Code.RESOURCE_EXHAUSTED,
    message: expect.stringMatching(/too large for JSON.*set a limit, or use gRPC/),
  })
  expect(() => range.write(large)).toThrow(refusal)
  expect(() => range.writeInChunks(large)).toThrow(refusal)
})

const header = { clusterId: '1', memberId: '2', revision: 3, raftTerm: 4 }
const kvOf = (i: number, bytes = 3 * (i % 7)) => ({
  key: b(`key ${i}`),
  value: Buffer.alloc(bytes, '"v'),
  createRevision: i,
  modRevision: Number.MAX_SAFE_INTEGER,
  version: 1,
  lease: '-1',
})
const rangeOf = (items: number, bytes?: number) => {
  const kvs = Array.from({ length: items }, (_, i) => kvOf(i, bytes))
  return { header, kvs, more: items % 2 === 1, count: items % 2 }
}
const listed = (value: RangeResponse): ResponseOp => ({
  response: { $case: 'responseRange', value },
})
const txnOf = (...responses: ResponseOp[]) => ({ header, succeeded: true, responses })
const nested = (...responses: ResponseOp[]): ResponseOp => ({
  response: { $case: 'responseTxn', value: txnOf(...responses) },
})

function expectBoundedChunks(codec: JsonCodec, message: Uint8Array): void {
  const chunks = [...codec.writeInChunks(message)]
  expect(chunks.join('')).toBe(codec.write(message))
  expect(Math.max(...chunks.map(({ length }) => length))).toBeLessThan(6 * JSON_CHUNK_BYTES)
}

it.each([0, 1, 6_000, 6_001])(
  'writes the same JSON in chunks, for %i keys',
  { tags: 'slow' },
  (items) => {
    expectBoundedChunks(range, RangeResponse.encode(rangeOf(items)).finish())
  },
)

it('writes an empty message in chunks', () => expectBoundedChunks(range, new Uint8Array(0)))

it.each([
  ['a long range', () => [listed(rangeOf(30, 15_000))]],
  ['long values', () => [0, 1, 2].map((more) => listed(rangeOf(1, 300_000 + more)))],
  ['values around the chunk size', () => [-40, 0, 1].map((n) => listed(rangeOf(2, 65_536 + n)))],
  [
    'nested ranges between short operations',
    () => [nested(), nested(listed(rangeOf(1)), nested(listed(rangeOf(30, 15_000)))), nested()],
  ],
])('writes a transaction with %s in bounded chunks', (_, responses) => {
  expectBoundedChunks(txn, TxnResponse.encode(txnOf(...responses())).finish())
})

it('decodes and rejects the same base64 as the protobuf library', () => {
  const outcomeOf = (decode: () => Uint8Array) => {
    try {
      return [...decode()]
    } catch (error) {
      return String(error).match(/invalid base64 string$/)?.[0] ?? error
    }
  }
  const put = codecOf('KV/Put')
  const isSame = (value: string) => {
    const read = () => PutRequest.decode(put.read(JSON.stringify({ value }), 1)[0]!).value
    expect(outcomeOf(read)).toEqual(outcomeOf(() => base64Decode(value)))
  }
  // Node's decoder reads the low byte of a character, so it takes U+0141 for an A.
  const unit = fc.constantFrom(...'AAQQgw9+/-_== \n\f!é\u0141')
  const texts = fc.oneof(fc.base64String(), fc.string({ unit, maxLength: 8 }))
  fc.assert(fc.property(texts, isSame), { seed: 1, numRuns: 1_000 })
})

it('finds the end of a string that has quotes and backslashes', () => {
  const texts = fc.string({ unit: fc.constantFrom(...'\\"}a') })
  const isSplit = (all: string[]) => {
    const values = all.map((key) => JSON.stringify({ key }))
    expect(splitJson(values.join(''), values.length)).toEqual(values)
  }
  fc.assert(fc.property(fc.array(texts), isSplit), { seed: 1 })
  expect(splitJson('{"a\\"}{}', 1)).toEqual(['{"a\\"}{}'])
})
