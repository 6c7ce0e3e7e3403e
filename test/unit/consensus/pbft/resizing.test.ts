/** Epochs that begin because a replica is added or removed. */
import { describe, expect, it } from 'vitest'
import type { Request } from '../../../../src/consensus/contract.js'
import { isEpochDurable } from '../../../../src/consensus/pbft/epochs.js'
import type { WalRecord } from '../../../../src/consensus/pbft/records.js'
import { PbftCluster, type PbftFlight } from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'

function order(c: PbftCluster, request: Request): void {
  for (const replica of c.up) replica.step({ type: 'Propose', requests: [request] })
  c.pass(8)
}

/** A cluster that has executed one request. */
function running(n: number): PbftCluster {
  const c = new PbftCluster(n)
  c.meet()
  order(c, c.request())
  return c
}

/** What is sent to a replica that does not exist yet is lost. */
function dropsUnknown(c: PbftCluster): void {
  c.tamper = (flight) => (c.replicas.some(({ id }) => id === flight.to) ? [flight] : [])
}

describe('a replica that is added', () => {
  it('raises Q, and is needed for it once it has started', () => {
    const c = running(4)
    dropsUnknown(c)
    order(c, c.resize('add', 'n5', 1))
    expect(c.replica('n1').core.state.replicas).toEqual(['n1', 'n2', 'n3', 'n4', 'n5'])
    c.replica('n4').crash()
    const request = c.request()
    order(c, request)
    expect(c.timesExecuted(request)).toBe(0)
    const n5 = c.add('n5')
    c.pass(80)
    expect(c.timesExecuted(request)).toBe(1)
    expect(n5.core.state).toMatchObject({ epoch: 1, lastExecuted: 3 })
  })

  it('keeps few executed batches while it catches up and reaches no checkpoint in time', {
    tags: 'slow',
  }, () => {
    const c = new PbftCluster(4, { checkpointInterval: 2, windowIndices: 4, snapshotIndices: 2 })
    c.meet()
    const n4 = c.replica('n4')
    c.tamper = (flight) =>
      flight.to === 'n4' && /Checkpoint|SnapshotProof/.test(flight.message.type) ? [] : [flight]
    for (let i = 0; i < 24; i++) order(c, c.request())
    expect(n4.core.state).toMatchObject({ lastExecuted: 24, stable: { index: 0 } })
    expect(n4.core.state.slots.size).toBeLessThan(16)
    n4.crash()
    n4.start()
    expect(n4.core.state.slots.size).toBeLessThan(16)
  })

  it('reaches its epoch although it reaches none of the initial replicas', () => {
    const c = running(4)
    dropsUnknown(c)
    order(c, c.resize('add', 'n5', 1))
    c.add('n5')
    c.pass(40)
    order(c, c.resize('add', 'n6', 2))
    for (const id of ['n1', 'n2', 'n3', 'n4']) c.replica(id).crash()
    const n6 = c.add('n6')
    c.pass(20)
    expect(n6.core.state.epoch).toBe(2)
  })

  it('accepts a view change that shows the last checkpoint of the smaller epoch', () => {
    const c = running(4)
    dropsUnknown(c)
    order(c, c.resize('add', 'n5', 1))
    c.add('n5')
    c.pass(10)
    c.replica('n1').crash()
    const request = c.request()
    order(c, request)
    c.pass(60)
    expect(c.timesExecuted(request)).toBe(1)
  })

  it('leaves valid the commits of the epoch before, by its smaller Q', () => {
    const c = running(4)
    const n4 = c.replica('n4')
    n4.crash()
    dropsUnknown(c)
    order(c, c.resize('add', 'n5', 1))
    const isHeld = ({ to, message }: PbftFlight) =>
      to === 'n5' ||
      message.type.startsWith('Snapshot') ||
      (to === 'n4' && n4.core.state.epoch === 0 && message.type !== 'StableCheckpoint')
    c.tamper = (flight) => (isHeld(flight) ? [] : [flight])
    n4.start()
    c.pass(20)
    expect(n4.core.state).toMatchObject({ epoch: 1, lastExecuted: 2 })
  })
})

