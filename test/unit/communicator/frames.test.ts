/** Peers share an encoded frame only if its messages are the same. */
import { expect, it } from 'vitest'
import { crc32c } from '../../../src/base/crc32c.js'
import { Frames } from '../../../src/rpc/communicator/frames.js'
import { exchangeRequestCodec } from '../../../src/rpc/frame-codec.js'

const bytes = (...values: number[]) => Uint8Array.from(values)

it('encodes a frame for all peers once', () => {
  const frames = new Frames(3)
  const [a, b] = [bytes(1, 2), bytes(3)]
  const first = frames.of([a, b])
  expect(first).toEqual({
    configurationEpoch: 0,
    groupId: 3,
    messages: [a, b],
    crc32c: crc32c(bytes(1, 2, 3), 0),
  })
  const second = frames.of([a, b])
  expect(second).toBe(first)
  const encode = (value: typeof first) =>
    exchangeRequestCodec.encode({ content: { $case: 'frame', value } })
  expect(encode(second)).toBe(encode(first))
})

it('creates a new frame for other messages or another order', () => {
  const frames = new Frames(0)
  const [a, b] = [bytes(1), bytes(2)]
  const said = [[a, b], [b, a], [a], [a, b], [a, b, b], [bytes(1), b]]
  const encoded = said.map((messages) => {
    const value = frames.of(messages)
    expect(value.messages).toEqual(messages)
    expect(value.crc32c).toBe(crc32c(Uint8Array.from(messages.flatMap((one) => [...one])), 0))
    return exchangeRequestCodec.encode({ content: { $case: 'frame', value } })
  })
  for (const [i, one] of encoded.entries()) {
    const read = exchangeRequestCodec.decode(new Uint8Array(one))
    expect(read.content?.$case === 'frame' && read.content.value.messages).toEqual(said[i])
  }
})

it('leaves the checksum out of a sealed frame, and does not give that one to other peers', () => {
  const frames = new Frames(0)
  const messages = [bytes(1, 2)]
  const sums = [true, false, true].map((isSealed) => frames.of(messages, isSealed).crc32c)
  expect(sums).toEqual([0, crc32c(bytes(1, 2)), 0])
})
