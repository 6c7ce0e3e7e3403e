import fc from 'fast-check'
import { expect, test } from 'vitest'
import { Stream } from '../../../../src/rpc/http2/stream.js'

const BLOCK_BYTES = 64 * 1024

/** A paused stream that has received frames of these lengths, and its end. */
function paused(lengths: readonly number[], onData: (stream: Stream) => void) {
  const seen = { blocks: [] as Buffer[], consumed: 0, ends: 0 }
  const ignore = () => {}
  const onConsumed = (_: Stream, bytes: number) => {
    seen.consumed += bytes
  }
  const stream = new Stream({ enqueue: ignore, onRead: ignore, reset: ignore, onConsumed }, 1, 1e9)
  stream.user = {
    onHeaders: ignore,
    onSent: ignore,
    onClosed: ignore,
    onEnd: () => void seen.ends++,
    onData(bytes) {
      onData(stream)
      seen.blocks.push(Buffer.from(bytes))
    },
  }
  stream.pause()
  const frames = lengths.map((length, i) => Buffer.alloc(length, `frame ${i},`))
  for (const frame of frames) stream.onData(frame)
  stream.onEnd(null)
  return { stream, seen, sent: Buffer.concat(frames) }
}

test('a stream that pauses after each block gets all data in order, and then the end', () => {
  const length = fc.oneof(fc.nat(20), fc.nat(3 * BLOCK_BYTES), fc.constant(BLOCK_BYTES))
  const property = fc.property(fc.array(length, { maxLength: 12 }), (lengths) => {
    const { stream, seen, sent } = paused(lengths, (self) => self.pause())
    for (let resumes = 0; seen.ends === 0; resumes++) {
      expect(seen.blocks.length).toBe(resumes)
      stream.resume()
    }
    expect(seen.blocks.every((block) => block.length <= BLOCK_BYTES)).toBe(true)
    expect(Buffer.concat(seen.blocks).equals(sent)).toBe(true)
    expect(seen.consumed).toBe(sent.length)
  })
  fc.assert(property, { seed: 1, numRuns: 100 })
})

test('a stream that resumes while it reads a block gets the next one afterwards', () => {
  const { stream, seen, sent } = paused([3 * BLOCK_BYTES + 1], (self) => self.resume())
  stream.resume()
  expect(Buffer.concat(seen.blocks).equals(sent)).toBe(true)
  expect(seen.ends).toBe(1)
})

test("a stream that closes returns its unread blocks to the connection's window", () => {
  const { stream, seen, sent } = paused([3 * BLOCK_BYTES + 1], (self) => self.pause())
  stream.resume()
  expect(seen.consumed).toBe(BLOCK_BYTES)
  stream.onClosed(null)
  expect(seen.consumed).toBe(sent.length)
})
