/** Attacks and bugs of restarts. Their numbers are those of test/mutants/README.md. */
import { describe, expect, it } from 'vitest'
import { present } from '../../../../src/base/assert.js'
import { pbft, type WalRecord } from '../../../../src/consensus/pbft/index.js'
import type { Batch, Proposed } from '../../../../src/consensus/pbft/messages.js'
import { digestOf } from '../../../../src/consensus/pbft/statements.js'
import { PbftCluster, signed, type TestReplica } from '../../../support/pbft-cluster.js'
import { DIR, memory, opened } from '../../wal/support.js'

/** The records that a start reads from a replica's log after one bit of its second batch has changed. */
function readDamaged({ core, disk }: TestReplica): WalRecord[] {
  const medium = memory()
  const { wal } = opened(medium)
  const stateRecord = () => pbft.encodeRecords([core.stateRecord()])
  for (const [i, { records }] of disk.entries()) {
    const about = { lastIndex: pbft.lastIndexOf(records), shape: core.shape(), stateRecord }
    wal.append(i + 1, pbft.encodeRecords(records), about)
    wal.sync(() => {})
    medium.turns.drain()
  }
  wal.close(() => {})
  medium.turns.drain()
  const second = opened(medium).records.filter(({ kind }) => kind === 'batch')[1]
  if (second === undefined || second.kind === 'lost') throw new Error('no second batch')
  const path = `${DIR}/${second.file}`
  const bytes = present(medium.fs.content(path)).slice()
  bytes[second.offset + 60] = (bytes[second.offset + 60] ?? 0) ^ 1
  medium.fs.overwrite(path, bytes)
  return opened(medium).records.flatMap((item) => {
    if (item.kind === 'lost') return present(pbft.lost(item.shape))
    return present(pbft.decodeRecords(item.payload))
  })
}

describe('restarts', () => {
  it('13: a restarted backup keeps to what it prepared', () => {
    const cluster = new PbftCluster(4)
    cluster.ask(['n1'])
    const [flight] = cluster.flights.filter((one) => one.to === 'n2')
    const { message } = present(flight)
    if (message.type !== 'PrePrepare' || message.batch === null) throw new Error('no proposal')
    const n2 = cluster.replica('n2')
    n2.step({ type: 'Receive', from: 'n1', message })
    n2.crash()
    n2.start()
    const batch: Batch = { time: message.batch.time + 1, requests: [] }
    const digest = digestOf(n2.core.state, batch)
    const lie = signed<Proposed>({ ...message.proposed, digest })
    cluster.flights = []
    n2.step({ type: 'Receive', from: 'n1', message: { type: 'PrePrepare', proposed: lie, batch } })
    expect(cluster.flights.filter((one) => one.message.type === 'Prepare')).toEqual([])
    expect(n2.notes).toContain('equivocation-seen')
  })

  it('14: accepted proposals are prepared after a restart as well, with the same bytes', () => {
    const cluster = new PbftCluster(4)
    cluster.ask(['n1'])
    const n2 = cluster.replica('n2')
    for (const flight of cluster.flights) if (flight.to === 'n2') cluster.deliverOne(flight)
    const before = n2.core.state.slots.get(1)?.prepares.get('n2')
    expect(before).toBeDefined()
    n2.crash()
    n2.start()
    expect(n2.core.state.slots.get(1)?.prepares.get('n2')).toEqual(before)
  })

  it('13: a restarted replica does not return to a view that it left', () => {
    const cluster = new PbftCluster(4)
    const n2 = cluster.replica('n2')
    cluster.isolate('n2')
    cluster.ask(['n2'])
    n2.wait(12)
    expect(n2.core.state.view).toBe(1)
    n2.crash()
    n2.start()
    cluster.heal()
    cluster.flights = []
    cluster.ask(['n1'])
    for (const flight of cluster.flights.filter((one) => one.to === 'n2'))
      cluster.deliverOne(flight)
    expect(n2.core.state.view).toBe(1)
    expect(cluster.flights.some((one) => one.from === 'n2' && one.message.type === 'Prepare')).toBe(
      false,
    )
  })

  it('a restarted primary proposes nothing else for an index', () => {
    const cluster = new PbftCluster(4)
    const [first] = cluster.ask(['n1'])
    cluster.flights = []
    const n1 = cluster.replica('n1')
    n1.crash()
    n1.start()
    const [second] = cluster.ask(['n1'])
    cluster.pass(20)
    expect(cluster.timesExecuted(first!)).toBe(1)
    expect(cluster.timesExecuted(second!)).toBe(1)
  })

  it('a replica whose disk lost its votes follows and signs nothing', () => {
    const cluster = new PbftCluster(4)
    cluster.ask(['n1'])
    cluster.settle()
    const n4 = cluster.replica('n4')
    const read = readDamaged(n4)
    n4.crash()
    expect(read.map(({ type }) => type)).toContain('Lost')
    n4.rewrite(read)
    n4.start()
    cluster.flights = []
    const sent: string[] = []
    cluster.tamper = (flight) => {
      if (flight.from === 'n4') sent.push(flight.message.type)
      return [flight]
    }
    cluster.ask(['n1'])
    cluster.pass(20)
    expect(n4.core.state.lastExecuted).toBe(2)
    expect(sent.every((type) => type === 'Status')).toBe(true)
    expect(n4.notes).toContain('vote-withheld')
  })
})
