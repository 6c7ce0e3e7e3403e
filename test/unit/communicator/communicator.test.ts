import { once } from 'node:events'
import { createServer as listenOn, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { RefusalCode } from '../../../src/gen/quorate/peer/v1/peer.js'
import { connect } from '../../../src/rpc/channel.js'
import { makeHello, makeReply } from '../../../src/rpc/communicator/handshake.js'
import type { CommunicatorOptions } from '../../../src/rpc/communicator/types.js'
import { PEER_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { createServer } from '../../../src/rpc/server.js'
import { peer } from '../../../src/rpc/services.js'
import { streaming } from '../../../src/rpc/types.js'
import { freePorts } from '../../support/ports.js'
import { addresses, others, Seen, TestNode } from './support.js'

let all: Map<string, string>
let ports: number[]
let running: TestNode[]

beforeEach(async () => {
  ports = await freePorts(3)
  all = addresses(ports)
  running = []
})
afterEach(async () => {
  await Promise.all(running.map((node) => node.stop()))
})

/** Waits for a condition that has no event. */
function until(holds: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    const timer = setInterval(() => {
      if (!holds()) return
      clearInterval(timer)
      resolve()
    }, 5)
  })
}

type Options = ConstructorParameters<typeof TestNode>[3]

async function node(id: string, options: Options = {}): Promise<TestNode> {
  const port = Number(all.get(id)?.split(':')[1])
  const made = new TestNode(id, port, others(all, id), options)
  running.push(made)
  return made.start()
}

async function pair(options: Options = {}): Promise<[TestNode, TestNode]> {
  all.delete('n3')
  const a = await node('n1', options)
  const b = await node('n2', options)
  await Promise.all([a.reaches(b), b.reaches(a)])
  return [a, b]
}

const fast: Options = { limits: { backoffMsMin: 5, backoffMsMax: 20 } }

describe('messages', () => {
  test('reach every peer in order, under the id of their sender', async () => {
    const nodes = [await node('n1'), await node('n2'), await node('n3')]
    for (const from of nodes) for (const to of nodes) if (from !== to) await from.reaches(to)
    for (const from of nodes)
      for (const to of nodes) for (let i = 0; i < 20; i++) if (from !== to) from.send(to, String(i))
    for (const to of nodes) {
      await to.messages.count(40)
      for (const from of nodes) {
        if (from === to) continue
        const mine = to.messages.all.filter((text) => text.startsWith(`${from.id}: `))
        expect(mine).toEqual(Array.from({ length: 20 }, (_, i) => `${from.id}: ${i}`))
      }
    }
  })

  test('of one turn are sent in one frame', async () => {
    const [a, b] = await pair()
    for (let i = 0; i < 100; i++) a.send(b, 'x')
    await b.messages.count(100)
    expect(a.counter('frames_sent')).toBe(1)
    expect(a.counter('messages_sent')).toBe(100)
  })

  test('are counted by peer, including those without a stream', async () => {
    const trips = new Seen<string>()
    const onRoundTrip = (peer: string, seconds: number) => trips.add(`${peer} ${seconds > 0}`)
    const [a, b] = await pair({ onRoundTrip, limits: { probeMs: 20 } })
    a.send(b, 'x'.repeat(10))
    await b.messages.count(1)
    const [bytes] = b.messages.all.map((text) => text.length)
    expect(a.communicator.traffic()).toMatchObject([
      { id: 'n2', connected: true, bytesReceived: 0, sendsFailed: 0, disconnects: 0 },
    ])
    expect(a.communicator.traffic()[0]?.bytesSent).toBe(b.communicator.traffic()[0]?.bytesReceived)
    expect(a.communicator.traffic()[0]?.bytesSent).toBeLessThanOrEqual(bytes ?? 0)
    // The round-trip time of an open stream is measured repeatedly.
    await trips.until((all) => all.filter((trip) => trip === 'n2 true').length >= 2)
    await b.stop()
    await until(() => !a.communicator.connected('n2'))
    a.send(b, 'y')
    expect(a.communicator.traffic()[0]?.sendsFailed).toBe(1)
    expect(a.communicator.traffic()).toMatchObject([{ connected: false, disconnects: 1 }])
  })

  test('larger than a frame are sent alone, and those above the limit are dropped', async () => {
    const [a, b] = await pair({ limits: { frameBytes: 1_000, messageBytesMax: 100_000 } })
    a.send(b, 'y'.repeat(100_000))
    a.send(b, 'z'.repeat(100_001))
    a.send(b, 'end')
    await b.messages.count(2)
    expect(b.messages.all.map((text) => text.length)).toEqual([100_004, 7])
    expect(a.counter('frames_sent')).toBe(2)
    expect(a.counter('dropped_oversize')).toBe(1)
  })

  test('beyond the limits of the queue are dropped, newest first', async () => {
    const [a, b] = await pair({ limits: { queuedMessagesMax: 10, queuedBytesMax: 5_000 } })
    for (let i = 0; i < 15; i++) a.send(b, String(i))
    await b.messages.count(10)
    expect(b.messages.all).toEqual(Array.from({ length: 10 }, (_, i) => `n1: ${i}`))
    expect(a.counter('dropped_full')).toBe(5)
    a.send(b, 'a'.repeat(4_000))
    a.send(b, 'b'.repeat(2_000))
    a.send(b, 'c'.repeat(900))
    await b.messages.count(12)
    expect(b.messages.all.slice(10).map((text) => text[4])).toEqual(['a', 'c'])
    expect(a.counter('dropped_full')).toBe(6)
  })

  test('to unknown peers or without a stream are dropped and counted', async () => {
    const a = await node('n1')
    a.send('n9', 'x')
    a.send('n2', 'x')
    expect(a.counter('dropped_unknown')).toBe(1)
    expect(a.counter('dropped_disconnected')).toBe(1)
  })
})