describe('a replica that is removed', () => {
  it('signs nothing in the next epoch, and takes no requests', () => {
    const c = running(5)
    const sent: PbftFlight[] = []
    c.onSent = (flight) => sent.push(flight)
    order(c, c.resize('remove', 'n1', 1))
    const n1 = c.replica('n1')
    n1.crash()
    n1.start()
    const effects = n1.step({ type: 'Propose', requests: [c.request()] })
    expect(effects).toMatchObject([{ type: 'Answer', outcome: { type: 'NotLeader' } }])
    order(c, c.request())
    // A faulty replica sends it what the others get.
    for (const { from, message } of sent.filter(({ to }) => to === 'n3'))
      n1.step({ type: 'Receive', from, message })
    n1.wait(30)
    const signed = sent.filter(
      ({ from, message: m }) => from === 'n1' && 'epoch' in m && m.epoch === 1,
    )
    expect(signed).toEqual([])
    expect(c.replica('n2').core.state.lastExecuted).toBe(3)
  })

  it('brings the others into the next epoch if only it has Q checkpoints', () => {
    const c = running(5)
    c.tamper = (flight) =>
      flight.message.type === 'Checkpoint' && flight.to !== 'n5' ? [] : [flight]
    order(c, c.resize('remove', 'n5', 1))
    c.pass(6)
    expect(c.replicas.map(({ core }) => core.state.epoch)).toEqual([1, 1, 1, 1, 1])
  })

  it('has no say about the tenure of a primary', () => {
    const c = running(5)
    order(c, c.resize('remove', 'n5', 1))
    const n2 = c.replica('n2')
    const message = { ...status(), view: 1_000_000, active: true, isOver: true }
    n2.step({ type: 'Receive', from: 'n5', message })
    expect([...n2.core.state.tenure.isOverFor]).toEqual([])
  })

  it('counts as removed only once the proof is on disk', () => {
    const c = running(5)
    const n2 = c.replica('n2')
    c.onEffect = (replica, effect) => {
      const isProof = effect.type === 'Persist' && effect.records.some(isEnd)
      if (replica === n2 && isProof) n2.autoSync = false
    }
    order(c, c.resize('remove', 'n5', 1))
    expect([n2.core.state.epoch, isEpochDurable(n2.core.state)]).toEqual([1, false])
    n2.sync()
    expect(isEpochDurable(n2.core.state)).toBe(true)
  })

  it('is not the fourth', () => {
    const c = running(4)
    order(c, c.resize('remove', 'n4', 1))
    expect(c.replica('n1').core.state).toMatchObject({ epoch: 0, ending: null, lastExecuted: 2 })
  })
})

describe('a log whose first record is two epochs ahead of its end', () => {
  it('gives the replicas of the epoch at its end', () => {
    const c = running(6)
    order(c, c.resize('remove', 'n6', 1))
    order(c, c.resize('remove', 'n5', 2))
    const n1 = c.replica('n1')
    const head = n1.core.stateRecord()
    n1.crash()
    n1.rewrite([head, n1.records.find(isEnd)!])
    n1.start()
    expect(n1.core.state).toMatchObject({ epoch: 1, replicas: ['n1', 'n2', 'n3', 'n4', 'n5'] })
  })

  it('is refused if the log has lost the members, and has only a change of them', () => {
    const c = running(4)
    dropsUnknown(c)
    order(c, c.resize('add', 'n5', 1))
    const n1 = c.replica('n1')
    n1.crash()
    n1.rewrite([{ type: 'Lost' }, n1.records.find(isEnd)!])
    expect(() => n1.start()).toThrow('does not tell who the members are')
  })
})

it('a log that has lost the end of an epoch forgets what that epoch committed after it', () => {
  const c = running(5)
  const n1 = c.replica('n1')
  const later = n1.records.filter(({ type }) => /^(Accepted|Prepared|Committed)$/.test(type))
  order(c, c.resize('remove', 'n5', 1))
  // The records of index 1, as if they were those of an index after the epoch's last one.
  const at3 = <T>(vote: T): T => ({ ...vote, index: 3 })
  const dropped = later.map((record): WalRecord => {
    if (record.type === 'Accepted') return { ...record, proposed: at3(record.proposed) }
    if (record.type === 'Committed') return { ...record, commits: record.commits.map(at3) }
    if (record.type !== 'Prepared') return record
    const { proposed, prepares } = record.certificate
    return { ...record, certificate: { proposed: at3(proposed), prepares: prepares.map(at3) } }
  })
  const head = n1.core.stateRecord()
  const before = n1.records.slice(0, n1.records.findIndex(isEnd))
  n1.crash()
  n1.rewrite([...before, ...dropped, { type: 'Lost' }, head])
  n1.start()
  expect(n1.core.state).toMatchObject({ epoch: 1, lastExecuted: 2 })
  expect(n1.core.state.slots.get(3)).toMatchObject({ prepared: null, committed: null })
})

function isEnd(record: WalRecord): boolean {
  return record.type === 'Stable' && record.end !== undefined
}
