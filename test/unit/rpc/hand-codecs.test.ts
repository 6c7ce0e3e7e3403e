/** The hand-written codecs read and write the same as the generated ones. */
import fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import { IN_PLACE_BYTES_MIN, withMargins } from '../../../src/base/margins.js'
import { ExchangeRequest } from '../../../src/gen/quorate/peer/v1/peer.js'
import {
  QueryResponse,
  SubmitCommandRequest,
  SubmitCommandResponse,
  SubmitCommandsRequest,
  SubmitCommandsResponse,
} from '../../../src/gen/quorate/v1/quorate.js'
import { commandBatchCodec, submitCommandRequestCodec } from '../../../src/rpc/command-codec.js'
import {
  exchangeRequestCodec,
  FRAME_MESSAGES_MAX,
  HELLO_BYTES_MAX,
} from '../../../src/rpc/frame-codec.js'
import {
  queryResponseCodec,
  resultBatchCodec,
  submitCommandResponseCodec,
} from '../../../src/rpc/result-codec.js'
import type { Codec } from '../../../src/rpc/types.js'

const edges = [
  0,
  1,
  127,
  128,
  16_383,
  16_384,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 32,
  Number.MAX_SAFE_INTEGER,
]
const number = fc.oneof(fc.constantFrom(...edges), fc.maxSafeNat())
const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 20 }),
  fc.constantFrom(0, 1, 127, 128, 16_383, 16_384).map((length) => new Uint8Array(length).fill(7)),
)
const command = fc.record({
  session: number,
  seq: number,
  ackedThrough: number,
  command: bytes,
  timeoutMs: fc.oneof(fc.constant(0), fc.nat(2 ** 31 - 1), fc.constant(2 ** 32 - 1)),
  auth: fc.option(bytes, { nil: undefined }),
  readOnly: fc.option(fc.boolean(), { nil: undefined }),
  manifest: fc.option(bytes, { nil: undefined }),
  unordered: fc.option(fc.boolean(), { nil: undefined }),
  keyValue: fc.option(fc.boolean(), { nil: undefined }),
})
const voucher = fc.record({
  replica: fc.oneof(fc.constant(''), fc.constant('n1'), fc.string({ unit: 'grapheme' })),
  view: number,
  seal: bytes,
})
const reason = fc.record({ reason: fc.string() })
const outcome = fc.oneof(
  fc.record({ $case: fc.constant('answer' as const), value: bytes }),
  fc.record({
    $case: fc.constant('notLeader' as const),
    value: fc.record({ leaderName: fc.string(), leaderEndpoint: fc.string() }),
  }),
  fc.record({ $case: fc.constantFrom('overloaded', 'indeterminate', 'invalid'), value: reason }),
  fc.constant(undefined),
)
const blocked = fc.option(fc.boolean(), { nil: undefined, freq: 2 })
const result = fc.record({ session: number, seq: number, outcome, blocked })
const vouchedAnswer = fc.record({
  session: number,
  seq: number,
  request: bytes,
  answer: bytes,
  readEpoch: fc.option(number, { nil: undefined }),
})
const vouched = fc.record({
  voucher: fc.option(voucher, { nil: undefined }),
  answers: fc.array(vouchedAnswer, { maxLength: 4 }),
})
const frame = fc.record({
  configurationEpoch: number,
  groupId: fc.nat(),
  crc32c: fc.oneof(fc.constant(0), fc.nat(), fc.constant(2 ** 32 - 1)),
  messages: fc.array(bytes, { maxLength: 8 }),
})

const keys = fc.oneof(fc.constant([]), fc.array(bytes, { maxLength: 3 }))
const commandBatch = fc.record({ commands: fc.array(command, { maxLength: 8 }), listen: keys })
const resultBatch = fc.record({
  results: fc.array(result, { maxLength: 8 }),
  refused: keys,
  vouched: fc.array(vouched, { maxLength: 3 }),
})

interface Generated<T> {
  encode(message: T): { finish(): Uint8Array }
}

function same<T>(messages: fc.Arbitrary<unknown>, generated: Generated<T>, codec: Codec<T>): void {
  fc.assert(
    fc.property(messages, (message) => {
      const fast = codec.encode(message as T)
      expect(Buffer.from(fast).equals(generated.encode(message as T).finish())).toBe(true)
    }),
    { numRuns: 300 },
  )
}

