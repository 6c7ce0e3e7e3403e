/** Messages and queues have a maximum size: large requests must not prevent smaller messages from arriving. */

import { describe, expect, it } from 'vitest'
import type { Request } from '../../../../src/consensus/contract.js'
import { encodeMessage } from '../../../../src/consensus/pbft/codec.js'
import type { Message } from '../../../../src/consensus/pbft/messages.js'
import { payloadOf } from '../../../../src/consensus/pbft/messages.js'
import { DEFAULT_OPTIONS } from '../../../../src/consensus/pbft/options.js'
import { PbftCluster, type PbftFlight } from '../../../support/pbft-cluster.js'

const MIB = 1024 * 1024
/** The largest message that a link between peers accepts. */
const MESSAGE_BYTES_MAX = 7 * MIB

function requests(count: number, bytes: number): Request[] {
  return Array.from({ length: count }, (_, i) => {
    const command = new Uint8Array(bytes)
    return { session: 1, seq: i + 1, ackedThrough: 0, command }
  })
}

/** Records the messages that a link accepts. */
function watch(cluster: PbftCluster): { sent: Message[] } {
  const seen: { sent: Message[] } = { sent: [] }
  cluster.tamper = (flight) => {
    seen.sent.push(flight.message)
    return encodeMessage(flight.message).length > MESSAGE_BYTES_MAX ? [] : [flight]
  }
  return seen
}

describe('a request that fits into no batch', () => {
  it.each([
    [MIB, 2 * MIB],
    [4 * MIB, MESSAGE_BYTES_MAX],
  ])('is dropped if a peer forwards it: batches of %i bytes', (batchBytesMax, bytes) => {
    const cluster = new PbftCluster(4, { batchBytesMax })
    const { sent } = watch(cluster)
    const largest = { ...requests(1, 1.5 * batchBytesMax)[0]!, seq: 2 }
    for (const request of [...requests(1, bytes), largest]) {
      const message = { type: 'Forward', requests: [request] } as const
      cluster.replica('n1').step({ type: 'Receive', from: 'n4', message })
    }
    cluster.settle()
    expect(sent.filter(({ type }) => type === 'PrePrepare').length).toBe(3)
    expect(cluster.timesExecuted(largest)).toBe(1)
  })
})

describe('a backup forwards', () => {
  it('ten large requests in messages of an accepted size, and they are executed', {
    tags: 'slow',
  }, () => {
    const cluster = new PbftCluster(4)
    const { sent } = watch(cluster)
    const asked = requests(10, 1.2 * MIB)
    cluster.replica('n3').step({ type: 'Propose', requests: asked, forward: true })
    cluster.settle()
    const forwards = sent.filter(({ type }) => type === 'Forward')
    for (const message of forwards) expect(encodeMessage(message).length).toBeLessThan(1.5 * MIB)
    for (const request of asked) expect(cluster.timesExecuted(request)).toBe(1)
  })

  it('more requests than fit into one message, at once', { tags: 'slow' }, () => {
    const cluster = new PbftCluster(4)
    const asked = requests(512, 1)
    cluster.replica('n3').step({ type: 'Propose', requests: asked, forward: true })
    cluster.settle()
    for (const request of asked) expect(cluster.timesExecuted(request)).toBe(1)
  })

  it('a limited number of waiting requests per tick, so that votes are not delayed', {
    tags: 'slow',
  }, () => {
    const cluster = new PbftCluster(4)
    const n3 = cluster.replica('n3')
    cluster.tamper = () => []
    n3.step({ type: 'Propose', requests: requests(10, 1.2 * MIB), forward: true })
    cluster.settle()
    const perTick: number[] = []
    for (let tick = 0; tick < 60; tick++) {
      const { sent } = watch(cluster)
      n3.tick()
      cluster.flights = []
      const bytes = sent.reduce((sum, message) => sum + encodeMessage(message).length, 0)
      perTick.push(bytes)
    }
    expect(Math.max(...perTick)).toBeGreaterThan(MIB)
    // For each of three peers.
    expect(Math.max(...perTick)).toBeLessThan(3 * 2.5 * MIB)
  })
})

/** The size of the forwarded requests that each replica receives. */
function forwarded(
  cluster: PbftCluster,
  more: (flight: PbftFlight) => boolean,
): Map<string, number> {
  const bytes = new Map<string, number>()
  cluster.tamper = (flight) => {
    const { to, message } = flight
    if (message.type === 'Forward')
      bytes.set(to, (bytes.get(to) ?? 0) + encodeMessage(message).length)
    return more(flight) ? [flight] : []
  }
  return bytes
}

