/** Attacks on the memory and the work of a replica. Their numbers are those of test/mutants/README.md. */
import { describe, expect, it } from 'vitest'
import type { Request } from '../../../../src/consensus/contract.js'
import type { Slot } from '../../../../src/consensus/pbft/slot.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'
import { checkpoint, commit, D1, prepare, viewChange } from '../../../support/pbft-statements.js'

/** Counts complete iterations. */
class CountingMap<K, V> extends Map<K, V> {
  walks = 0

  override values(): MapIterator<V> {
    this.walks++
    return super.values()
  }

  override entries(): MapIterator<[K, V]> {
    this.walks++
    return super.entries()
  }

  override [Symbol.iterator](): MapIterator<[K, V]> {
    this.walks++
    return super[Symbol.iterator]()
  }

  override forEach(each: (value: V, key: K, map: Map<K, V>) => void): void {
    this.walks++
    super.forEach(each)
  }
}

describe('a faulty replica that floods', () => {
  it('25: far indices, views and checkpoints use no memory', () => {
    const cluster = new PbftCluster(4)
    const n1 = cluster.replica('n1')
    for (let i = 1; i <= 2_000; i++) {
      n1.step({ type: 'Receive', from: 'n4', message: prepare('n4', i, 8 + i) })
      n1.step({ type: 'Receive', from: 'n4', message: commit('n4', i, 8 + i, D1) })
      n1.step({ type: 'Receive', from: 'n4', message: checkpoint('n4', 4 * i) })
      n1.step({ type: 'Receive', from: 'n4', message: viewChange('n4', i) })
    }
    expect(n1.core.state.slots.size).toBe(0)
    expect(n1.core.state.checkpoints.size).toBeLessThanOrEqual(3)
    expect(n1.core.state.viewChanges.size).toBe(1)
    expect(n1.core.state.view).toBe(0)
  })

  it('31: the cost of a vote does not depend on the number of open indices', () => {
    const cluster = new PbftCluster(4, { windowIndices: 256 })
    const { core } = cluster.replica('n1')
    for (let index = 1; index <= 200; index++)
      core.step({ type: 'Receive', from: 'n4', message: prepare('n4', 0, index) })
    const slots = new CountingMap<number, Slot>(core.state.slots)
    slots.walks = 0
    Object.assign(core.state, { slots })
    for (let index = 1; index <= 200; index++) {
      core.step({ type: 'Receive', from: 'n2', message: prepare('n2', 0, index) })
      core.step({ type: 'Receive', from: 'n2', message: commit('n2', 0, index, D1) })
    }
    expect(slots.size).toBe(200)
    expect(slots.get(200)?.commits.size).toBe(1)
    expect(slots.walks).toBe(0)
  })
})