describe('the fast encoders write the same bytes as the generated ones', () => {
  test('for SubmitCommandRequest', () => {
    const messages = fc.record({ command: fc.oneof(command, fc.constant(undefined)) })
    same(messages, SubmitCommandRequest, submitCommandRequestCodec)
  })
  test('for SubmitCommandResponse', () => {
    same(fc.record({ answer: bytes, blocked }), SubmitCommandResponse, submitCommandResponseCodec)
  })
  test('for QueryResponse', () => {
    same(fc.record({ answer: bytes, appliedIndex: number }), QueryResponse, queryResponseCodec)
  })
  test('for a large QueryResponse, whose result is not copied', () => {
    const response = { answer: withMargins(IN_PLACE_BYTES_MIN).fill(7), appliedIndex: 300 }
    const encoded = queryResponseCodec.encode(response)
    expect(Buffer.compare(encoded, QueryResponse.encode(response).finish())).toBe(0)
    expect(encoded.buffer === response.answer.buffer).toBe(true)
  })
  test('for SubmitCommandsRequest', () => {
    same(commandBatch, SubmitCommandsRequest, commandBatchCodec)
  })
  test('for SubmitCommandsResponse', () => {
    same(resultBatch, SubmitCommandsResponse, resultBatchCodec)
  })
  test('for ExchangeRequest', () => {
    const messages = fc.record({
      content: fc.record({ $case: fc.constant('frame' as const), value: frame }),
    })
    same(messages, ExchangeRequest, exchangeRequestCodec)
  })

  test('two encoded batches joined together are one batch with the contents of both', () => {
    fc.assert(
      fc.property(
        fc.array(command, { maxLength: 8 }),
        fc.array(command, { maxLength: 8 }),
        (a, b) => {
          const [one, other] = [Buffer.of(1), Buffer.of(2)]
          const joined = Buffer.concat([
            commandBatchCodec.encode({ commands: a, listen: [one] }),
            commandBatchCodec.encode({ commands: b, listen: [other] }),
          ])
          const both = { commands: [...a, ...b], listen: [one, other] }
          const written = commandBatchCodec.encode(commandBatchCodec.decode(joined))
          expect(Buffer.from(written).equals(commandBatchCodec.encode(both))).toBe(true)
        },
      ),
    )
  })
})

const plain = (value: unknown) =>
  JSON.stringify(value, (_, one) =>
    one instanceof Uint8Array ? Buffer.from(one).toString('hex') : one,
  )

interface Read<T> extends Generated<T> {
  decode(bytes: Uint8Array): T
}

function reads<T>(messages: fc.Arbitrary<unknown>, generated: Read<T>, codec: Codec<T>): void {
  test('results are read like by the generated code', () => {
    fc.assert(
      fc.property(messages, (message) => {
        const encoded = generated.encode(message as T).finish()
        expect(plain(codec.decode(encoded))).toBe(plain(generated.decode(encoded)))
      }),
    )
  })

  test('reads the same message from any bytes, or rejects them in the same way', {
    tags: 'slow',
  }, () => {
    const refusing = (decode: (encoded: Uint8Array) => unknown, encoded: Uint8Array) => {
      try {
        return plain(decode(encoded))
      } catch {
        return 'refused'
      }
    }
    // Zero is not a valid tag, and the generated reader stops there.
    const damage = fc.oneof(fc.constant(0), fc.nat(255))
    const broken = fc.tuple(messages, fc.nat(), damage, fc.nat(3), fc.boolean())
    fc.assert(
      fc.property(broken, ([message, at, byte, cut, isInserted]) => {
        const encoded = generated.encode(message as T).finish()
        const place = at % (encoded.length + 1)
        const rest = encoded.subarray(isInserted ? place : place + 1)
        const whole = Buffer.concat([encoded.subarray(0, place), Uint8Array.of(byte), rest])
        const damaged = whole.subarray(0, whole.length - cut)
        expect(refusing((one) => codec.decode(one), damaged)).toBe(
          refusing((one) => generated.decode(one), damaged),
        )
      }),
      { numRuns: 300 },
    )
  })
}

describe('commands are read', () => reads(commandBatch, SubmitCommandsRequest, commandBatchCodec))
describe('results are read', () => reads(resultBatch, SubmitCommandsResponse, resultBatchCodec))