const sum = (bytes: Map<string, number>): number => [...bytes.values()].reduce((a, b) => a + b, 0)

it('large requests each fill a batch, and three are proposed at once when the links have proved fast', () => {
  const cluster = new PbftCluster(4, { unpreparedIndices: 1, pipelineIndices: 8 })
  const [n1, asked] = [cluster.replica('n1'), requests(8, 1.2 * MIB)]
  n1.step({ type: 'Propose', requests: asked.slice(0, 2) })
  expect(n1.core.state.primary?.lastProposed).toBe(1)
  cluster.settle()
  n1.step({ type: 'Propose', requests: asked.slice(2) })
  expect(n1.core.state.primary?.lastProposed).toBe(2 + 3)
})

describe('forwarded requests', () => {
  const COPY = 10 * 1.2 * MIB
  /** As many open indices as in production. */
  const WIDE = { pipelineIndices: 16, windowIndices: 32, checkpointInterval: 16 }
  /** Allowance for names, lengths and similar fields. */
  const MORE = 1.01

  it('go to the primary once, and to no other replica while the view lasts', {
    tags: 'slow',
  }, () => {
    const cluster = new PbftCluster(4, WIDE)
    const bytes = forwarded(cluster, ({ message }) => message.type !== 'Commit')
    const asked = requests(10, 1.2 * MIB)
    cluster.replica('n3').step({ type: 'Propose', requests: asked, forward: true })
    cluster.settle()
    // The client repeats its requests.
    for (let tick = 0; tick < 9; tick++) {
      cluster.pass(1)
      cluster.replica('n3').step({ type: 'Propose', requests: asked, forward: true })
    }
    expect(cluster.replica('n3').core.state).toMatchObject({ view: 0, lastExecuted: 0 })
    expect([...bytes.keys()]).toEqual(['n1'])
    expect(sum(bytes)).toBeLessThan(COPY * MORE)
  })

  it.each([[['n3']], [['n3', 'n3', 'n3', 'n3']], [['n2', 'n3', 'n4']]])(
    'that %j lost on the way to a busy primary are executed in its view',
    { tags: 'slow' },
    (senders) => {
      const cluster = new PbftCluster(4, DEFAULT_OPTIONS)
      const [other, ...lost] = requests(1 + senders.length, 130 * 1024)
      for (const [at, id] of senders.entries())
        cluster.replica(id).step({ type: 'Propose', requests: [lost[at]!], forward: true })
      cluster.flights = []
      cluster.replica('n1').step({ type: 'Propose', requests: [other!] })
      // Without a reconnection, those of one flow are repeated one after the other.
      cluster.pass(new Set(senders).size === senders.length ? 250 : 350)
      for (const request of lost) expect(cluster.timesExecuted(request)).toBe(1)
      for (const id of cluster.ids) expect(cluster.replica(id).core.state.view).toBe(0)
    },
  )

  it.each([
    [4, 130 * 1024],
    [10, 1.2 * MIB],
    [1_000, 100],
  ])(
    'are all forwarded again after a reconnection: %i of %i bytes',
    { tags: 'slow' },
    (count, bytes) => {
      const cluster = new PbftCluster(4, DEFAULT_OPTIONS)
      cluster.meet()
      const [n3, lost] = [cluster.replica('n3'), requests(count, bytes)]
      n3.step({ type: 'Propose', requests: lost, forward: true })
      cluster.flights = []
      n3.step({ type: 'Tick', now: n3.now, nextDeadline: null, isReconnected: true })
      cluster.pass(10)
      expect(n3.core.state.waiting.size).toBe(0)
      expect(cluster.timesExecuted(lost.at(-1)!)).toBe(1)
    },
  )

  it('are all forwarded again once a closed connection from the primary is back', () => {
    const cluster = new PbftCluster(4, DEFAULT_OPTIONS)
    cluster.meet()
    const [n3, lost] = [cluster.replica('n3'), requests(4, 130 * 1024)]
    n3.step({ type: 'Propose', requests: lost, forward: true })
    cluster.flights = []
    n3.step({ type: 'Tick', now: n3.now, nextDeadline: null, disconnected: ['n1'] })
    cluster.pass(15)
    for (const request of lost) expect(cluster.timesExecuted(request)).toBe(1)
  })

  it('reach a busy primary after a loss, although the other backups hold older ones', {
    tags: 'slow',
  }, () => {
    const cluster = new PbftCluster(4, DEFAULT_OPTIONS)
    cluster.meet()
    const [lost, backlog, held] = [5, 130, 300].map((kib, at) => [
      { ...cluster.request(), session: at + 1, command: new Uint8Array(kib * 1024) },
    ])
    cluster.replica('n2').step({ type: 'Propose', requests: lost!, forward: true })
    cluster.flights = []
    cluster.replica('n1').step({ type: 'Propose', requests: backlog! })
    cluster.pass(40)
    for (const id of ['n3', 'n4']) cluster.replica(id).step({ type: 'Propose', requests: held! })
    cluster.pass(200)
    expect(cluster.timesExecuted(lost![0]!)).toBe(1)
    for (const id of cluster.ids) expect(cluster.replica(id).core.state.view).toBe(0)
  })

  it('with a silent primary go to it, to all once and to the next one, and are executed', {
    tags: 'slow',
  }, () => {
    const cluster = new PbftCluster(4, WIDE)
    cluster.replica('n1').crash()
    const bytes = forwarded(cluster, () => true)
    const asked = requests(10, 1.2 * MIB)
    cluster.replica('n3').step({ type: 'Propose', requests: asked, forward: true })
    cluster.pass(60)
    for (const request of asked) expect(cluster.timesExecuted(request)).toBe(1)
    expect(cluster.replica('n2').core.state.view).toBe(1)
    // One request each tick, so that the first is due again before the view ends.
    expect(bytes.get('n4')).toBeLessThan(1.1 * COPY * MORE)
    expect(bytes.get('n2')).toBeLessThan(2.1 * COPY * MORE)
    // The two replicas that received them forward them to the old primary as well.
    expect(sum(bytes)).toBeLessThan(6 * COPY * MORE)
  })

  it('that a client sent to all replicas go to no other, and may take three timeouts while there is progress', {
    tags: 'slow',
  }, () => {
    const patient = { requestTicks: 41, viewChangeTicksMax: 400 }
    const cluster = new PbftCluster(4, { ...WIDE, ...patient })
    let committed = 0
    const bytes = forwarded(
      cluster,
      ({ message }) => message.type !== 'Commit' || message.index <= committed,
    )
    const asked = requests(10, 1.2 * MIB)
    // The client sends to one replica before the proposals arrive, and to the other after them.
    for (const id of ['n2', 'n1']) cluster.replica(id).step({ type: 'Propose', requests: asked })
    cluster.settle()
    for (const id of ['n3', 'n4']) cluster.replica(id).step({ type: 'Propose', requests: asked })
    for (committed = 1; committed <= 10; committed++) cluster.pass(12)
    for (const request of asked) expect(cluster.timesExecuted(request)).toBe(1)
    for (const id of cluster.ids) expect(cluster.replica(id).core.state.view).toBe(0)
    expect(sum(bytes)).toBe(0)
  })

  it('that were answered already do not end the waiting when a faulty replica repeats them', () => {
    const patient = { requestTicks: 20, viewChangeTicksMax: 400 }
    const cluster = new PbftCluster(4, { ...WIDE, ...patient })
    const of = (seq: number, ackedThrough: number, bytes = 1): Request => {
      return {
        session: 7,
        seq,
        ackedThrough,
        command: new Uint8Array(bytes),
        auth: new Uint8Array(40),
      }
    }
    cluster.replica('n1').step({ type: 'Propose', requests: [of(2, 1)] })
    cluster.settle()
    let committed = 1
    cluster.tamper = (flight) => {
      const { message } = flight
      // The primary drops forwarded requests for lack of space.
      if (message.type === 'Forward') return []
      return message.type !== 'Commit' || message.index <= committed ? [flight] : []
    }
    for (const id of ['n2', 'n3'])
      cluster
        .replica(id)
        .step({ type: 'Receive', from: 'n4', message: { type: 'Forward', requests: [of(1, 0)] } })
    cluster.pass(60)
    const asked = [3, 4, 5].map((seq) => of(seq, 1, 1.2 * MIB))
    for (const { id } of cluster.replicas)
      cluster.replica(id).step({ type: 'Propose', requests: asked })
    for (committed = 2; committed <= 4; committed++) cluster.pass(12)
    for (const request of asked) expect(cluster.timesExecuted(request)).toBe(1)
    for (const id of cluster.ids) expect(cluster.replica(id).core.state.view).toBe(0)
  })

  it('that all replicas have go to the next primary after a silent one, and are executed', {
    tags: 'slow',
  }, () => {
    const cluster = new PbftCluster(4, WIDE)
    cluster.replica('n1').crash()
    const asked = requests(10, 1.2 * MIB)
    for (const id of ['n2', 'n3', 'n4'])
      cluster.replica(id).step({ type: 'Propose', requests: asked })
    cluster.pass(60)
    for (const request of asked) expect(cluster.timesExecuted(request)).toBe(1)
    expect(cluster.replica('n2').core.state.view).toBe(1)
  })

  it('known to one backup only reach the primary before any request times out', {
    tags: 'slow',
  }, () => {
    const cluster = new PbftCluster(4, WIDE)
    const asked = requests(10, 1.2 * MIB)
    cluster.replica('n3').step({ type: 'Propose', requests: asked })
    cluster.pass(10 * 13)
    for (const request of asked) expect(cluster.timesExecuted(request)).toBe(1)
    expect(cluster.replica('n3').core.state.view).toBe(0)
  })

  it('are proposed again with each Status, as a payload that the host can recognize', () => {
    const cluster = new PbftCluster(4, WIDE)
    const payloads: (string | null)[] = []
    cluster.tamper = (flight) => {
      const { message, to } = flight
      if (message.type === 'PrePrepare' && to === 'n2') payloads.push(payloadOf(message))
      return message.type === 'Prepare' ? [] : [flight]
    }
    cluster.replica('n1').step({ type: 'Propose', requests: requests(1, 1.2 * MIB) })
    cluster.pass(9)
    expect(payloads).toEqual([expect.any(String), payloads[0]])
  })

  it('are sent to all replicas only as far as they are the oldest', () => {
    const cluster = new PbftCluster(4, WIDE)
    const n3 = cluster.replica('n3')
    n3.step({ type: 'Propose', requests: requests(20, 100_000), forward: true })
    for (let tick = 0; tick < 160; tick++) n3.tick()
    const copies = cluster.flights.flatMap(({ to, message }) =>
      to === 'n4' && message.type === 'Forward' ? message.requests : [],
    )
    expect(new Set(copies.map(({ seq }) => seq)).size).toBe(2)
  })

  it('without a reaction are sent again after twice the time, four and eight times', () => {
    const cluster = new PbftCluster(4)
    const n3 = cluster.replica('n3')
    n3.step({ type: 'Propose', requests: requests(1, 8) })
    const told: number[] = []
    for (let tick = 1; tick <= 160; tick++) {
      cluster.flights = []
      n3.tick()
      const toN4 = cluster.flights.filter(({ to }) => to === 'n4')
      if (toN4.some(({ message }) => message.type === 'Forward')) told.push(tick)
    }
    expect(told).toEqual([5, 15, 35, 75, 115, 155])
  })
})

