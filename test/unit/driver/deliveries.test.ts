import { describe, expect, it } from 'vitest'
import { DeliveryTracker } from '../../../src/replica/driver/deliveries.js'
import { RetransmissionFilter } from '../../../src/replica/driver/retransmissions.js'

const PAYLOAD = new Uint8Array(160_000)

/** A sends payloads to B. Nothing arrives until `deliver`. */
function link({ returnsProbes = true } = {}) {
  const wire: { to: string; bytes: Uint8Array }[] = []
  const state = { now: 0, copies: 0, isBlocked: false }
  const start = (incarnation: number): DeliveryTracker => {
    const node: DeliveryTracker = new DeliveryTracker({
      incarnation,
      electionTimeoutMs: 1_000,
      now: () => state.now,
      communicator: {
        send: (to, bytes) => state.isBlocked || wire.push({ to, bytes }),
        sendSnapshot: () => {},
        returnsProbes: () => returnsProbes,
      },
      sendInOrder: (to, encode) => node.send(to, encode()),
      onReceipt: (from) => retransmissions.onReceipt(from),
    })
    return node
  }
  const nodes = { a: start(1), b: start(2) }
  const retransmissions = new RetransmissionFilter(nodes.a, 1_000, () => state.now)
  const deliver = () => {
    for (let next = wire.shift(); next !== undefined; next = wire.shift())
      if (next.to === 'b') nodes.b.receive('a', next.bytes)
      else nodes.a.receive('b', next.bytes)
  }
  /** As a core does at each Status. */
  const offer = () => {
    state.now += 200
    retransmissions.offer('b', 'batch', () => {
      retransmissions.record('b', 'batch', PAYLOAD.length)
      nodes.a.send('b', PAYLOAD)
      state.copies++
    })
  }
  return { wire, state, nodes, start, deliver, offer }
}

describe('a payload that a core sends again', () => {
  it('is not copied while it is in flight, however long that takes', () => {
    const { state, offer, deliver } = link()
    for (let i = 0; i < 300; i++) offer()
    deliver()
    expect(state.copies).toBe(1)
  })

  it('leaves one round trip after a silent partition has healed', () => {
    const { state, offer, deliver } = link()
    state.isBlocked = true
    for (let i = 0; i < 300; i++) offer()
    state.isBlocked = false
    offer()
    deliver()
    expect(state.copies).toBe(2)
  })

  it.each(['restarts', 'drops it'])('leaves if the peer %s', (how) => {
    const { state, nodes, start, offer, deliver } = link()
    offer()
    deliver()
    if (how === 'restarts') nodes.b = start(3)
    else nodes.b.dropped('a', 'incoming')
    offer()
    deliver()
    expect(state.copies).toBe(2)
  })

  it('is not blamed for a loss before it', () => {
    const { state, nodes, offer, deliver } = link()
    nodes.a.dropped('b', 'outgoing')
    offer()
    offer()
    deliver()
    expect(state.copies).toBe(1)
  })

  it('backs off to eight timeouts while the peer receives it and keeps asking', () => {
    const { state, offer, deliver } = link()
    const copiesIn = (seconds: number) => {
      const before = state.copies
      for (let i = 0; i < 5 * seconds; i++) {
        offer()
        deliver()
      }
      return state.copies - before
    }
    expect([copiesIn(10), copiesIn(80)]).toEqual([7, 10])
  })

  it('follows a timer if the peer knows no probes, and that peer gets none', () => {
    const { wire, state, offer } = link({ returnsProbes: false })
    offer()
    state.now -= 150
    offer()
    offer()
    expect(wire.map(({ bytes }) => bytes.length)).toEqual([PAYLOAD.length, PAYLOAD.length])
  })
})

it('ignores a receipt for an earlier start, and one that is cut short', () => {
  const { wire, state, nodes, start } = link()
  const probe = () => {
    const position = nodes.a.track('b')
    state.now += 200
    nodes.a.probe('b')
    for (const { bytes } of wire.splice(0)) nodes.b.receive('a', bytes)
    return { position, receipt: wire.splice(0).at(-1)?.bytes ?? PAYLOAD }
  }
  const old = probe()
  nodes.a = start(4)
  const { position, receipt } = probe()
  nodes.a.receive('b', old.receipt)
  for (let end = 1; end < receipt.length; end++) nodes.a.receive('b', receipt.subarray(0, end))
  expect(nodes.a.deliveryOf('b', position)).toBe('in-flight')
  nodes.a.receive('b', receipt)
  expect(nodes.a.deliveryOf('b', position)).toBe('delivered')
})
