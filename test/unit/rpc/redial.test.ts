/** When a link replaces its connection, and which address it dials. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { afterEach, describe, expect, it, vi } from 'vitest'
import type { ByteStream, Target } from '../../../src/rpc/byte-stream.js'
import { PEER_CHANNEL } from '../../../src/rpc/communicator/link.js'
import type { Session } from '../../../src/rpc/http2/session.js'
import { CHANNEL_LIMITS, type ChannelLimits } from '../../../src/rpc/limits.js'
import { Link } from '../../../src/rpc/link.js'
import { SYSTEM_RESOLVER } from '../../../src/rpc/resolver.js'
import { dialSocket } from '../../../src/rpc/socket-stream.js'
import { rawFrame, TYPE } from './raw-frames.js'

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
    end: () => {},
    onDrain: () => {},
    holdsProcess: true,
    holdProcess: (holdsProcess: boolean) => void Object.assign(stream, { holdsProcess }),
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
  const { old, next } = afterGoAway()
  next.accept()
  expect(old.isClosed).toBe(false)
  const { keepaliveMs, keepaliveTimeoutMs } = CHANNEL_LIMITS
  for (let ms = 0; ms <= keepaliveMs + keepaliveTimeoutMs; ms += 1_000) {
    next.receive(SETTINGS)
    vi.advanceTimersByTime(1_000)
  }
  expect([old.isClosed, next.isClosed]).toEqual([true, false])
})

/** A link to a host name with several addresses. `use` returns the connection of the next call. */
function linked() {
  vi.useFakeTimers()
  const streams: ReturnType<typeof fakeStream>[] = []
  const avoided: Target['avoided'][] = []
  const dial = (target: Target, onOpen: () => void) => {
    avoided.push(target.avoided)
    const reached = { authority: `address ${streams.length}` }
    streams.push(Object.assign(fakeStream(onOpen), { reached, hasAlternatives: true }))
    return streams.at(-1) as unknown as ByteStream
  }
  const link = new Link('member:2379', CHANNEL_LIMITS, { network: { dial } })
  const use = (): Session => {
    let used: unknown
    link.open((session) => {
      used = session
    })
    if (used === undefined) streams.at(-1)!.accept()
    return used as Session
  }
  return { link, streams, avoided, use }
}

it('replaces a connection before its stream ids run out', () => {
  const { use } = linked()
  const first = use()
  first.connection.streams.last = 2 ** 31 - 5
  expect(use()).toBe(first)
  first.connection.streams.last += 2
  expect(use()).not.toBe(first)
})

it('tries the next address if a handshake hangs, and after a redial', () => {
  const { link, streams, avoided } = linked()
  const results: unknown[] = []
  link.open((result) => results.push(result))
  vi.advanceTimersByTime(3_000)
  streams[1]!.accept()
  expect([streams[0]!.isClosed, results[0] instanceof Error]).toEqual([true, false])
  link.redial()
  link.open(() => {})
  expect(avoided).toEqual([[], ['address 0'], ['address 0', 'address 1']])
})

describe('a slow dial to one address', () => {
  function dialling(limits: Partial<ChannelLimits> = {}) {
    vi.useFakeTimers()
    const streams: ReturnType<typeof fakeStream>[] = []
    const dial = (_target: Target, onOpen: () => void) => {
      streams.push(fakeStream(onOpen))
      return streams.at(-1) as unknown as ByteStream
    }
    const link = new Link('service:2379', { ...CHANNEL_LIMITS, ...limits }, { network: { dial } })
    link.open(() => {})
    vi.advanceTimersByTime(7_000)
    return { link, streams, closed: () => streams.map(({ isClosed }) => isClosed) }
  }

  it.each([0, 1, 2])('is hedged, and dial %i wins if it completes first', (winner) => {
    const { link, streams, closed } = dialling()
    streams[winner]!.accept()
    vi.advanceTimersByTime(30_000)
    expect([link.state, closed()]).toEqual(['ready', [0, 1, 2].map((at) => at !== winner)])
  })

  it('fails with its own timeout, and not with a hedge', () => {
    const { link, streams, closed } = dialling()
    streams[1]!.destroy()
    expect(link.state).toBe('connecting')
    vi.advanceTimersByTime(13_000)
    expect([link.state, closed()]).toEqual(['failed', [true, true, true, true]])
  })

  it('leaves no hedge when the link is closed', () => {
    const { link, closed } = dialling()
    link.close()
    vi.advanceTimersByTime(30_000)
    expect(closed()).toEqual([true, true, true])
  })

  it('is not hedged between members', () => {
    expect(dialling(PEER_CHANNEL).streams).toHaveLength(1)
  })
})

it('dials an avoided address last', async () => {
  const server = createServer((socket) => socket.destroy())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const addresses = ['127.0.0.2', '127.0.0.1']
  const find = vi.spyOn(SYSTEM_RESOLVER, 'find').mockResolvedValue({ addresses, isStale: false })
  // Only Linux has a second loopback address. Elsewhere the dial can reach only the first.
  const other = createServer((socket) => socket.destroy()).on('error', () => {})
  other.listen(port, '127.0.0.2')
  const target = { authority: `member:${port}`, tls: null, avoided: [`127.0.0.2:${port}`] }
  const stream = dialSocket(target, () => stream.destroy())
  await new Promise((resolve) => stream.onClose(resolve))
  find.mockRestore()
  for (const one of [server, other]) one.close()
  expect([stream.reached?.authority, stream.hasAlternatives]).toEqual([`127.0.0.1:${port}`, true])
})

it('doubles the interval of its pings after too_many_pings', () => {
  const { streams, use } = linked()
  use()
  const payload = Buffer.concat([
    Buffer.from('000000000000000b', 'hex'),
    Buffer.from('too_many_pings'),
  ])
  streams[0]!.receive(rawFrame(TYPE.GOAWAY, 0, 0, payload))
  const { connection } = use()
  Object.defineProperty(connection.streams, 'size', { value: 1 })
  const ping = vi.spyOn(connection.pings, 'send')
  vi.advanceTimersByTime(2 * CHANNEL_LIMITS.keepaliveMs - 1)
  expect(ping).not.toHaveBeenCalled()
  vi.advanceTimersByTime(1)
  expect(ping).toHaveBeenCalledOnce()
})

describe('a connection keeps the process alive', () => {
  it('if a call begins while it connects', () => {
    const { link, streams } = linked()
    link.open(() => {})
    link.use(1)
    streams[0]!.accept()
    expect(streams[0]!.holdsProcess).toBe(true)
  })

  it('not if its last call ends while it connects', () => {
    const { link, streams } = linked()
    link.use(1)
    link.open(() => {})
    link.use(-1)
    streams[0]!.accept()
    expect(streams[0]!.holdsProcess).toBe(false)
  })

  it('not without a call, if Node has replaced the handle for a second address', () => {
    const { link, streams } = linked()
    link.open(() => {})
    streams[0]!.holdsProcess = true
    streams[0]!.accept()
    expect(streams[0]!.holdsProcess).toBe(false)
  })

  it('not while it drains only background calls', () => {
    const { link, streams, use } = linked()
    link.use(1)
    use()
    link.redial()
    link.use(-1)
    expect(streams[0]!.holdsProcess).toBe(false)
  })
})