describe('requests that are not forwarded', () => {
  it('are proposed to one backup by a faulty primary, which then leaves the view and forwards them', () => {
    const cluster = new PbftCluster(4)
    cluster.replica('n1').honest = false
    cluster.tamper = (flight) => (flight.from === 'n1' && flight.to !== 'n2' ? [] : [flight])
    const [request] = cluster.ask(['n2'])
    cluster.pass(60)
    expect(cluster.timesExecuted(request!)).toBe(1)
    expect(cluster.replica('n4').core.state.view).toBeGreaterThan(0)
  })

  it('reach the primary through others before their own replica times out', () => {
    const cluster = new PbftCluster(4)
    cluster.block('n3', 'n1')
    const [request] = cluster.ask(['n3'])
    cluster.pass(9)
    expect(cluster.timesExecuted(request!)).toBe(1)
    expect(cluster.replica('n3').core.state.view).toBe(0)
  })

  it('do so although a faulty replica repeats large requests that were answered long ago', () => {
    const cluster = new PbftCluster(4)
    const of = (seq: number, ackedThrough: number, bytes = 1): Request => {
      const command = new Uint8Array(bytes)
      return { session: 7, seq, ackedThrough, command, auth: new Uint8Array(40) }
    }
    cluster.replica('n1').step({ type: 'Propose', requests: [of(2, 1)] })
    cluster.settle()
    // n2 is faulty and forwards nothing, and the primary drops what it gets from n4 for lack of space.
    cluster.tamper = (flight) => {
      const { from, message } = flight
      if (message.type !== 'Forward') return [flight]
      return from === 'n2' || message.requests.some(({ seq }) => seq === 1) ? [] : [flight]
    }
    const old = { type: 'Forward', requests: [of(1, 0, 1.2 * MIB)] } as const
    cluster.replica('n4').step({ type: 'Receive', from: 'n2', message: old })
    cluster.block('n3', 'n1')
    const request = of(3, 1)
    cluster.replica('n3').step({ type: 'Propose', requests: [request] })
    cluster.pass(9)
    expect(cluster.timesExecuted(request)).toBe(1)
    expect(cluster.replica('n3').core.state.view).toBe(0)
  })
})