describe('connections', () => {
  test('a restarted peer is connected again, and both sides notice the restart', async () => {
    const [a, b] = await pair(fast)
    await b.stop()
    // Once for each of the two streams between them.
    await a.gone.count(2)
    expect(a.gone.all).toEqual(['n2', 'n2'])
    expect(a.communicator.connected('n2')).toBe(false)
    const again = await node('n2', fast)
    await Promise.all([a.reaches(again), again.reaches(a)])
    a.send(again, 'after')
    again.send(a, 'back')
    await again.messages.count(1)
    await a.messages.count(1)
    expect(again.messages.all).toEqual(['n1: after'])
    expect(a.messages.all).toEqual(['n2: back'])
  })

  test('an unreachable peer is logged once for each reason', async () => {
    const [a, b] = await pair(fast)
    await b.stop()
    await a.gone.count(2)
    await until(() => a.counter('dials') >= 6)
    const again = await node('n2', fast)
    await a.reaches(again)
    const connected = a.events.all.findIndex(({ type }) => type === 'peer-connected')
    const reasons = a.events.all
      .slice(connected)
      .flatMap((event) => ('reason' in event ? [event.reason] : []))
    expect(reasons).toContain('connection refused')
    expect(new Set(reasons).size).toBe(reasons.length)
    expect(a.events.all.at(-1)?.type).toBe('peer-connected')
  })

  test('an unresponsive port is given up after a timeout and connected again', async () => {
    all.delete('n3')
    const dials = new Seen<Socket>()
    const listener = listenOn((socket) => dials.add(socket))
    listener.listen(ports[1], '127.0.0.1')
    await once(listener, 'listening')
    const a = await node('n1', { limits: { ...fast?.limits, handshakeMsMax: 50 } })
    await dials.count(3)
    expect(a.events.all).toContainEqual({
      type: 'peer-unreachable',
      peer: 'n2',
      reason: 'no answer to the handshake',
    })
    for (const socket of dials.all) socket.destroy()
    await a.stop()
    await new Promise((resolve) => listener.close(resolve))
  })

  test('a peer that accepts the connection has ten seconds to answer', async () => {
    all.delete('n3')
    const dials = new Seen<Socket>()
    const listener = listenOn((socket) => dials.add(socket))
    listener.listen(ports[1], '127.0.0.1')
    await once(listener, 'listening')
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    try {
      const a = await node('n1')
      await dials.count(1)
      vi.advanceTimersByTime(9_900)
      await new Promise(setImmediate)
      expect(a.events.all).toEqual([])
      vi.advanceTimersByTime(100)
      await a.events.count(1)
      expect(a.events.all).toMatchObject([{ reason: 'no answer to the handshake' }])
    } finally {
      vi.useRealTimers()
    }
    for (const socket of dials.all) socket.destroy()
    await new Promise((resolve) => listener.close(resolve))
  })

  test('a new stream of a peer replaces the old one', async () => {
    all.delete('n3')
    const b = await node('n2')
    const first = await node('n1')
    await first.reaches(b)
    first.send(b, 'old')
    await b.messages.count(1)
    // The same node at another address, as after a restart while the old connection still exists.
    const [port] = await freePorts(1)
    const second = new TestNode('n1', port ?? 0, others(all, 'n1'))
    running.push(second)
    await second.start()
    await second.reaches(b)
    // The new node's own stream counts now, and the first node's stream is closed.
    await first.gone.until((gone) => gone.includes('n2'))
    await first.communicator.close()
    second.send(b, 'new')
    await b.messages.count(2)
    expect(b.messages.all).toEqual(['n1: old', 'n1: new'])
  })

  test('both sides exchange identity and bootstrap, again when the bootstrap changes', async () => {
    const [a, b] = await pair()
    // Once from the stream that it opened, and once from the peer's.
    await a.hellos.until((hellos) => hellos.filter((h) => h === 'n2 u-n2 boot of n2').length >= 2)
    await b.hellos.until((hellos) => hellos.filter((h) => h === 'n1 u-n1 boot of n1').length >= 2)
    a.communicator.setBootstrap(() => Buffer.from('changed'))
    await b.hellos.until((hellos) => hellos.includes('n1 u-n1 changed'))
    // The reply to a Hello contains the current bootstrap.
    b.communicator.setBootstrap(() => Buffer.from('too'))
    await a.hellos.until((hellos) => hellos.includes('n2 u-n2 too'))
    a.send(b, 'still')
    await b.messages.count(1)
  })

  test('a peer is reached although the bootstrap changes before each of its answers', async () => {
    all.delete('n3')
    const identity = { clusterId: 'c1', protocol: 'raft', groupId: 0 } as const
    const far = { ...identity, nodeId: 'n2', uid: 'u-n2', incarnation: 1 }
    let a: TestNode | null = null
    let told = 0
    const exchange = streaming(peer.exchange, (stream) => {
      stream.onMessage(({ content }) => {
        if (content?.$case !== 'hello') return
        // As on a slow link with a member that restarts repeatedly.
        if (told < 20) a?.communicator.setBootstrap(() => Buffer.from(`change ${++told}`))
        const reply = makeReply(far, content.value, () => Buffer.from('far'), null)
        stream.write({ hello: reply })
      })
    })
    const server = createServer({ routes: [exchange], limits: PEER_PORT_LIMITS })
    await server.listen('127.0.0.1', ports[1] ?? 0)
    a = await node('n1', fast)
    await a.reaches('n2')
    expect(told).toBe(1)
    await a.stop()
    await server.close(0)
  })

  test('a peer that connects to us is connected at once, without waiting for the backoff', async () => {
    all.delete('n3')
    const slow: Options = { limits: { backoffMsMin: 600_000, backoffMsMax: 600_000 } }
    const a = await node('n1', slow)
    await a.events.until((events) => events.some(({ type }) => type === 'peer-unreachable'))
    const b = await node('n2', slow)
    await Promise.all([a.reaches(b), b.reaches(a)])
  })

  test('a peer that accepts and disconnects is connected with growing delays', async () => {
    all.delete('n3')
    const far = { clusterId: 'c1', nodeId: 'n2', uid: 'u-n2', incarnation: 1 } as const
    const dials = new Seen<number>()
    const exchange = streaming(peer.exchange, (stream) => {
      dials.add(performance.now())
      stream.onMessage(({ content }) => {
        if (content?.$case !== 'hello') return
        const identity = { ...far, protocol: 'raft', groupId: 0 } as const
        stream.write({ hello: makeReply(identity, content.value, () => Buffer.from('far'), null) })
        stream.end()
      })
    })
    const server = createServer({ routes: [exchange], limits: PEER_PORT_LIMITS })
    await server.listen('127.0.0.1', ports[1] ?? 0)
    const a = await node('n1', { limits: { backoffMsMin: 10, backoffMsMax: 2_000 } })
    await dials.count(8)
    // The delay has doubled seven times, minus the random part.
    expect((dials.all[7] ?? 0) - (dials.all[6] ?? 0)).toBeGreaterThan(300)
    await a.stop()
    await server.close(0)
  })

  test('before the cluster has formed only handshakes are exchanged', async () => {
    const [a, b] = await pair({ formed: false })
    a.send(b, 'early')
    expect(a.counter('dropped_unformed')).toBe(1)
    const members = ['n1', 'n2'].map((id) => ({ id, uid: `u-${id}` }))
    a.communicator.setFormed(members)
    // The peer has not formed yet, so it drops messages.
    a.send(b, 'too early')
    a.communicator.setBootstrap(() => Buffer.from('formed'))
    await b.hellos.until((hellos) => hellos.includes('n1 u-n1 formed'))
    a.communicator.setBootstrap(() => Buffer.from('formed indeed'))
    await b.hellos.until((hellos) => hellos.includes('n1 u-n1 formed indeed'))
    expect(b.counter('dropped_unformed')).toBe(1)
    b.communicator.setFormed(members)
    a.send(b, 'now')
    await b.messages.count(1)
    expect(b.messages.all).toEqual(['n1: now'])
  })

  test.each<[string, Partial<CommunicatorOptions['identity']>]>([
    ['cluster', { clusterId: 'c2' }],
    ['protocol', { protocol: 'pbft' }],
    ['group', { groupId: 7 }],
    ['member', { nodeId: 'n9' }],
    ['malformed', { uid: '' }],
  ])('another %s is rejected, and both sides report it once', async (code, identity) => {
    all.delete('n3')
    const b = await node('n2', fast)
    const a = new TestNode('n1', ports[0] ?? 0, others(all, 'n1'), { ...fast, identity })
    running.push(a)
    await a.start()
    await a.events.until((events) => events.some((e) => e.type === 'refused-by-peer'))
    await b.events.until((events) => events.some((e) => e.type === 'peer-refused'))
    // Further attempts are not logged again.
    await until(() => a.counter('dials') >= 5)
    const refused = a.events.all.filter((e) => e.type === 'refused-by-peer')
    expect(refused).toEqual([expect.objectContaining({ peer: 'n2', code })])
    const told = b.events.all.filter((e) => e.type === 'peer-refused')
    const known = identity.nodeId === undefined
    expect(told).toEqual([expect.objectContaining({ peer: known ? 'n1' : '?', code })])
    a.send(b, 'x')
    expect(a.counter('dropped_disconnected')).toBe(1)
    expect(b.hellos.all).toEqual([])
  })

  test("a stranger that uses a member's name does not fill the log", async () => {
    const b = await node('n2', fast)
    const channel = connect(`127.0.0.1:${b.port}`)
    const identity = { nodeId: 'n1', uid: 'x', incarnation: 1, protocol: 'raft', groupId: 0 }
    for (let i = 0; i < 30; i++) {
      const clusterId = i % 3 === 0 ? 'c2' : 'c1'
      const target = i % 3 === 1 ? 'n2' : `t${i}`
      const stream = channel.stream(peer.exchange)
      const over = new Promise((resolve) => stream.onClose(resolve))
      const value = makeHello({ ...identity, clusterId } as never, target, () => new Uint8Array(0))
      stream.write({ content: { $case: 'hello', value } })
      // The Hello for n2 is accepted, and the test ends that stream.
      if (target === 'n2') stream.end()
      await over
    }
    channel.close()
    expect(b.counter('refusals')).toBe(20)
    expect(b.events.all.filter((event) => event.type === 'peer-refused')).toEqual([
      expect.objectContaining({ peer: 'n1', code: 'cluster' }),
      expect.objectContaining({ peer: 'n1', code: 'target' }),
    ])
  })

  test("another node at a peer's address is rejected", async () => {
    const b = await node('n2', fast)
    const wrong = new Map([['n3', `127.0.0.1:${b.port}`]])
    const a = new TestNode('n1', ports[0] ?? 0, wrong, fast)
    running.push(a)
    await a.start()
    await a.events.until((events) => events.some((e) => e.type === 'refused-by-peer'))
    expect(a.events.all).toContainEqual(
      expect.objectContaining({ type: 'refused-by-peer', peer: 'n3', code: 'target' }),
    )
  })

  test('a wiped member is rejected, and learns the members of the formed cluster', async () => {
    all.delete('n3')
    const members = ['n1', 'n2'].map((id) => ({ id, uid: `u-${id}` }))
    const b = await node('n2', fast)
    b.communicator.setFormed(members)
    const wiped = await node('n1', { ...fast, formed: false, identity: { uid: 'fresh' } })
    await wiped.events.until((events) =>
      events.some((e) => e.type === 'refused-by-peer' && e.code === 'uid'),
    )
    await wiped.hellos.until((hellos) => hellos.includes('n2 u-n2 boot of n2'))
    // The wiped peer rejects this node as well.
    await b.events.until((events) =>
      events.some((e) => e.type === 'refused-by-peer' && e.code === 'uid'),
    )
    expect(b.communicator.connected('n1')).toBe(false)
    expect(b.hellos.all).toEqual([])
  })

  test("a rejection's details about a directory are limited by the size of a Hello", async () => {
    all.delete('n3')
    const far = { clusterId: 'c1', nodeId: 'n2', protocol: 'raft', groupId: 0 } as const
    const refusal = { code: RefusalCode.START, text: 'an old copy' }
    const exchange = streaming(peer.exchange, (stream) => {
      stream.onMessage(({ content }) => {
        if (content?.$case !== 'hello') return
        const identity = { ...far, uid: 'x'.repeat(60_000), incarnation: 1 }
        const reply = makeReply(identity, content.value, () => Buffer.from('far'), refusal)
        stream.write({ hello: reply })
        stream.end()
      })
    })
    const server = createServer({ routes: [exchange], limits: PEER_PORT_LIMITS })
    await server.listen('127.0.0.1', ports[1] ?? 0)
    const a = await node('n1', fast)
    await a.events.until((events) => events.some((event) => event.type === 'refused-by-peer'))
    expect(a.hellos.all).toEqual([])
    expect(a.events.all).toContainEqual(expect.objectContaining({ code: 'malformed' }))
    await a.stop()
    await server.close(0)
  })

  test('streams of a wiped member end when the members become known', async () => {
    all.delete('n3')
    const b = await node('n2', fast)
    const wiped = await node('n1', { ...fast, identity: { uid: 'fresh' } })
    await Promise.all([b.reaches(wiped), wiped.reaches(b)])
    b.communicator.setFormed([{ id: 'n1', uid: 'u-n1' }])
    await wiped.gone.count(1)
    await b.gone.count(2)
    expect(b.communicator.connected('n1')).toBe(false)
  })
})

