/** Published attacks on HTTP/2 servers, and random frames. */
import { describe, expect, test } from 'vitest'
import { nextInt, pick, type RandomState, seededRandom } from '../../../../src/base/random.js'
import { rawFrame, rawHeaders, reset, TYPE } from '../raw-frames.js'
import { drain, RawServer, REQUEST, verdictOf } from './peers.js'

const CALM = 'GOAWAY 11'
const CONNECTIONS = 500
const PING = rawFrame(TYPE.PING, 0, 0, Buffer.alloc(8))
const ZERO = Buffer.alloc(4)

/** Sends the frames repeatedly until the server reacts. Returns its reaction and the number of repetitions. */
function repeat(server: RawServer, most: number, next: (i: number) => Buffer[]): [string, number] {
  for (let i = 0; i < most; i++) {
    const verdict = verdictOf(server.say(...next(i)).filter(({ type }) => type === TYPE.GOAWAY))
    if (verdict !== null) return [verdict, i]
  }
  return ['none', most]
}

describe('floods end the connection with ENHANCE_YOUR_CALM', () => {
  const open = new RawServer().request(1, 4)
  test.each<[string, number, (server: RawServer, i: number) => Buffer[]]>([
    [
      'rapid reset (CVE-2023-44487)',
      1_001,
      (server, i) => [server.request(2 * i + 3), reset(2 * i + 3, 8)],
    ],
    [
      'resets that the server is made to send (CVE-2025-8671)',
      1_001,
      (server, i) => [server.request(2 * i + 3), rawFrame(TYPE.WINDOW_UPDATE, 0, 2 * i + 3, ZERO)],
    ],
    ['malformed requests', 1_001, (server, i) => [server.request(2 * i + 3, 5, { te: 'x' })]],
    ['PING (CVE-2019-9512)', 20_001, () => [PING]],
    ['SETTINGS (CVE-2019-9515)', 2_001, () => [rawFrame(TYPE.SETTINGS, 0, 0)]],
    ['empty DATA (CVE-2019-9518)', 20_001, () => [rawFrame(TYPE.DATA, 0, 1)]],
    ['PRIORITY (CVE-2019-9513)', 20_001, () => [rawFrame(TYPE.PRIORITY, 0, 1, Buffer.alloc(5))]],
    ['unknown frames', 20_001, () => [rawFrame(99, 0, 0)]],
  ])('%s', (_, most, next) => {
    const server = new RawServer()
    server.say(open)
    const [verdict, count] = repeat(server, most, (i) => next(server, i))
    expect(verdict).toBe(CALM)
    expect(count).toBeGreaterThan(most / 2)
  })

  test('but not at a pace that a client may need', { tags: 'slow' }, () => {
    const server = new RawServer()
    const [verdict] = repeat(server, 100_000, () => {
      server.now += 0.1
      return [PING]
    })
    expect(verdict).toBe('none')
  })
})

test('streams above the limit are rejected, and the connection is closed if they continue', () => {
  const server = new RawServer()
  const [verdict, count] = repeat(server, 5_000, (i) => [server.request(2 * i + 1, 4)])
  expect([verdict, server.requests.length]).toEqual([CALM, 10])
  expect(count).toBeGreaterThan(900)
})

test.each([0, 100])(
  'rejects CONTINUATION of %i bytes without an end (CVE-2024-27316)',
  (length) => {
    const server = new RawServer()
    server.say(rawFrame(TYPE.HEADERS, 0, 1, Buffer.alloc(length)))
    const more = rawFrame(TYPE.CONTINUATION, 0, 1, Buffer.alloc(length))
    const [verdict, count] = repeat(server, 2_000, () => [more])
    expect(verdict).toBe(CALM)
    expect(count).toBeLessThan(1_100)
  },
)

test('limits the size of decompressed headers (HPACK bomb)', () => {
  const server = new RawServer()
  const large = Buffer.concat([rawHeaders(REQUEST), Buffer.from([0x40, 1, 0x61, 0x7f, 0xa1, 0x1e])])
  server.say(rawFrame(TYPE.HEADERS, 5, 1, Buffer.concat([large, Buffer.alloc(4_000, 'x')])))
  const bomb = Buffer.concat([rawHeaders(REQUEST), Buffer.alloc(16_000, 0xbe)])
  server.say(rawFrame(TYPE.HEADERS, 5, 3, bomb))
  expect(server.connection.error).toBeNull()
  expect(server.requests.length).toBe(2)
})