test('rejects a truncated voucher', () => {
  const voucher = { replica: 'n1', view: 1, seal: new Uint8Array(0) }
  const answers = { results: [], refused: [], vouched: [{ voucher, answers: [] }] }
  const encoded = Buffer.from(resultBatchCodec.encode(answers))
  const view = encoded.indexOf(Buffer.of(0x10, 1))
  encoded[view] = 0
  expect(() => SubmitCommandsResponse.decode(encoded)).toThrow()
  expect(() => resultBatchCodec.decode(encoded)).toThrow()
})

test('rejects a message of a million commands before decoding them', () => {
  const spy = vi.spyOn(SubmitCommandsRequest, 'decode')
  const many = (count: number) => new Uint8Array(2 * count).map((_, i) => (i % 2 ? 0 : 0x0a))
  expect(commandBatchCodec.decode(many(16_384)).commands.length).toBe(16_384)
  const tooMany = 'a message may have at most 16384 commands and subscriptions'
  expect(() => commandBatchCodec.decode(many(16_385))).toThrow(tooMany)
  // After an unknown field, which the generated reader handles.
  const behind = Buffer.concat([Buffer.of(0x78, 0xff, 0x7f), many(900_000)])
  expect(() => commandBatchCodec.decode(behind)).toThrow(tooMany)
  expect(spy).not.toHaveBeenCalled()
  vi.restoreAllMocks()
})

test('decodes common messages without the generated code', () => {
  const spies = [SubmitCommandsRequest, SubmitCommandsResponse].map((one) =>
    vi.spyOn(one, 'decode'),
  )
  const few = fc.array(command, { maxLength: 3 })
  const answers = fc.array(vouched, { maxLength: 3 })
  fc.assert(
    fc.property(few, answers, (commands, vouched) => {
      commandBatchCodec.decode(commandBatchCodec.encode({ commands, listen: [] }))
      const results = commands.map(({ session, seq, command: value }) => {
        return { session, seq, outcome: { $case: 'answer' as const, value } }
      })
      resultBatchCodec.decode(resultBatchCodec.encode({ results, refused: [], vouched }))
    }),
  )
  for (const spy of spies) {
    expect(spy).not.toHaveBeenCalled()
    spy.mockRestore()
  }
})

describe('a frame is read', () => {
  const decode = (bytes: Uint8Array) => exchangeRequestCodec.decode(bytes)

  test('like by the generated code, including fields of later versions', { tags: 'slow' }, () => {
    const written = (message: ExchangeRequest) =>
      Buffer.from(ExchangeRequest.encode(message).finish())
    fc.assert(
      fc.property(frame, fc.uint8Array({ maxLength: 20 }), fc.nat(), (value, noise, at) => {
        const bytes = exchangeRequestCodec.encode({ content: { $case: 'frame', value } })
        expect(written(decode(bytes)).equals(bytes)).toBe(true)
        const place = at % bytes.length
        const damaged = Buffer.concat([bytes.subarray(0, place), noise, bytes.subarray(place)])
        let read: ExchangeRequest
        try {
          read = decode(damaged)
        } catch {
          return
        }
        expect(written(read).equals(written(ExchangeRequest.decode(damaged)))).toBe(true)
      }),
      { numRuns: 3_000 },
    )
    const [a, b] = [new Uint8Array([1]), new Uint8Array([2])]
    const later = [26, 1, 1, 40, 7, 49, 0, 0, 0, 0, 0, 0, 0, 0, 58, 1, 9, 69, 0, 0, 0, 0, 26, 1, 2]
    expect(decode(new Uint8Array([18, later.length, ...later]))).toMatchObject({
      content: { $case: 'frame', value: { messages: [a, b] } },
    })
  })

  test('with limits for the number and size of messages', () => {
    const of = (count: number) =>
      exchangeRequestCodec.encode({
        content: {
          $case: 'frame',
          value: {
            configurationEpoch: 0,
            groupId: 0,
            crc32c: 0,
            messages: Array.from({ length: count }, () => new Uint8Array(0)),
          },
        },
      })
    expect(decode(of(FRAME_MESSAGES_MAX)).content).toBeDefined()
    expect(() => decode(of(FRAME_MESSAGES_MAX + 1))).toThrow(/too many messages/)
    // The same after an unknown field.
    const hidden = Buffer.concat([Buffer.from([24, 0]), of(HELLO_BYTES_MAX)])
    expect(() => decode(hidden)).toThrow(/too large for a Hello/)
  })
})
