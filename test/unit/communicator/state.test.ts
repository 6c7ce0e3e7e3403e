/** Parts of snapshots between two communicators, with partitions and limits. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { StateRequest, StateResponse } from '../../../src/gen/quorate/peer/v1/peer.js'
import { connect } from '../../../src/rpc/channel.js'
import { makeHello } from '../../../src/rpc/communicator/handshake.js'
import type { PartsHost } from '../../../src/rpc/communicator/types.js'
import { peer } from '../../../src/rpc/services.js'
import type { Channel } from '../../../src/rpc/types.js'
import { freePorts } from '../../support/ports.js'
import { addresses, others, Seen, TestNode } from './support.js'

const SNAPSHOT = new Uint8Array(32).fill(7)
const name = (i: number): Uint8Array => new Uint8Array(32).fill(i)

type Told = Parameters<Parameters<PartsHost['asked']>[2]>[0]

let a: TestNode
let b: TestNode
let asked: Seen<{ part: number; answer: (told: Told) => void }>
let answered: Seen<string>
let channel: Channel | null = null

beforeEach(async () => {
  const all = addresses(await freePorts(2))
  const [pa, pb] = [...all.values()].map((address) => Number(address.split(':')[1]))
  asked = new Seen()
  answered = new Seen()
  a = await new TestNode('n1', pa ?? 0, others(all, 'n1'), {
    parts: {
      asked: () => {},
      answered: (from, part, data) => answered.add(`${from} ${part[0]} ${data?.length ?? 'none'}`),
    },
  }).start()
  b = await new TestNode('n2', pb ?? 0, others(all, 'n2'), {
    limits: { snapshotBytesPerSecond: 1_000_000, frameBytes: 100_000 },
    parts: {
      asked: (_snapshot, part, answer) => asked.add({ part: part[0] ?? 0, answer }),
      answered: () => {},
    },
  }).start()
  await Promise.all([a.reaches(b), b.reaches(a)])
})
afterEach(async () => {
  channel?.close()
  channel = null
  await Promise.all([a.stop(), b.stop()])
})

const ask = (i: number): void => a.communicator.askPart('n2', SNAPSHOT, name(i))

describe('a part of a snapshot', () => {
  test('is requested, and answered with bytes or as missing, or not answered', async () => {
    ask(1)
    ask(2)
    ask(3)
    await asked.count(3)
    asked.all[2]?.answer({ part: new Uint8Array(5) })
    asked.all[0]?.answer(null)
    asked.all[1]?.answer({ part: null })
    await answered.count(2)
    expect(answered.all).toEqual(['n2 3 5', 'n2 2 none'])
  })

  test('is requested from a peer that was added after the start', async () => {
    await a.stop()
    a = await new TestNode('n1', a.port, new Map()).start()
    a.communicator.setPeers(new Map([['n2', `127.0.0.1:${b.port}`]]))
    ask(1)
    expect(a.counter('dropped_unknown')).toBe(0)
    await asked.count(1)
  })

  test('is not requested from a blocked peer, and does not connect to it', async () => {
    a.communicator.setPartition(['n2'])
    ask(1)
    expect(a.counter('dropped_blocked')).toBe(1)
    a.communicator.setPartition([])
    ask(2)
    await asked.count(1)
    expect(asked.all[0]?.part).toBe(2)
  })

  test('is not answered to a peer that was blocked meanwhile', async () => {
    ask(1)
    await asked.count(1)
    b.communicator.setPartition(['n1'])
    asked.all[0]?.answer({ part: new Uint8Array(5) })
    expect(b.counter('dropped_blocked')).toBe(1)
    b.communicator.setPartition([])
    ask(1)
    await asked.count(2)
    asked.all[1]?.answer({ part: new Uint8Array(6) })
    await answered.count(1)
    expect(answered.all).toEqual(['n2 1 6'])
  })

  test('is requested once at a time, within a limit of concurrent requests', async () => {
    for (let i = 0; i < 40; i++) ask(i)
    for (let i = 0; i < 40; i++) ask(i)
    await asked.count(32)
    expect(new Set(asked.all.map(({ part }) => part)).size).toBe(32)
    // Now another part can be requested, but none that is already in progress.
    asked.all[0]?.answer({ part: null })
    await answered.count(1)
    ask(39)
    await asked.count(33)
    expect(new Set(asked.all.slice(1).map(({ part }) => part)).size).toBe(32)
    expect(asked.all).toHaveLength(33)
  })

  test('respects the rate of snapshots', async () => {
    const began = performance.now()
    for (let i = 0; i < 5; i++) ask(i)
    await asked.count(5)
    for (const { answer } of asked.all) answer({ part: new Uint8Array(100_000) })
    await answered.count(5)
    // The first is sent at once, the fifth after four tenths of a second.
    expect(performance.now() - began).toBeGreaterThan(350)
  })

  test('is requested on a new stream when the old one has ended', async () => {
    ask(1)
    await asked.count(1)
    a.communicator.leaveParts('n2')
    ask(2)
    await asked.count(2)
    asked.all[1]?.answer({ part: new Uint8Array(5) })
    await answered.count(1)
    // The answer to the closed stream is not sent.
    asked.all[0]?.answer({ part: new Uint8Array(5) })
    expect(answered.all).toEqual(['n2 2 5'])
  })
})

test('a peer that requests many parts does not delay another', { tags: 'slow' }, async () => {
  const all = addresses(await freePorts(3))
  const portOf = (id: string): number => Number(all.get(id)?.split(':')[1])
  const questions = new Seen<(told: Told) => void>()
  const server = await new TestNode('n3', portOf('n3'), others(all, 'n3'), {
    limits: { snapshotBytesPerSecond: 10_000_000, frameBytes: 100_000 },
    parts: { asked: (_, __, answer) => questions.add(answer), answered: () => {} },
  }).start()
  const got = new Seen<string>()
  const asking: TestNode[] = []
  for (const id of ['n1', 'n2']) {
    const parts: PartsHost = { asked: () => {}, answered: () => got.add(id) }
    const node = await new TestNode(id, portOf(id), others(all, id), { parts }).start()
    await node.reaches(server)
    for (let i = 0; i < 30; i++) node.communicator.askPart('n3', SNAPSHOT, name(i))
    asking.push(node)
  }
  await questions.count(60)
  for (const answer of questions.all) answer({ part: new Uint8Array(100_000) })
  await got.count(60)
  const runs = got.all.join('').match(/(n1)+|(n2)+/g) ?? []
  expect(Math.max(...runs.map((run) => run.length / 2))).toBeLessThan(8)
  await Promise.all([...asking, server].map((node) => node.stop()))
})

describe('a stream for parts', () => {
  async function endOf(...messages: StateRequest['content'][]): Promise<string> {
    channel = connect(`127.0.0.1:${b.port}`)
    const stream = channel.stream(peer.state)
    const heard = new Seen<StateResponse>()
    stream.onMessage((message) => heard.add(message))
    const ended = new Promise<string>((resolve) =>
      stream.onClose((error) => resolve(error?.message ?? 'OK')),
    )
    for (const content of messages) stream.write({ content })
    return ended
  }
  const identity = {
    clusterId: 'c1',
    nodeId: 'n1',
    uid: 'u-n1',
    incarnation: 1,
    protocol: 'raft',
    groupId: 0,
  } as const
  const hello = (of: Partial<typeof identity> = {}) => ({
    $case: 'hello' as const,
    value: makeHello({ ...identity, ...of } as typeof identity, 'n2', () => new Uint8Array(0)),
  })

  test('begins with an accepted Hello', async () => {
    const part = { $case: 'part' as const, value: { snapshot: SNAPSHOT, part: name(1) } }
    expect(await endOf(part)).toContain('out of order')
    expect(await endOf(hello({ clusterId: 'c2' } as never), part)).toBe('OK')
    expect(asked.all).toEqual([])
  })

  test('ends at an invalid name of a part', async () => {
    const part = { $case: 'part' as const, value: { snapshot: SNAPSHOT, part: new Uint8Array(31) } }
    expect(await endOf(hello(), part)).toContain('malformed part request')
    expect(asked.all).toEqual([])
  })
})