describe('clients that flood', () => {
  const flood = (count: number): Request[] =>
    Array.from({ length: count }, (_, i) => {
      return { session: 7, seq: i + 1, ackedThrough: 0, command: Uint8Array.of(1) }
    })
  const by = (client: number, requests: readonly Request[]) =>
    requests.map((one) => ({ ...one, session: client, auth: new Uint8Array(40).fill(client) }))

  it('28: rejects requests above the limit, drops those of peers, and executes the waiting ones', () => {
    const cluster = new PbftCluster(4, { waitingRequestsMax: 10 })
    const n2 = cluster.replica('n2')
    cluster.tamper = () => []
    const [first] = cluster.ask(['n2'])
    const effects = n2.core.step({ type: 'Propose', requests: flood(1_000) })
    const refused = effects.filter((one) => one.type === 'Answer')
    expect(refused).toHaveLength(1_000 - 9)
    for (const { outcome } of refused) expect(outcome.type).toBe('Overloaded')
    n2.step({ type: 'Receive', from: 'n4', message: { type: 'Forward', requests: flood(256) } })
    expect(n2.core.state.waiting.size).toBe(10)
    cluster.tamper = (flight) => [flight]
    cluster.pass(20)
    expect(cluster.timesExecuted(first!)).toBe(1)
  })

  it('28: a flooding client leaves the others their quota, and has its own again after execution', () => {
    const cluster = new PbftCluster(4, { waitingRequestsMax: 64 })
    const n1 = cluster.replica('n1')
    const { state } = n1.core
    cluster.tamper = () => []
    n1.step({ type: 'Propose', requests: by(1, flood(1_000)) })
    expect(state.waiting.size).toBe(33)
    // What another replica forwards of the same key is a flow of its own.
    n1.step({
      type: 'Receive',
      from: 'n4',
      message: { type: 'Forward', requests: by(1, flood(50)) },
    })
    expect(state.waiting.size).toBe(33 + 2)
    for (let client = 2; client < 9; client++)
      n1.step({ type: 'Propose', requests: by(client, flood(10)) })
    expect(state.waiting.size).toBe(33 + 8 * 2)
    expect(state.waitingOf.size).toBe(9)
    cluster.tamper = (flight) => [flight]
    cluster.pass(60)
    expect([state.waiting.size, state.waitingBytes, state.waitingOf.size]).toEqual([0, 0, 0])
  })

  it('28: repeated old requests use no quota of their client and start no timer', () => {
    const cluster = new PbftCluster(4, { waitingRequestsMax: 64 })
    const [n1, n2] = [cluster.replica('n1'), cluster.replica('n2')]
    const [first] = by(1, flood(1))
    n1.step({ type: 'Propose', requests: [{ ...first!, seq: 101, ackedThrough: 100 }] })
    cluster.settle()
    cluster.tamper = () => []
    const old = by(1, flood(100))
    for (const one of [n1, n2])
      one.step({ type: 'Receive', from: 'n4', message: { type: 'Forward', requests: old } })
    const news = { ...first!, seq: 102, ackedThrough: 100 }
    for (const { core } of [n1, n2]) {
      const effects = core.step({ type: 'Propose', requests: [news] })
      expect(effects.filter(({ type }) => type === 'Answer')).toEqual([])
      expect(core.state.waiting.size).toBe(33 + 1)
    }
    cluster.tamper = (flight) => [flight]
    cluster.pass(60)
    expect(cluster.timesExecuted(news)).toBeGreaterThan(0)
    expect([n1.core.state.waiting.size, n1.core.state.waitingOf.size]).toEqual([0, 0])
    // A primary that rejects them for lack of space is not suspected.
    cluster.tamper = (flight) => (flight.message.type === 'Forward' ? [] : [flight])
    const { view } = n2.core.state
    for (let i = 0; i < 2; i++)
      n2.step({ type: 'Receive', from: 'n4', message: { type: 'Forward', requests: old } })
    cluster.pass(60)
    expect(n2.core.state.waiting.size).toBeGreaterThan(0)
    expect(n2.core.state).toMatchObject({ view, active: true })
  })

  it('28: a flooding client delays itself, and the others are in the next batch', () => {
    const cluster = new PbftCluster(4, { waitingRequestsMax: 4_096, batchRequestsMax: 16 })
    const n1 = cluster.replica('n1')
    n1.step({ type: 'Propose', requests: by(1, flood(200)) })
    const { lastProposed, queue } = n1.core.state.primary!
    expect(queue.length).toBeGreaterThan(100)
    const [late] = by(2, flood(1))
    n1.step({ type: 'Propose', requests: [late!] })
    cluster.settle()
    expect(cluster.indicesOf(late!)).toEqual([lastProposed + 1])
  })

  it('28: rejects requests above the limit in bytes until some are executed', () => {
    const cluster = new PbftCluster(4, { waitingBytesMax: 10_000 })
    const n1 = cluster.replica('n1')
    const { state } = n1.core
    const large = flood(20).map((one) => ({ ...one, command: new Uint8Array(1_000) }))
    n1.step({ type: 'Propose', requests: large })
    expect([state.waiting.size, state.waitingBytes]).toEqual([9, 9 * 1_032])
    cluster.settle()
    expect(large.map((one) => cluster.timesExecuted(one))).toEqual([
      ...Array(9).fill(1),
      ...Array(11).fill(0),
    ])
    expect([state.waiting.size, state.waitingBytes]).toEqual([0, 0])
    n1.step({ type: 'Propose', requests: large.slice(9) })
    expect(state.waiting.size).toBe(9)
  })
})