test('limits unread answers to PING', () => {
  const server = new RawServer()
  for (let i = 0; i < 10_000 && server.connection.error === null; i++)
    server.connection.receive(PING)
  expect(server.connection.error?.code).toBe(11)
  expect(drain(server.connection).length).toBeLessThan(70_000)
})

test('holds back answers with a window of zero, and drops them at a reset (CVE-2019-9517)', () => {
  const server = new RawServer()
  server.say(rawFrame(TYPE.SETTINGS, 0, 0, Buffer.from([0, 4, 0, 0, 0, 0])), server.request(1))
  const [asked] = server.requests
  asked?.stream.send({ common: [{ name: ':status', value: '200' }] })
  asked?.stream.write(Buffer.alloc(1_000))
  asked?.stream.end()
  expect(server.say().map(({ type }) => type)).toEqual([TYPE.HEADERS])
  // A window that opens byte by byte lets the answer out byte by byte, and no faster.
  const more = rawFrame(TYPE.WINDOW_UPDATE, 0, 1, Buffer.from([0, 0, 0, 1]))
  expect(server.say(more).map(({ payload }) => payload.length)).toEqual([1])
  server.say(reset(1, 8))
  expect([asked?.stream.data, server.connection.streams.size]).toEqual([null, 0])
})

describe('any frames in any order', () => {
  const below = (random: RandomState, bound: number) => nextInt(random, 0, bound - 1)
  const bytes = (random: RandomState, length: number) =>
    Buffer.from(Array.from({ length }, () => below(random, 256)))

  function someFrame(random: RandomState, server: RawServer): Buffer {
    const asked = 2 * below(random, Math.max(1, server.requests.length)) + 1
    const flags = pick(random, [0, 0, 1])
    const number = () => Buffer.from([0, 0, below(random, 9), below(random, 256)])
    const usual = [
      () => server.request(2 * server.requests.length + 1, flags | 4),
      () => rawFrame(TYPE.DATA, flags, asked, bytes(random, below(random, 40))),
      () => rawFrame(TYPE.DATA, 8, asked, Buffer.from([2, 1, 1, 0, 0])),
      () => rawFrame(TYPE.WINDOW_UPDATE, 0, pick(random, [0, asked]), number()),
      () => rawFrame(TYPE.SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, 4]), number()])),
      () => reset(asked, below(random, 20)),
    ]
    if (server.requests.length === 0) return server.request(1, 4)
    if (below(random, 12) > 0) return pick(random, [usual[0], usual[0], ...usual])?.() ?? PING
    const payload = bytes(random, pick(random, [0, 4, 5, 6, 8, 30]))
    const odd = rawFrame(below(random, 11), below(random, 256), below(random, 9), payload)
    return below(random, 5) === 0 ? payload : odd
  }

  /** What handlers might do at any time. */
  function someAnswer(random: RandomState, { requests }: RawServer): void {
    const asked = requests[below(random, requests.length + 1)]
    if (asked === undefined || asked.stream.isClosed || asked.stream.isEnding) return
    const { stream } = asked
    pick(random, [
      () => stream.pause(),
      () => stream.resume(),
      () => stream.reset(8),
      () => {
        stream.send({ common: [{ name: ':status', value: '200' }] })
        stream.write(Buffer.alloc(below(random, 99_999)))
        stream.end()
      },
    ])()
  }

  test.each([1, 2, 3])('seed %i: streams and memory stay limited', { tags: 'slow' }, (seed) => {
    const random = seededRandom(seed)
    let failed = 0
    for (let i = 0; i < CONNECTIONS; i++) {
      const server = new RawServer()
      for (let left = below(random, 20); left > 0 && server.connection.error === null; left--) {
        server.say(someFrame(random, server))
        someAnswer(random, server)
        expect(server.connection.streams.size).toBeLessThanOrEqual(10)
      }
      if (server.connection.error !== null) failed++
      server.connection.close(8)
      // Each stream has ended exactly once, as its last event.
      for (const { user } of server.requests)
        expect(user.events.findIndex((event) => event.startsWith('closed'))).toBe(
          user.events.length - 1,
        )
    }
    // If most connections failed at once, the test would cover little.
    expect(failed / CONNECTIONS).toBeGreaterThan(0.2)
    expect(failed / CONNECTIONS).toBeLessThan(0.8)
  })
})
