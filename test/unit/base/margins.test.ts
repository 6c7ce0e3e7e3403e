import fc from 'fast-check'
import { expect, it } from 'vitest'
import { IN_PLACE_BYTES_MIN, wrapInPlace, writerAround } from '../../../src/base/margins.js'
import { Writer } from '../../../src/base/varint.js'
import { decodeMessage, encodeMessage } from '../../../src/consensus/raft/codec.js'
import { ExchangeRequest } from '../../../src/gen/quorate/peer/v1/peer.js'
import { decodeCall, encodeCall } from '../../../src/machine/auth/caller.js'
import { exchangeRequestCodec } from '../../../src/rpc/frame-codec.js'

const LONG = Uint8Array.from({ length: IN_PLACE_BYTES_MIN }, (_, i) => i % 251)
const areSame = (a: Uint8Array, b: Uint8Array) => Buffer.compare(a, b) === 0

it('nothing that was returned changes, whatever is enclosed again', () => {
  const edge = fc.uint8Array({ maxLength: 300, size: 'max' })
  const steps = fc.array(fc.tuple(fc.nat(), edge, edge), { minLength: 5 })
  fc.assert(
    fc.property(steps, (all) => {
      const foreign = new Uint8Array(1_000).fill(9)
      const made: Uint8Array[] = [foreign, foreign.subarray(400, 500)]
      const wanted = made.map((bytes) => Buffer.from(bytes))
      for (const [which, before, after] of all) {
        const inner = made[which % made.length]!
        wanted.push(Buffer.concat([before, inner, after]))
        made.push(wrapInPlace(before, inner, after))
      }
      return made.every((bytes, i) => areSame(bytes, wanted[i]!))
    }),
  )
})

it('a writer around a value writes what any other does', () => {
  const write = (w: Writer) => w.text('a'.repeat(300)).chunk(LONG).byte(1).chunk(LONG).finish()
  expect(areSame(write(writerAround(LONG.length, LONG)), write(new Writer()))).toBe(true)
})

it('a long command gets its caller without a copy, and can get another', () => {
  const command = writerAround(LONG.length, LONG).raw(LONG).finish()
  const callers = ['ada', 'grace'].map((name) => ({ type: 'User', name, revision: 1 }) as const)
  const calls = callers.map((caller) => encodeCall(caller, command))
  expect(calls.map(({ buffer }) => buffer === command.buffer)).toEqual([true, false])
  expect(calls.map((call) => decodeCall(call).caller)).toEqual(callers)
  expect(calls.every((call) => areSame(decodeCall(call).command, LONG))).toBe(true)
})

it.each(['Forward', 'AppendEntries'] as const)(
  'a long command stays in its memory up to the frame of its %s, and can be sent again',
  (type) => {
    const command = writerAround(LONG.length, LONG).raw(LONG).finish()
    const requests = [{ session: 1, seq: 2, ackedThrough: 1, command, user: 'ada' }]
    const entry = { index: 1, term: 1, time: 5, requests, configuration: null }
    const entries = [{ ...entry, sizeBytes: command.length }]
    const rest = { prev: { index: 0, term: 0 }, leaderCommit: 0, round: 0, agreedTime: 0 }
    const sent = [1, 2].map((term) => {
      const message = encodeMessage(
        type === 'Forward' ? { type, term, requests } : { type, term, entries, ...rest },
      )
      const messages = [Uint8Array.of(1), message, Uint8Array.of(2)]
      const value = { configurationEpoch: 1, groupId: 0, messages, crc32c: 7 }
      const frame = { content: { $case: 'frame' as const, value } }
      return { term, message, frame, bytes: exchangeRequestCodec.encode(frame) }
    })
    expect(sent.map(({ bytes }) => bytes.buffer === command.buffer)).toEqual([true, false])
    for (const { term, message, frame, bytes } of sent) {
      expect(areSame(bytes, ExchangeRequest.encode(frame).finish())).toBe(true)
      const read = { requests: [{ seq: 2, user: 'ada', command: LONG }] }
      const content = type === 'Forward' ? read : { entries: [read] }
      expect(decodeMessage(message)).toMatchObject({ term, ...content })
    }
  },
)
