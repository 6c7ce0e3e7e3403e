import { PassThrough, Writable } from 'node:stream'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Uplink } from '../../bench/overload/uplink.mjs'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }))
afterEach(() => void vi.useRealTimers())

/** 1,000 bytes a millisecond, which arrive 40 ms later. */
const LINK = { mbit: 8, rttMs: 80 }

function send(uplink: Uplink, bytes: number) {
  const received = { bytes: 0 }
  const to = new Writable({
    write(chunk: Buffer, _, done) {
      received.bytes += chunk.length
      done()
    },
  })
  uplink.carry(new PassThrough().end(Buffer.alloc(bytes)), to)
  return received
}

it('shares the rate between connections, and saves none while idle', async () => {
  const uplink = new Uplink(LINK)
  await vi.advanceTimersByTimeAsync(1_000)
  const both = [send(uplink, 100_000), send(uplink, 100_000)]
  await vi.advanceTimersByTimeAsync(40 + 100)
  expect(both[0]!.bytes + both[1]!.bytes).toBe(100_000)
  for (const { bytes } of both) expect(bytes).toBeGreaterThanOrEqual(40_000)
  await vi.advanceTimersByTimeAsync(100)
  expect(both).toEqual([{ bytes: 100_000 }, { bytes: 100_000 }])
  expect(uplink.sentBytes).toBe(200_000)
})

it('delays a small message by half a round trip, not by the queue of another connection', async () => {
  const uplink = new Uplink(LINK)
  send(uplink, 1_000_000)
  const small = send(uplink, 100)
  await vi.advanceTimersByTimeAsync(40)
  expect(small.bytes).toBe(0)
  await vi.advanceTimersByTimeAsync(21)
  expect(small.bytes).toBe(100)
})

it('loses no bandwidth when a connection starts between two timers', async () => {
  const uplink = new Uplink(LINK)
  const first = send(uplink, 99_000)
  await vi.advanceTimersByTimeAsync(45)
  const second = send(uplink, 1_000)
  await vi.advanceTimersByTimeAsync(40 + 100 - 45)
  expect(first.bytes + second.bytes).toBe(100_000)
})
