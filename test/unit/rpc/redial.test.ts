/** After GOAWAY, a link has a new connection beside the one whose calls are still running. */
import { afterEach, expect, it, vi } from 'vitest'
import type { ByteStream } from '../../../src/rpc/byte-stream.js'
import type { Session } from '../../../src/rpc/http2/session.js'
import { CHANNEL_LIMITS } from '../../../src/rpc/limits.js'
import { Link } from '../../../src/rpc/link.js'

const SETTINGS = Buffer.from('000000040000000000', 'hex')
const GOAWAY = Buffer.from('0000080700000000007fffffff00000000', 'hex')

afterEach(() => void vi.useRealTimers())

/** Its server sends only what the test passes to `receive`. */
function fakeStream(onOpen: () => void) {
  const onClose: ((error: null) => void)[] = []
  const stream = {
    isClosed: false,
    clock: { now: Date.now, after: () => {} },
    receive: (_bytes: Buffer) => {},
    onData: (receive: (bytes: Buffer) => void) => Object.assign(stream, { receive }),
    write: () => true,
    onDrain: () => {},
    holdProcess: () => {},
    onClose: (callback: (error: null) => void) => onClose.push(callback),
    accept: () => {
      onOpen()
      stream.receive(SETTINGS)
    },
    destroy: () => {
      stream.isClosed = true
      for (const callback of onClose.splice(0)) callback(null)
    },
  }
  return stream
}

function afterGoAway() {
  vi.useFakeTimers()
  const streams: ReturnType<typeof fakeStream>[] = []
  const dial = (_target: unknown, onOpen: () => void) => {
    streams.push(fakeStream(onOpen))
    return streams.at(-1) as unknown as ByteStream
  }
  const link = new Link('member:2379', CHANNEL_LIMITS, { network: { dial } })
  link.open((session) => {
    Object.defineProperty((session as Session).connection.streams, 'size', { value: 1 })
  })
  streams[0]!.accept()
  streams[0]!.receive(GOAWAY)
  const results: unknown[] = []
  link.open((result) => results.push(result))
  return { link, streams, results, old: streams[0]!, next: streams[1]! }
}

it('does not take the end of the old connection for a failure of the new one', () => {
  const { streams, results, old, next } = afterGoAway()
  old.destroy()
  next.accept()
  vi.advanceTimersByTime(CHANNEL_LIMITS.backoffMsMax)
  expect(results.map((one) => one instanceof Error)).toEqual([false])
  expect(streams).toHaveLength(2)
})

it('closes an old connection that is silent while the new one gets responses', () => {
  const { link, old, next } = afterGoAway()
  next.accept()
  expect(old.isClosed).toBe(false)
  const { keepaliveMs, keepaliveTimeoutMs } = CHANNEL_LIMITS
  for (let ms = 0; ms <= keepaliveMs + keepaliveTimeoutMs; ms += 1_000) {
    link.receivedBytes++
    vi.advanceTimersByTime(1_000)
  }
  expect([old.isClosed, next.isClosed]).toEqual([true, false])
})
