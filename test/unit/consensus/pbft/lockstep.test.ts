import { describe, expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'

const from = (first: number, count: number) => Array.from({ length: count }, (_, i) => first + i)

/** A cluster that has executed one batch with a request of each of these clients. */
function afterBatchOf(clients: readonly number[]) {
  const cluster = new PbftCluster(4, { unpreparedIndices: 1, batchRequestsMax: 64 })
  cluster.meet()
  const primary = cluster.replica('n1')
  const together = (senders: readonly number[]) => {
    const auth = (client: number) => new Uint8Array(33).fill(client)
    const requests = senders.map((client) => ({ ...cluster.request(), auth: auth(client) }))
    primary.step({ type: 'Propose', requests })
    cluster.settle()
  }
  together(clients)
  const executed = () => primary.core.state.lastExecuted
  expect(executed()).toBe(1)
  /** Returns how many ticks these requests wait. */
  const ticksOf = (senders: readonly number[]) => {
    const before = executed()
    together(senders)
    let ticks = 0
    for (; executed() === before && ticks < 20; ticks++) cluster.pass(1)
    return ticks
  }
  return { cluster, together, executed, ticksOf }
}

describe('after a batch of many clients the primary', () => {
  it('proposes their next requests together, without the last quarter', () => {
    const { together, executed } = afterBatchOf(from(0, 32))
    for (const client of from(0, 23)) together([client])
    expect(executed()).toBe(1)
    together([23])
    expect(executed()).toBe(2)
  })

  it('waits four ticks for clients that do not return', () => {
    expect(afterBatchOf(from(0, 16)).ticksOf([99])).toBe(4)
  })

  it('does not count the second request of a client as one that has returned', () => {
    expect(afterBatchOf([...from(0, 16), 0, 1]).ticksOf([99])).toBe(4)
  })

  it('waits for one whole tick if the others are slower', () => {
    expect(afterBatchOf(from(0, 32)).ticksOf(from(0, 23))).toBe(2)
  })

  it('waits for seven ticks at most, however they return', () => {
    const { cluster, together, executed } = afterBatchOf(from(0, 32))
    for (const returning of [[], [], [], [0], from(1, 8), from(9, 8)]) {
      together(returning)
      cluster.pass(1)
    }
    expect(executed()).toBe(1)
    cluster.pass(1)
    expect(executed()).toBe(2)
  })

  it('waits ever more rarely while they do not return', () => {
    const { ticksOf } = afterBatchOf(from(0, 16))
    const waited = from(1, 11).map((round) => ticksOf(from(16 * round, 16)) > 0)
    expect(waited.flatMap((yes, i) => (yes ? [i] : []))).toEqual([0, 1, 3, 9])
  })

  it('does not wait with a full batch', () => {
    expect(afterBatchOf(from(0, 16)).ticksOf(from(100, 64))).toBe(0)
  })
})

it.each([
  ['of few clients', from(0, 15)],
  ['of clients with several requests', [...from(0, 16), ...from(0, 16)]],
])('the primary does not wait after a batch %s', (_, clients) => {
  expect(afterBatchOf(clients).ticksOf([99])).toBe(0)
})
