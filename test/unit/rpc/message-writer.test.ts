import { expect, it } from 'vitest'
import { GrpcStream } from '../../../src/rpc/grpc-stream.js'
import { type OutgoingMessage, writeMessages } from '../../../src/rpc/message-writer.js'

function partsOf(messages: OutgoingMessage[]): Uint8Array[] {
  const parts: Uint8Array[] = []
  const write = (bytes: Uint8Array, rest?: Uint8Array[]) => parts.push(bytes, ...(rest ?? []))
  writeMessages({ write } as never, messages)
  return parts
}

it('writes small messages in one piece, each with its length and its seal', () => {
  const parts = partsOf([
    { bytes: Uint8Array.of(1, 2), seal: Uint8Array.of(9) },
    { bytes: Uint8Array.of(), seal: Uint8Array.of() },
    { bytes: Uint8Array.of(3), seal: Uint8Array.of() },
  ])
  expect(parts.map((part) => Buffer.from(part).toString('hex'))).toEqual([
    ['0000000003010209', '0000000000', '000000000103'].join(''),
  ])
})

it('does not copy a large message for its seal', () => {
  const message = { bytes: new Uint8Array(0x1_0000), seal: Uint8Array.of(9) }
  const [head = [], bytes, seal] = partsOf([message])
  expect([...head]).toEqual([0, 0, 1, 0, 1])
  expect(bytes).toBe(message.bytes)
  expect(seal).toBe(message.seal)
})

it('does not copy the bytes that messages share, unless they are few', () => {
  const [bytes, seal] = [new Uint8Array(0x400), Uint8Array.of()]
  const small = { start: Uint8Array.of(3), bytes: Uint8Array.of(4), seal }
  const parts = partsOf([{ start: Uint8Array.of(1, 2), bytes, seal }, small])
  expect(parts[1]).toBe(bytes)
  expect([...Buffer.concat(parts)]).toEqual([0, 0, 0, 4, 2, 1, 2, ...bytes, 0, 0, 0, 0, 2, 3, 4])
  expect(partsOf([small]).map((part) => [...part])).toEqual([[0, 0, 0, 0, 2, 3, 4]])
})

it.each([
  ['the seal', { sealOf: () => Uint8Array.of(9) }],
  ['the whole message', { seal: (bytes: Uint8Array) => Uint8Array.of(...bytes, 9) }],
])('a stream seals its messages with a function that returns %s', async (_, sealing) => {
  const codec = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }
  const written = await new Promise<readonly OutgoingMessage[]>((write) => {
    const raw = { on() {}, once() {}, pause() {}, resume() {}, write }
    const stream = new GrpcStream(raw, {
      incoming: codec,
      outgoing: codec,
      joins: false,
      highWaterBytes: 100,
      queuedBytesMax: 100,
      finish() {},
      abort() {},
    })
    stream.sealWith({ ...sealing, opens: () => true })
    stream.write(Uint8Array.of(1))
  })
  expect(Buffer.concat(partsOf([...written])).toString('hex')).toBe('00000000020109')
})