describe('a member that was added while this node was away', () => {
  async function meet(mayBeNew: boolean, endpoint = `127.0.0.1:${ports[1]}`) {
    all = new Map([['n1', `127.0.0.1:${ports[0]}`]])
    const away = await node('n1', { mayBeNew: () => mayBeNew, wasRemoved: () => isRemoved })
    all.set('9@2', `127.0.0.1:${ports[1]}`)
    return [away, await node('9@2', { introduction: () => ({ endpoint, label: 'n4' }) })] as const
  }
  let isRemoved = false

  test('is a peer until the log has removed it', async () => {
    isRemoved = false
    const [away, added] = await meet(true)
    await away.reaches(added)
    away.communicator.setPeers(new Map())
    away.send(added, 'vote')
    await added.messages.count(1)
    isRemoved = true
    away.communicator.setPeers(new Map())
    expect(away.communicator.connected(added.id)).toBe(false)
  })

  test.each([
    ['accepted while it may have joined', true],
    ['refused while the log is current', false],
  ])('is %s, if the log has it without a data directory', async (_, mayBeNew) => {
    all = new Map(['n1', '9@2'].map((id, at) => [id, `127.0.0.1:${ports[at]}`]))
    const away = await node('n1', { mayBeNew: () => mayBeNew })
    away.communicator.setFormed([{ id: '9@2', uid: '' }])
    const added = await node('9@2')
    const isAnswer = ({ type }: { type: string }) => /^(peer-connected|refused-by-peer)$/.test(type)
    await added.events.until((all) => all.some(isAnswer))
    expect(added.communicator.connected('n1')).toBe(mayBeNew)
  })

  test.each([
    ['this node has a leader', false, undefined],
    ['its endpoint has no port', true, 'host'],
    ['its port does not exist', true, 'host:99999'],
  ])('is refused if %s', async (_, mayBeNew, endpoint) => {
    isRemoved = false
    const [, added] = await meet(mayBeNew, endpoint)
    await added.events.until((all) => all.some((one) => 'code' in one && one.code === 'member'))
  })
})
